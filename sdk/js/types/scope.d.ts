import type { Cluster, Connection } from './cluster.js';
/** An attempt, or a savepoint in it. */
export declare class Scope {
    #private;
    /** @type {'open' | 'returned' | 'failed' | 'committed'} */
    state: 'open' | 'returned' | 'failed' | 'committed';
    /** @type {unknown} This is what the attempt's function receives. */
    handle: unknown;
    /** @type {Scope} */
    root: Scope;
    /** @type {Connection} It refuses every statement once the attempt has ended. */
    connection: Connection;
    /**
     * @param {Cluster} cluster
     * @param {Connection} connection
     * @param {Scope} [parent]
     */
    constructor(cluster: Cluster, connection: Connection, parent?: Scope);
    /**
     * The scope that the caller was started in, even if it has ended. A released savepoint has become part of its parent.
     * @param {Cluster} cluster
     */
    static enclosing(cluster: Cluster): Scope | undefined;
    /**
     * The scope that a call of `transaction` is nested in. Only one attempt commits, so its callbacks may begin new ones.
     * @param {Cluster} cluster
     */
    static parent(cluster: Cluster): Scope | undefined;
    /** @returns {boolean} */
    get isOpen(): boolean;
    /**
     * @template T
     * @param {() => T | Promise<T>} run
     * @returns {Promise<T>}
     */
    enter<T>(run: () => T | Promise<T>): Promise<T>;
    /**
     * Concurrent calls take turns, because savepoints form a stack, and a rollback to one would undo the others' statements.
     * @template T
     * @param {() => Promise<T>} run
     * @returns {Promise<T>}
     */
    inTurn<T>(run: () => Promise<T>): Promise<T>;
    /**
     * Runs a nested call.
     * @template T
     * @param {() => T | Promise<T>} run
     * @param {() => unknown} [onRollback]
     * @returns {Promise<T>}
     */
    savepoint<T>(run: () => T | Promise<T>, onRollback?: () => unknown): Promise<T>;
}
