// Staged changes to a table, and their SQL.

import type { Value } from '../../api/session';
import { identifier, literal, qualified } from '../../sql/quote';
import type { Step } from '../../state/action.svelte';
import type { Table } from './table';

/** New values by column position. */
export type Changes = Record<number, Value>;

export type Edit =
  /** `overriding` also sets identity columns. */
  | { kind: 'insert'; changes: Changes; overriding?: boolean }
  | { kind: 'update'; row: Value[]; changes: Changes }
  | { kind: 'delete'; row: Value[] };

export function rowId(table: Table, row: Value[]): string {
  return JSON.stringify(table.key.map((at) => row[at]));
}

/** The edits that turn the `current` rows back into the `earlier` ones, by `rowId`. */
export function undoEdits(table: Table, earlier: Value[][], current: Map<string, Value[]>): Map<string, Edit> {
  const edits = new Map<string, Edit>();
  for (const old of earlier) {
    const id = rowId(table, old);
    const row = current.get(id);
    const differing = [...old.entries()].filter(([at, value]) => !table.columns[at].isGenerated && value !== row?.[at]);
    const changes: Changes = Object.fromEntries(differing);
    if (!row) edits.set(id, { kind: 'insert', changes, overriding: true });
    else if (differing.length) edits.set(id, { kind: 'update', row, changes });
  }
  return edits;
}

export function toStep(table: Table, edit: Edit): Step {
  const name = (at: number): string => identifier(table.columns[at].name);
  const changes =
    edit.kind === 'delete'
      ? []
      : Object.entries(edit.changes).map(([at, value]) => ({ at: Number(at), value: literal(value) }));
  if (edit.kind === 'insert') {
    const [columns, values] = [
      changes.map(({ at }) => name(at)).join(', '),
      changes.map(({ value }) => value).join(', '),
    ];
    const overriding = edit.overriding ? ' OVERRIDING SYSTEM VALUE' : '';
    return {
      sql: `INSERT INTO ${qualified(table)} ${changes.length ? `(${columns})${overriding}\n  VALUES (${values})` : 'DEFAULT VALUES'}`,
    };
  }
  const key = table.key.map((at) => `${name(at)} = ${literal(edit.row[at])}`);
  if (edit.kind === 'delete')
    return { sql: `DELETE FROM ${qualified(table)} WHERE ${key.join(' AND ')}`, oneRow: true };
  // Not every type has an equality operator, but concat gives the text that was loaded.
  const unchanged = changes.map(({ at }) =>
    edit.row[at] === null ? `${name(at)} IS NULL` : `concat(${name(at)}) = ${literal(edit.row[at])}`,
  );
  const assignments = changes.map(({ at, value }) => `${name(at)} = ${value}`).join(', ');
  return {
    sql: `UPDATE ${qualified(table)} SET ${assignments}\n  WHERE ${[...key, ...unchanged].join(' AND ')}`,
    oneRow: true,
  };
}
