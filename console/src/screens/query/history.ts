// The statements that a role has run in a database from this browser, the latest first.

import type { Result } from '../../api/session';
import { login } from '../../state/login.svelte';

export interface Run extends Record<'sql' | 'outcome', string> {
  time: number;
  milliseconds: number;
}

const MAX_RUNS = 200;
const MAX_SQL_LENGTH = 20_000;
/** Browsers store about 5 MB for a site, and the tabs need room too. */
const MAX_TOTAL_LENGTH = 200_000;
/** The server's log takes these words for a sign of a secret too. */
const SECRET = /passw|passphrase|secret|credential|(access|account|api)_key|crypt|hmac|:\/\/\S*@/i;

function keyOf(database: string): string {
  return `history ${JSON.stringify([login.current?.user, database])}`;
}

export function runs(database: string): Run[] {
  return JSON.parse(localStorage.getItem(keyOf(database)) ?? '[]');
}

export function record(database: string, sql: string, { error, tag, milliseconds }: Result): void {
  if (sql.length > MAX_SQL_LENGTH || SECRET.test(sql)) return;
  const run = { sql, outcome: error ? `Error ${error.code}` : tag || 'SELECT', time: Date.now(), milliseconds };
  const all = [run, ...runs(database).filter((it) => it.sql !== sql)].slice(0, MAX_RUNS);
  let length = 0;
  try {
    localStorage.setItem(
      keyOf(database),
      JSON.stringify(all.filter((it) => (length += it.sql.length) <= MAX_TOTAL_LENGTH)),
    );
  } catch {
    // The browser's storage is full, which must not stop a running script.
  }
}

export function clear(database: string): void {
  localStorage.removeItem(keyOf(database));
}
