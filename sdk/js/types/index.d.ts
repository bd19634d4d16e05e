export { Sagas } from "./sagas.js";
export type ClientOptions = import("./client.js").ClientOptions;
export type TransactionOptions = import("./transaction.js").TransactionOptions;
export type Retry = import("./transaction.js").Retry;
export type Saga = import("./sagas.js").Saga;
export type SagaState = import("./sagas.js").SagaState;
export type SagaStep = import("./sagas.js").SagaStep;
export { Client, connect } from "./client.js";
export { DeadlineExceeded, OutcomeUnknown, TransactionAborted } from "./errors.js";
