// What the forms of the schema offer.

import { attributes, label, names, relations, USER_SCHEMA, type Relation } from '../../../api/catalog';

const COMMON_TYPES =
  'text bigint integer numeric float8 boolean date timestamptz timestamp time interval uuid jsonb bytea text[]'.split(
    ' ',
  );

export async function typeNames(): Promise<string[]> {
  const own = await names(`
    SELECT t.oid::regtype::text FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace LEFT JOIN pg_class c ON c.oid = typrelid
    WHERE ${USER_SCHEMA} AND typcategory <> 'A' AND (typrelid = 0 OR c.relkind = 'c') ORDER BY 1`);
  return [...COMMON_TYPES, ...own];
}

export async function columnNames(oid?: string): Promise<string[]> {
  return oid ? (await attributes(oid)).map(({ name }) => name) : [];
}

export async function plainTables(): Promise<Relation[]> {
  return (await relations()).filter(({ kind }) => 'rp'.includes(kind));
}

export function byOid(tables: Relation[] = []): [string, string][] {
  return tables.map((it) => [it.oid, label(it)]);
}
