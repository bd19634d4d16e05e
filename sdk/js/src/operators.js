// Filters, updates, sort keys and projections. Operators come only from here and from `field`, so a user's value never becomes one.

import { checkCondition, object, stringify } from './json.js';

/** @typedef {Filter | { [path: string]: unknown }} Where A filter, or the values that fields must equal. */
/** @typedef {{ path: string, direction: 1 | -1 }} Key A key of a sort or an index. `field` makes one. */
/** @typedef {{ operator: string, path: string, json: string, isDouble?: boolean }} Operation */
/** @typedef {{ $match: Where } | { [stage: string]: unknown }} Stage Only `$match` may have values from a user. */

// These are MongoDB's filter operators. Other keys, such as `$oid` and `$ref`, occur in stored values.
const OPERATOR = /^\$(eq|ne|gte?|lte?|n?in|and|n?or|not|exists|type|regex|options|mod|all|size|elemMatch|expr|where|text|search|(bits|geo|near)\w*)$/;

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
      const use = ['$pull', '$arrayFilters'].includes(operator) ? 'condition' : 'document';
      return entries(operands).map(([path, operand]) => ({ operator, path, json: stringify(operand, use), isDouble: typeof operand === 'number' }));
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
  if (where instanceof Filter) return jsonOf(where);
  return object(entries(where).map(([path, value]) => [checked(path), equals(withoutOperator(path, value))]));
}

/**
 * Taken as a value, MongoDB's syntax would silently match nothing.
 * @param {string} path
 * @param {unknown} value
 */
function withoutOperator(path, value) {
  const operator = isPlain(value) && Object.keys(value).find((key) => OPERATOR.test(key));
  if (!operator) return value;
  const name = JSON.stringify(path);
  throw new RangeError(
    `a plain filter takes no operator, but ${name} has ${JSON.stringify(operator)}: ` +
      `use a method such as field(${name}).gt(…) for an operator, or field(${name}).eq(…) to match the object as a value`,
  );
}

/** @param {Update | readonly Update[]} updates */
export function allOperations(updates) {
  return [updates].flat().flatMap((update) => {
    if (!(update instanceof Update)) throw new TypeError('an update comes from field(…) or Update.trusted');
    return operationsOf(update);
  });
}

/** @param {Update | readonly Update[]} updates */
export function updateJson(updates) {
  /** @type {Map<string, Map<string, string>>} */
  const operators = new Map();
  const operandsOf = (/** @type {string} */ operator) => operators.get(operator) ?? new Map();
  for (const { operator, path, json, isDouble } of allOperations(updates)) {
    if (operandsOf(operator).has(path)) throw new RangeError(`the update has ${operator} twice for the field ${JSON.stringify(path)}`);
    operators.set(operator, operandsOf(operator).set(path, json));
    if (isDouble && ['$inc', '$mul'].includes(operator)) operators.set('$asDouble', operandsOf('$asDouble').set(path, 'true'));
  }
  return object(Array.from(operators, ([operator, operands]) => [operator, object(operands)]));
}

/**
 * Whether the server needs the filter or the time for it.
 * @param {Update | readonly Update[]} updates
 */
export function needsContext(updates) {
  return allOperations(updates).some(({ operator, path }) => operator === '$currentDate' || path.includes('.$'));
}

/** @param {readonly Stage[]} pipeline */
export function pipelineJson(pipeline) {
  /** @type {(name: string, operand: any) => string} */
  const operandJson = (name, operand) => {
    if (name === '$match') return filterJson(operand);
    return name === '$sort' && Array.isArray(operand) ? keysJson(operand) : stringify(operand, 'condition');
  };
  return `[${pipeline.map((stage) => object(entries(stage).map(([name, operand]) => [name, operandJson(name, operand)]))).join()}]`;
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
  if (!isPlain(value)) throw new TypeError('expected a plain object of fields and values');
  checkCondition(value);
  return Object.entries(value);
}

/**
 * @param {unknown} value
 * @returns {value is object}
 */
function isPlain(value) {
  return typeof value === 'object' && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));
}
