import { VersionConflict } from './errors.js';
import { parse, stringify } from './json.js';
import { filterJson, keysJson, projectionJson, sortJson, updateJson } from './operators.js';
import { checkOptions } from './options.js';
import { Scope } from './scope.js';
import { isTransient } from './transaction.js';

/** @import pg from 'pg' */
/** @import { Client } from './client.js' */
/** @import { Cluster } from './cluster.js' */
/** @import { Key, Update, Where } from './operators.js' */

const FIND_OPTIONS = ['sort', 'include', 'exclude'];
const MATCHES = 'doc_match(doc, $1::jsonb)';

/**
 * A stored document. Its version is 1 after the insert, and one more after each update.
 * @template T
 * @typedef {{ id: string, version: number, value: T }} Document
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
 * @property {readonly Key[]} [sort]
 * @property {readonly string[]} [include] Returns only these fields, and `_id`.
 * @property {readonly string[]} [exclude]
 */

/**
 * @param {any} row
 * @returns {Document<any>}
 */
function toDocument(row, id = row._id) {
  return { id, version: Number(row.version), value: parse(row.value) };
}

/**
 * A call joins the transaction that it is made in. Outside one, a write is applied exactly once.
 * @template {object} T
 */
export class Collection {
  #client;
  #cluster;
  #table;
  #get;

  /**
   * @param {Client} client
   * @param {Cluster} cluster
   * @param {string} name
   */
  constructor(client, cluster, name) {
    if (!name || name.includes('\0')) throw new RangeError("a collection's name must not be empty or contain NUL");
    this.#client = client;
    this.#cluster = cluster;
    this.#table = `"${name.replaceAll('"', '""')}"`;
    this.#get = `SELECT doc::text AS value, version FROM ${this.#table} WHERE _id = $1`;
  }

  /** @param {{ schema?: object, ifNotExists?: boolean }} [options] `schema` is a JSON Schema that all documents must satisfy. */
  async create(options = {}) {
    checkOptions('create', options, ['schema', 'ifNotExists']);
    const { schema, ifNotExists = false } = options;
    await this.#write('SELECT doc_create($1::text, $2::jsonb, $3::boolean)', [this.#table, schema && stringify(schema), ifNotExists]);
  }

  /**
   * Does nothing if that index exists.
   * @param {readonly Key[]} keys
   * @param {{ unique?: boolean, name?: string }} [options]
   */
  async createIndex(keys, options = {}) {
    checkOptions('createIndex', options, ['unique', 'name']);
    const { unique = false, name } = options;
    const text = 'SELECT doc_create_index($1::regclass, $2::json, $3::boolean, $4::text)';
    await this.#write(text, [this.#table, keysJson(keys), unique, name]);
  }

  /**
   * Does nothing if the collection does not exist.
   * @param {never} [options]
   */
  async drop(options) {
    checkOptions('drop', options);
    await this.#write(`DROP TABLE IF EXISTS ${this.#table}`, []);
  }

  /**
   * Returns its `_id`, which is generated if it has none.
   * @param {T} document
   * @param {never} [options]
   * @returns {Promise<string>}
   */
  async insertOne(document, options) {
    checkOptions('insertOne', options);
    return (await this.#write(`INSERT INTO ${this.#table} (doc) VALUES ($1::jsonb) RETURNING _id`, [stringify(document)])).rows[0]._id;
  }

  /**
   * Inserts all or none, and returns their IDs in order.
   * @param {readonly T[]} documents
   * @param {never} [options]
   * @returns {Promise<string[]>}
   */
  async insertMany(documents, options) {
    checkOptions('insertMany', options);
    const text = `INSERT INTO ${this.#table} (doc) SELECT value FROM jsonb_array_elements($1::jsonb) RETURNING _id`;
    return (await this.#write(text, [stringify(documents)])).rows.map((row) => row._id);
  }

  /**
   * @param {string} id
   * @param {never} [options]
   * @returns {Promise<Document<T> | undefined>}
   */
  async get(id, options) {
    checkOptions('get', options);
    const [row] = (await this.#read(this.#get, [id])).rows;
    return row && toDocument(row, id);
  }

  /**
   * @param {Where} [where]
   * @param {FindOptions & { limit?: number }} [options]
   * @returns {Promise<Document<T>[]>}
   */
  async find(where = {}, options = {}) {
    checkOptions('find', options, [...FIND_OPTIONS, 'limit']);
    return (await this.#select(where, options)).map((row) => toDocument(row));
  }

  /**
   * @param {Where} [where]
   * @param {FindOptions} [options]
   * @returns {Promise<Document<T> | undefined>}
   */
  async findOne(where, options) {
    checkOptions('findOne', options, [...FIND_OPTIONS, 'limit']);
    return (await this.find(where, { ...options, limit: 1 }))[0];
  }

  /**
   * @param {Where} where
   * @param {FindOptions & { limit: number, after?: string }} options `after` is the previous page's `next`, for the same sort.
   * @returns {Promise<Page<T>>}
   */
  async findPage(where, options) {
    checkOptions('findPage', options, [...FIND_OPTIONS, 'limit', 'after']);
    const { limit, after } = options;
    if (typeof (after ?? '') !== 'string') throw new TypeError("after must be the previous page's next");
    if (!Number.isInteger(limit) || limit < 1) throw new RangeError("a page's limit must be a positive integer");
    const rows = await this.#select(where, { ...options, limit: limit + 1, isPaged: true });
    return { documents: rows.slice(0, limit).map((row) => toDocument(row)), next: rows.length > limit ? rows[limit - 1].key : undefined };
  }

  /**
   * @param {Where} [where]
   * @param {never} [options]
   */
  async count(where = {}, options) {
    checkOptions('count', options);
    return Number((await this.#read(`SELECT count(*) FROM ${this.#table} WHERE ${MATCHES}`, [filterJson(where)])).rows[0].count);
  }

  /**
   * Whether a document matched.
   * @param {Where} where
   * @param {Update | readonly Update[]} update
   * @param {never} [options]
   */
  async updateOne(where, update, options) {
    checkOptions('updateOne', options);
    return (await this.#update(this.#firstMatch(), where, update)) > 0;
  }

  /**
   * Returns the number of documents that matched.
   * @param {Where} where
   * @param {Update | readonly Update[]} update
   * @param {never} [options]
   */
  async updateMany(where, update, options) {
    checkOptions('updateMany', options);
    return this.#update(MATCHES, where, update);
  }

  /**
   * Returns the new version, or undefined without such a document. Throws `VersionConflict` unless it has a given `version`.
   * @param {string} id
   * @param {T} document
   * @param {{ version?: number }} [options]
   * @returns {Promise<number | undefined>}
   */
  async replace(id, document, options = {}) {
    checkOptions('replace', options, ['version']);
    const { version } = options;
    const text = `UPDATE ${this.#table} SET doc = $2::jsonb WHERE _id = $1 AND version = coalesce($3::bigint, version) RETURNING version`;
    const [row] = (await this.#write(text, [id, stringify(document), version])).rows;
    if (!row && version !== undefined) throw new VersionConflict();
    return row && Number(row.version);
  }

  /**
   * Updates one match, or inserts a document made of the filter's equalities and the update.
   * @param {Where} where
   * @param {Update | readonly Update[]} update
   * @param {never} [options]
   * @returns {Promise<Document<T>>}
   */
  async upsert(where, update, options) {
    checkOptions('upsert', options);
    return /** @type {Change<T>} */ (await this.findAndModify(where, update, { upsert: true })).after;
  }

  /**
   * Updates the first match atomically.
   * @param {Where} where
   * @param {Update | readonly Update[]} update
   * @param {{ sort?: readonly Key[], upsert?: boolean }} [options]
   * @returns {Promise<Change<T> | undefined>}
   */
  async findAndModify(where, update, options = {}) {
    checkOptions('findAndModify', options, ['sort', 'upsert']);
    const { sort, upsert = false } = options;
    const text = `SELECT before::text, after ->> '_id' AS _id, after::text AS value, version
      FROM doc_modify($1::regclass, $2::jsonb, $3::jsonb, $4::json, $5::boolean)`;
    const values = [this.#table, filterJson(where), updateJson(update), sortJson(sort), upsert];
    const [row] = (await this.#write(text, values)).rows;
    return row && { before: row.before === null ? undefined : parse(row.before), after: toDocument(row) };
  }

  /**
   * Whether a document matched.
   * @param {Where} where
   * @param {never} [options]
   */
  async deleteOne(where, options) {
    checkOptions('deleteOne', options);
    return (await this.#delete(this.#firstMatch(), where)) > 0;
  }

  /**
   * Returns the number of deleted documents.
   * @param {Where} where
   * @param {never} [options]
   */
  async deleteMany(where, options) {
    checkOptions('deleteMany', options);
    return this.#delete(MATCHES, where);
  }

  #firstMatch() {
    return `_id = (SELECT _id FROM ${this.#table} WHERE ${MATCHES} LIMIT 1 FOR UPDATE)`;
  }

  /**
   * @param {string} condition
   * @param {Where} where
   * @param {Update | readonly Update[]} update
   */
  async #update(condition, where, update) {
    const text = `UPDATE ${this.#table} SET doc = doc_update(doc, $2::jsonb) WHERE ${condition}`;
    return Number((await this.#write(text, [filterJson(where), updateJson(update)])).rowCount);
  }

  /**
   * @param {string} condition
   * @param {Where} where
   */
  async #delete(condition, where) {
    return Number((await this.#write(`DELETE FROM ${this.#table} WHERE ${condition}`, [filterJson(where)])).rowCount);
  }

  /**
   * Pages without a sort follow the primary key.
   * @param {Where} where
   * @param {FindOptions & { limit?: number, after?: string, isPaged?: boolean }} options
   */
  async #select(where, { sort, include, exclude, limit, after, isPaged }) {
    /** @type {unknown[]} */
    const values = [filterJson(where)];
    const bind = (/** @type {unknown} */ value, /** @type {string} */ type) => `$${values.push(value)}::${type}`;
    const [keys, projection] = [sortJson(sort), projectionJson(include, exclude)];
    const isSorted = keys !== undefined;
    const doc = projection ? `doc_project(doc, ${bind(projection, 'jsonb')})` : 'doc';
    const key = isSorted ? `doc_sort_key(doc, ${bind(keys, 'json')})` : '_id';
    let text = `SELECT _id, ${doc}::text AS value, version`;
    if (isPaged) text += isSorted ? `, encode(${key}, 'hex') AS key` : ', _id AS key';
    text += ` FROM ${this.#table} WHERE ${MATCHES}`;
    if (typeof after === 'string') text += ` AND ${key} > ${isSorted ? `decode(${bind(after, 'text')}, 'hex')` : bind(after, 'text')}`;
    if (isSorted || isPaged) text += ` ORDER BY ${key}`;
    if (limit !== undefined) text += ` LIMIT ${bind(limit, 'bigint')}`;
    return (await this.#read(text, values)).rows;
  }

  /**
   * A read first tries without a transaction, which saves two round trips.
   * @param {string} text
   * @param {unknown[]} values
   * @returns {Promise<pg.QueryResult>}
   */
  #read(text, values) {
    if (Scope.enclosing(this.#cluster)) return this.#write(text, values);
    return this.#client.pool.query(text, values).catch((error) => {
      if (!isTransient(error)) throw error;
      return this.#client.transaction((connection) => connection.query(text, values), { readOnly: true });
    });
  }

  /**
   * @param {string} text
   * @param {unknown[]} values
   * @returns {Promise<pg.QueryResult>}
   */
  #write(text, values) {
    const scope = Scope.enclosing(this.#cluster);
    if (scope) return scope.inTurn(() => scope.connection.query(text, values));
    return this.#client.transaction((connection) => connection.query(text, values));
  }
}
