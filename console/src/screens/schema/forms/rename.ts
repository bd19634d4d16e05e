import { identifier, qualified, type Optional } from '../../../sql/quote';

type Name = Record<'schema' | 'name', string>;

/** Returns the statements that give an object a new name or schema. They come last, so that the others can use the old name. */
export function rename(kind: string, old: Name, { schema, name }: Name): Optional[] {
  return [
    name !== old.name && `ALTER ${kind} ${qualified(old)} RENAME TO ${identifier(name)}`,
    schema !== old.schema &&
      `ALTER ${kind} ${qualified({ schema: old.schema, name })} SET SCHEMA ${identifier(schema)}`,
  ];
}
