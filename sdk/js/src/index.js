// The PhantomDB client, over node-postgres.
//
// `client` borrows connections from a pool, which `cluster` fills from the healthy `nodes`. `transaction` decides whether a failed
// attempt is retried, resolved or thrown. `scope` ties each call to its attempt. `sequelize` applies the same rules to the ORM's
// transactions. `collection` has documents, and `field` and `operators` make their filters and updates.
// `changes` reads replication slots.

export { ChangeStream } from './changes.js';
export { Client, connect } from './client.js';
export { Collection } from './collection.js';
export { DeadlineExceeded, InvalidDocument, OutcomeUnknown, TransactionAborted, TransactionEnded, VersionConflict } from './errors.js';
export { Field, field } from './field.js';
export { Decimal } from './json.js';
export { Filter, Update, and, not, or } from './operators.js';
export { Sagas } from './sagas.js';
export { UUID } from './values.js';

/** @typedef {import('./changes.js').ChangeOptions} ChangeOptions */
/** @typedef {import('./changes.js').Event & import('./changes.js').RowFields} RowEvent */
/** @typedef {import('./client.js').ClientOptions} ClientOptions */
/** @typedef {import('./transaction.js').TransactionOptions} TransactionOptions */
/** @typedef {import('./transaction.js').Retry} Retry */
/** @typedef {import('./sagas.js').Saga} Saga */
/** @typedef {import('./sagas.js').SagaState} SagaState */
/** @typedef {import('./sagas.js').SagaStep} SagaStep */
/** @typedef {import('./operators.js').Where} Where */
/** @typedef {import('./operators.js').Key} Key */
/** @typedef {import('./collection.js').FindOptions} FindOptions */
/** @typedef {import('./operators.js').Stage} Stage */
/** @typedef {import('./bulk.js').BulkResult} BulkResult */
/**
 * @template T
 * @typedef {import('./bulk.js').Write<T>} Write
 */
/**
 * @template T
 * @typedef {import('./collection.js').Document<T>} Document
 */
/**
 * @template T
 * @typedef {import('./collection.js').Page<T>} Page
 */
/**
 * @template T
 * @typedef {import('./collection.js').Change<T>} Change
 */
