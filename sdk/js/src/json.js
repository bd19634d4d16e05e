// JSON that rounds no number.

import { UUID, placeholder, revive } from './values.js';

/** A number with fewer digits always survives as a double. */
const LONG_NUMBER = /[\d.]{16}/;

/** A number with a fraction that a double cannot hold, as its digits. */
export class Decimal {
  /** @param {string} text A number in JSON's syntax. */
  constructor(text) {
    /** @readonly */
    this.text = String(text);
    if (!/^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i.test(this.text)) throw new RangeError('a Decimal needs a number in JSON syntax');
    Object.freeze(this);
  }

  toString() {
    return this.text;
  }

  /** `JSON.stringify` cannot write the digits as a number. */
  toJSON() {
    return this.text;
  }
}

/**
 * As `JSON.stringify`, but it takes `bigint` and `Decimal`, and throws where that would write something else than the value.
 * The result has a `placeholder` for each date and for bytes.
 * @param {any} value
 * @param {'document' | 'condition'} [use] A condition that lost an undefined member would match more documents.
 * @returns {string}
 */
export function stringify(value, use = 'document') {
  if (typeof value === 'bigint' || value instanceof Decimal) return String(value);
  if (value instanceof UUID) return `{"$uuid":"${value}"}`;
  if (value instanceof Date || value instanceof Uint8Array) return placeholder(value);
  if (typeof value?.toJSON === 'function') value = value.toJSON();
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${Array.from(value, (element) => stringify(element, use)).join()}]`;
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  if (kind !== 'Object') throw new TypeError(`${kind === 'Number' ? value : kind} cannot be written as JSON`);
  if (use === 'condition') checkCondition(value);
  return object(Object.entries(value).flatMap(([key, member]) => (member === undefined ? [] : [[key, stringify(member, use)]])));
}

/**
 * Throws for a member that JSON would leave out, such as one of Sequelize's operators.
 * @param {any} condition
 */
export function checkCondition(condition) {
  for (const key of Reflect.ownKeys({ ...condition })) {
    if (typeof key === 'symbol') throw new TypeError(`a filter or update cannot have the key ${String(key)}`);
    if (condition[key] === undefined) throw new TypeError(`${JSON.stringify(key)} is undefined in a filter or update`);
  }
}

/**
 * Keeps the order of the members, which an object does not for keys such as "2".
 * @param {Iterable<[string, string]>} members The values are JSON.
 */
export function object(members) {
  return `{${Array.from(members, ([key, json]) => `${JSON.stringify(key)}:${json}`).join()}}`;
}

/**
 * Reads the text of a jsonb, which has no exponents.
 * @param {string} text
 * @param {boolean} nativeTypes
 * @returns {any}
 */
export function parse(text, nativeTypes) {
  if (!LONG_NUMBER.test(text) && !text.includes('{"$')) return JSON.parse(text);
  return JSON.parse(text, (_, value, { source = '' }) => {
    if (typeof value === 'object' && value !== null) return revive(value, nativeTypes);
    if (typeof value !== 'number' || isExact(source)) return value;
    return source.includes('.') ? new Decimal(source) : BigInt(source);
  });
}

/**
 * Whether the nearest double is a safe integer, or prints as the same number.
 * @param {string} token
 */
function isExact(token) {
  const digits = (/** @type {string} */ text) => /[1-9](\d*[1-9])?/.exec(text.split('e')[0].replace('.', ''))?.[0];
  return token.includes('.') ? digits(token) === digits(String(Number(token))) : Number.isSafeInteger(Number(token));
}
