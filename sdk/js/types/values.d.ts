export type Id = string | number | bigint | UUID;
/** @typedef {string | number | bigint | UUID} Id */
/** A UUID, which differs from the string of its digits. */
export declare class UUID {
    /** @readonly */
    readonly text: string;
    /** @param {string} text Such as the result of `crypto.randomUUID()`. */
    constructor(text: string);
    toString(): string;
    toJSON(): string;
}
/**
 * The spelling of a date or of bytes depends on the collection, which a filter does not know. Until `spell` replaces it, the value
 * stands between two NULs, which JSON never has.
 * @param {Date | Uint8Array} value
 */
export declare function placeholder(value: Date | Uint8Array): string;
/**
 * Replaces the placeholders. Without `nativeTypes`, a value becomes the result of its `toJSON`.
 * @param {string} json
 * @param {boolean} nativeTypes
 */
export declare function spell(json: string, nativeTypes: boolean): string;
/**
 * The UUID, date or bytes that an object spells, or else the object. Without `nativeTypes` the last two stay objects, so that
 * they are written back as they were.
 * @param {any} value
 * @param {boolean} nativeTypes
 * @returns {unknown}
 */
export declare function revive(value: any, nativeTypes: boolean): unknown;
/** @param {Id} id */
export declare function toKey(id: Id): string | number;
/**
 * @param {string} key
 * @returns {any}
 */
export declare function fromKey(key: string): any;
