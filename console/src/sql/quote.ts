import type { Value } from '../api/session';

export function identifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

export function qualified(relation: { schema: string; name: string }): string {
  return `${identifier(relation.schema)}.${identifier(relation.name)}`;
}

/** Correct with either value of `standard_conforming_strings`. */
export function literal(value: Value): string {
  if (value === null) return 'NULL';
  const quoted = `'${value.replaceAll("'", "''")}'`;
  return value.includes('\\') ? `E${quoted.replaceAll('\\', '\\\\')}` : quoted;
}

export function identifiers(names: string[]): string {
  return names.map(identifier).join(', ');
}

/** No role can have the name `public`, which stands for all of them. */
export function grantee(role: string): string {
  return role === 'public' ? 'PUBLIC' : identifier(role);
}

export function dollarQuoted(body: string): string {
  let tag = '$body$';
  while (body.includes(tag)) tag = `${tag.slice(0, -1)}_$`;
  return `${tag}\n${body}\n${tag}`;
}

/** A clause or statement that is left out unless it is a text. */
export type Optional = string | false | undefined;

export function clauses(...parts: Optional[]): string {
  return parts.filter(Boolean).join(' ');
}
