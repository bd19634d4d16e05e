// Runs the steps of an action, and finds out what became of a commit whose response was lost.

import { SvelteMap } from 'svelte/reactivity';
import { ApiError, diagnostic } from '../api/http';
import { withSession, type Session } from '../api/session';
import { runsAlone } from '../sql/locks';
import type { Action, Step } from '../state/action.svelte';
import { Conflict } from '../state/conflict';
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
  const hint = `Nothing was saved. ${fields.hint ?? ''}`.trim();
  return failure instanceof Conflict ? new Conflict(fields.message, hint) : new ApiError({ ...fields, hint });
}

function needsTransaction({ steps, isTransaction, verify, objections }: Action): boolean {
  if (isTransaction || objections || steps.length > 1 || steps[0].rows) return true;
  return !!verify && !runsAlone(steps[0].sql);
}

/**
 * An action that is in doubt does not run again: only its outcome is looked up. Returns the notices of the steps. After `stop`, no
 * further statement begins.
 */
export async function runAction(session: Session, action: Action, stop: AbortSignal): Promise<string[]> {
  const key = keyOf(session.database, action);
  const doubt = doubts.get(key);
  if (doubt) return resolve(session.database, key, doubt).then(() => []);
  await action.verify?.().catch((failure: unknown) => Promise.reject(notSaved(failure)));
  stop.addEventListener('abort', () => void session.cancel());
  if (!needsTransaction(action)) return runStep(session, action.steps[0], stop);
  const markedAt = Date.now();
  // `randomUUID` does not exist on an insecure origin.
  const mark = crypto.getRandomValues(new Uint32Array(4)).join('-');
  const notices: string[] = [];
  try {
    await session.execute('BEGIN');
    for (const step of action.steps) notices.push(...(await runStep(session, step, stop)));
    // The steps hold their locks now, so nobody can change their objects between this check and the commit.
    await action.verify?.();
    if (action.objections) await refuseOn(session, action.objections);
    await session.execute('SELECT pg_catalog.pg_commit_mark($1)', [mark]);
    stop.throwIfAborted();
  } catch (failure) {
    throw notSaved(failure);
  }
  await session
    .execute('COMMIT')
    .catch((failure: unknown) => resolve(session.database, key, { mark, markedAt, failure }));
  return notices;
}

async function refuseOn(session: Session, objections: string): Promise<void> {
  await session.execute('SET LOCAL search_path = pg_catalog');
  const { rows } = await session.execute(objections);
  if (rows.length) throw new Error(rows.join('\n'));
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

async function runStep(session: Session, { sql, rows: expected }: Step, stop: AbortSignal): Promise<string[]> {
  stop.throwIfAborted();
  const { tag, rows, notices, error } = await session.change({ sql, params: [] });
  if (error) throw new ApiError(error);
  if (expected && !tag.endsWith(` ${expected.length}`))
    throw new Conflict(`${expected.join(' or ')} has changed since it was loaded, or a policy protects it.`);
  // Administration functions report a failure by returning false.
  if (rows[0]?.[0] === 'f') throw new Error(notices[0] ?? 'The function returned false.');
  return notices;
}
