-- The columns behind `rows` count pages, records of the log and compiled code: none of that belongs to a statement here.
CREATE FUNCTION pg_stat_statements(showtext boolean,
    OUT userid oid, OUT dbid oid, OUT toplevel bool, OUT queryid bigint, OUT query text, OUT plans int8,
    OUT total_plan_time float8, OUT min_plan_time float8, OUT max_plan_time float8, OUT mean_plan_time float8,
    OUT stddev_plan_time float8, OUT calls int8, OUT total_exec_time float8, OUT min_exec_time float8,
    OUT max_exec_time float8, OUT mean_exec_time float8, OUT stddev_exec_time float8, OUT rows int8,
    OUT shared_blks_hit int8, OUT shared_blks_read int8, OUT shared_blks_dirtied int8, OUT shared_blks_written int8,
    OUT local_blks_hit int8, OUT local_blks_read int8, OUT local_blks_dirtied int8, OUT local_blks_written int8,
    OUT temp_blks_read int8, OUT temp_blks_written int8, OUT blk_read_time float8, OUT blk_write_time float8,
    OUT temp_blk_read_time float8, OUT temp_blk_write_time float8, OUT wal_records int8, OUT wal_fpi int8,
    OUT wal_bytes numeric, OUT jit_functions int8, OUT jit_generation_time float8, OUT jit_inlining_count int8,
    OUT jit_inlining_time float8, OUT jit_optimization_count int8, OUT jit_optimization_time float8,
    OUT jit_emission_count int8, OUT jit_emission_time float8)
    RETURNS SETOF record LANGUAGE sql VOLATILE STRICT PARALLEL SAFE AS $$ SELECT
    userid, dbid, toplevel, queryid, query, plans, total_plan_time, min_plan_time, max_plan_time, mean_plan_time,
    stddev_plan_time, calls, total_exec_time, min_exec_time, max_exec_time, mean_exec_time, stddev_exec_time, rows,
    0::bigint, 0::bigint, 0::bigint, 0::bigint, 0::bigint, 0::bigint, 0::bigint, 0::bigint, 0::bigint, 0::bigint,
    0::float, 0::float, 0::float, 0::float, 0::bigint, 0::bigint, 0::numeric, 0::bigint, 0::float, 0::bigint, 0::float,
    0::bigint, 0::float, 0::bigint, 0::float
    FROM pg_catalog.statement_usage($1) $$;
CREATE FUNCTION pg_stat_statements_info(OUT dealloc bigint, OUT stats_reset timestamp with time zone)
    RETURNS record LANGUAGE sql VOLATILE STRICT PARALLEL SAFE
    AS $$ SELECT dealloc, stats_reset FROM pg_catalog.statement_usage_info() $$;
CREATE FUNCTION pg_stat_statements_reset(userid oid DEFAULT 0, dbid oid DEFAULT 0, queryid bigint DEFAULT 0)
    RETURNS void LANGUAGE sql VOLATILE STRICT PARALLEL SAFE SECURITY DEFINER
    AS $$ SELECT pg_catalog.statement_usage_reset($1, $2, $3) $$;
CREATE VIEW pg_stat_statements AS SELECT * FROM pg_stat_statements(true);
CREATE VIEW pg_stat_statements_info AS SELECT * FROM pg_stat_statements_info();
-- PostgreSQL does not have this one.
CREATE VIEW pg_stat_statements_plans AS SELECT userid, dbid, toplevel, queryid, plan FROM pg_catalog.statement_usage(false);
