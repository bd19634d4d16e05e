/** @import { Decimal } from './json.js' */
/** @import { Key, Where } from './operators.js' */
/**
 * Makes filters, updates and sort keys for a field.
 * @param {string} path Such as `customer.id`.
 */
export function field(path: string): Field;
/** Each method has the meaning of MongoDB's operator of that name. */
export class Field {
    /** @param {string} path */
    constructor(path: string);
    /** @param {unknown} value */
    eq(value: unknown): import("./operators.js").Filter;
    /** @param {unknown} value */
    ne(value: unknown): import("./operators.js").Filter;
    /** @param {unknown} value */
    gt(value: unknown): import("./operators.js").Filter;
    /** @param {unknown} value */
    gte(value: unknown): import("./operators.js").Filter;
    /** @param {unknown} value */
    lt(value: unknown): import("./operators.js").Filter;
    /** @param {unknown} value */
    lte(value: unknown): import("./operators.js").Filter;
    /** @param {readonly unknown[]} values */
    in(values: readonly unknown[]): import("./operators.js").Filter;
    /** @param {readonly unknown[]} values */
    nin(values: readonly unknown[]): import("./operators.js").Filter;
    /** @param {readonly unknown[]} values */
    all(values: readonly unknown[]): import("./operators.js").Filter;
    exists(exists?: boolean): import("./operators.js").Filter;
    /** @param {string} name */
    type(name: string): import("./operators.js").Filter;
    /**
     * @param {string} pattern
     * @param {string} [options]
     */
    regex(pattern: string, options?: string): import("./operators.js").Filter;
    /** @param {number} length */
    size(length: number): import("./operators.js").Filter;
    /**
     * @param {number | bigint} divisor
     * @param {number | bigint} remainder
     */
    mod(divisor: number | bigint, remainder: number | bigint): import("./operators.js").Filter;
    /**
     * The array has an object that matches.
     * @param {Where} where
     */
    elemMatch(where: Where): import("./operators.js").Filter;
    /** @param {unknown} value */
    set(value: unknown): import("./operators.js").Update;
    /** @param {unknown} value */
    setOnInsert(value: unknown): import("./operators.js").Update;
    unset(): import("./operators.js").Update;
    /** @param {number | bigint | Decimal} amount */
    inc(amount: number | bigint | Decimal): import("./operators.js").Update;
    /** @param {number | bigint | Decimal} factor */
    mul(factor: number | bigint | Decimal): import("./operators.js").Update;
    /** @param {unknown} value */
    min(value: unknown): import("./operators.js").Update;
    /** @param {unknown} value */
    max(value: unknown): import("./operators.js").Update;
    /** @param {string} path */
    rename(path: string): import("./operators.js").Update;
    /** @param {...unknown} values */
    push(...values: unknown[]): import("./operators.js").Update;
    /** @param {...unknown} values */
    addToSet(...values: unknown[]): import("./operators.js").Update;
    /** @param {unknown} value */
    pull(value: unknown): import("./operators.js").Update;
    /**
     * Removes the array's objects that match.
     * @param {Where} where
     */
    pullWhere(where: Where): import("./operators.js").Update;
    popFirst(): import("./operators.js").Update;
    popLast(): import("./operators.js").Update;
    /** @returns {Key} */
    asc(): Key;
    /** @returns {Key} */
    desc(): Key;
    #private;
}
import type { Where } from './operators.js';
import type { Decimal } from './json.js';
import type { Key } from './operators.js';
