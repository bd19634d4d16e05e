// Reads one page of a table. Filters come from the URL, so they never become SQL text: values are parameters.

import type { Column, Session, Value } from '../../api/session';
import { identifier, identifiers, literal, qualified } from '../../sql/quote';
import { keyOf, rowId, toCells, undoEdits, type Cells, type Edit } from './edits';
import { asOf, type Table } from './table';

export const PAGE_ROWS = 200;
export const OPERATORS = ['=', '<>', '<', '<=', '>', '>=', 'contains', 'is null', 'is not null'];

export type Filter = [column: string, operator: string, value: string];

export interface View {
  filters: Filter[];
  sort: string;
  descending: boolean;
  /** A timestamp, or empty for the present. */
  asOf: string;
  /** The last row of the previous page. */
  after?: Value[];
  offset: number;
}

export interface Page {
  /** The definition that the rows were read with. */
  table: Table;
  columns: Column[];
  rows: Value[][];
  hasMore: boolean;
  offset: number;
  /** For a page of an earlier time: the edits that would undo what has happened to its rows since. */
  undo: Map<string, Edit>;
}

export function parseFilters(text: string): Filter[] {
  const isFilter = (it: unknown): boolean =>
    Array.isArray(it) && it.length === 3 && it.every((part) => typeof part === 'string') && OPERATORS.includes(it[1]);
  const filters: unknown = JSON.parse(text || '[]');
  if (!Array.isArray(filters) || !filters.every(isFilter)) throw new Error('The filter in the URL is invalid.');
  return filters;
}

/** The statement for all rows of a view, from its `after` on if that continues in key order. */
export function selectView(table: Table, view: View): { sql: string; params: Value[] } {
  const params: Value[] = [];
  const bind = (value: Value): string => `$${params.push(value)}`;
  const conditions = view.filters.map(([column, operator, value]) => {
    if (operator === 'contains') return `strpos(lower(${identifier(column)}::text), lower(${bind(value)})) > 0`;
    return `${identifier(column)} ${operator}${operator.startsWith('is') ? '' : ` ${bind(value)}`}`;
  });
  const key = table.key.map((at) => identifier(table.columns[at].name));
  const after = continuesAfter(table, view);
  if (after) conditions.push(`(${key.join(', ')}) > (${table.key.map((at) => bind(after[at])).join(', ')})`);
  const order = view.sort ? [`${identifier(view.sort)}${view.descending ? ' DESC' : ''}`, ...key] : key;
  const sql = [
    selectAll(table),
    view.asOf && `AS OF SYSTEM TIME ${literal(view.asOf)}`,
    conditions.length && `WHERE ${conditions.join(' AND ')}`,
    order.length && `ORDER BY ${order.join(', ')}`,
  ];
  return { sql: sql.filter(Boolean).join(' '), params };
}

/** In key order, a page continues after the last key, which costs the same on every page. */
function continuesAfter(table: Table, view: View): Value[] | undefined {
  return !view.sort && table.key.length ? view.after : undefined;
}

export async function readPage(session: Session, current: Table, view: View): Promise<Page> {
  const table = view.asOf ? await asOf(current, view.asOf) : current;
  const { sql, params } = selectView(table, view);
  const offset = continuesAfter(table, view) ? 0 : view.offset;
  const { columns = [], rows: all } = await session.read(`${sql} LIMIT ${PAGE_ROWS + 1} OFFSET ${offset}`, params);
  const rows = all.slice(0, PAGE_ROWS);
  const keys = view.asOf && table.key.length ? rows.map((row) => keyOf(table, row)) : [];
  const undo = keys.length ? undoEdits(table, rows, await readCurrent(session, current, keys)) : new Map();
  return { table, columns, rows, hasMore: all.length > PAGE_ROWS, offset: view.offset, undo };
}

function selectAll(table: Table): string {
  const readable = table.columns.filter(({ canSelect }) => canSelect);
  return `SELECT ${readable.map(({ name }) => identifier(name)).join(', ')} FROM ${qualified(table)}`;
}

/** The present rows with these keys, by `rowId`. */
export async function readCurrent(session: Session, table: Table, keys: Cells[]): Promise<Map<string, Cells>> {
  if (!keys.length) return new Map();
  const columns = table.key.map((at) => table.columns[at]);
  const tuples = keys.map((key) => `(${columns.map(({ number }) => literal(key[number])).join(', ')})`);
  const { rows } = await session.read(
    `${selectAll(table)} WHERE (${identifiers(columns.map(({ name }) => name))}) IN (${tuples.join(', ')})`,
  );
  return new Map(rows.map((row) => [rowId(table, row), toCells(table, row)]));
}
