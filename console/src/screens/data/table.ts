// What the Data screen knows about a table, for the role that reads it.

import { entries, keys, MARK, numbers, type Entry, type Relation } from '../../api/catalog';
import { Session } from '../../api/session';
import { literal } from '../../sql/quote';
import { currentDatabase } from '../../state/route.svelte';

export interface Field extends Record<'number' | 'name' | 'type', string> {
  /** The name of its built-in type, also under a domain. */
  base: string;
  /** An enum has these. */
  labels?: string[];
  isNullable: boolean;
  isGenerated: boolean;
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
       attgenerated AS generated, attidentity AS identity, ${privileges.join(', ')},
       CASE WHEN b.typnamespace = 'pg_catalog'::regnamespace THEN b.typname END AS base,
       (SELECT json_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = b.oid) AS labels
     FROM pg_attribute JOIN pg_type t ON t.oid = atttypid JOIN pg_type b ON b.oid = coalesce(nullif(t.typbasetype, 0), t.oid)
     WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY "select" DESC, attnum`,
    [oid, role],
  );
  return all.map(toField);
}

export async function describe(relation: Relation, role: string): Promise<Table> {
  const [columns, all, targets, [{ deletes }]] = await Promise.all([
    fields(relation.oid, role),
    keys(relation.oid),
    entries(
      `SELECT attrelid AS relation, attnum AS number, attname AS name FROM pg_attribute
       WHERE attrelid IN (SELECT confrelid FROM pg_constraint WHERE conrelid = $1)`,
      [relation.oid],
    ),
    entries(`SELECT has_table_privilege(${ROLE}, $1::oid, 'DELETE') AS deletes`, [relation.oid, role]),
  ]);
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

/** Returns a session that reads the user's rows, perhaps as another role and with one more setting. */
export function readingSession(role = '', setting?: [name: string, value: string]): Session {
  // Only a superuser can also change session_user, which a policy may read.
  const identity = `CASE WHEN pg_catalog.current_setting('is_superuser')::pg_catalog.bool THEN 'session_authorization' ELSE 'role' END`;
  const settings = [
    setting?.map(literal).join(', '),
    `'default_transaction_read_only', 'on'`,
    `'statement_timeout', '1min'`,
    role && `${identity}, ${literal(role)}`,
  ];
  const calls = settings.filter(Boolean).map((it) => `pg_catalog.set_config(${it}, false)`);
  return new Session(currentDatabase(), `SELECT ${MARK} ${calls.join(', ')}`);
}
