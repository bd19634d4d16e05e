/**
 * As `JSON.stringify`, but it takes `bigint` and `Decimal`, and throws where that would write something else than the value.
 * The result has a `placeholder` for each date and for bytes.
 * @param {any} value
 * @param {'document' | 'condition'} [use] A condition that lost an undefined member would match more documents.
 * @returns {string}
 */
export function stringify(value: any, use?: "document" | "condition"): string;
/**
 * Throws for a member that JSON would leave out, such as one of Sequelize's operators.
 * @param {any} condition
 */
export function checkCondition(condition: any): void;
/**
 * Keeps the order of the members, which an object does not for keys such as "2".
 * @param {Iterable<[string, string]>} members The values are JSON.
 */
export function object(members: Iterable<[string, string]>): string;
/**
 * Reads the text of a jsonb, which has neither exponents nor NUL. So NUL can mark the numbers that pass the parser as strings.
 * @param {string} text
 * @param {boolean} nativeTypes
 * @returns {any}
 */
export function parse(text: string, nativeTypes: boolean): any;
/** A number with a fraction that a double cannot hold, as its digits. */
export class Decimal {
    /** @param {string} text A number in JSON's syntax. */
    constructor(text: string);
    /** @readonly */
    readonly text: string;
    toString(): string;
    /** `JSON.stringify` cannot write the digits as a number. */
    toJSON(): string;
}
