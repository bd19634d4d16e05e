// A page of rows together with the staged edits, as the grid shows and changes it. Staged new rows follow the stored ones.

import type { Value } from '../../api/session';
import type { Pasted } from '../../ui/clipboard';
import type { Selection } from '../../ui/Grid.svelte';
import { integer, plural } from '../../ui/format';
import { keyOf, pick, rowId, toCells, type Changes, type Edit } from './edits';
import { readNumbers } from './numbers';
import type { Table } from './table';

/** Each row becomes a statement. */
const MAX_PASTED_ROWS = 1000;
/** The server would read such a date by its DateStyle, whatever the spreadsheet has meant. */
const LOCAL_DATE = /^\s*\d\d?[./-]\d\d?[./-]\d/;

let insertions = 0;

export class Sheet {
  /** By position. An absent value of a new row is its default. */
  readonly values: Value[][];
  readonly #ids: string[];
  readonly #width: number;

  constructor(
    readonly table: Table,
    readonly stored: Value[][],
    private readonly edits: Map<string, Edit>,
  ) {
    const inserted = [...edits].filter(([, edit]) => edit.kind === 'insert').map(([id]) => id);
    this.#ids = [...stored.map((row) => rowId(table, row)), ...inserted];
    this.#width = table.columns.filter(({ canSelect }) => canSelect).length;
    this.values = this.#ids.map((_, at) =>
      Object.assign([...(stored[at] ?? Array(this.#width).fill(null))], this.changes(at)),
    );
  }

  changes(row: number): Changes {
    const cells = this.edits.get(this.#ids[row])?.changes ?? {};
    return Object.fromEntries(
      this.table.columns.flatMap(({ number }, at) => (number in cells ? [[at, cells[number]]] : [])),
    );
  }

  mark(row: number, column: number): 'changed' | 'deleted' | 'added' | 'default' | undefined {
    if (this.edits.get(this.#ids[row])?.kind === 'delete') return 'deleted';
    if (column in this.changes(row)) return this.stored[row] ? 'changed' : 'added';
    return this.stored[row] ? undefined : 'default';
  }

  canChange(row: number, column: number): boolean {
    const { canInsert, canUpdate } = this.table.columns[column];
    return this.stored[row] ? canUpdate && this.table.key.length > 0 : canInsert;
  }

  /**
   * Adds to the changes of a row. A position past the last row stages a new one. A staged value hides the stored one, so the user has
   * not seen what a reload has brought for that cell.
   */
  stage(at: number, more: Changes): void {
    const [row, id] = [this.stored.at(at), this.#ids[at] ?? `new ${++insertions}`];
    const [earlier, added] = [this.edits.get(id), toCells(this.table, more)];
    const changes = { ...earlier?.changes, ...added };
    if (!row) return void this.edits.set(id, { kind: 'insert', key: {}, seen: {}, changes });
    const stored = toCells(this.table, row);
    const numbers = Object.keys(changes).filter((number) => !(number in added) || added[number] !== stored[number]);
    const seen = pick({ ...stored, ...(earlier?.kind === 'update' && earlier.seen) }, numbers);
    if (numbers.length)
      this.edits.set(id, { kind: 'update', key: keyOf(this.table, row), seen, changes: pick(changes, numbers) });
    else this.edits.delete(id);
  }

  remove({ top, bottom }: Selection): void {
    for (let at = top; at <= bottom; at++) {
      const [row, id] = [this.stored.at(at), this.#ids[at]];
      if (!row) this.edits.delete(id);
      else if (this.table.key.length && this.table.canDelete) {
        const seen = { ...toCells(this.table, row), ...this.edits.get(id)?.seen };
        this.edits.set(id, { kind: 'delete', key: keyOf(this.table, row), seen, changes: {} });
      }
    }
  }

  /** Stages all the cells, or throws and stages none. A single cell fills the selection. */
  paste({ cells, isExact }: Pasted, { top, bottom, left, right }: Selection, isLastPage: boolean): void {
    const isSingle = cells.length === 1 && cells[0].length === 1;
    const rows: Value[][] = isSingle ? Array(bottom - top + 1).fill(Array(right - left + 1).fill(cells[0][0])) : cells;
    if (rows.length > MAX_PASTED_ROWS)
      throw new Error(`At most ${integer(MAX_PASTED_ROWS)} rows can be pasted here. Paste more into Import.`);
    if (!isLastPage && top < this.stored.length && top + rows.length > this.stored.length)
      throw new Error('The pasted rows reach into the next page.');
    const checked = readNumbers(rows, this.table.columns.slice(left), isExact).map((values, at) =>
      this.#check(top + at, left, values),
    );
    checked.forEach((changes, at) => Object.keys(changes).length && this.stage(top + at, changes));
  }

  #check(row: number, left: number, values: Value[]): Changes {
    if (left + values.length > this.#width)
      throw new Error(
        `The clipboard has ${plural(values.length, 'column')}, and there is room for ${this.#width - left}.`,
      );
    const changes: Changes = {};
    for (const [offset, value] of values.entries()) {
      const [at, { name, base }] = [left + offset, this.table.columns[left + offset]];
      if (value === (this.values[row]?.[at] ?? null)) continue;
      if (!this.canChange(row, at)) throw new Error(`The column ${name} is read-only.`);
      if (/^(date|timestamp)/.test(base) && LOCAL_DATE.test(value ?? ''))
        throw new Error(
          `The date ${value} for ${name} does not begin with its year. Write it like 2025-12-31, or paste into Import, which has an option for the order.`,
        );
      changes[at] = value;
    }
    return changes;
  }
}
