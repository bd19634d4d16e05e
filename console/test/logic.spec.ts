// Functions that need neither a browser nor a server.

import { expect, test } from '@playwright/test';
import { extended, pointAt, pointBefore } from '../src/screens/backups/points.ts';
import { plot } from '../src/screens/chart/series.ts';
import { hotRanges } from '../src/screens/cluster/load.ts';
import { readNumbers } from '../src/screens/data/numbers.ts';
import { merge } from '../src/screens/query/merge.ts';
import { format } from '../src/sql/format.ts';
import { indented } from '../src/sql/json.ts';
import { statementAt } from '../src/sql/split.ts';
import { parseTime } from '../src/sql/time.ts';
import { parseCells } from '../src/ui/clipboard.ts';

test('cells are read as spreadsheets write them', () => {
  expect(parseCells('a\t\t""\r\n"b\t""c""\nd"\t"e" f\t"g"\r\n5"\t\r\n')).toEqual([
    ['a', null, ''],
    ['b\t"c"\nd', '"e" f', '"g"'],
    ['5"', null],
  ]);
  expect(parseCells('')).toEqual([]);
});

test('formatting changes no token', () => {
  expect(format(`select a=-1,'it''s'::text,$1 from "T"; -- why\n`)).toEqual({
    text: `SELECT\n  a = -1,\n  'it''s'::text,\n  $1\nFROM\n  "T"; -- why\n`,
    skipped: 0,
  });
  for (const text of [`select 'a'\n'b'`, 'select a <=+@ b', 'select ('])
    expect(format(text)).toEqual({ text, skipped: 1 });
  expect(indented('{"a":[1.10,{}],"a":12345678901234567890}')).toBe(
    '{\n  "a": [\n    1.10,\n    {}\n  ],\n  "a": 12345678901234567890\n}',
  );
});

test('a chart hides no row without saying so', () => {
  const columns = [1082, 25, 1700].map((type_oid) => ({ name: 'c', type_oid }));
  const rows = [
    ['2025-01-02', 'a', '1'],
    ['2025-01-02', 'b', '2'],
    ['2025-01-02', 'a', null],
    ['infinity', 'b', '4'],
  ];
  const bars = plot(columns, rows, { kind: 'Bar', x: 0, ys: [2], split: 1 });
  expect(bars.series.map(({ name, points }) => `${name}: ${points.map(({ x, y }) => `${x} ${y}`)}`)).toEqual([
    'a: 0 1,1 NaN',
    'b: 0 2,2 4',
  ]);
  expect(plot(columns, rows, { kind: 'Line', x: 0, ys: [2] }).notes).toEqual(['1 row without a place on the X axis']);
});

test('a range is hot if it is busy and stands out', () => {
  const hot = (...loads: number[]): number => hotRanges(loads.map((load) => ({ commits: String(load) }))).size;
  expect([hot(0, 9), hot(0, 90, 100, 110), hot(0, 20, 100)]).toEqual([0, 0, 1]);
});

test('a restore point is never in a gap, nor after the loss', () => {
  const backups = [
    { id: 'a', time: 10_000, until: 20_000 },
    { id: 'b', time: 30_000 },
  ].map((it) => ({ ...it, kind: 'full', bytes: '0', database: '' }));
  const ofBackup = { backup: 'b', time: 30_000 };
  expect([5000, 15_000, 25_000, 35_000].map((time) => pointAt(backups, time))).toEqual([
    undefined,
    { time: 15_000 },
    { time: 20_000 },
    ofBackup,
  ]);
  const loss = { commit: '7', command: 'DROP', schema: 's', name: 't', role: '', time: 40_000 };
  expect([true, false].map((isArchiving) => pointBefore(loss, backups, isArchiving))).toEqual([
    { beforeCommit: '7' },
    ofBackup,
  ]);
  expect([10_000, 20_000, 30_000].map((time) => pointBefore({ ...loss, time }, backups, true))).toEqual([
    undefined,
    { beforeCommit: '7' },
    { time: 20_000 },
  ]);
  expect(extended(backups, 35_000).map(({ until }) => until)).toEqual([20_000, 35_000]);
});

test('the cursor belongs to the statement of its line, or to the one below its comment', () => {
  const at = (script: string): string | undefined => statementAt(script.replace('|', ''), script.indexOf('|'))?.text;
  for (const script of ['a;\n| b', 'a;\n-- w|hy\nb', 'a;\n|\nb', 'a; /* | */ b', 'a;|b', 'a; b;\n|\n', 'a; b| ; c'])
    expect(at(script), script).toBe('b');
  for (const script of ['| a; b', 'a;| b', 'a; -- w|hy\nb', 'a\n|;\nb']) expect(at(script), script).toBe('a');
  expect(at('a;\n-- b|')).toBeUndefined();
});

test('pasted numbers are read as the import reads them', () => {
  const columns = ['money', 'numeric', 'text'].map((base) => ({ name: base, base }));
  const read = (text: string, isExact = false): string => readNumbers(parseCells(text), columns, isExact).join(' ');
  expect(read('1,50\t1.234\t1,50')).toBe('1.50,1234,1,50');
  expect(read('($1,234.50)\t12,34,567\n-€3\tNaN')).toBe('-1234.50,1234567 -3,NaN');
  expect(read('1\u00a0234,5 €\t,5e3')).toBe('1234.5,0.5e3');
  expect(read('$1.00\t1.234', true)).toBe('1.00,1.234');
  expect(() => read('1,234')).toThrow('can mean 1234 or 1.234');
  expect(() => read('1,5\n1.5')).toThrow('both');
  expect(() => read('1,2,3')).toThrow('not a number');
});

test('the texts of two pages are merged without a loss', () => {
  expect(merge(['a1', 'b'], ['a', 'b'], ['a2', 'b'])).toEqual(['a2', 'b', 'a1']);
  expect(merge(['a1', 'b'], ['a', 'b'], ['a', 'b2'])).toEqual(['b2', 'a1']);
  expect(merge(['a', 'a', 'c'], ['a', 'a'], ['a'])).toEqual(['a', 'c']);
});

test('a time without a zone is in UTC', () => {
  const times = ['2025-01-02', '2025-01-02 00:00', '2025-01-02 02:00:00.000+02', '2025-01-02T00:00:00Z'];
  expect(times.map(parseTime)).toEqual(times.map(() => Date.UTC(2025, 0, 2)));
});
