// Checks documents against a Standard Schema, such as one of Zod, Valibot or ArkType.

import { InvalidDocument } from './errors.js';

/**
 * @template T
 * @typedef {{ value: T, issues?: undefined } | { issues: readonly { message: string }[] }} Validation
 */

/**
 * @template T
 * @typedef {{ '~standard': { validate: (value: unknown) => Validation<T> | Promise<Validation<T>> } }} Model
 */

/**
 * Returns the model's output. It keeps an `_id` that the model does not know.
 * @template {object} T
 * @param {Model<T>} model
 * @param {any} document
 * @returns {Promise<T>}
 */
export async function validated(model, document) {
  const result = await model['~standard'].validate(document);
  if (result.issues) throw new InvalidDocument(result.issues);
  return document?._id === undefined || '_id' in result.value ? result.value : { ...result.value, _id: document._id };
}
