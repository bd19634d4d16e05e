// The rules of a transaction that commits exactly once, shared by the client and the Sequelize hook.
//
// Each attempt writes a commit mark with a new key. If the response to its COMMIT is lost, `pg_commit_resolve` either finds the
// mark or ensures that the attempt never commits, so a retry is safe. The mark comes last, because it would take the snapshot. Until
// then, the server's transaction guard keeps the function from ending the transaction.

import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { causes } from './cluster.js';
import { DeadlineExceeded, OutcomeUnknown, TransactionAborted } from './errors.js';
import { checkOptions } from './options.js';
import { Scope } from './scope.js';

/** @import { Cluster, Connection } from './cluster.js' */

export const TIMEOUT_MS = 30_000;
/** A longer timer would fire at once. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;
const MIN_BACKOFF_MS = 5;
const MAX_BACKOFF_MS = 500;
/** The server keeps a mark for a day, and clocks may differ. */
const MAX_KEY_AGE_MS = 23 * 3_600_000;
/** The function may have made its transaction read-only. */
const NEEDS_MARK = "pg_catalog.current_setting('transaction_read_only') = 'off' OR pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL";
const UNGUARD = 'RESET phantomdb.transaction_guard';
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
 * @property {'read committed' | 'repeatable read' | 'serializable' | undefined} [isolation] By default the session's.
 * @property {boolean | undefined} [readOnly]
 * @property {number | undefined} [timeout] Milliseconds for all attempts together, 30,000 by default.
 * @property {AbortSignal | undefined} [signal] Ends the transaction early.
 * @property {((retry: Retry) => unknown) | undefined} [onRetry] Called before each retry. An exception from it ends the transaction.
 * @property {boolean | undefined} [resolve] False saves the commit mark. A lost response to COMMIT then throws `OutcomeUnknown`.
 */

/**
 * A connection that is borrowed for one attempt.
 * @template H
 * @typedef {object} Session
 * @property {Connection} connection
 * @property {(guarded: Connection) => H} handle Makes what the function receives.
 * @property {(setup: string) => Promise<unknown>} begin
 * @property {(statements: string) => Promise<unknown>} commit
 * @property {() => void} release
 * @property {(() => Promise<void>) | undefined} [undo] Restores an ORM's objects, once the attempt is known not to have committed.
 */

/**
 * @param {unknown} run
 * @param {TransactionOptions} options
 */
export function checkArguments(run, options) {
  if (typeof run !== 'function' || Object.prototype.toString.call(run).includes('Generator')) {
    throw new TypeError('a transaction takes a function that is not a generator, and then its options');
  }
  checkOptions('transaction', options, ['isolation', 'readOnly', 'timeout', 'signal', 'onRetry', 'resolve']);
  const { isolation = 'serializable' } = options;
  if (!ISOLATION_LEVELS.includes(isolation)) throw new TypeError(`isolation must be one of: ${ISOLATION_LEVELS.join(', ')}`);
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
 * @param {unknown} error
 * @param {string[]} states
 */
function hasState(error, states) {
  return causes(error).some((cause) => cause.severity && states.includes(cause.code));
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
  /** @type {Session<H> | undefined} */
  session;
  /** @type {Scope | undefined} */
  scope;
  /** @type {T | undefined} */
  result;

  /**
   * @param {Cluster} cluster
   * @param {TransactionOptions} options
   */
  constructor(cluster, options) {
    this.cluster = cluster;
    this.options = options;
    const isMarked = options.resolve !== false && !options.readOnly;
    this.key = isMarked ? `pg_local:${Math.floor(Date.now() / 1000)}.${randomUUID().replaceAll('-', '')}` : undefined;
  }

  /** The first statements of the transaction, for one round trip. */
  setup() {
    const { isolation, readOnly } = this.options;
    const modes = [isolation && `ISOLATION LEVEL ${isolation}`, readOnly && 'READ ONLY'].filter(Boolean).join(', ');
    const statements = [
      modes && `SET TRANSACTION ${modes}`,
      // The server then stops a statement whose connection was closed at the deadline.
      'SET LOCAL client_connection_check_interval = 250',
      'SET LOCAL phantomdb.transaction_guard = on',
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
    const scope = new Scope(this.cluster, connection);
    [this.session, this.scope, this.phase] = [session, scope, 'running'];
    try {
      signal.throwIfAborted();
      await session.begin(this.setup());
      const handle = (scope.handle = session.handle(scope.connection));
      this.result = await scope.enter(() => run(handle));
      signal.throwIfAborted();
      if (connection.failures.size > 0) throw new TransactionAborted();
      if (connection.getTransactionStatus() === 'I') throw new Error('the function has ended its own transaction');
      this.phase = 'committing';
      // After an error, the query fails, whereas COMMIT alone would roll back silently.
      const query = this.key ? `SELECT pg_catalog.pg_commit_mark('${this.key}') WHERE ${NEEDS_MARK}` : 'SELECT 1';
      await session.commit(`${query}; ${UNGUARD}; COMMIT`);
    } catch (error) {
      // A node without the transaction guard rejects this in a failed transaction.
      await connection.query(UNGUARD).catch(() => {});
      await connection.query('ROLLBACK').catch(abort);
      throw this.phase === 'committing' && sqlState(error) === '25P02' ? new TransactionAborted() : error;
    } finally {
      signal.removeEventListener('abort', abort);
      session.release();
    }
  }

  /** Notes the commit, and returns the function's result. */
  committed() {
    /** @type {Scope} */ (this.scope).state = 'committed';
    return /** @type {T} */ (this.result);
  }

  /** @param {unknown} error */
  isLost(error) {
    if (!this.session) return !this.cluster.isClosed;
    const { failures } = this.session.connection;
    const isFailure = (/** @type {any} */ cause) => failures.has(cause) || /is not queryable$/.test(cause.message);
    if (hasState(error, LOSSES)) return true;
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
  const { timeout = TIMEOUT_MS, signal: given, onRetry } = options;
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
        return attempt.committed();
      } catch (error) {
        const isInDoubt = attempt.isInDoubt(error);
        if (isInDoubt && (await resolveCommit(cluster, attempt.key, signal, error))) return attempt.committed();
        await attempt.session?.undo?.();
        const isLost = isInDoubt || attempt.isLost(error);
        if (!isLost && !hasState(error, CONFLICTS) && !(signal.aborted && error === signal.reason)) throw error;
        if (isLost) cluster.requestDiscovery();
        const delay = /** @type {number} */ (delays.next().value);
        if (!signal.aborted) await onRetry?.({ attempt: number, error, delay });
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
 * The key of an attempt contains its time.
 * @param {string} key
 */
function mayHaveExpired(key) {
  const dated = /^(?:pg_local:)?(\d{10})\.[0-9a-f]{32}$/.exec(key);
  return dated !== null && Date.now() - 1000 * Number(dated[1]) > MAX_KEY_AGE_MS;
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
      const hasMark = (await cluster.queryOnce(text, { values: [key], signal }))[0].is_committed === 'true';
      if (hasMark || !mayHaveExpired(key)) return hasMark;
      break;
    } catch (error) {
      failure = error;
      // Classes 22 and 42: a bad key, or a server without the function.
      if (/^(22|42)/.test(sqlState(error))) break;
      await sleep(delay);
    }
  }
  throw new OutcomeUnknown(key, failure);
}
