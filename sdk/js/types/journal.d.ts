export declare class Journal {
    #private;
    /** @type {(() => unknown)[]} */
    afterCommit: (() => unknown)[];
    hasEnded: boolean;
    /** @param {any} transaction */
    static of(transaction: any): Journal | undefined;
    /**
     * Makes the instances of a model report to the journal of the transaction that they are given.
     * @param {any} model
     */
    static instrument({ prototype }: any): void;
    /**
     * Also covers Sequelize's own savepoints, such as that of `findOrCreate`, whose hooks would run before the commit.
     * @param {any} transaction
     * @param {(() => unknown)[]} [hooks]
     */
    attach(transaction: any, hooks?: (() => unknown)[]): void;
    /** Restores the instances, and forgets the transaction's calls. */
    undo(): Promise<void>;
}
