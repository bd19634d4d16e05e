import type { Client } from './client.js';
import type { Cluster } from './cluster.js';
export type ChangeOptions = {
    /**
     * By default all of them, or all tables if the slot's plugin is wal2json.
     */
    publications?: readonly string[] | undefined;
    /**
     * Ends the iteration after the running query, which waits for at most a second.
     */
    signal?: AbortSignal | undefined;
};
export type Event = {
    /**
     * A change that is delivered again has the same one.
     */
    lsn: string;
    /**
     * All changes of a transaction have the same one.
     */
    endLsn: string;
    commitTime: Date | null;
    operation: 'insert' | 'update' | 'delete' | 'truncate' | 'message';
};
export type RowFields = {
    schema: string | null;
    table: string | null;
    old: Record<string, any> | null;
    new: Record<string, any> | null;
};
export type Selection<F> = {
    columns: string;
    values: string[];
    convert: (row: any) => Promise<F | undefined>;
};
/**
 * @typedef {object} ChangeOptions
 * @property {readonly string[] | undefined} [publications] By default all of them, or all tables if the slot's plugin is wal2json.
 * @property {AbortSignal | undefined} [signal] Ends the iteration after the running query, which waits for at most a second.
 */
/**
 * @typedef {object} Event
 * @property {string} lsn A change that is delivered again has the same one.
 * @property {string} endLsn All changes of a transaction have the same one.
 * @property {Date | null} commitTime
 * @property {'insert' | 'update' | 'delete' | 'truncate' | 'message'} operation
 */
/**
 * `old` is the replica identity before an update or delete. A message has no table, and its `prefix` and `content` in `new`.
 * @typedef {{ schema: string | null, table: string | null, old: Record<string, any> | null, new: Record<string, any> | null }} RowFields
 */
/**
 * The columns of `pg_changes` to select, with their parameters from `$3` on. `convert` gives undefined for a change to skip.
 * @template F
 * @typedef {{ columns: string, values: string[], convert: (row: any) => Promise<F | undefined> }} Selection
 */
/** @type {Selection<RowFields>} */
export declare const ROWS: Selection<RowFields>;
/**
 * It delivers each change at least once, in the order of the commits, to one loop at a time.
 * @template F The fields that an event has beside the common ones.
 */
export declare class ChangeStream<F> {
    #private;
    /**
     * @param {Client} client
     * @param {Cluster} cluster
     * @param {string} slot
     * @param {Selection<F>} selection
     * @param {ChangeOptions} [options]
     */
    constructor(client: Client, cluster: Cluster, slot: string, selection: Selection<F>, options?: ChangeOptions);
    /** @returns {AsyncGenerator<Event & F, void>} */
    [Symbol.asyncIterator](): AsyncGenerator<Event & F, void>;
    /** Removes the transactions from the slot whose changes have all been returned. */
    acknowledge(): Promise<void>;
}
