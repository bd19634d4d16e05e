/** A number with a fraction that a double cannot hold, as its digits. */
export declare class Decimal {
    /** @readonly */
    readonly text: string;
    /** @param {string} text A number in JSON's syntax. */
    constructor(text: string);
    toString(): string;
    /** `JSON.stringify` cannot write the digits as a number. */
    toJSON(): string;
}
/**
 * As `JSON.stringify`, but it takes `bigint` and `Decimal`, and throws where that would write something else than the value.
 * The result has a `placeholder` for each date and for bytes.
 * @param {any} value
 * @param {'document' | 'condition'} [use] A condition that lost an undefined member would match more documents.
 * @returns {string}
 */
export declare function stringify(value: any, use?: 'document' | 'condition'): string;
/**
 * Throws for a member that JSON would leave out, such as one of Sequelize's operators.
 * @param {any} condition
 */
export declare function checkCondition(condition: any): void;
/**
 * Keeps the order of the members, which an object does not for keys such as "2".
 * @param {Iterable<[string, string]>} members The values are JSON.
 */
export declare function object(members: Iterable<[string, string]>): string;
/**
 * Reads the text of a jsonb, which has no exponents.
 * @param {string} text
 * @param {boolean} nativeTypes
 * @returns {any}
 */
export declare function parse(text: string, nativeTypes: boolean): any;
