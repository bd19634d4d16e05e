// Finds stuck sagas. Each database has its own, and only the leader's metrics sum them up, so this asks one database after the other.

import { entries, MARK } from '../../api/catalog';
import { diagnostic } from '../../api/http';
import { withSession } from '../../api/session';
import { counted, unknown, type Finding } from './checks';

async function ofDatabase(database: string): Promise<Finding[]> {
  const { rows } = await withSession(database, async (session) => {
    await session.execute(
      `SELECT ${MARK} pg_catalog.set_config('search_path', 'pg_catalog', false), pg_catalog.set_config('statement_timeout', '5s', false)`,
    );
    return session.execute(`SELECT ${MARK} count(*) FROM pg_sagas WHERE state = 'stuck'`);
  });
  const count = Number(rows[0][0]);
  const action = 'Repair what the step fails on, then retry, skip or abort it.';
  return count
    ? [
        {
          severity: 'warning',
          summary: `${counted(count, 'saga')} stuck in ${database}.`,
          action,
          screen: 'work',
          database,
        },
      ]
    : [];
}

export async function stuckSagas(left: AbortSignal): Promise<Finding[]> {
  const databases = await entries(
    `SELECT datname AS name, current_setting('is_superuser') AS sees_all FROM pg_database
     WHERE datallowconn AND NOT datistemplate AND has_database_privilege(oid, 'CONNECT') ORDER BY 1`,
  );
  const findings: Finding[] = [];
  for (const { name } of databases) {
    left.throwIfAborted();
    findings.push(
      ...(await ofDatabase(name).catch((error) => [unknown(`The sagas of ${name}`, diagnostic(error).message)])),
    );
  }
  return databases[0]?.sees_all === 'on'
    ? findings
    : [...findings, unknown('The sagas of other roles', 'Only a superuser sees them all.')];
}
