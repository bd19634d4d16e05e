import { object, stringify } from './json.js';
import { allOperations, and, checked, equals, filterJson, newFilter, newUpdate } from './operators.js';

/** @import { Decimal } from './json.js' */
/** @import { Key, Update, Where } from './operators.js' */

/**
 * Makes filters, updates and sort keys for a field.
 * @param {string} path Such as `customer.id`.
 */
export function field(path) {
  return new Field(path);
}

/** Each method has the meaning of MongoDB's operator of that name. */
export class Field {
  #path;

  /** @param {string} path */
  constructor(path) {
    this.#path = checked(path);
  }

  /** @param {unknown} value */
  eq(value) {
    return this.#filter('$eq', stringify(value));
  }

  /** @param {unknown} value */
  ne(value) {
    return this.#filter('$ne', stringify(value));
  }

  /** @param {unknown} value */
  gt(value) {
    return this.#filter('$gt', stringify(value));
  }

  /** @param {unknown} value */
  gte(value) {
    return this.#filter('$gte', stringify(value));
  }

  /** @param {unknown} value */
  lt(value) {
    return this.#filter('$lt', stringify(value));
  }

  /** @param {unknown} value */
  lte(value) {
    return this.#filter('$lte', stringify(value));
  }

  /** @param {readonly unknown[]} values */
  in(values) {
    return this.#filter('$in', stringify(values));
  }

  /** @param {readonly unknown[]} values */
  nin(values) {
    return this.#filter('$nin', stringify(values));
  }

  /** @param {readonly unknown[]} values */
  all(values) {
    // $all would take an element with $elemMatch as an operator.
    return values.length === 0 ? this.in([]) : and(...values.map((value) => this.eq(value)));
  }

  exists(exists = true) {
    return this.#filter('$exists', stringify(exists));
  }

  /** @param {string} name */
  type(name) {
    return this.#filter('$type', stringify(name));
  }

  /**
   * @param {string} pattern
   * @param {string} [options]
   */
  regex(pattern, options = '') {
    return newFilter(object([[this.#path, object([['$regex', stringify(pattern)], ['$options', stringify(options)]])]]));
  }

  /** @param {number} length */
  size(length) {
    return this.#filter('$size', stringify(length));
  }

  /**
   * @param {number | bigint} divisor
   * @param {number | bigint} remainder
   */
  mod(divisor, remainder) {
    return this.#filter('$mod', stringify([divisor, remainder]));
  }

  /**
   * The array has an object that matches.
   * @param {Where} where
   */
  elemMatch(where) {
    return this.#filter('$elemMatch', filterJson(where));
  }

  /** @param {unknown} value */
  set(value) {
    return this.#update('$set', stringify(value));
  }

  /** @param {unknown} value */
  setOnInsert(value) {
    return this.#update('$setOnInsert', stringify(value));
  }

  unset() {
    return this.#update('$unset', 'true');
  }

  /** @param {number | bigint | Decimal} amount */
  inc(amount) {
    return this.#update('$inc', stringify(amount), typeof amount === 'number');
  }

  /** @param {number | bigint | Decimal} factor */
  mul(factor) {
    return this.#update('$mul', stringify(factor), typeof factor === 'number');
  }

  /** @param {unknown} value */
  min(value) {
    return this.#update('$min', stringify(value));
  }

  /** @param {unknown} value */
  max(value) {
    return this.#update('$max', stringify(value));
  }

  /** @param {string} path */
  rename(path) {
    return this.#update('$rename', stringify(checked(path)));
  }

  /** @param {...unknown} values */
  push(...values) {
    return this.#update('$push', stringify({ $each: values }));
  }

  /** @param {...unknown} values */
  addToSet(...values) {
    return this.#update('$addToSet', stringify({ $each: values }));
  }

  /** @param {unknown} value */
  pull(value) {
    return this.#update('$pull', equals(value));
  }

  /**
   * Removes the array's objects that match.
   * @param {Where} where
   */
  pullWhere(where) {
    return this.#update('$pull', filterJson(where));
  }

  popFirst() {
    return this.#update('$pop', '-1');
  }

  popLast() {
    return this.#update('$pop', '1');
  }

  currentDate() {
    return this.#update('$currentDate', 'true');
  }

  /**
   * Updates the element that the filter has matched (`$`). Paths start at the element, which itself is `field('')`.
   * @param {Update | readonly Update[]} update
   */
  updateMatched(update) {
    return newUpdate(this.#within('$', update));
  }

  /**
   * As `updateMatched`, for all elements (`$[]`).
   * @param {Update | readonly Update[]} update
   */
  updateEach(update) {
    return newUpdate(this.#within('$[]', update));
  }

  /**
   * As `updateMatched`, for the elements that match (`$[name]`).
   * @param {string} name
   * @param {Where} where In it, the element is the field `name`.
   * @param {Update | readonly Update[]} update
   */
  updateWhere(name, where, update) {
    return newUpdate([...this.#within(`$[${name}]`, update), { operator: '$arrayFilters', path: name, json: filterJson(where) }]);
  }

  /** @returns {Key} */
  asc() {
    return { path: this.#path, direction: 1 };
  }

  /** @returns {Key} */
  desc() {
    return { path: this.#path, direction: -1 };
  }

  /**
   * @param {string} operator
   * @param {string} json
   */
  #filter(operator, json) {
    return newFilter(object([[this.#path, object([[operator, json]])]]));
  }

  /**
   * @param {string} operator
   * @param {string} json
   */
  #update(operator, json, isDouble = false) {
    return newUpdate([{ operator, path: this.#path, json, isDouble }]);
  }

  /**
   * @param {string} step
   * @param {Update | readonly Update[]} update
   */
  #within(step, update) {
    const moved = (/** @type {string} */ path) => `${this.#path}.${step}${path && `.${path}`}`;
    return allOperations(update).map((each) => (each.operator === '$arrayFilters' ? each : { ...each, path: moved(each.path) }));
  }
}
