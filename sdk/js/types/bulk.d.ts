import type { Update, Where } from './operators.js';
export type UpdateArguments = {
    filter: Where;
    update: Update | readonly Update[];
    upsert?: boolean;
};
export type Write<T> = {
    insertOne: {
        document: T;
    };
} | {
    replaceOne: {
        filter: Where;
        replacement: T;
        upsert?: boolean;
    };
} | {
    updateOne: UpdateArguments;
} | {
    updateMany: UpdateArguments;
} | {
    deleteOne: {
        filter: Where;
    };
} | {
    deleteMany: {
        filter: Where;
    };
};
export type BulkResult = {
    inserted: number;
    matched: number;
    upserted: number;
    deleted: number;
};
/**
 * @param {Write<unknown>} write
 * @param {(document: unknown) => unknown} validate
 */
export declare function writeJson(write: Write<unknown>, validate: (document: unknown) => unknown): Promise<string>;
