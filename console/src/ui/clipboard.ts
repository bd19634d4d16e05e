// Cells on the clipboard: as the text that spreadsheets exchange, and for another grid with their exact values.

import type { Column, Value } from '../api/session';
import { toTsv } from '../sql/values';

const EXACT = 'application/x-phantomdb-cells';
const CELL = /(?:"([^"]*(?:""[^"]*)*)"|([^\t\r\n]*))(\t|\r\n?|\n|$)/gy;

export function writeCells(data: DataTransfer, columns: Column[], rows: Value[][]): void {
  data.setData('text/plain', toTsv(columns, rows));
  data.setData(EXACT, JSON.stringify(rows));
}

export interface Pasted {
  cells: Value[][];
  /** The cells come from a grid, and so are PostgreSQL's text. */
  isExact: boolean;
}

export function readCells(data: DataTransfer): Pasted {
  const isExact = data.types.includes(EXACT);
  return { cells: isExact ? JSON.parse(data.getData(EXACT)) : parseCells(data.getData('text/plain')), isExact };
}

/** An empty cell is NULL. A spreadsheet quotes only a cell that needs it, so other quotes are part of the value. */
export function parseCells(text: string): Value[][] {
  if (!text) return [];
  const rows: Value[][] = [[]];
  for (const [, quoted, plain, end] of text.replace(/\r?\n$/, '').matchAll(CELL)) {
    const row = rows[rows.length - 1];
    if (quoted === undefined) row.push(plain || null);
    else row.push(/^$|[\t\r\n"]/.test(quoted) ? quoted.replaceAll('""', '"') : `"${quoted}"`);
    if (!end) break;
    if (end !== '\t') rows.push([]);
  }
  return rows;
}
