// The rules of a transaction that commits exactly once, shared by the client and the Sequelize hook.
//
// Each attempt writes a commit mark with a new key. If the response to its COMMIT is lost, `pg_commit_resolve` either finds the
// mark or ensures that the attempt never commits, so a retry is safe.

import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { causes } from './cluster.js';
import { DeadlineExceeded, OutcomeUnknown, TransactionAborted } from './errors.js';

/** @import { Cluster, Connection } from './cluster.js' */

export const TIMEOUT_MS = 30_000;
/** A longer timer would fire at once. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;
const MIN_BACKOFF_MS = 5;
const MAX_BACKOFF_MS = 500;
const ISOLATION_LEVELS = ['read committed', 'repeatable read', 'serializable'];
const CONFLICTS = ['40001', '40P01'];
/** The statement's completion is unknown; or the server has ended the session, or its link to another node has failed. */
const LOSSES = ['40003', '57P01', '57P02', '57P03', '57P05', '08000', '08003', '08006'];

/**
 * @typedef {object} Retry
 * @property {number} attempt The number of the attempt that failed, from 1.
 * @property {unknown} error
 * @property {number} delay Milliseconds until the next attempt.
 */

/**
 * @typedef {object} TransactionOptions
 * @property {'read committed' | 'repeatable read' | 'serializable'} [isolation] By default the session's.
 * @property {boolean} [readOnly]
 * @property {number} [timeout] Milliseconds for all attempts together, 30,000 by default.
 * @property {AbortSignal} [signal] Ends the transaction early.
 * @property {(retry: Retry) => void} [onRetry] Called before each retry. An exception from it ends the transaction.
 * @property {boolean} [resolve] False saves the commit mark. A lost response to COMMIT then throws `OutcomeUnknown`.
 */

/**
 * A connection that is borrowed for one attempt.
 * @template H
 * @typedef {object} Session
 * @property {Connection} connection
 * @property {H} handle What the function receives.
 * @property {(setup: string) => Promise<unknown>} begin
 * @property {() => Promise<unknown>} commit
 * @property {() => void} release
 */

/**
 * A transaction or savepoint whose function has called the running code. A callback can outlive it.
 * @typedef {{ cluster: Cluster, session: Session<unknown>, isOpen: boolean, lastChild: Promise<unknown>, outer?: Scope }} Scope
 */

/** @type {AsyncLocalStorage<Scope>} */
const scopes = new AsyncLocalStorage();

/**
 * The innermost open transaction of the caller.
 * @param {Cluster} cluster
 */
export function enclosing(cluster) {
  let scope = scopes.getStore();
  while (scope && !(scope.isOpen && scope.cluster === cluster)) scope = scope.outer;
  return scope;
}

/**
 * @template T
 * @param {Cluster} cluster
 * @param {Session<unknown>} session
 * @param {() => T | Promise<T>} run
 */
async function inScope(cluster, session, run) {
  const scope = { cluster, session, isOpen: true, lastChild: Promise.resolve(), outer: scopes.getStore() };
  try {
    return await scopes.run(scope, run);
  } finally {
    // A savepoint that is still running would otherwise use the connection after its release.
    for (let last; last !== scope.lastChild; ) await (last = scope.lastChild);
    scope.isOpen = false;
  }
}

/**
 * Concurrent calls take turns, because savepoints form a stack, and a rollback to one would undo the others' statements.
 * @template T
 * @param {Scope} scope
 * @param {() => Promise<T>} run
 * @returns {Promise<T>}
 */
export function inTurn(scope, run) {
  const result = scope.lastChild.then(run);
  scope.lastChild = result.catch(() => {});
  return result;
}

/**
 * Runs a nested call.
 * @template T
 * @param {Scope} scope
 * @param {() => T | Promise<T>} run
 * @returns {Promise<T>}
 */
export function savepoint(scope, run) {
  const { connection } = scope.session;
  return inTurn(scope, async () => {
    await connection.query('SAVEPOINT phantomdb');
    try {
      const value = await inScope(scope.cluster, scope.session, run);
      await connection.query('RELEASE phantomdb');
      return value;
    } catch (error) {
      // If this fails too, the transaction cannot commit.
      await connection.query('ROLLBACK TO phantomdb; RELEASE phantomdb').catch(() => {});
      throw error;
    }
  });
}

/** Exponential backoff with full jitter. */
function* backoff() {
  for (let limit = MIN_BACKOFF_MS; ; limit = Math.min(2 * limit, MAX_BACKOFF_MS)) yield Math.random() * limit;
}

/** @param {unknown} error */
function sqlState(error) {
  return causes(error).find((cause) => cause.severity && cause.code)?.code;
}

/**
 * Whether a read that has failed outside a transaction may succeed in another attempt. Only the server's errors have a SQLSTATE.
 * @param {unknown} error
 */
export function isTransient(error) {
  const state = sqlState(error);
  return state === undefined || CONFLICTS.includes(state) || LOSSES.includes(state);
}

/**
 * One run of a transaction's function.
 * @template H, T
 */
class Attempt {
  /** @type {'connecting' | 'running' | 'committing'} */
  phase = 'connecting';
  /** @type {Connection | undefined} */
  connection;
  /** @type {T | undefined} */
  result;

  /**
   * @param {Cluster} cluster
   * @param {TransactionOptions} options
   */
  constructor(cluster, options) {
    this.cluster = cluster;
    this.options = options;
    this.key = options.resolve === false || options.readOnly ? undefined : randomUUID();
  }

  /** The first statements of the transaction, for one round trip. */
  setup() {
    const { isolation, readOnly } = this.options;
    const modes = [isolation && `ISOLATION LEVEL ${isolation}`, readOnly && 'READ ONLY'].filter(Boolean).join(', ');
    const statements = [
      modes && `SET TRANSACTION ${modes}`,
      // The server then stops a statement whose connection was closed at the deadline.
      'SET LOCAL client_connection_check_interval = 250',
      this.key && `SELECT pg_catalog.pg_commit_mark('${this.key}')`,
    ];
    return statements.filter(Boolean).join('; ');
  }

  /**
   * @param {() => Promise<Session<H>>} acquire
   * @param {(handle: H) => T | Promise<T>} run
   * @param {AbortSignal} signal
   */
  async run(acquire, run, signal) {
    const session = await acquireUntil(acquire, signal);
    const { connection } = session;
    const abort = () => connection.abort();
    signal.addEventListener('abort', abort);
    [this.connection, this.phase] = [connection, 'running'];
    try {
      signal.throwIfAborted();
      await session.begin(this.setup());
      this.result = await inScope(this.cluster, session, () => run(session.handle));
      signal.throwIfAborted();
      if (connection.failures.size > 0) throw new TransactionAborted();
      if (connection.getTransactionStatus() === 'I') throw new Error('the function has ended its own transaction');
      this.phase = 'committing';
      // After an error, the server answers COMMIT with a rollback.
      if ((await session.commit()) !== 'COMMIT') throw new TransactionAborted();
    } catch (error) {
      await connection.query('ROLLBACK').catch(abort);
      throw error;
    } finally {
      signal.removeEventListener('abort', abort);
      session.release();
    }
  }

  /** @param {unknown} error */
  isLost(error) {
    if (!this.connection) return !this.cluster.isClosed;
    const { failures } = this.connection;
    const isFailure = (/** @type {any} */ cause) => failures.has(cause) || /is not queryable$/.test(cause.message);
    if (LOSSES.includes(sqlState(error))) return true;
    return failures.size > 0 && (this.phase === 'committing' || causes(error).some(isFailure));
  }

  /** @param {unknown} error */
  isInDoubt(error) {
    if (this.phase !== 'committing' || this.options.readOnly || error instanceof TransactionAborted) return false;
    return this.isLost(error) || sqlState(error) === undefined;
  }
}

/**
 * A pool's queue cannot be left, so a session that comes too late is released.
 * @template H
 * @param {() => Promise<Session<H>>} acquire
 * @param {AbortSignal} signal
 * @returns {Promise<Session<H>>}
 */
function acquireUntil(acquire, signal) {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const abort = () => reject(signal.reason);
    signal.addEventListener('abort', abort);
    const deliver = async (/** @type {Session<H>} */ session) => {
      if (!signal.aborted) return resolve(session);
      await session.connection.query('ROLLBACK').catch(() => session.connection.abort());
      session.release();
    };
    acquire().then(deliver, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

/**
 * Runs attempts until one commits.
 * @template H, T
 * @param {Cluster} cluster
 * @param {() => Promise<Session<H>>} acquire
 * @param {(handle: H) => T | Promise<T>} run
 * @param {TransactionOptions} options
 * @returns {Promise<T>}
 */
export async function runTransaction(cluster, acquire, run, options) {
  const { isolation = 'serializable', timeout = TIMEOUT_MS, signal: given, onRetry } = options;
  if (!ISOLATION_LEVELS.includes(isolation)) throw new TypeError(`isolation must be one of: ${ISOLATION_LEVELS.join(', ')}`);
  given?.throwIfAborted();
  const controller = new AbortController();
  const { signal } = controller;
  const stop = () => controller.abort();
  const timer = setTimeout(stop, Math.min(timeout, MAX_TIMEOUT_MS));
  given?.addEventListener('abort', stop);
  try {
    for (let number = 1, delays = backoff(); ; number++) {
      /** @type {Attempt<H, T>} */
      const attempt = new Attempt(cluster, options);
      try {
        await attempt.run(acquire, run, signal);
        return /** @type {T} */ (attempt.result);
      } catch (error) {
        const isInDoubt = attempt.isInDoubt(error);
        if (isInDoubt && (await resolveCommit(cluster, attempt.key, signal, error))) return /** @type {T} */ (attempt.result);
        const isLost = isInDoubt || attempt.isLost(error);
        if (!isLost && !CONFLICTS.includes(sqlState(error)) && !(signal.aborted && error === signal.reason)) throw error;
        if (isLost) cluster.requestDiscovery();
        const delay = /** @type {number} */ (delays.next().value);
        if (!signal.aborted) onRetry?.({ attempt: number, error, delay });
        await sleep(delay, undefined, { signal }).catch(() => {
          throw given?.aborted ? given.reason : new DeadlineExceeded(error);
        });
      }
    }
  } finally {
    clearTimeout(timer);
    given?.removeEventListener('abort', stop);
  }
}

/**
 * Whether the attempt has committed. It takes a new connection, since the pooled ones may be just as broken.
 * @param {Cluster} cluster
 * @param {string | undefined} key
 * @param {AbortSignal} signal
 * @param {unknown} [failure]
 * @returns {Promise<boolean>}
 */
export async function resolveCommit(cluster, key, signal, failure) {
  cluster.requestDiscovery();
  for (const delay of backoff()) {
    if (key === undefined || signal.aborted) break;
    try {
      const text = 'SELECT pg_catalog.pg_commit_resolve($1)::text AS is_committed';
      return (await cluster.queryOnce(text, { values: [key], signal }))[0].is_committed === 'true';
    } catch (error) {
      failure = error;
      // Classes 22 and 42: a bad key, or a server without the function.
      if (/^(22|42)/.test(sqlState(error))) break;
      await sleep(delay);
    }
  }
  throw new OutcomeUnknown(key, failure);
}
