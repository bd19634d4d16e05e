// Compares staged edits with the table as it is now.

import { literal } from '../../sql/quote';
import { expected, pick, rowName, withColumns, type Cells, type Edit } from './edits';
import type { Table } from './table';

export interface RowConflict {
  text: string;
  /** What remains of the edit if the user gives way. */
  yielded?: Edit;
  /** The edit for the current row, if the user can insist on it. */
  insisted?: Edit;
}

const MAX_CHARS = 80;

function shown(value: string | null): string {
  return literal(value && value.length > MAX_CHARS ? `${value.slice(0, MAX_CHARS)}…` : value);
}

function without(edit: Edit, numbers: string[]): Edit | undefined {
  const kept = Object.keys(edit.changes).filter((number) => !numbers.includes(number));
  if (edit.kind === 'insert') return { ...edit, changes: pick(edit.changes, kept) };
  return kept.length ? { ...edit, seen: pick(edit.seen, kept), changes: pick(edit.changes, kept) } : undefined;
}

/** A conflict that the statements would not notice, because they cannot name the column. */
export function withDefinition(table: Table, edit: Edit): RowConflict | undefined {
  const name = rowName(table, edit);
  const key = table.key.map((at) => table.columns[at].number);
  if (edit.kind !== 'insert' && key.toSorted().join() !== Object.keys(edit.key).toSorted().join())
    return { text: `${name} cannot be found, because the primary key has changed.` };
  const dropped = Object.keys(edit.changes).filter((number) => !table.columns.some((it) => it.number === number));
  if (!dropped.length) return undefined;
  const values = dropped.map((number) => shown(edit.changes[number])).join(', ');
  return { text: `${name} has ${values} for a column that was dropped.`, yielded: without(edit, dropped) };
}

export function withRow(table: Table, edit: Edit, row?: Cells): RowConflict | undefined {
  if (edit.kind === 'insert') return undefined;
  if (!row) return { text: `${rowName(table, edit)} was deleted.` };
  const numbers = expected(table, edit)
    .filter(([{ number }, value]) => row[number] !== value)
    .map(([{ number }]) => number);
  if (!numbers.length) return undefined;
  const theirs = pick(row, numbers);
  const values = withColumns(table, theirs).map(([{ name }, value]) => `${name} = ${shown(value)}`);
  return {
    text: `${rowName(table, edit)} now has ${values.join(', ')}.`,
    yielded: without(edit, numbers),
    insisted: { ...edit, seen: { ...edit.seen, ...theirs } },
  };
}
