/**
 * A call joins the transaction that it is made in. Outside one, a write is applied exactly once.
 * @template {object} T
 */
export class Collection<T extends object> {
    /**
     * @param {Client} client
     * @param {Cluster} cluster
     * @param {string} name
     */
    constructor(client: Client, cluster: Cluster, name: string);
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
     * @returns {Promise<string>}
     */
    insertOne(document: T, options?: never): Promise<string>;
    /**
     * Inserts all or none, and returns their IDs in order.
     * @param {readonly T[]} documents
     * @param {never} [options]
     * @returns {Promise<string[]>}
     */
    insertMany(documents: readonly T[], options?: never): Promise<string[]>;
    /**
     * @param {string} id
     * @param {never} [options]
     * @returns {Promise<Document<T> | undefined>}
     */
    get(id: string, options?: never): Promise<Document<T> | undefined>;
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
     * @param {string} id
     * @param {T} document
     * @param {{ version?: number }} [options]
     * @returns {Promise<number | undefined>}
     */
    replace(id: string, document: T, options?: {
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
    #private;
}
/**
 * A stored document. Its version is 1 after the insert, and one more after each update.
 */
export type Document<T> = {
    id: string;
    version: number;
    value: T;
};
/**
 * `next` is the `after` of the next page, or undefined on the last.
 */
export type Page<T> = {
    documents: Document<T>[];
    next: string | undefined;
};
/**
 * `before` is undefined if the document was inserted.
 */
export type Change<T> = {
    before: T | undefined;
    after: Document<T>;
};
export type FindOptions = {
    sort?: readonly Key[] | undefined;
    /**
     * Returns only these fields, and `_id`.
     */
    include?: readonly string[] | undefined;
    exclude?: readonly string[] | undefined;
};
import type { Key } from './operators.js';
import type { Where } from './operators.js';
import type { Update } from './operators.js';
import type { Client } from './client.js';
import type { Cluster } from './cluster.js';
