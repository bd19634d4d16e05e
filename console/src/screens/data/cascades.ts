// Counts the rows that a delete reaches through foreign keys. It only reads, so it locks no row and fires no trigger.

import { entries, label, MARK, type Entry } from '../../api/catalog';
import type { Session } from '../../api/session';
import { literal, qualified } from '../../sql/quote';
import type { Consequences } from '../../state/action.svelte';
import { plural } from '../../ui/format';
import type { Table } from './table';

/** The count stops after so many rows. */
const MAX_ROWS = 10_000;

const columns = (relation: string, numbers: string): string =>
  `(SELECT string_agg(quote_ident(attname), ', ' ORDER BY array_position(${numbers}, attnum))
    FROM pg_attribute WHERE attrelid = ${relation} AND attnum = ANY (${numbers}))`;

/** A foreign key does not reach the tables that inherit from its own, but it does reach partitions. */
const ACTING_KEYS = `
  SELECT confrelid AS parent, conrelid AS child, nspname AS schema, relname AS name, confdeltype AS action,
    CASE relkind WHEN 'r' THEN 'ONLY ' END AS scope, ${columns('conrelid', 'conkey')} AS own, ${columns('confrelid', 'confkey')} AS referenced
  FROM pg_constraint JOIN pg_class c ON c.oid = conrelid JOIN pg_namespace n ON n.oid = relnamespace
  WHERE contype = 'f' AND confdeltype IN ('c', 'n', 'd') AND NOT (conparentid <> 0 AND relispartition) ORDER BY conname`;

const FATES: Record<string, string> = { c: 'deletes', n: 'sets a reference to NULL in', d: 'resets a reference in' };

/** Rows that are deleted: the OID of their table, and a FROM clause for them. */
interface Deleted {
  oid: string;
  source: string;
}

async function identities(session: Session, source: string): Promise<string[]> {
  const { rows } = await session.execute(`SELECT ${MARK} tableoid, ctid FROM ${source} LIMIT ${MAX_ROWS + 1}`);
  return rows.map((row) => `(${row.map(literal).join(', ')})`);
}

async function count(session: Session, keys: Entry[], start: Deleted): Promise<string[]> {
  const deleted = new Set(await identities(session, start.source));
  const reached = new Map<string, Set<string>>();
  const queue = [start];
  let total = 0;
  for (let parent; total <= MAX_ROWS && (parent = queue.shift());) {
    const { oid, source } = parent;
    for (const { child, schema, name, action, scope, own, referenced } of keys.filter((key) => key.parent === oid)) {
      const table = `${scope}${qualified({ schema, name })}`;
      const found = await identities(session, `${table} WHERE (${own}) IN (SELECT ${referenced} FROM ${source})`);
      const fresh = found.filter((row) => !deleted.has(row));
      const fate = JSON.stringify([FATES[action], label({ schema, name })]);
      reached.set(fate, new Set([...(reached.get(fate) ?? []), ...fresh]));
      total += found.length;
      if (action !== 'c' || !fresh.length) continue;
      for (const row of fresh) deleted.add(row);
      queue.push({ oid: child, source: `${table} WHERE (tableoid, ctid) IN (${fresh.join(', ')})` });
    }
  }
  const lines = [...reached].flatMap(([fate, rows]) => {
    const [verb, table] = JSON.parse(fate);
    return rows.size
      ? `It also ${verb} ${total > MAX_ROWS ? 'at least ' : ''}${plural(rows.size, 'row')} of ${table}.`
      : [];
  });
  return total > MAX_ROWS ? [...lines, 'The count has stopped there, so it may reach further tables.'] : lines;
}

/** Each condition finds one row to delete. */
export function cascades(table: Table, conditions: string[]): Consequences {
  return async (session) => {
    const keys = await entries(ACTING_KEYS);
    if (!keys.some(({ parent }) => parent === table.oid)) return [];
    return count(session, keys, { oid: table.oid, source: `${qualified(table)} WHERE ${conditions.join(' OR ')}` });
  };
}
