// Index advice, and its check against the history.

import { query, USER_SCHEMA } from '../../api/catalog';
import { SPAN, THIS_DATABASE } from '../../api/history';
import type { Value } from '../../api/session';

export type Missing = Record<'relation' | 'definition' | 'statements' | 'first' | 'factor' | 'saved', string>;
export type Effect = Record<'index' | 'name' | 'calls' | 'read_before' | 'read_after', string> &
  Record<'write_before' | 'write_after', Value>;

const DAY = '86400';

export function missing(): Promise<Missing[]> {
  return query(`
    SELECT relation, definition, cardinality(queryids) AS statements, queryids[1] AS first,
           cost_before / greatest(cost_after, 0.01) AS factor, saved_time AS saved
    FROM pg_index_advice()`);
}

const mean = (when: string): string =>
  `sum(total_time) FILTER (WHERE ${when}) / nullif(sum(calls) FILTER (WHERE ${when}), 0)`;

/**
 * An index is new if statements that use it now ran without it earlier in the last day. The writes of its table are told
 * apart by the minute of its first use, which itself counts for neither side.
 */
export function effects(): Promise<Effect[]> {
  return query(
    `
    SELECT * FROM (
      WITH plans AS MATERIALIZED (SELECT DISTINCT queryid, planid, plan, query FROM pg_plans(${SPAN}) WHERE ${THIS_DATABASE}),
      calls AS MATERIALIZED (SELECT queryid, planid, time, calls, total_time FROM pg_statement_history(${SPAN}) WHERE ${THIS_DATABASE}),
      used AS (SELECT queryid, planid, found[1] AS name FROM plans, regexp_matches(plan, 'Index Scan using (.+?) on ', 'g') found
               WHERE queryid IN (SELECT queryid FROM plans GROUP BY 1 HAVING count(*) > 1)),
      reads AS (SELECT s.name, min(time) FILTER (WHERE u.name IS NOT NULL) AS since, sum(calls) FILTER (WHERE u.name IS NOT NULL) AS calls,
                  ${mean('u.name IS NULL')} AS read_before, ${mean('u.name IS NOT NULL')} AS read_after
                FROM (SELECT DISTINCT queryid, name FROM used) s JOIN calls c USING (queryid)
                LEFT JOIN (SELECT DISTINCT * FROM used) u ON (u.queryid, u.planid, u.name) = (c.queryid, c.planid, s.name) GROUP BY 1
                HAVING max(time) FILTER (WHERE u.name IS NULL) <= min(time) FILTER (WHERE u.name IS NOT NULL)),
      writes AS (SELECT DISTINCT queryid,
                   substring(lower(query) FROM '^(?:insert\\s+into|update|delete\\s+from)\\s+(?:\\S+\\.)?"?([^\\s"(]+)') AS target FROM plans)
      SELECT c.oid::regclass::text AS index, r.name, r.calls, read_before, read_after, w.*
      FROM reads r JOIN pg_class c ON c.relname = r.name JOIN pg_index i ON i.indexrelid = c.oid
      JOIN pg_class t ON t.oid = i.indrelid JOIN pg_namespace n ON n.oid = c.relnamespace,
      LATERAL (SELECT ${mean('time < r.since')} AS write_before, ${mean('time > r.since')} AS write_after
               FROM writes JOIN calls USING (queryid) WHERE target = lower(t.relname)) w
      WHERE ${USER_SCHEMA} AND NOT i.indisunique) e ORDER BY 1`,
    [DAY],
  );
}
