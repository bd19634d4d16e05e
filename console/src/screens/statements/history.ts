// The statements of the current database, from the history of all nodes.

import { MARK, query, queryWithWarnings, type Rows } from '../../api/catalog';
import { binned, series, SPAN, stepOf, THIS_DATABASE, type Series } from '../../api/history';
import type { Value } from '../../api/session';

export type Statement = Record<'roles' | 'calls' | 'errors' | 'rows' | 'total', string> &
  Record<'id' | 'query' | 'mean' | 'change', Value>;
export type PlanUse = Record<'id' | 'calls' | 'last', string> & Record<'plan' | 'mean' | 'p99', Value>;
export type Capture = Record<'time' | 'query' | 'parameters' | 'settings' | 'total' | 'lock_wait', string> &
  Record<'error' | 'plan', Value>;

const TWO_SPANS = `now() - $1::int * interval '2s', 'infinity'`;
const OF_STATEMENT = `${THIS_DATABASE} AND queryid = $2::bigint`;

export function ranked(seconds: number, limit: number): Promise<Rows<Statement>> {
  return queryWithWarnings(
    `
    SELECT queryid AS id, query, roles, calls, errors, rows, total, total / nullif(calls, 0) AS mean,
           total / nullif(calls, 0) / nullif(mean_before, 0) - 1 AS change
    FROM (SELECT queryid, string_agg(DISTINCT pg_get_userbyid(userid), ', ') AS roles,
            sum(calls) FILTER (WHERE is_now) AS calls, sum(errors) FILTER (WHERE is_now) AS errors,
            sum(rows) FILTER (WHERE is_now) AS rows, sum(total_time) FILTER (WHERE is_now) AS total,
            sum(total_time) FILTER (WHERE NOT is_now) / nullif(sum(calls) FILTER (WHERE NOT is_now), 0) AS mean_before
          FROM (SELECT *, time >= date_trunc('minute', now() - $1::int * interval '1s') AS is_now
                FROM pg_statement_history(${TWO_SPANS}) WHERE ${THIS_DATABASE}) h GROUP BY 1) s
    LEFT JOIN (SELECT queryid, min(query) AS query FROM pg_plans(${SPAN}) WHERE ${THIS_DATABASE} GROUP BY 1) p USING (queryid)
    WHERE total IS NOT NULL AND coalesce(strpos(query, $2), 0) = 0 ORDER BY total DESC LIMIT ${limit}`,
    [String(seconds), MARK],
  );
}

/** The latest first. */
export function plans(seconds: number, id: string): Promise<PlanUse[]> {
  return query(
    `
    SELECT coalesce(planid, 0) AS id, plan, sum(calls) AS calls, sum(total_time) / nullif(sum(calls), 0) AS mean,
           max(p99_time) AS p99, extract(epoch FROM greatest(now() - max(time) - interval '1min', '0')) AS last
    FROM pg_statement_history(${SPAN}) LEFT JOIN pg_plans(${SPAN}) USING (userid, dbid, queryid, planid)
    WHERE ${OF_STATEMENT} GROUP BY 1, 2 ORDER BY max(time) DESC, 1`,
    [String(seconds), id],
  );
}

/** The mean milliseconds, by the id of the plan. */
export function latencies(seconds: number, id: string): Promise<Series> {
  const step = stepOf(seconds, 60);
  return series(
    `SELECT coalesce(planid, 0) AS name, ${binned(step)} AS time, sum(total_time) / nullif(sum(calls), 0) AS value
     FROM pg_statement_history(${SPAN}) WHERE ${OF_STATEMENT} GROUP BY 1, 2`,
    seconds,
    step,
    [id],
  );
}

export function captures(id: string, limit: number): Promise<Capture[]> {
  return query(
    `
    SELECT to_char(time AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US "UTC"') AS time, query, array_to_string(parameters, ', ', 'NULL') AS parameters, array_to_string(settings, '; ') AS settings,
           total_time AS total, lock_wait_time AS lock_wait, error, plan
    FROM pg_captures WHERE ${THIS_DATABASE} AND queryid = $1::bigint ORDER BY time DESC LIMIT ${limit}`,
    [id],
  );
}
