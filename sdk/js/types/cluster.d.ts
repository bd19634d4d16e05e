import pg from 'pg';
import { Nodes } from './nodes.js';
/**
 * An error and those that it wraps or aggregates. Sequelize wraps pg's in `parent`. The cause of an unknown outcome is left out,
 * because it must not lead to a retry.
 * @param {any} error
 * @returns {any[]}
 */
export declare function causes(error: any): any[];
/** pg's client, to the node that the cluster picks. */
export declare class Connection extends pg.Client {
    #private;
    node: string;
    /** @type {Set<unknown>} What has broken the connection. */
    failures: Set<unknown>;
    /**
     * @param {Cluster} cluster
     * @param {pg.ClientConfig} [config]
     * @param {string} [node]
     */
    constructor(cluster: Cluster, config?: pg.ClientConfig, node?: string);
    /**
     * @param {any} [callback]
     * @returns {any}
     */
    connect(callback?: any): any;
    /** Closes the socket, which fails the statements that wait for it. */
    abort(reason?: string): void;
}
export declare class Cluster {
    #private;
    nodes: Nodes;
    nodeTimeout: number;
    /** Not enumerable, so that logging a client does not show the password. */
    config: import("pg").ClientConfig;
    /** @type {Set<Connection>} */
    connections: Set<Connection>;
    isClosed: boolean;
    /**
     * @param {string[]} seeds
     * @param {pg.ClientConfig} config
     * @param {{ discover: boolean, nodeTimeout: number }} options
     */
    constructor(seeds: string[], config: pg.ClientConfig, { discover, nodeTimeout }: {
        discover: boolean;
        nodeTimeout: number;
    });
    /**
     * The class that pools instantiate in place of `pg.Client`.
     * @returns {new (config?: pg.ClientConfig) => Connection}
     */
    connectionClass(): new (config?: pg.ClientConfig) => Connection;
    /**
     * Repeats `open` while it fails to connect, once for each node.
     * @template T
     * @param {() => Promise<T>} open
     * @returns {Promise<T>}
     */
    failover<T>(open: () => Promise<T>): Promise<T>;
    /**
     * Runs one statement on a new connection.
     * @param {string} text
     * @param {{ values?: unknown[], node?: string, signal?: AbortSignal }} [options]
     * @returns {Promise<any[]>}
     */
    queryOnce(text: string, { values, node, signal }?: {
        values?: unknown[];
        node?: string;
        signal?: AbortSignal;
    }): Promise<any[]>;
    requestDiscovery(): void;
    close(): void;
}
