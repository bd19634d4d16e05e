// The PhantomDB client, over node-postgres.
//
// `client` borrows connections from a pool, which `cluster` fills from the healthy `nodes`. `transaction` decides whether a failed
// attempt is retried, resolved or thrown. `sequelize` applies the same rules to the ORM's transactions.

export { Client, connect } from './client.js';
export { DeadlineExceeded, OutcomeUnknown, TransactionAborted } from './errors.js';
export { Sagas } from './sagas.js';

/** @typedef {import('./client.js').ClientOptions} ClientOptions */
/** @typedef {import('./transaction.js').TransactionOptions} TransactionOptions */
/** @typedef {import('./transaction.js').Retry} Retry */
/** @typedef {import('./sagas.js').Saga} Saga */
/** @typedef {import('./sagas.js').SagaState} SagaState */
/** @typedef {import('./sagas.js').SagaStep} SagaStep */
