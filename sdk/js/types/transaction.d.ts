/**
 * The innermost open transaction of the caller.
 * @param {Cluster} cluster
 */
export function enclosing(cluster: Cluster): Scope | undefined;
/**
 * Concurrent calls take turns, because savepoints form a stack, and a rollback to one would undo the others' statements.
 * @template T
 * @param {Scope} scope
 * @param {() => Promise<T>} run
 * @returns {Promise<T>}
 */
export function inTurn<T>(scope: Scope, run: () => Promise<T>): Promise<T>;
/**
 * Runs a nested call.
 * @template T
 * @param {Scope} scope
 * @param {() => T | Promise<T>} run
 * @returns {Promise<T>}
 */
export function savepoint<T>(scope: Scope, run: () => T | Promise<T>): Promise<T>;
/**
 * Whether a read that has failed outside a transaction may succeed in another attempt. Only the server's errors have a SQLSTATE.
 * @param {unknown} error
 */
export function isTransient(error: unknown): boolean;
/**
 * Runs attempts until one commits.
 * @template H, T
 * @param {Cluster} cluster
 * @param {() => Promise<Session<H>>} acquire
 * @param {(handle: H) => T | Promise<T>} run
 * @param {TransactionOptions} options
 * @returns {Promise<T>}
 */
export function runTransaction<H, T>(cluster: Cluster, acquire: () => Promise<Session<H>>, run: (handle: H) => T | Promise<T>, options: TransactionOptions): Promise<T>;
/**
 * Whether the attempt has committed. It takes a new connection, since the pooled ones may be just as broken.
 * @param {Cluster} cluster
 * @param {string | undefined} key
 * @param {AbortSignal} signal
 * @param {unknown} [failure]
 * @returns {Promise<boolean>}
 */
export function resolveCommit(cluster: Cluster, key: string | undefined, signal: AbortSignal, failure?: unknown): Promise<boolean>;
/** @import { Cluster, Connection } from './cluster.js' */
export const TIMEOUT_MS: 30000;
export type Retry = {
    /**
     * The number of the attempt that failed, from 1.
     */
    attempt: number;
    error: unknown;
    /**
     * Milliseconds until the next attempt.
     */
    delay: number;
};
export type TransactionOptions = {
    /**
     * By default the session's.
     */
    isolation?: "read committed" | "repeatable read" | "serializable" | undefined;
    readOnly?: boolean | undefined;
    /**
     * Milliseconds for all attempts together, 30,000 by default.
     */
    timeout?: number | undefined;
    /**
     * Ends the transaction early.
     */
    signal?: AbortSignal | undefined;
    /**
     * Called before each retry. An exception from it ends the transaction.
     */
    onRetry?: ((retry: Retry) => void) | undefined;
    /**
     * False saves the commit mark. A lost response to COMMIT then throws `OutcomeUnknown`.
     */
    resolve?: boolean | undefined;
};
/**
 * A connection that is borrowed for one attempt.
 */
export type Session<H> = {
    connection: Connection;
    /**
     * What the function receives.
     */
    handle: H;
    begin: (setup: string) => Promise<unknown>;
    commit: () => Promise<unknown>;
    release: () => void;
};
/**
 * A transaction or savepoint whose function has called the running code. A callback can outlive it.
 */
export type Scope = {
    cluster: Cluster;
    session: Session<unknown>;
    isOpen: boolean;
    lastChild: Promise<unknown>;
    outer?: Scope;
};
import type { Cluster } from './cluster.js';
import type { Connection } from './cluster.js';
