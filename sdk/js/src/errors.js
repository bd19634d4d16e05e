// The library's own errors. All others are those of pg, the ORM or the application, unchanged.

/** The transaction has not committed, and never will. `cause` is the last attempt's error. */
export class DeadlineExceeded extends Error {
  name = 'DeadlineExceeded';

  /** @param {unknown} [cause] */
  constructor(cause) {
    super('the transaction did not commit before its deadline', { cause });
  }
}

/** The transaction may have committed. Pass `key` to `Client.resolve` within 23 hours to find out. */
export class OutcomeUnknown extends Error {
  name = 'OutcomeUnknown';

  /**
   * @param {string | undefined} key
   * @param {unknown} [cause]
   */
  constructor(key, cause) {
    super(`the outcome of the commit is unknown${key ? `; its key is ${key}` : ''}`, { cause });
    /** The key of the commit mark; undefined with `resolve: false`. */
    this.key = key;
  }
}

/** The function returned normally after one of its statements had failed, so the transaction was rolled back. */
export class TransactionAborted extends Error {
  name = 'TransactionAborted';

  constructor() {
    super('the transaction was rolled back, because its function ignored a failed statement');
  }
}

/** A call was refused, because it belongs to an attempt that has ended or to a savepoint that was rolled back. */
export class TransactionEnded extends Error {
  name = 'TransactionEnded';

  constructor() {
    super('the transaction of this call has ended; its function must wait for all the work that it starts');
  }
}

/** `replace` has changed nothing, because the document was updated or deleted since it was read. */
export class VersionConflict extends Error {
  name = 'VersionConflict';

  constructor() {
    super('the document does not have the expected version');
  }
}

/** A document does not satisfy the model of its collection. */
export class InvalidDocument extends Error {
  name = 'InvalidDocument';

  /** @param {readonly { message: string }[]} issues */
  constructor(issues) {
    super(`the document does not satisfy the model: ${issues.map((issue) => issue.message).join('; ')}`);
    /** These are the issues as the model has reported them. */
    this.issues = issues;
  }
}
