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
