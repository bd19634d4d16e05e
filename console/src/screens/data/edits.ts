// Staged changes to a table, and their SQL.

import type { Value } from '../../api/session';
import { identifier, identifiers, literal, qualified } from '../../sql/quote';
import type { Step } from '../../state/action.svelte';
import type { Field, Table } from './table';

/** New values by column position. */
export type Changes = Record<number, Value>;

/** Values by column number, which stays the same when columns are added, dropped or renamed. */
export type Cells = Record<string, Value>;

export interface Edit {
  kind: 'insert' | 'update' | 'delete';
  /** The primary key of the stored row. */
  key: Cells;
  /** The edit applies only while the row has these values, which the user saw. */
  seen: Cells;
  changes: Cells;
}

export function toCells(table: Table, values: Changes): Cells {
  return Object.fromEntries(Object.entries(values).map(([at, value]) => [table.columns[Number(at)].number, value]));
}

export function pick(cells: Cells, numbers: string[]): Cells {
  return Object.fromEntries(numbers.map((number) => [number, cells[number] ?? null]));
}

export function keyOf(table: Table, row: Value[]): Cells {
  return Object.fromEntries(table.key.map((at) => [table.columns[at].number, row[at]]));
}

export function rowId(table: Table, row: Value[]): string {
  return JSON.stringify(keyOf(table, row));
}

/** Leaves out the cells of columns that the table no longer has. */
export function withColumns(table: Table, cells: Cells): [Field, Value][] {
  return table.columns.filter(({ number }) => number in cells).map((column) => [column, cells[column.number]]);
}

export function rowName(table: Table, { kind, key }: Edit): string {
  const names = withColumns(table, key).map(([{ name }]) => name);
  const values = withColumns(table, key).map(([, value]) => value);
  if (kind === 'insert') return 'A new row';
  return names.length
    ? `The row (${names.join(', ')})=(${values.join(', ')})`
    : `The row (${Object.values(key).join(', ')})`;
}

/** The values that a row must still have. For a delete, a column that the user has not seen must be NULL. */
export function expected(table: Table, { kind, seen }: Edit): [Field, Value][] {
  if (kind !== 'delete') return withColumns(table, seen);
  return table.columns.filter((it) => it.canSelect && !it.isGenerated).map((it) => [it, seen[it.number] ?? null]);
}

/** The edits that turn the `current` rows back into the `earlier` ones, by `rowId`. `table` describes the earlier ones. */
export function undoEdits(table: Table, earlier: Value[][], current: Map<string, Cells>): Map<string, Edit> {
  const edits = new Map<string, Edit>();
  for (const old of earlier) {
    const [id, key] = [rowId(table, old), keyOf(table, old)];
    const row = current.get(id);
    const differing = withColumns(table, toCells(table, old)).filter(
      ([{ number, isGenerated }, value]) => !isGenerated && value !== row?.[number],
    );
    const changes = Object.fromEntries(differing.map(([{ number }, value]) => [number, value]));
    if (!row) edits.set(id, { kind: 'insert', key, seen: {}, changes });
    else if (differing.length) edits.set(id, { kind: 'update', key, seen: pick(row, Object.keys(changes)), changes });
  }
  return edits;
}

export function hasKey(table: Table, key: Cells): string {
  return withColumns(table, key)
    .map(([{ name }, value]) => `${identifier(name)} = ${literal(value)}`)
    .join(' AND ');
}

/** Not every type has an equality operator, but concat gives the text that was loaded, and an empty one for NULL. */
function hasText({ name, isCollated }: Field, value: Value): string {
  const column = identifier(name);
  if (value === null) return `${column} IS NULL`;
  const comparison = `concat(${column})${isCollated ? ' COLLATE "C"' : ''} = ${literal(value)}`;
  return value ? comparison : `${column} IS NOT NULL AND ${comparison}`;
}

function condition(table: Table, edit: Edit): string {
  const others = expected(table, edit).filter(([{ number }]) => !(number in edit.key));
  return [hasKey(table, edit.key) || 'false', ...others.map((it) => hasText(...it))].join(' AND ');
}

/** All the edits must set the same columns. */
function insert(table: Table, edits: Edit[], overriding = ''): Step {
  const names = identifiers(withColumns(table, edits[0].changes).map(([{ name }]) => name));
  const rows = edits.map(
    ({ changes }) =>
      `(${withColumns(table, changes)
        .map(([, value]) => literal(value))
        .join(', ')})`,
  );
  const source = names ? `(${names})${overriding}\n  VALUES ${rows.join(',\n    ')}` : 'DEFAULT VALUES';
  return { sql: `INSERT INTO ${qualified(table)} ${source}` };
}

function update(table: Table, edit: Edit): Step[] {
  const assignments = withColumns(table, edit.changes).map(
    ([{ name }, value]) => `${identifier(name)} = ${literal(value)}`,
  );
  const sql = `UPDATE ${qualified(table)} SET ${assignments.join(', ')}\n  WHERE ${condition(table, edit)}`;
  return assignments.length ? [{ sql, rows: [rowName(table, edit)] }] : [];
}

function remove(table: Table, edits: Edit[]): Step {
  const conditions = edits.map((edit) => condition(table, edit)).join('\n    OR ');
  return {
    sql: `DELETE FROM ${qualified(table)}\n  WHERE ${conditions}`,
    rows: edits.map((edit) => rowName(table, edit)),
  };
}

/** The numbers of the columns by which rows of the table refer to each other. */
function selfReferences(table: Table): string[] {
  return table.references
    .filter(({ target }) => target === table.oid)
    .flatMap(({ from }) => from.map((at) => table.columns[at].number));
}

/** Rows that may refer to each other are deleted by one statement, because a foreign key acts at the end of each. */
export function saveSteps(table: Table, edits: Edit[]): Step[] {
  const together = selfReferences(table).length ? edits.filter(({ kind }) => kind === 'delete') : [];
  return edits.flatMap((edit) => {
    if (edit.kind === 'insert') return insert(table, [edit]);
    if (edit.kind === 'update') return update(table, edit);
    if (!together.length) return remove(table, [edit]);
    return edit === together.at(-1) ? remove(table, together) : [];
  });
}

/** Updates come first, as they may free unique values. Those that may refer to a deleted row follow its insert. */
export function restoreSteps(table: Table, edits: Edit[]): Step[] {
  const references = selfReferences(table);
  const {
    early = [],
    deleted,
    late = [],
  } = Object.groupBy(edits, ({ kind, changes }) => {
    if (kind === 'insert') return 'deleted';
    return references.some((number) => number in changes) ? 'late' : 'early';
  });
  return [
    ...early.flatMap((edit) => update(table, edit)),
    ...(deleted ? [insert(table, deleted, ' OVERRIDING SYSTEM VALUE')] : []),
    ...late.flatMap((edit) => update(table, edit)),
  ];
}
