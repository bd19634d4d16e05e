// What the Data screen knows about a table, for the role that reads it.

import { entries, keys, MARK, numbers, query, relations, type Entry, type Relation } from '../../api/catalog';
import { Session } from '../../api/session';
import { literal } from '../../sql/quote';
import { Conflict } from '../../state/conflict';
import { currentDatabase } from '../../state/route.svelte';

export interface Field extends Record<'number' | 'name' | 'type', string> {
  /** The name of its built-in type, also under a domain. */
  base: string;
  /** An enum has these. */
  labels?: string[];
  isNullable: boolean;
  isGenerated: boolean;
  /** Its collation may take different texts for equal. */
  isCollated: boolean;
  canSelect: boolean;
  canInsert: boolean;
  canUpdate: boolean;
}

export interface Reference {
  target: string;
  from: number[];
  to: string[];
}

export interface Table extends Relation {
  /** Those that the role cannot read come last, so a row has the values of the first ones. */
  columns: Field[];
  /** Positions of the primary key's columns; none if the role cannot read them all. */
  key: number[];
  hasKey: boolean;
  references: Reference[];
  canDelete: boolean;
}

const ROLE = `coalesce(nullif($2, '')::name, current_user)`;

function toField(entry: Entry): Field {
  const isWritable = entry.generated === '' && entry.identity !== 'a';
  return {
    number: entry.number,
    name: entry.name,
    type: entry.type,
    base: entry.base,
    labels: entry.labels ? JSON.parse(entry.labels) : undefined,
    isNullable: entry.required === 'f',
    isGenerated: entry.generated !== '',
    isCollated: entry.collated === 't',
    canSelect: entry.select === 't',
    canInsert: isWritable && entry.insert === 't',
    canUpdate: isWritable && entry.update === 't',
  };
}

/** Without `role`, the privileges are those of the login. */
export async function fields(oid: string, role = ''): Promise<Field[]> {
  const privileges = ['select', 'insert', 'update'].map(
    (it) => `has_column_privilege(${ROLE}, attrelid, attnum, '${it}') AS ${it}`,
  );
  const all = await entries(
    `SELECT attnum AS number, attname AS name, format_type(atttypid, atttypmod) AS type, attnotnull AS required,
       attgenerated AS generated, attidentity AS identity,
       attcollation IN (SELECT oid FROM pg_collation WHERE NOT collisdeterministic) AS collated, ${privileges.join(', ')},
       CASE WHEN b.typnamespace = 'pg_catalog'::regnamespace THEN b.typname END AS base,
       (SELECT json_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = b.oid) AS labels
     FROM pg_attribute JOIN pg_type t ON t.oid = atttypid JOIN pg_type b ON b.oid = coalesce(nullif(t.typbasetype, 0), t.oid)
     WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY "select" DESC, attnum`,
    [oid, role],
  );
  return all.map(toField);
}

export async function describe(oid: string, role = ''): Promise<Table> {
  const [[relation], columns, all, targets, [{ deletes }]] = await Promise.all([
    relations(oid),
    fields(oid, role),
    keys(oid),
    entries(
      `SELECT attrelid AS relation, attnum AS number, attname AS name FROM pg_attribute
       WHERE attrelid IN (SELECT confrelid FROM pg_constraint WHERE conrelid = $1)`,
      [oid],
    ),
    entries(`SELECT has_table_privilege(${ROLE}, $1::oid, 'DELETE') AS deletes`, [oid, role]),
  ]);
  if (!relation) throw new Error('This table no longer exists.');
  const positions = (list?: string): number[] =>
    numbers(list).map((number) => columns.findIndex((it) => it.number === number));
  const isReadable = (some: number[]): boolean => some.every((at) => columns[at]?.canSelect);
  const references = all
    .filter(({ kind }) => kind === 'f')
    .map((key) => ({
      target: key.target,
      from: positions(key.columns),
      to: numbers(key.target_columns).map(
        (number) => targets.find((it) => it.relation === key.target && it.number === number)?.name ?? '',
      ),
    }))
    .filter(({ from }) => isReadable(from));
  const key = positions(all.find(({ kind }) => kind === 'p')?.columns);
  return {
    ...relation,
    columns,
    key: isReadable(key) ? key : [],
    hasKey: key.length > 0,
    references,
    canDelete: deletes === 't',
  };
}

/** Statements that were written for `table` must not run if a name in them now means something else. */
export async function verifyDefinition(table: Table): Promise<void> {
  const [[relation], columns] = await Promise.all([relations(table.oid), fields(table.oid)]);
  if (
    relation?.schema === table.schema &&
    relation.name === table.name &&
    JSON.stringify(columns) === JSON.stringify(table.columns)
  )
    return;
  throw new Conflict('The definition of the table has changed.', 'Check the statements again.');
}

/** The table with those of its columns that it had at an earlier time, under the names that they had. */
export async function asOf(table: Table, time: string): Promise<Table> {
  const earlier = await query<Record<'number' | 'name', string>>(
    `SELECT attnum AS number, attname AS name FROM pg_attribute AS OF SYSTEM TIME ${literal(time)} WHERE attrelid = $1 AND NOT attisdropped`,
    [table.oid],
  );
  if (!earlier.length) throw new Error('The table did not exist at this time.');
  const columns = table.columns.flatMap((column) =>
    earlier.filter(({ number }) => number === column.number).map(({ name }) => ({ ...column, name })),
  );
  const moved = (some: number[]): number[] =>
    some.map((at) => columns.findIndex(({ number }) => number === table.columns[at].number));
  const references = table.references
    .map((it) => ({ ...it, from: moved(it.from) }))
    .filter(({ from }) => !from.includes(-1));
  const key = moved(table.key);
  return { ...table, columns, references, key: key.includes(-1) ? [] : key, hasKey: table.hasKey && !key.includes(-1) };
}

export type Setting = [name: string, value: string];

/**
 * Returns the settings that replace this login's by those that `role` gets when it logs in. They are the application's own, and those
 * that change how values print. The role's `search_path` is not among them, because it would let that role run its functions here.
 */
export async function settingsOf(role: string): Promise<Setting[]> {
  const all = await entries(
    `SELECT DISTINCT ON (lower(name)) name,
       CASE WHEN is_viewers THEN (SELECT boot_val FROM pg_settings s WHERE lower(s.name) = lower(c.name)) ELSE value END AS value
     FROM (SELECT split_part(setting, '=', 1) AS name, substr(setting, strpos(setting, '=') + 1) AS value, setrole, setdatabase,
             setrole <> 0 AND pg_get_userbyid(setrole) <> $1 AS is_viewers
           FROM pg_db_role_setting, unnest(setconfig) setting
           WHERE (setrole = 0 OR pg_get_userbyid(setrole) IN ($1, session_user))
             AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))) c
     WHERE name ~* '[.]|^(timezone|datestyle|intervalstyle|extra_float_digits|bytea_output)$' AND name !~* '^phantom[.]'
     ORDER BY lower(name), is_viewers, setrole = 0, setdatabase = 0`,
    [role],
  );
  return all.map(({ name, value }) => [name, value]);
}

/** Returns a session that reads the user's rows, perhaps as another role and with further settings. */
export function readingSession(role = '', further: Setting[] = []): Session {
  // Only a superuser can also change session_user, which a policy may read.
  const identity = `CASE WHEN pg_catalog.current_setting('is_superuser')::pg_catalog.bool THEN 'session_authorization' ELSE 'role' END`;
  const settings = [
    ...further.map((setting) => setting.map(literal).join(', ')),
    `'default_transaction_read_only', 'on'`,
    `'statement_timeout', '1min'`,
    role && `${identity}, ${literal(role)}`,
  ];
  const calls = settings.filter(Boolean).map((it) => `pg_catalog.set_config(${it}, false)`);
  return new Session(currentDatabase(), `SELECT ${MARK} ${calls.join(', ')}`);
}
