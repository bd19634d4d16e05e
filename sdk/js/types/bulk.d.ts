/**
 * @param {Write<unknown>} write
 * @param {(document: unknown) => unknown} validate
 */
export function writeJson(write: Write<unknown>, validate: (document: unknown) => unknown): Promise<string>;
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
/**
 * `matched` counts the documents that were updated or replaced.
 */
export type BulkResult = {
    inserted: number;
    matched: number;
    upserted: number;
    deleted: number;
};
import type { Where } from './operators.js';
import type { Update } from './operators.js';
