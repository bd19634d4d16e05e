// Runs the steps of an action, and finds out what became of a commit whose response was lost.

import { SvelteMap } from 'svelte/reactivity';
import { ApiError, diagnostic } from '../api/http';
import { withSession, type Session } from '../api/session';
import type { Action, Step } from '../state/action.svelte';
import { login } from '../state/login.svelte';

/** The transaction with this commit mark may or may not have committed. */
interface Doubt {
  mark: string;
  markedAt: number;
  failure: unknown;
}

/** The server removes a mark after a day. */
const MARK_LIFETIME_MS = 23 * 3_600_000;
/** Like staged edits, these outlive the dialog and the login, which ends when its node restarts. */
const doubts = new SvelteMap<string, Doubt>();

function keyOf(database: string, { steps }: Action): string {
  return JSON.stringify([login.current?.user, database, steps]);
}

export function isInDoubt(database: string, action: Action): boolean {
  return doubts.has(keyOf(database, action));
}

function notSaved(failure: unknown): ApiError {
  const fields = diagnostic(failure);
  return new ApiError({ ...fields, hint: `Nothing was saved. ${fields.hint ?? ''}`.trim() });
}

/** An action that is in doubt does not run again: only its outcome is looked up. Returns the notices of the steps. */
export async function runAction(session: Session, action: Action): Promise<string[]> {
  const { steps, isTransaction } = action;
  const key = keyOf(session.database, action);
  const doubt = doubts.get(key);
  if (doubt) return resolve(session.database, key, doubt).then(() => []);
  if (!isTransaction && steps.length === 1) return runStep(session, steps[0]);
  const markedAt = Date.now();
  // `randomUUID` does not exist on an insecure origin.
  const mark = crypto.getRandomValues(new Uint32Array(4)).join('-');
  const notices: string[] = [];
  try {
    await session.execute('BEGIN');
    for (const step of steps) notices.push(...(await runStep(session, step)));
    await session.execute('SELECT pg_catalog.pg_commit_mark($1)', [mark]);
  } catch (failure) {
    throw notSaved(failure);
  }
  await session
    .execute('COMMIT')
    .catch((failure: unknown) => resolve(session.database, key, { mark, markedAt, failure }));
  return notices;
}

/** Returns if the transaction has committed. */
async function resolve(database: string, key: string, doubt: Doubt): Promise<void> {
  doubts.set(key, doubt);
  const { rows } = await withSession(database, async (session) => {
    await session.execute(`SET lock_timeout = '10s'`);
    return session.execute('SELECT pg_catalog.pg_commit_resolve($1)', [doubt.mark]);
  });
  doubts.delete(key);
  if (rows[0][0] === 't') return;
  if (Date.now() - doubt.markedAt < MARK_LIFETIME_MS) throw notSaved(doubt.failure);
  throw new Error('It is too late to find out whether the changes were saved. Check before you repeat them.');
}

async function runStep(session: Session, { sql, oneRow }: Step): Promise<string[]> {
  const { tag, rows, notices, error } = await session.change({ sql, params: [] });
  if (error) throw new ApiError(error);
  if (oneRow && !tag.endsWith(' 1')) throw new Error('A row has changed since it was loaded, or a policy protects it.');
  // Administration functions report a failure by returning false.
  if (rows[0]?.[0] === 'f') throw new Error(notices[0] ?? 'The function returned false.');
  return notices;
}
