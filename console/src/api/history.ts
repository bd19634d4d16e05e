// The history of all nodes, in the form that charts take.

import { queryWithWarnings, type Rows } from './catalog';
import type { Schemas } from './http';
import type { Value } from './session';

/** The arguments of a history function for the last `$1` seconds. */
export const SPAN = `now() - $1::int * interval '1s', 'infinity'`;
export const THIS_DATABASE = `dbid = (SELECT oid FROM pg_database WHERE datname = current_database())`;

const MAX_POINTS = 240;

export type Series = Schemas['History'] & { warnings: string[] };

export interface Mark {
  time: number;
  text: string;
}

/** A multiple of `resolution`. */
export function stepOf(seconds: number, resolution: number): number {
  const step = Math.ceil(seconds / MAX_POINTS);
  const unit = step > 300 ? 300 : resolution;
  return Math.ceil(step / unit) * unit;
}

/** `points` has the columns `name`, `time` and `value`, and may use the span and the `step`. */
export async function series(points: string, seconds: number, step: number, params: Value[] = []): Promise<Series> {
  const { rows, warnings }: Rows<Record<'name' | 'points' | 'now', string>> = await queryWithWarnings(
    `SELECT name, string_agg(extract(epoch FROM time)::bigint || ' ' || value, ',') AS points, extract(epoch FROM now()) AS now
     FROM (${points}) p WHERE value IS NOT NULL GROUP BY name`,
    [String(seconds), ...params],
  );
  const last = Math.floor(Number(rows[0]?.now ?? Date.now() / 1000) / step) * step;
  const times = Array.from({ length: Math.floor(seconds / step) + 1 }, (_, at) => last - at * step).reverse();
  const values = (points: string): (number | null)[] => {
    const known = new Map(points.split(',').map((point) => point.split(' ').map(Number) as [number, number]));
    return times.map((time) => known.get(time) ?? null);
  };
  return { times, series: Object.fromEntries(rows.map(({ name, points }) => [name, values(points)])), warnings };
}

/** SQL for the start of the step that `time` is in. */
export function binned(step: number): string {
  return `date_bin('${step}s', time, 'epoch')`;
}

/** Sums over the nodes; of latencies the worst, and of free space the least. */
export function clusterMetrics(seconds: number): Promise<Series> {
  const step = stepOf(seconds, 5);
  return series(
    `SELECT metric AS name, time, CASE WHEN metric LIKE '%seconds' THEN max(value)
       WHEN metric LIKE 'disk%' THEN min(value) ELSE sum(value) END AS value
     FROM pg_metrics_history(${SPAN}, ${step}) GROUP BY 1, 2`,
    seconds,
    step,
  );
}

/** Each series has the name of its metric, a space, and the id of its node. */
export function nodeMetrics(seconds: number): Promise<Series> {
  const step = stepOf(seconds, 5);
  return series(
    `SELECT metric || ' ' || node AS name, time, value FROM pg_metrics_history(${SPAN}, ${step})`,
    seconds,
    step,
  );
}

/** The mean number of sessions that run a statement, by what they wait for. */
export async function load(seconds: number): Promise<Series> {
  const step = stepOf(seconds, 5);
  const found = await series(
    `SELECT CASE WHEN wait_event IS NULL THEN 'running' WHEN wait_event_type = 'Lock' THEN 'lock' ELSE 'other' END AS name,
       ${binned(step)} AS time, sum(weight) / ${step} AS value
     FROM pg_activity_history(${SPAN}) WHERE state = 'active' GROUP BY 1, 2`,
    seconds,
    step,
  );
  // Only busy sessions are sampled.
  const filled = (name: string): number[] => found.times.map((_, at) => found.series[name]?.[at] ?? 0);
  return { ...found, series: Object.fromEntries(['running', 'lock', 'other'].map((name) => [name, filled(name)])) };
}

/** DDL, new leaders and backups. They come from the log, so only a superuser gets any. */
export async function marks(seconds: number): Promise<Mark[]> {
  const { rows } = await queryWithWarnings<Record<'time' | 'text', string>>(
    `SELECT extract(epoch FROM time) AS time,
       CASE target WHEN 'audit' THEN left(coalesce(fields->>'statement', message), 80) ELSE format('node %s: %s', node, message) END AS text
     FROM pg_log(CASE WHEN current_setting('is_superuser') = 'on' THEN now() - $1::int * interval '1s' END, 'infinity')
     WHERE target = 'audit' OR message ~ '^(this node leads|a backup is complete)' ORDER BY 1 DESC LIMIT 50`,
    [String(seconds)],
  );
  return rows.map(({ time, text }) => ({ time: Number(time), text }));
}
