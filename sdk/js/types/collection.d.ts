import { ChangeStream } from './changes.js';
import type { Client } from './client.js';
import type { Cluster } from './cluster.js';
import type { BulkResult, Write } from './bulk.js';
import type { Model } from './model.js';
import type { Key, Stage, Update, Where } from './operators.js';
import type { Id } from './values.js';
export type IdOf<T> = 0 extends 1 & T ? any : T extends {
    _id: infer I;
} ? I : string;
export type Document<T> = {
    id: IdOf<T>;
    version: number;
    value: T;
};
export type Page<T> = {
    documents: Document<T>[];
    next: string | undefined;
};
export type Change<T> = {
    before: T | undefined;
    after: Document<T>;
};
export type FindOptions = {
    sort?: readonly Key[] | undefined;
    skip?: number | undefined;
    /**
     * Returns only these fields, and `_id`.
     */
    include?: readonly string[] | undefined;
    exclude?: readonly string[] | undefined;
};
export type CollectionOptions<T> = {
    /**
     * Stores a `Date` as a date and a `Uint8Array` as bytes, and reads them back as such.
     */
    nativeTypes?: boolean | undefined;
    /**
     * A Standard Schema, which checks each whole document that is written or read.
     */
    model?: Model<T> | undefined;
};
/**
 * @template T
 * @typedef {0 extends 1 & T ? any : T extends { _id: infer I } ? I : string} IdOf
 */
/**
 * A stored document. Its version is 1 after the insert, and one more after each update.
 * @template T
 * @typedef {{ id: IdOf<T>, version: number, value: T }} Document
 */
/**
 * `next` is the `after` of the next page, or undefined on the last.
 * @template T
 * @typedef {{ documents: Document<T>[], next: string | undefined }} Page
 */
/**
 * `before` is undefined if the document was inserted.
 * @template T
 * @typedef {{ before: T | undefined, after: Document<T> }} Change
 */
/**
 * @typedef {object} FindOptions
 * @property {readonly Key[] | undefined} [sort]
 * @property {number | undefined} [skip]
 * @property {readonly string[] | undefined} [include] Returns only these fields, and `_id`.
 * @property {readonly string[] | undefined} [exclude]
 */
/**
 * @template T
 * @typedef {object} CollectionOptions
 * @property {boolean | undefined} [nativeTypes] Stores a `Date` as a date and a `Uint8Array` as bytes, and reads them back as such.
 * @property {Model<T> | undefined} [model] A Standard Schema, which checks each whole document that is written or read.
 */
/**
 * A call joins the transaction that it is made in. Outside one, a write is applied exactly once.
 * @template {object} T
 */
export declare class Collection<T extends object> {
    #private;
    /**
     * @param {Client} client
     * @param {Cluster} cluster
     * @param {string} name
     * @param {CollectionOptions<T>} [options]
     */
    constructor(client: Client, cluster: Cluster, name: string, options?: CollectionOptions<T>);
    /** @param {{ schema?: object, ifNotExists?: boolean }} [options] `schema` is a JSON Schema that all documents must satisfy. */
    create(options?: {
        schema?: object;
        ifNotExists?: boolean;
    }): Promise<void>;
    /**
     * Does nothing if that index exists.
     * @param {readonly Key[]} keys
     * @param {{ unique?: boolean, name?: string }} [options]
     */
    createIndex(keys: readonly Key[], options?: {
        unique?: boolean;
        name?: string;
    }): Promise<void>;
    /**
     * Does nothing if the collection does not exist.
     * @param {never} [options]
     */
    drop(options?: never): Promise<void>;
    /**
     * Returns its `_id`, which is generated if it has none.
     * @param {T} document
     * @param {never} [options]
     * @returns {Promise<IdOf<T>>}
     */
    insertOne(document: T, options?: never): Promise<IdOf<T>>;
    /**
     * Inserts all or none, and returns their IDs in order.
     * @param {readonly T[]} documents
     * @param {never} [options]
     * @returns {Promise<IdOf<T>[]>}
     */
    insertMany(documents: readonly T[], options?: never): Promise<IdOf<T>[]>;
    /**
     * @param {Id} id
     * @param {never} [options]
     * @returns {Promise<Document<T> | undefined>}
     */
    get(id: Id, options?: never): Promise<Document<T> | undefined>;
    /**
     * @param {Where} [where]
     * @param {FindOptions & { limit?: number }} [options]
     * @returns {Promise<Document<T>[]>}
     */
    find(where?: Where, options?: FindOptions & {
        limit?: number;
    }): Promise<Document<T>[]>;
    /**
     * @param {Where} [where]
     * @param {FindOptions} [options]
     * @returns {Promise<Document<T> | undefined>}
     */
    findOne(where?: Where, options?: FindOptions): Promise<Document<T> | undefined>;
    /**
     * @param {Where} where
     * @param {FindOptions & { limit: number, after?: string }} options `after` is the previous page's `next`, for the same sort.
     * @returns {Promise<Page<T>>}
     */
    findPage(where: Where, options: FindOptions & {
        limit: number;
        after?: string;
    }): Promise<Page<T>>;
    /**
     * @param {Where} [where]
     * @param {never} [options]
     */
    count(where?: Where, options?: never): Promise<number>;
    /**
     * Whether a document matched.
     * @param {Where} where
     * @param {Update | readonly Update[]} update
     * @param {never} [options]
     */
    updateOne(where: Where, update: Update | readonly Update[], options?: never): Promise<boolean>;
    /**
     * Returns the number of documents that matched.
     * @param {Where} where
     * @param {Update | readonly Update[]} update
     * @param {never} [options]
     */
    updateMany(where: Where, update: Update | readonly Update[], options?: never): Promise<number>;
    /**
     * Returns the new version, or undefined without such a document. Throws `VersionConflict` unless it has a given `version`.
     * @param {Id} id
     * @param {T} document
     * @param {{ version?: number }} [options]
     * @returns {Promise<number | undefined>}
     */
    replace(id: Id, document: T, options?: {
        version?: number;
    }): Promise<number | undefined>;
    /**
     * Updates one match, or inserts a document made of the filter's equalities and the update.
     * @param {Where} where
     * @param {Update | readonly Update[]} update
     * @param {never} [options]
     * @returns {Promise<Document<T>>}
     */
    upsert(where: Where, update: Update | readonly Update[], options?: never): Promise<Document<T>>;
    /**
     * Updates the first match atomically.
     * @param {Where} where
     * @param {Update | readonly Update[]} update
     * @param {{ sort?: readonly Key[], upsert?: boolean }} [options]
     * @returns {Promise<Change<T> | undefined>}
     */
    findAndModify(where: Where, update: Update | readonly Update[], options?: {
        sort?: readonly Key[];
        upsert?: boolean;
    }): Promise<Change<T> | undefined>;
    /**
     * Deletes the first match atomically, and returns it.
     * @param {Where} where
     * @param {{ sort?: readonly Key[] }} [options]
     * @returns {Promise<Document<T> | undefined>}
     */
    findAndDelete(where: Where, options?: {
        sort?: readonly Key[];
    }): Promise<Document<T> | undefined>;
    /**
     * Whether a document matched.
     * @param {Where} where
     * @param {never} [options]
     */
    deleteOne(where: Where, options?: never): Promise<boolean>;
    /**
     * Returns the number of deleted documents.
     * @param {Where} where
     * @param {never} [options]
     */
    deleteMany(where: Where, options?: never): Promise<number>;
    /**
     * Applies all in order, or none.
     * @param {readonly Write<T>[]} writes
     * @param {never} [options]
     * @returns {Promise<BulkResult>}
     */
    bulkWrite(writes: readonly Write<T>[], options?: never): Promise<BulkResult>;
    /**
     * The values of a field in ascending order. An array counts as its elements.
     * @param {string} path
     * @param {Where} [where]
     * @param {never} [options]
     * @returns {Promise<any[]>}
     */
    distinct(path: string, where?: Where, options?: never): Promise<any[]>;
    /**
     * Runs an aggregation pipeline in MongoDB's syntax. Only `$match`, which takes a `Where`, may have values from a user.
     * @template [R=Record<string, any>]
     * @param {readonly Stage[]} pipeline
     * @param {never} [options]
     * @returns {Promise<R[]>}
     */
    aggregate<R = Record<string, any>>(pipeline: readonly Stage[], options?: never): Promise<R[]>;
    /**
     * As the client's `changes`, but it skips and acknowledges those of other tables. A truncation has no `id`, and only an insert or
     * update has a `document`.
     * @param {string} slot
     * @param {import('./changes.js').ChangeOptions} [options]
     * @returns {ChangeStream<{ id: IdOf<T> | null, document: Document<T> | null }>}
     */
    changes(slot: string, options?: import('./changes.js').ChangeOptions): ChangeStream<{
        id: IdOf<T> | null;
        document: Document<T> | null;
    }>;
}
