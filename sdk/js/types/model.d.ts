export type Validation<T> = {
    value: T;
    issues?: undefined;
} | {
    issues: readonly {
        message: string;
    }[];
};
export type Model<T> = {
    '~standard': {
        validate: (value: unknown) => Validation<T> | Promise<Validation<T>>;
    };
};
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
export declare function validated<T extends object>(model: Model<T>, document: any): Promise<T>;
