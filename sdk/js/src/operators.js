// Filters, updates, sort keys and projections. Operators come only from here and from `field`, so a user's value never becomes one.

import { checkCondition, object, stringify } from './json.js';

/** @typedef {Filter | { [path: string]: unknown }} Where A filter, or the values that fields must equal. */
/** @typedef {{ path: string, direction: 1 | -1 }} Key A key of a sort or an index. `field` makes one. */
/** @typedef {{ operator: string, path: string, json: string }} Operation */

/** @type {(json: string) => Filter} */
export let newFilter;
/** @type {(filter: Filter) => string} */
let jsonOf;
/** @type {(operations: Operation[]) => Update} */
export let newUpdate;
/** @type {(update: Update) => Operation[]} */
let operationsOf;

/** Selects documents. `field` makes one, and `and`, `or` and `not` combine them. */
export class Filter {
  #json = '{}';

  static {
    jsonOf = (filter) => filter.#json;
    newFilter = (json) => {
      const filter = new Filter();
      filter.#json = json;
      return filter;
    };
  }

  /**
   * Takes MongoDB's syntax unchecked. No part of it may come from a user.
   * @param {object} syntax
   */
  static trusted(syntax) {
    return newFilter(stringify(syntax, 'condition'));
  }

  /** @returns {never} */
  toJSON() {
    throw new TypeError('a filter is not a value');
  }
}

/** Changes a document. `field` makes one, and an array combines them. */
export class Update {
  /** @type {Operation[]} */
  #operations = [];

  static {
    operationsOf = (update) => update.#operations;
    newUpdate = (operations) => {
      const update = new Update();
      update.#operations = operations;
      return update;
    };
  }

  /**
   * Takes MongoDB's syntax unchecked. No part of it may come from a user.
   * @param {{ [operator: string]: object }} syntax
   */
  static trusted(syntax) {
    const operations = Object.entries(syntax).flatMap(([operator, operands]) => {
      const use = operator === '$pull' ? 'condition' : 'document';
      return entries(operands).map(([path, operand]) => ({ operator, path, json: stringify(operand, use) }));
    });
    return newUpdate(operations);
  }

  /** @returns {never} */
  toJSON() {
    throw new TypeError('an update is not a value');
  }
}

/**
 * All of the filters match. Without any, all documents do.
 * @param {...Where} filters
 */
export function and(...filters) {
  return newFilter(filters.length === 0 ? '{}' : `{"$and":[${filters.map(filterJson).join()}]}`);
}

/**
 * One of the filters matches. Without any, no document does.
 * @param {...Where} filters
 */
export function or(...filters) {
  return newFilter(filters.length === 0 ? '{"_id":{"$in":[]}}' : `{"$or":[${filters.map(filterJson).join()}]}`);
}

/** @param {Where} filter */
export function not(filter) {
  return newFilter(`{"$nor":[${filterJson(filter)}]}`);
}

/** @param {unknown} value */
export function equals(value) {
  return `{"$eq":${stringify(value, 'condition')}}`;
}

/** @param {Where} where */
export function filterJson(where) {
  return where instanceof Filter ? jsonOf(where) : object(entries(where).map(([path, value]) => [checked(path), equals(value)]));
}

/** @param {Update | readonly Update[]} updates */
export function updateJson(updates) {
  /** @type {Map<string, Map<string, string>>} */
  const operators = new Map();
  for (const update of [updates].flat()) {
    if (!(update instanceof Update)) throw new TypeError('an update comes from field(…) or Update.trusted');
    for (const { operator, path, json } of operationsOf(update)) {
      const operands = operators.get(operator) ?? new Map();
      if (operands.has(path)) throw new RangeError(`the update has ${operator} twice for the field ${JSON.stringify(path)}`);
      operators.set(operator, operands.set(path, json));
    }
  }
  return object(Array.from(operators, ([operator, operands]) => [operator, object(operands)]));
}

/**
 * Undefined for an empty sort.
 * @param {readonly Key[]} [sort]
 */
export function sortJson(sort = []) {
  if (!Array.isArray(sort)) throw new TypeError("sort must be an array of keys, such as [field('n').desc()]");
  return sort.length > 0 ? keysJson(sort) : undefined;
}

/** @param {readonly Key[]} keys */
export function keysJson(keys) {
  return object(keys.map(({ path, direction }) => [checked(path), stringify(direction)]));
}

/**
 * Undefined for all fields.
 * @param {readonly string[]} [include]
 * @param {readonly string[]} [exclude]
 */
export function projectionJson(include = [], exclude = []) {
  if (!Array.isArray(include) || !Array.isArray(exclude)) throw new TypeError('include and exclude must be arrays of field names');
  if (include.length + exclude.length === 0) return undefined;
  /** @type {(paths: readonly string[], flag: string) => [string, string][]} */
  const flags = (paths, flag) => paths.map((path) => [checked(path), flag]);
  return object([...flags(include, '1'), ...flags(exclude, '0')]);
}

/** @param {string} path */
export function checked(path) {
  if (typeof path !== 'string') throw new TypeError('a field name must be a string');
  if (/(^|\.)\$/.test(path)) throw new RangeError(`a field name must not begin with $: ${JSON.stringify(path)}`);
  return path;
}

/**
 * Anything else, such as a number, a `Map` or an `Update`, has no entries, and would be a filter that matches all documents.
 * @param {object} value
 */
function entries(value) {
  const isPlain = typeof value === 'object' && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));
  if (!isPlain) throw new TypeError('expected a plain object of fields and values');
  checkCondition(value);
  return Object.entries(value);
}
