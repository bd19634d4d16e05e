import pg from 'pg';
import { ChangeStream } from './changes.js';
import { Cluster } from './cluster.js';
import { Collection } from './collection.js';
import { Sagas } from './sagas.js';
import type { TransactionOptions } from './transaction.js';
export type OwnOptions = {
    /**
     * Whether to learn the other nodes from `pg_nodes`. The default is true.
     */
    discover?: boolean | undefined;
    /**
     * Milliseconds for a connection attempt or a probe, and between probes. The default is 5,000.
     */
    nodeTimeout?: number | undefined;
    /**
     * Milliseconds by which a follower read may be out of date. The default is 0.
     */
    maxStaleness?: number | undefined;
};
export type ClientOptions = OwnOptions & Omit<pg.PoolConfig, 'host' | 'port' | 'connectionString' | 'Client'>;
/** @type {WeakMap<Client, Cluster>} */
export declare const clusters: WeakMap<Client, Cluster>;
/** Pools of connections to a cluster. `connect` creates it. */
export declare class Client {
    #private;
    /** @type {pg.Pool} For single statements, which are not retried. */
    pool: pg.Pool;
    /** @type {pg.Pool} Read-only. Its queries run on a follower if they can. */
    follower: pg.Pool;
    sagas: Sagas;
    /**
     * @param {Cluster} cluster
     * @param {number} maxStaleness
     */
    constructor(cluster: Cluster, maxStaleness: number);
    /** The given and the discovered addresses. */
    get nodes(): string[];
    /**
     * Runs a function in a transaction that commits at most once, and returns the result of the run that committed.
     * The function runs again after a conflict or a lost connection. A nested call is a savepoint, and ignores its options.
     * @template T
     * @param {(connection: pg.ClientBase) => T | Promise<T>} run
     * @param {TransactionOptions} [options]
     * @returns {Promise<T>}
     */
    transaction<T>(run: (connection: pg.ClientBase) => T | Promise<T>, options?: TransactionOptions): Promise<T>;
    /**
     * @template {object} [T=Record<string, any>] The type of the documents, which only a model checks at run time.
     * @param {string} name
     * @param {import('./collection.js').CollectionOptions<T>} [options]
     * @returns {Collection<T>}
     */
    collection<T extends object = Record<string, any>>(name: string, options?: import('./collection.js').CollectionOptions<T>): Collection<T>;
    /**
     * Reads an existing replication slot.
     * @param {string} slot
     * @param {import('./changes.js').ChangeOptions} [options]
     * @returns {ChangeStream<import('./changes.js').RowFields>}
     */
    changes(slot: string, options?: import('./changes.js').ChangeOptions): ChangeStream<import('./changes.js').RowFields>;
    /**
     * Whether the transaction behind an `OutcomeUnknown` has committed. After false it never will.
     * @param {string} key
     * @param {number} [timeout] Milliseconds.
     */
    resolve(key: string, timeout?: number): Promise<boolean>;
    /** Waits for the borrowed connections, and closes all. */
    close(): Promise<void>;
}
/**
 * Connects to a cluster, or throws pg's error if no node accepts.
 * @param {string} url Such as `postgresql://app:secret@a:5432,b:5432/shop?sslmode=verify-full&sslrootcert=ca.crt`.
 * @param {ClientOptions} [options] Other options than ours go to `pg.Pool`.
 */
export declare function connect(url: string, { discover, nodeTimeout, maxStaleness, ...options }?: ClientOptions): Promise<Client>;
