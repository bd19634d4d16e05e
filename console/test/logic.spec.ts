// Functions that need neither a browser nor a server.

import { expect, test } from '@playwright/test';
import { pointAt, pointBefore, tableOf } from '../src/screens/backups/points.ts';
import { plot } from '../src/screens/chart/series.ts';
import { hotRanges } from '../src/screens/cluster/load.ts';
import { format } from '../src/sql/format.ts';
import { indented } from '../src/sql/json.ts';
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
  const loss = { statement: 'drop table if exists Shop."a.""B" cascade', role: '', time: 40_000 };
  expect([true, false].map((isArchiving) => pointBefore(loss, backups, isArchiving))).toEqual([
    { time: 39_000 },
    ofBackup,
  ]);
  expect(tableOf(loss)).toEqual({ schema: 'shop', name: 'a."B' });
});
