// Sessions, and who blocks whom.

import { MARK, names, numbers, query } from '../../api/catalog';
import type { Value } from '../../api/session';

export interface Backend {
  pid: string;
  role: Value;
  database: Value;
  application: Value;
  state: Value;
  wait_event: Value;
  /** Seconds in this state, and since the transaction began. */
  duration: Value;
  transaction_age: Value;
  query: Value;
  blockers: Value;
  /** It is known only as a blocker, and there is no session to signal. */
  isAbsent?: boolean;
}

export interface Lock {
  pid: Value;
  locktype: string;
  relation: Value;
  mode: string;
  granted: string;
}

export function backends(): Promise<Backend[]> {
  return query(
    `
    SELECT pid, usename AS role, datname AS database, application_name AS application, state, wait_event,
           extract(epoch FROM clock_timestamp() - CASE state WHEN 'active' THEN query_start ELSE state_change END) AS duration,
           extract(epoch FROM clock_timestamp() - xact_start) AS transaction_age, query, pg_blocking_pids(pid) AS blockers
    FROM pg_stat_activity
    WHERE pid <> pg_backend_pid() AND NOT coalesce(state = 'idle' AND starts_with(query, 'SELECT ' || $1), false)
    ORDER BY state = 'idle', xact_start, pid`,
    [MARK],
  );
}

/** The last sample of each node up to `time`. It has the sessions that were not idle. */
export function sampled(time: string): Promise<Backend[]> {
  return query(
    `
    SELECT pid, pg_get_userbyid(userid) AS role, datname AS database, application_name AS application, state, wait_event,
           extract(epoch FROM time - query_start) AS duration, extract(epoch FROM time - xact_start) AS transaction_age,
           query, blocked_by AS blockers
    FROM (SELECT *, max(time) OVER (PARTITION BY node) AS last
          FROM pg_activity_history($1::timestamptz - interval '1.1s', $1::timestamptz)) h
    LEFT JOIN pg_database d ON d.oid = dbid WHERE time = last ORDER BY xact_start, pid`,
    [time],
  );
}

export function locks(): Promise<Lock[]> {
  return query(`
    SELECT l.pid, l.locktype, l.mode, l.granted,
           CASE WHEN d.datname = current_database() THEN l.relation::regclass::text ELSE l.relation::text END AS relation
    FROM pg_locks l LEFT JOIN pg_database d ON d.oid = l.database
    WHERE l.pid IS DISTINCT FROM pg_backend_pid() ORDER BY l.granted, l.pid`);
}

/** `pg_blocking_pids` gives this for any prepared transaction. */
export const PREPARED = '0';

/** Returns the name and the database of each prepared transaction. */
export function prepared(): Promise<string[]> {
  return names(`SELECT format('%L in %I', gid, database) FROM pg_prepared_xacts ORDER BY prepared`);
}

function absent(pid: string, gids: string[]): Backend {
  const unknown = {
    role: null,
    database: null,
    application: null,
    wait_event: null,
    duration: null,
    transaction_age: null,
    blockers: null,
  };
  if (pid !== PREPARED) return { ...unknown, pid, isAbsent: true, state: 'not listed', query: null };
  const query = gids.length ? `COMMIT PREPARED or ROLLBACK PREPARED ends it: ${gids.join(' or ')}` : null;
  return { ...unknown, pid, isAbsent: true, state: 'prepared transaction', query };
}

/** Each blocker, followed by the sessions that wait for it. A session appears once, even in a deadlock. */
export function blockingTree(all: Backend[], gids: string[]): (Backend & { depth: number })[] {
  const waiting = all.filter((it) => numbers(it.blockers).length);
  const blocking = new Set(waiting.flatMap((it) => numbers(it.blockers)));
  const seen = new Set<Backend>();
  const visit = (backend: Backend, depth: number): (Backend & { depth: number })[] => {
    if (seen.has(backend)) return [];
    seen.add(backend);
    const below = waiting.filter((it) => numbers(it.blockers).includes(backend.pid));
    return [{ ...backend, depth }, ...below.flatMap((it) => visit(it, depth + 1))];
  };
  const roots = [...blocking]
    .map((pid) => all.find((it) => it.pid === pid) ?? absent(pid, gids))
    .filter((it) => !waiting.includes(it));
  return [...roots, ...waiting].flatMap((it) => visit(it, 0));
}
