import { checkOptions } from './options.js';

/** @import { Client } from './client.js' */

/** Milliseconds of one `saga_wait`. A longer transaction would delay the drain of a node. */
const WAIT_SLICE_MS = 1000;

/** @typedef {'running' | 'compensating' | 'completed' | 'compensated' | 'stuck'} SagaState */

/**
 * A row of `pg_sagas`.
 * @typedef {{ id: string, name: string, state: SagaState, idempotencyKey: string | null, error: string | null,
 *   started: Date, ended: Date | null }} Saga
 */

/**
 * A row of `pg_saga_steps`: a step that has begun, or its compensation.
 * @typedef {{ name: string, compensates: boolean, state: string, attempts: number, error: string | null }} SagaStep
 */

/** Starts, awaits, inspects and repairs sagas. Each call is a transaction, or joins the one that it is made in. */
export class Sagas {
  #client;

  /** @param {Client} client */
  constructor(client) {
    this.#client = client;
  }

  /**
   * Returns the saga's ID. A second call with the same idempotency key returns the first ID and starts nothing.
   * @param {string} name
   * @param {unknown[]} [args] The server converts them from text to the types of the saga's parameters.
   * @param {{ key?: string }} [options]
   * @returns {Promise<string>}
   */
  async start(name, args = [], options = {}) {
    checkOptions('start', options, ['key']);
    const row = args.map((_, index) => `$${index + 3}::text`).join(', ');
    return (await this.#rows(`SELECT pg_catalog.saga_start($1, ROW(${row}), $2)::text AS id`, [name, options.key, ...args]))[0].id;
  }

  /**
   * The state once the saga has ended or is stuck, or after the timeout.
   * @param {string} id
   * @param {number} [timeout] Milliseconds.
   * @returns {Promise<SagaState>}
   */
  async wait(id, timeout = Infinity) {
    for (const deadline = performance.now() + timeout; ; ) {
      const left = Math.ceil(deadline - performance.now());
      const slice = `${Math.min(left, WAIT_SLICE_MS)} ms`;
      const [{ state }] = await this.#rows('SELECT pg_catalog.saga_wait($1, $2) AS state', [id, slice], { readOnly: true });
      if (left <= WAIT_SLICE_MS || !['running', 'compensating'].includes(state)) return state;
    }
  }

  /**
   * Undefined if the saga does not exist or belongs to another role.
   * @param {string} id
   * @returns {Promise<Saga | undefined>}
   */
  async get(id) {
    const columns = 'id::text, name, state, idempotency_key AS "idempotencyKey", error, started, ended';
    return (await this.#rows(`SELECT ${columns} FROM pg_catalog.pg_sagas WHERE id = $1`, [id], { readOnly: true }))[0];
  }

  /**
   * In the order in which they began.
   * @param {string} id
   * @returns {Promise<SagaStep[]>}
   */
  steps(id) {
    const text = 'SELECT name, compensates, state, attempts, error FROM pg_catalog.pg_saga_steps WHERE saga = $1 ORDER BY began, step';
    return this.#rows(text, [id], { readOnly: true });
  }

  /**
   * Retries the failed step.
   * @param {string} id
   * @param {string} reason
   */
  async retry(id, reason) {
    await this.#rows('SELECT pg_catalog.saga_retry($1, $2)', [id, reason]);
  }

  /**
   * Counts the failed step of a stuck saga as done.
   * @param {string} id
   * @param {string} reason
   */
  async skip(id, reason) {
    await this.#rows('SELECT pg_catalog.saga_skip($1, $2)', [id, reason]);
  }

  /**
   * Compensates all steps.
   * @param {string} id
   * @param {string} reason
   */
  async abort(id, reason) {
    await this.#rows('SELECT pg_catalog.saga_abort($1, $2)', [id, reason]);
  }

  /**
   * @param {string} text
   * @param {unknown[]} values
   * @param {{ readOnly?: boolean }} [options]
   * @returns {Promise<any[]>}
   */
  #rows(text, values, options) {
    return this.#client.transaction(async (connection) => (await connection.query(text, values)).rows, options);
  }
}
