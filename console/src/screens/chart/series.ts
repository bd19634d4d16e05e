// Turns rows into the points of a chart. Numbers only place a point; its label has the server's text.

import type { Column, Value } from '../../api/session';
import { isNumeric, typeName } from '../../sql/values';
import { MAX_SERIES } from '../../ui/colors';
import { integer, plural } from '../../ui/format';

export interface Choice {
  kind: string;
  /** These are positions of columns. With `split`, each of its values has its own series. */
  x: number;
  ys: number[];
  split?: number;
}

export interface Point {
  x: number;
  /** NaN leaves a gap. */
  y: number;
  label: string;
  value: string;
}

export interface Plotted {
  /** On an axis of categories, `x` is a position in `categories`. */
  axis: 'category' | 'number' | 'time';
  categories: string[];
  series: { name: string; points: Point[] }[];
  /** Each says what is left out. */
  notes: string[];
}

const MAX_BAR_ROWS = 500;
const MAX_ROWS = 10_000;

export const isMeasure = (column: Column): boolean => isNumeric(column) && typeName(column) !== 'money';
const isTime = (column: Column): boolean => /^(date|timestamp)/.test(typeName(column));

export function firstChoice(columns: Column[]): Choice {
  const x = Math.max(columns.findIndex(columns.some(isTime) ? isTime : (it) => !isMeasure(it)), 0);
  return {
    kind: isTime(columns[x]) || isMeasure(columns[x]) ? 'Line' : 'Bar',
    x,
    ys: [columns.findLastIndex(isMeasure)],
  };
}

function toNumber(value: Value): number {
  return Number.isFinite(Number(value ?? NaN)) ? Number(value) : NaN;
}

/** The axis shows the clock time that the session has printed, whatever the browser's time zone. */
function toTime(value: Value): number {
  const [, date, time = '00:00'] = /^(\d{4}-\d\d-\d\d)(?: ([\d:.]+)[-+\d:]*)?$/.exec(value ?? '') ?? [];
  return Date.parse(`${date}T${time}Z`);
}

/** A label that repeats within one group gets another position, so that no bar hides another. */
function categorize(categories: string[]): (label: Value, group: Value) => number {
  const [repeats, positions] = [new Map<string, number>(), new Map<string, number>()];
  return (label, group) => {
    const pair = JSON.stringify([label, group]);
    repeats.set(pair, (repeats.get(pair) ?? 0) + 1);
    const key = JSON.stringify([label, repeats.get(pair)]);
    const position = positions.get(key) ?? categories.push(label ?? 'NULL') - 1;
    positions.set(key, position);
    return position;
  };
}

export function plot(columns: Column[], all: Value[][], { kind, x, ys, split }: Choice): Plotted {
  const rows = all.slice(0, kind === 'Bar' ? MAX_BAR_ROWS : MAX_ROWS);
  const axis =
    kind === 'Bar' ? 'category' : isTime(columns[x]) ? 'time' : isMeasure(columns[x]) ? 'number' : 'category';
  const categories: string[] = [];
  const place = { category: categorize(categories), number: toNumber, time: toTime }[axis];
  const groupOf = (row: Value[]): Value => (split === undefined ? null : row[split]);
  const placed = rows.map((row) => ({ row, at: place(row[x], groupOf(row)) })).filter(({ at }) => !Number.isNaN(at));
  const groups = new Map<Value, typeof placed>(placed.map(({ row }) => [groupOf(row), []]));
  for (const it of placed.toSorted((a, b) => a.at - b.at)) groups.get(groupOf(it.row))?.push(it);
  const series = [...groups].flatMap(([group, members]) =>
    ys.map((y) => ({
      name: split === undefined ? columns[y].name : `${group ?? 'NULL'}${ys.length > 1 ? `: ${columns[y].name}` : ''}`,
      points: members.map(({ row, at }) => ({
        x: at,
        y: toNumber(row[y]),
        label: row[x] ?? 'NULL',
        value: row[y] ?? 'NULL',
      })),
    })),
  );
  const notes = [
    rows.length < all.length && `first ${integer(rows.length)} rows`,
    series.length > MAX_SERIES && `${MAX_SERIES} of ${integer(series.length)} series`,
    placed.length < rows.length && `${plural(rows.length - placed.length, 'row')} without a place on the X axis`,
  ];
  return { axis, categories, series: series.slice(0, MAX_SERIES), notes: notes.filter((note) => note !== false) };
}
