export { ChangeStream } from './changes.js';
export { Client, connect } from './client.js';
export { Collection } from './collection.js';
export { DeadlineExceeded, InvalidDocument, OutcomeUnknown, TransactionAborted, TransactionEnded, VersionConflict } from './errors.js';
export { Field, field } from './field.js';
export { Decimal } from './json.js';
export { Filter, Update, and, not, or } from './operators.js';
export { Sagas } from './sagas.js';
export { UUID } from './values.js';
export type ChangeOptions = import('./changes.js').ChangeOptions;
export type RowEvent = import('./changes.js').Event & import('./changes.js').RowFields;
export type ClientOptions = import('./client.js').ClientOptions;
export type TransactionOptions = import('./transaction.js').TransactionOptions;
export type Retry = import('./transaction.js').Retry;
export type Saga = import('./sagas.js').Saga;
export type SagaState = import('./sagas.js').SagaState;
export type SagaStep = import('./sagas.js').SagaStep;
export type Where = import('./operators.js').Where;
export type Key = import('./operators.js').Key;
export type FindOptions = import('./collection.js').FindOptions;
export type Stage = import('./operators.js').Stage;
export type BulkResult = import('./bulk.js').BulkResult;
export type Write<T> = import('./bulk.js').Write<T>;
export type Document<T> = import('./collection.js').Document<T>;
export type Page<T> = import('./collection.js').Page<T>;
export type Change<T> = import('./collection.js').Change<T>;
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
