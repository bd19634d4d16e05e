import type { Cluster, Connection } from './cluster.js';
/** @import { Cluster, Connection } from './cluster.js' */
export declare const TIMEOUT_MS = 30000;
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
    isolation?: 'read committed' | 'repeatable read' | 'serializable' | undefined;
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
    onRetry?: ((retry: Retry) => unknown) | undefined;
    /**
     * False saves the commit mark. A lost response to COMMIT then throws `OutcomeUnknown`.
     */
    resolve?: boolean | undefined;
};
export type Session<H> = {
    connection: Connection;
    /**
     * Makes what the function receives.
     */
    handle: (guarded: Connection) => H;
    begin: (setup: string) => Promise<unknown>;
    commit: (statements: string) => Promise<unknown>;
    release: () => void;
    /**
     * Restores an ORM's objects, once the attempt is known not to have committed.
     */
    undo?: (() => Promise<void>) | undefined;
};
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
export declare function checkArguments(run: unknown, options: TransactionOptions): void;
/**
 * Whether a read that has failed outside a transaction may succeed in another attempt. Only the server's errors have a SQLSTATE.
 * @param {unknown} error
 */
export declare function isTransient(error: unknown): boolean;
/**
 * Runs attempts until one commits.
 * @template H, T
 * @param {Cluster} cluster
 * @param {() => Promise<Session<H>>} acquire
 * @param {(handle: H) => T | Promise<T>} run
 * @param {TransactionOptions} options
 * @returns {Promise<T>}
 */
export declare function runTransaction<H, T>(cluster: Cluster, acquire: () => Promise<Session<H>>, run: (handle: H) => T | Promise<T>, options: TransactionOptions): Promise<T>;
/**
 * Whether the attempt has committed. It takes a new connection, since the pooled ones may be just as broken.
 * @param {Cluster} cluster
 * @param {string | undefined} key
 * @param {AbortSignal} signal
 * @param {unknown} [failure]
 * @returns {Promise<boolean>}
 */
export declare function resolveCommit(cluster: Cluster, key: string | undefined, signal: AbortSignal, failure?: unknown): Promise<boolean>;
