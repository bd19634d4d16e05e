// The console's own queries: read-only, with a timeout, and out of reach of other roles' functions.

import { login } from '../state/login.svelte';
import { currentDatabase } from '../state/route.svelte';
import { Session, type Value } from './session';

/** Marks the console's own queries, so that screens can leave them out. It follows SELECT: statistics drop a leading comment. */
export const MARK = '/* console */';
export const USER_SCHEMA = `n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'`;
/** A relation `c` in a user's schema `n` that belongs to no extension. */
export const USER_RELATION = `${USER_SCHEMA}
  AND c.oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')`;

const SETUP = `SELECT ${MARK} pg_catalog.set_config('search_path', 'pg_catalog', false),
  pg_catalog.set_config('default_transaction_read_only', 'on', false),
  pg_catalog.set_config('statement_timeout', '15s', false), pg_catalog.set_config('lock_timeout', '2s', false)`;

let shared: { session: Session; token?: string } | undefined;

/** Rows as objects. Every field of `T` is text or null; a boolean is `t` or `f`. */
export async function query<T>(sql: string, params: Value[] = []): Promise<T[]> {
  return (await queryWithWarnings<T>(sql, params)).rows;
}

/** A row of the catalog in which NULL is the empty text. */
export type Entry = Record<string, string>;

export async function entries(sql: string, params: Value[] = []): Promise<Entry[]> {
  const rows = await query<Record<string, Value>>(sql, params);
  return rows.map((row) => Object.fromEntries(Object.entries(row).map(([name, value]) => [name, value ?? ''])));
}

/** Returns the values of a query with one column. */
export async function names(sql: string, params: Value[] = []): Promise<string[]> {
  return (await entries(sql, params)).flatMap(Object.values);
}

/** Returns the schemas in which this role can create objects, with `public` first. */
export function schemas(): Promise<string[]> {
  return names(`SELECT nspname FROM pg_namespace n WHERE ${USER_SCHEMA} AND has_schema_privilege(oid, 'CREATE')
    ORDER BY nspname <> 'public', 1`);
}

export function roles(): Promise<string[]> {
  return names(`SELECT rolname FROM pg_roles WHERE rolname !~ '^pg_' ORDER BY 1`);
}

export interface Rows<T> {
  rows: T[];
  warnings: string[];
}

/** For the history, which warns of the nodes that it lacks. */
export async function queryWithWarnings<T>(sql: string, params: Value[] = []): Promise<Rows<T>> {
  const [database, token] = [currentDatabase(), login.current?.token];
  if (shared?.session.database !== database || shared.token !== token) {
    shared?.session.close();
    shared = { session: new Session(database, SETUP), token };
  }
  const {
    columns = [],
    rows,
    notices,
  } = await shared.session.read(sql.trim().replace('SELECT', `SELECT ${MARK}`), params);
  const objects = rows.map((row) => Object.fromEntries(columns.map((column, at) => [column.name, row[at]])) as T);
  return { rows: objects, warnings: [...new Set(notices)] };
}

export interface Relation {
  oid: string;
  schema: string;
  name: string;
  kind: string;
  partition: string;
  owner: string;
  /** Its owner is this role or a superuser, and so gains nothing from code that runs as this role. */
  is_trusted: string;
  /** Reading it evaluates its owner's expressions: those of a view, or policies. */
  runs_code: string;
  row_security: string;
}

/** Returns one relation, or all. */
export function relations(oid?: string): Promise<Relation[]> {
  return query(
    `
    SELECT c.oid, n.nspname AS schema, c.relname AS name, c.relkind AS kind, c.relispartition AS partition,
           r.rolname AS owner, r.rolsuper OR r.rolname = current_user AS is_trusted,
           c.relkind = 'v' OR c.relrowsecurity AND row_security_active(c.oid) AS runs_code, c.relrowsecurity AS row_security
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_roles r ON r.oid = c.relowner
    WHERE c.relkind IN ('r', 'p', 'v', 'm') AND ${oid ? 'c.oid = $1' : USER_RELATION} ORDER BY 2, 3`,
    oid ? [oid] : [],
  );
}

export function label(relation: Pick<Relation, 'schema' | 'name'>): string {
  return relation.schema === 'public' ? relation.name : `${relation.schema}.${relation.name}`;
}

export interface Attribute {
  relation: string;
  number: string;
  name: string;
  type: string;
}

/** The columns of one relation, or of all. */
export function attributes(oid?: string): Promise<Attribute[]> {
  return query(
    `
    SELECT a.attrelid AS relation, a.attnum AS number, a.attname AS name,
           format_type(a.atttypid, a.atttypmod) AS type
    FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE a.attnum > 0 AND NOT a.attisdropped AND c.relkind IN ('r', 'p', 'v', 'm')
      AND ${oid ? 'a.attrelid = $1' : `${USER_SCHEMA} AND NOT c.relispartition`}
    ORDER BY 1, 2`,
    oid ? [oid] : [],
  );
}

/** A primary key (`p`) or a foreign key (`f`). `columns` and `target_columns` are arrays of column numbers. */
export interface Key {
  name: string;
  kind: string;
  relation: string;
  columns: string;
  target: string;
  target_columns: Value;
}

/** The keys of one relation, or of all. */
export function keys(oid?: string): Promise<Key[]> {
  return query(
    `
    SELECT conname AS name, contype AS kind, conrelid AS relation, conkey AS columns,
           confrelid AS target, confkey AS target_columns
    FROM pg_constraint WHERE (contype = 'p' OR contype = 'f' AND conparentid = 0) ${oid ? 'AND conrelid = $1' : ''}
    ORDER BY 3, 1`,
    oid ? [oid] : [],
  );
}

/** The elements of an array or vector of integers. */
export function numbers(text: Value | undefined): string[] {
  return text?.match(/\d+/g) ?? [];
}
