// The statements that have dropped or emptied a table of this database, from the audit log.

import { entries } from '../../api/catalog';
import type { Loss } from './points';

export async function losses(since: number, limit: number): Promise<Loss[]> {
  const lines = await entries(
    `SELECT floor(extract(epoch FROM time) * 1000) AS time, fields->>'statement' AS statement, fields->>'user' AS role
     FROM pg_log(to_timestamp($1::float8 / 1000), 'infinity')
     WHERE target = 'audit' AND fields->>'command' IN ('DROP TABLE', 'TRUNCATE TABLE', 'DROP SCHEMA') AND fields->>'outcome' = 'committed'
       AND fields->>'database' = current_database() ORDER BY 1 DESC LIMIT ${limit}`,
    [String(since)],
  );
  return lines.map(({ time, statement, role }) => ({ time: Number(time), statement, role }));
}
