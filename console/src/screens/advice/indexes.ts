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

/** Both means weigh each statement by its calls with the index, so that they compare the same work. */
const MEANS = `sum(calls) AS calls, sum(calls * before) / sum(calls) AS before, sum(calls * after) / sum(calls) AS after`;

const mean = (when: string): string =>
  `sum(total_time) FILTER (WHERE ${when}) / nullif(sum(calls) FILTER (WHERE ${when}), 0)`;
const compared = (before: string, after: string): string =>
  `sum(calls) FILTER (WHERE ${after}) AS calls, ${mean(before)} AS before, ${mean(after)} AS after`;

/**
 * Plans name no schemas. Among the tables of one name, a statement means the one whose schema it has in its text. Without a schema,
 * it is counted only if the name of its table, or of the index that it scans, leaves no doubt.
 */
const INDEXES = `
  SELECT c.oid, c.relname AS name, t.relname AS tab, lower(nspname || '.' || t.relname) AS path, NOT indisunique AS is_optional,
    count(*) OVER (PARTITION BY c.relname, t.relname) = 1
      OR idx_scan > 0 AND count(*) FILTER (WHERE idx_scan > 0) OVER (PARTITION BY c.relname, t.relname) = 1 AS is_only_index,
    t.relname IN (SELECT relname FROM pg_class GROUP BY 1 HAVING count(*) = 1) AS is_only_table
  FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid JOIN pg_class t ON t.oid = i.indrelid
  JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_stat_user_indexes s ON s.indexrelid = c.oid WHERE ${USER_SCHEMA}`;

/**
 * An index is new if statements that use it now ran without it earlier in the last day. The writes of its table are told
 * apart by the minute of its first use, which itself counts for neither side. Only statements that ran on both sides count.
 */
export function effects(): Promise<Effect[]> {
  return query(
    `
    SELECT * FROM (
      WITH plans AS MATERIALIZED (SELECT DISTINCT queryid, planid, plan, replace(lower(query), '"', '') AS query FROM pg_plans(${SPAN}) WHERE ${THIS_DATABASE}),
      calls AS MATERIALIZED (SELECT queryid, planid, time, calls, total_time FROM pg_statement_history(${SPAN}) WHERE ${THIS_DATABASE}),
      indexes AS MATERIALIZED (${INDEXES}),
      scans AS (SELECT queryid, planid, found[1] AS name, found[2] AS tab, regexp_split_to_array(query, '[\\s,();]+') AS words
                FROM plans, regexp_matches(plan, 'Index Scan using (.+?) on (.+?)(?:, |$)', 'g') found
                WHERE queryid IN (SELECT queryid FROM plans GROUP BY 1 HAVING count(*) > 1)),
      used AS (SELECT DISTINCT queryid, planid, x.oid FROM scans s JOIN indexes x ON x.name = s.name AND x.tab = s.tab
               WHERE is_optional AND (path = ANY (words) OR is_only_index AND (is_only_table OR lower(x.tab) = ANY (words)))),
      reads AS (SELECT oid, min(since) AS since, ${MEANS} FROM (
                  SELECT s.oid, min(time) FILTER (WHERE u.oid IS NOT NULL) AS since, ${compared('u.oid IS NULL', 'u.oid IS NOT NULL')}
                  FROM (SELECT DISTINCT queryid, oid FROM used) s JOIN calls c USING (queryid)
                  LEFT JOIN used u ON (u.queryid, u.planid, u.oid) = (c.queryid, c.planid, s.oid) GROUP BY s.oid, s.queryid
                  HAVING max(time) FILTER (WHERE u.oid IS NULL) <= min(time) FILTER (WHERE u.oid IS NOT NULL)) r
                WHERE before + after IS NOT NULL GROUP BY 1),
      writes AS (SELECT DISTINCT queryid, substring(query FROM '^(?:insert\\s+into|update|delete\\s+from)\\s+([^\\s(]+)') AS target FROM plans)
      SELECT oid::regclass::text AS index, x.name, r.calls, r.before AS read_before, r.after AS read_after, w.before AS write_before, w.after AS write_after
      FROM reads r JOIN indexes x USING (oid),
      LATERAL (SELECT ${MEANS} FROM (
                 SELECT ${compared('time < r.since', 'time > r.since')} FROM writes JOIN calls USING (queryid)
                 WHERE target = path OR is_only_table AND target = lower(tab) GROUP BY queryid) w
               WHERE before + after IS NOT NULL) w) e ORDER BY 1`,
    [DAY],
  );
}
