// The rows that a statement of a dry run changes, before and after.

import { query } from '../../api/catalog';
import { diagnostic } from '../../api/http';
import type { Result, Session, Value } from '../../api/session';
import { identifier } from '../../sql/quote';

const NAME = String.raw`(?:"(?:[^"]|"")+"|[\p{L}_][\p{L}\d_$]*)`;
const MODIFICATION = new RegExp(
  String.raw`^(INSERT\s+INTO|UPDATE|DELETE\s+FROM)\s+(?:ONLY\s+)?((?:${NAME}\.)?(${NAME}))` +
    String.raw`(?:\s+(?:AS\s+)?(?!(?:SET|WHERE|USING|VALUES|SELECT|TABLE|WITH|DEFAULT|OVERRIDING)\b)(${NAME}))?`,
  'iu',
);
/** Old rows are fetched for so many. */
const MAX_ROWS = 100;
const TEXT = 25;
/** Under row security RETURNING can change which rows a statement finds, and a rule can refuse it. */
const TARGET = `SELECT pg_catalog.format('%I.%I', nspname, relname), attname, pg_catalog.format_type(atttypid, atttypmod)
  FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
  LEFT JOIN pg_catalog.pg_index i ON indrelid = c.oid AND indisprimary
  LEFT JOIN pg_catalog.pg_attribute ON attrelid = c.oid AND attnum = ANY (indkey)
  WHERE c.oid = pg_catalog.to_regclass($1) AND relkind IN ('r', 'p')
    AND pg_catalog.has_table_privilege(c.oid, 'SELECT') AND NOT relrowsecurity AND NOT relhasrules`;

interface Target {
  name: string;
  /** Its primary key. */
  key: { name: string; type: string }[];
}

/** `undefined`: the statement runs as it is, because it is no plain modification or the role may not read its rows. */
export async function runShowingRows(session: Session, sql: string, params: Value[]): Promise<Result | undefined> {
  const [, verb, relation, name, alias] = /\bRETURNING\b/i.test(sql) ? [] : (MODIFICATION.exec(sql) ?? []);
  if (!verb) return undefined;
  const found = await session.run({ sql: TARGET, params: [relation], dry_run: true });
  if (found.error) return found;
  const target = targetOf(found);
  if (!target) return undefined;
  const result = await session.run({
    sql: `${sql}\nRETURNING ${alias ?? name}.*`,
    params,
    limit: MAX_ROWS,
    dry_run: true,
  });
  if (result.error || !result.columns) return result;
  const unread = (error: unknown): [] => {
    result.notices.push(`The rows before the change could not be read: ${diagnostic(error).message}`);
    return [];
  };
  const old = /^UPDATE/i.test(verb) ? await committed(target, result).catch(unread) : [];
  const label = /^DELETE/i.test(verb) ? 'before' : 'after';
  const rows = result.rows.flatMap((row, at) => [...(old[at] ? [['before', ...old[at]]] : []), [label, ...row]]);
  return { ...result, columns: [{ name: 'row', type_oid: TEXT }, ...result.columns], rows };
}

function targetOf({ rows }: Result): Target | undefined {
  const key = rows.flatMap(([, name, type]) => (name && type ? [{ name, type }] : []));
  return rows[0]?.[0] ? { name: rows[0][0], key } : undefined;
}

/** For each row of the result, the one with its key as other sessions see it. */
async function committed({ name, key }: Target, { columns = [], rows }: Result): Promise<(Value[] | undefined)[]> {
  if (!key.length || !rows.length) return [];
  const keyOf = (row: Value[]): Value[] => key.map((part) => row[columns.findIndex((it) => it.name === part.name)]);
  const tuple = (at: number): string => key.map(({ type }, part) => `$${at * key.length + part + 1}::${type}`).join();
  const found = await query<Record<string, Value>>(
    `SELECT * FROM ${name} WHERE (${key.map((it) => identifier(it.name))}) IN (${rows.map((_, at) => `(${tuple(at)})`)})`,
    rows.flatMap(keyOf),
  );
  const old = found.map((row) => columns.map((column) => row[column.name] ?? null));
  const byKey = new Map(old.map((row) => [JSON.stringify(keyOf(row)), row]));
  return rows.map((row) => byKey.get(JSON.stringify(keyOf(row))));
}
