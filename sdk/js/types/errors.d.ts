/** The transaction has not committed, and never will. `cause` is the last attempt's error. */
export class DeadlineExceeded extends Error {
    /** @param {unknown} [cause] */
    constructor(cause?: unknown);
}
/** The transaction may have committed. Pass `key` to `Client.resolve` within 23 hours to find out. */
export class OutcomeUnknown extends Error {
    /**
     * @param {string | undefined} key
     * @param {unknown} [cause]
     */
    constructor(key: string | undefined, cause?: unknown);
    /** The key of the commit mark; undefined with `resolve: false`. */
    key: string | undefined;
}
/** The function returned normally after one of its statements had failed, so the transaction was rolled back. */
export class TransactionAborted extends Error {
    constructor();
}
/** A call was refused, because it belongs to an attempt that has ended or to a savepoint that was rolled back. */
export class TransactionEnded extends Error {
    constructor();
}
/** `replace` has changed nothing, because the document was updated or deleted since it was read. */
export class VersionConflict extends Error {
    constructor();
}
/** A document does not satisfy the model of its collection. */
export class InvalidDocument extends Error {
    /** @param {readonly { message: string }[]} issues */
    constructor(issues: readonly {
        message: string;
    }[]);
    /** These are the issues as the model has reported them. */
    issues: readonly {
        message: string;
    }[];
}
