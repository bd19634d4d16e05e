import type { Decimal } from './json.js';
import type { Key, Update, Where } from './operators.js';
/** @import { Decimal } from './json.js' */
/** @import { Key, Update, Where } from './operators.js' */
/**
 * Makes filters, updates and sort keys for a field.
 * @param {string} path Such as `customer.id`.
 */
export declare function field(path: string): Field;
/** Each method has the meaning of MongoDB's operator of that name. */
export declare class Field {
    #private;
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
    set(value: unknown): Update;
    /** @param {unknown} value */
    setOnInsert(value: unknown): Update;
    unset(): Update;
    /** @param {number | bigint | Decimal} amount */
    inc(amount: number | bigint | Decimal): Update;
    /** @param {number | bigint | Decimal} factor */
    mul(factor: number | bigint | Decimal): Update;
    /** @param {unknown} value */
    min(value: unknown): Update;
    /** @param {unknown} value */
    max(value: unknown): Update;
    /** @param {string} path */
    rename(path: string): Update;
    /** @param {...unknown} values */
    push(...values: unknown[]): Update;
    /** @param {...unknown} values */
    addToSet(...values: unknown[]): Update;
    /** @param {unknown} value */
    pull(value: unknown): Update;
    /**
     * Removes the array's objects that match.
     * @param {Where} where
     */
    pullWhere(where: Where): Update;
    popFirst(): Update;
    popLast(): Update;
    currentDate(): Update;
    /**
     * Updates the element that the filter has matched (`$`). Paths start at the element, which itself is `field('')`.
     * @param {Update | readonly Update[]} update
     */
    updateMatched(update: Update | readonly Update[]): Update;
    /**
     * As `updateMatched`, for all elements (`$[]`).
     * @param {Update | readonly Update[]} update
     */
    updateEach(update: Update | readonly Update[]): Update;
    /**
     * As `updateMatched`, for the elements that match (`$[name]`).
     * @param {string} name
     * @param {Where} where In it, the element is the field `name`.
     * @param {Update | readonly Update[]} update
     */
    updateWhere(name: string, where: Where, update: Update | readonly Update[]): Update;
    /** @returns {Key} */
    asc(): Key;
    /** @returns {Key} */
    desc(): Key;
}
