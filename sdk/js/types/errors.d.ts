/** The transaction has not committed, and never will. `cause` is the last attempt's error. */
export declare class DeadlineExceeded extends Error {
    name: string;
    /** @param {unknown} [cause] */
    constructor(cause?: unknown);
}
/** The transaction may have committed. Pass `key` to `Client.resolve` within 23 hours to find out. */
export declare class OutcomeUnknown extends Error {
    /** The key of the commit mark; undefined with `resolve: false`. */
    key: string | undefined;
    name: string;
    /**
     * @param {string | undefined} key
     * @param {unknown} [cause]
     */
    constructor(key: string | undefined, cause?: unknown);
}
/** The function returned normally after one of its statements had failed, so the transaction was rolled back. */
export declare class TransactionAborted extends Error {
    name: string;
    constructor();
}
/** A call was refused, because it belongs to an attempt that has ended or to a savepoint that was rolled back. */
export declare class TransactionEnded extends Error {
    name: string;
    constructor();
}
/** `replace` has changed nothing, because the document was updated or deleted since it was read. */
export declare class VersionConflict extends Error {
    name: string;
    constructor();
}
/** A document does not satisfy the model of its collection. */
export declare class InvalidDocument extends Error {
    /** These are the issues as the model has reported them. */
    issues: readonly {
        message: string;
    }[];
    name: string;
    /** @param {readonly { message: string }[]} issues */
    constructor(issues: readonly {
        message: string;
    }[]);
}
