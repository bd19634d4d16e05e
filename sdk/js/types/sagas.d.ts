import type { Client } from './client.js';
export type SagaState = 'running' | 'compensating' | 'completed' | 'compensated' | 'stuck';
export type Saga = {
    id: string;
    name: string;
    state: SagaState;
    idempotencyKey: string | null;
    error: string | null;
    started: Date;
    ended: Date | null;
};
export type SagaStep = {
    name: string;
    compensates: boolean;
    state: string;
    attempts: number;
    error: string | null;
};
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
export declare class Sagas {
    #private;
    /** @param {Client} client */
    constructor(client: Client);
    /**
     * Returns the saga's ID. A second call with the same idempotency key returns the first ID and starts nothing.
     * @param {string} name
     * @param {unknown[]} [args] The server converts them from text to the types of the saga's parameters.
     * @param {{ key?: string }} [options]
     * @returns {Promise<string>}
     */
    start(name: string, args?: unknown[], options?: {
        key?: string;
    }): Promise<string>;
    /**
     * The state once the saga has ended or is stuck, or after the timeout.
     * @param {string} id
     * @param {number} [timeout] Milliseconds.
     * @returns {Promise<SagaState>}
     */
    wait(id: string, timeout?: number): Promise<SagaState>;
    /**
     * Undefined if the saga does not exist or belongs to another role.
     * @param {string} id
     * @returns {Promise<Saga | undefined>}
     */
    get(id: string): Promise<Saga | undefined>;
    /**
     * In the order in which they began.
     * @param {string} id
     * @returns {Promise<SagaStep[]>}
     */
    steps(id: string): Promise<SagaStep[]>;
    /**
     * Retries the failed step.
     * @param {string} id
     * @param {string} reason
     */
    retry(id: string, reason: string): Promise<void>;
    /**
     * Counts the failed step of a stuck saga as done.
     * @param {string} id
     * @param {string} reason
     */
    skip(id: string, reason: string): Promise<void>;
    /**
     * Compensates all steps.
     * @param {string} id
     * @param {string} reason
     */
    abort(id: string, reason: string): Promise<void>;
}
