// An iterator over the changes of a replication slot. It acknowledges a batch when the caller asks for the change after it.

import { setTimeout as sleep } from 'node:timers/promises';
import { parse } from './json.js';
import { checkOptions } from './options.js';
import { Scope } from './scope.js';
import { TIMEOUT_MS } from './transaction.js';

/** @import { Client } from './client.js' */
/** @import { Cluster } from './cluster.js' */

const OBJECT_IN_USE = '55006';
const SLOT_RETRY_MS = 100;
const ADVANCE = 'SELECT 1 FROM pg_catalog.pg_replication_slot_advance($1::text::name, $2::text::pg_lsn)';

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
export const ROWS = {
  columns: 'schema_name, table_name, old_row::text, new_row::text',
  values: [],
  convert: async (row) => ({
    schema: row.schema_name,
    table: row.table_name,
    old: row.old_row && parse(row.old_row, false),
    new: row.new_row && parse(row.new_row, false),
  }),
};

/**
 * It delivers each change at least once, in the order of the commits, to one loop at a time.
 * @template F The fields that an event has beside the common ones.
 */
export class ChangeStream {
  #client;
  #cluster;
  #slot;
  #selection;
  #options;
  /** @type {{ end: string, event: (Event & F) | undefined }[]} The next change is the last. */
  #batch = [];
  /** @type {string | undefined} The end of the last transaction that was returned whole. */
  #unacknowledged;

  /**
   * @param {Client} client
   * @param {Cluster} cluster
   * @param {string} slot
   * @param {Selection<F>} selection
   * @param {ChangeOptions} [options]
   */
  constructor(client, cluster, slot, selection, options = {}) {
    checkOptions('changes', options, ['publications', 'signal']);
    this.#client = client;
    this.#cluster = cluster;
    this.#slot = slot;
    this.#selection = selection;
    this.#options = options;
  }

  /** @returns {AsyncGenerator<Event & F, void>} */
  async *[Symbol.asyncIterator]() {
    while (!this.#options.signal?.aborted) {
      const event = this.#pop();
      if (event) yield event;
      else await this.#fetch();
    }
  }

  /** Removes the transactions from the slot whose changes have all been returned. */
  async acknowledge() {
    if (this.#unacknowledged) await this.#query(ADVANCE, [this.#unacknowledged]);
    this.#unacknowledged = undefined;
  }

  /** Also passes the skipped changes after the returned one, which may end its transaction. */
  #pop() {
    /** @type {(Event & F) | undefined} */
    let event;
    for (let next = this.#batch.at(-1); next && !(event && next.event); next = this.#batch.at(-1)) {
      this.#batch.pop();
      event ??= next.event;
      if (this.#batch.at(-1)?.end !== next.end) this.#unacknowledged = next.end;
    }
    return event;
  }

  async #fetch() {
    await this.acknowledge();
    const { columns, values, convert } = this.#selection;
    const text = `SELECT c.end_lsn::text, c.lsn::text, commit_time, operation, ${columns}
      FROM pg_catalog.pg_changes($1::text::name, wait => '1 s', publications => $2::text[]) c ORDER BY c.lsn`;
    const batch = [];
    for (const row of await this.#query(text, [this.#options.publications, ...values])) {
      const fields = await convert(row);
      const common = { lsn: row.lsn, endLsn: row.end_lsn, commitTime: row.commit_time, operation: row.operation };
      batch.push({ end: row.end_lsn, event: fields === undefined ? undefined : { ...common, ...fields } });
    }
    this.#batch = batch.reverse();
  }

  /**
   * The session of a lost connection can hold the slot for a while.
   * @param {string} text
   * @param {unknown[]} values They follow the slot.
   */
  async #query(text, values) {
    if (Scope.enclosing(this.#cluster)) throw new TypeError('a change stream cannot be used inside a transaction');
    for (const deadline = performance.now() + TIMEOUT_MS; ; await sleep(SLOT_RETRY_MS)) {
      try {
        return (await this.#client.transaction((connection) => connection.query(text, [this.#slot, ...values]), { readOnly: true })).rows;
      } catch (error) {
        if (/** @type {any} */ (error).code !== OBJECT_IN_USE || performance.now() > deadline) throw error;
      }
    }
  }
}
