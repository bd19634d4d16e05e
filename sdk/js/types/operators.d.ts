export type Where = Filter | {
    [path: string]: unknown;
};
export type Key = {
    path: string;
    direction: 1 | -1;
};
export type Operation = {
    operator: string;
    path: string;
    json: string;
    isDouble?: boolean;
};
export type Stage = {
    $match: Where;
} | {
    [stage: string]: unknown;
};
/** @type {(json: string) => Filter} */
export declare let newFilter: (json: string) => Filter;
/** @type {(operations: Operation[]) => Update} */
export declare let newUpdate: (operations: Operation[]) => Update;
/** Selects documents. `field` makes one, and `and`, `or` and `not` combine them. */
export declare class Filter {
    #private;
    /**
     * Takes MongoDB's syntax unchecked. No part of it may come from a user.
     * @param {object} syntax
     */
    static trusted(syntax: object): Filter;
    /** @returns {never} */
    toJSON(): never;
}
/** Changes a document. `field` makes one, and an array combines them. */
export declare class Update {
    #private;
    /**
     * Takes MongoDB's syntax unchecked. No part of it may come from a user.
     * @param {{ [operator: string]: object }} syntax
     */
    static trusted(syntax: {
        [operator: string]: object;
    }): Update;
    /** @returns {never} */
    toJSON(): never;
}
/**
 * All of the filters match. Without any, all documents do.
 * @param {...Where} filters
 */
export declare function and(...filters: Where[]): Filter;
/**
 * One of the filters matches. Without any, no document does.
 * @param {...Where} filters
 */
export declare function or(...filters: Where[]): Filter;
/** @param {Where} filter */
export declare function not(filter: Where): Filter;
/** @param {unknown} value */
export declare function equals(value: unknown): string;
/** @param {Where} where */
export declare function filterJson(where: Where): string;
/** @param {Update | readonly Update[]} updates */
export declare function allOperations(updates: Update | readonly Update[]): Operation[];
/** @param {Update | readonly Update[]} updates */
export declare function updateJson(updates: Update | readonly Update[]): string;
/**
 * Whether the server needs the filter or the time for it.
 * @param {Update | readonly Update[]} updates
 */
export declare function needsContext(updates: Update | readonly Update[]): boolean;
/** @param {readonly Stage[]} pipeline */
export declare function pipelineJson(pipeline: readonly Stage[]): string;
/**
 * Undefined for an empty sort.
 * @param {readonly Key[]} [sort]
 */
export declare function sortJson(sort?: readonly Key[]): string | undefined;
/** @param {readonly Key[]} keys */
export declare function keysJson(keys: readonly Key[]): string;
/**
 * Undefined for all fields.
 * @param {readonly string[]} [include]
 * @param {readonly string[]} [exclude]
 */
export declare function projectionJson(include?: readonly string[], exclude?: readonly string[]): string | undefined;
/** @param {string} path */
export declare function checked(path: string): string;
