/**
 * All of the filters match. Without any, all documents do.
 * @param {...Where} filters
 */
export function and(...filters: Where[]): Filter;
/**
 * One of the filters matches. Without any, no document does.
 * @param {...Where} filters
 */
export function or(...filters: Where[]): Filter;
/** @param {Where} filter */
export function not(filter: Where): Filter;
/** @param {unknown} value */
export function equals(value: unknown): string;
/** @param {Where} where */
export function filterJson(where: Where): string;
/** @param {Update | readonly Update[]} updates */
export function allOperations(updates: Update | readonly Update[]): Operation[];
/** @param {Update | readonly Update[]} updates */
export function updateJson(updates: Update | readonly Update[]): string;
/**
 * Whether the server needs the filter or the time for it.
 * @param {Update | readonly Update[]} updates
 */
export function needsContext(updates: Update | readonly Update[]): boolean;
/** @param {readonly Stage[]} pipeline */
export function pipelineJson(pipeline: readonly Stage[]): string;
/**
 * Undefined for an empty sort.
 * @param {readonly Key[]} [sort]
 */
export function sortJson(sort?: readonly Key[]): string | undefined;
/** @param {readonly Key[]} keys */
export function keysJson(keys: readonly Key[]): string;
/**
 * Undefined for all fields.
 * @param {readonly string[]} [include]
 * @param {readonly string[]} [exclude]
 */
export function projectionJson(include?: readonly string[], exclude?: readonly string[]): string | undefined;
/** @param {string} path */
export function checked(path: string): string;
/** @type {(json: string) => Filter} */
export let newFilter: (json: string) => Filter;
/** @type {(operations: Operation[]) => Update} */
export let newUpdate: (operations: Operation[]) => Update;
/** Selects documents. `field` makes one, and `and`, `or` and `not` combine them. */
export class Filter {
    /**
     * Takes MongoDB's syntax unchecked. No part of it may come from a user.
     * @param {object} syntax
     */
    static trusted(syntax: object): Filter;
    /** @returns {never} */
    toJSON(): never;
    #private;
}
/** Changes a document. `field` makes one, and an array combines them. */
export class Update {
    /**
     * Takes MongoDB's syntax unchecked. No part of it may come from a user.
     * @param {{ [operator: string]: object }} syntax
     */
    static trusted(syntax: {
        [operator: string]: object;
    }): Update;
    /** @returns {never} */
    toJSON(): never;
    #private;
}
/**
 * A filter, or the values that fields must equal.
 */
export type Where = Filter | {
    [path: string]: unknown;
};
/**
 * A key of a sort or an index. `field` makes one.
 */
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
/**
 * Only `$match` may have values from a user.
 */
export type Stage = {
    $match: Where;
} | {
    [stage: string]: unknown;
};
