// The tables of this database that were dropped or truncated.

import { entries } from '../../api/catalog';
import type { Loss } from './points';

export async function losses(since: number, limit: number): Promise<Loss[]> {
  const rows = await entries(
    `SELECT commit_id, floor(extract(epoch FROM committed) * 1000) AS time, command, schemaname, tablename, usename
     FROM pg_drops WHERE committed >= to_timestamp($1::float8 / 1000) ORDER BY commit_id DESC, schemaname, tablename LIMIT ${limit}`,
    [String(since)],
  );
  return rows.map(({ commit_id, time, command, schemaname, tablename, usename }) => ({
    commit: commit_id,
    time: Number(time),
    command,
    schema: schemaname,
    name: tablename,
    role: usename,
  }));
}
