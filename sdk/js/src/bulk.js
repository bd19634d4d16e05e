// The operations of `bulkWrite`.

import { object, stringify } from './json.js';
import { filterJson, updateJson } from './operators.js';
import { checkOptions } from './options.js';

/** @import { Update, Where } from './operators.js' */

/** @typedef {{ filter: Where, update: Update | readonly Update[], upsert?: boolean }} UpdateArguments */

/**
 * @template T
 * @typedef {{ insertOne: { document: T } } | { replaceOne: { filter: Where, replacement: T, upsert?: boolean } }
 *   | { updateOne: UpdateArguments } | { updateMany: UpdateArguments }
 *   | { deleteOne: { filter: Where } } | { deleteMany: { filter: Where } }} Write
 */

/**
 * `matched` counts the documents that were updated or replaced.
 * @typedef {{ inserted: number, matched: number, upserted: number, deleted: number }} BulkResult
 */

const ARGUMENTS = new Map([
  ['insertOne', ['document']],
  ['replaceOne', ['filter', 'replacement', 'upsert']],
  ['updateOne', ['filter', 'update', 'upsert']],
  ['updateMany', ['filter', 'update', 'upsert']],
  ['deleteOne', ['filter']],
  ['deleteMany', ['filter']],
]);

/**
 * @param {Write<unknown>} write
 * @param {(document: unknown) => unknown} validate
 */
export async function writeJson(write, validate) {
  const [name, ...others] = Object.keys(write);
  const [known, args] = [ARGUMENTS.get(name), Object.values(write)[0]];
  if (!known || others.length > 0) throw new TypeError(`an operation of bulkWrite must be one of ${[...ARGUMENTS.keys()].join(', ')}`);
  checkOptions(name, args, known);
  /** @type {(key: string) => Promise<[string, string]>} */
  const member = async (key) => {
    if (key === 'filter') return [key, filterJson(args.filter)];
    if (key === 'update') return [key, updateJson(args.update)];
    return [key, stringify(key === 'upsert' ? (args.upsert ?? false) : await validate(args[key]))];
  };
  return object([[name, object(await Promise.all(known.map(member)))]]);
}
