import { writeJson } from './bulk.js';
import { ChangeStream } from './changes.js';
import { VersionConflict } from './errors.js';
import { parse, stringify } from './json.js';
import { validated } from './model.js';
import { checked, filterJson, keysJson, needsContext, pipelineJson, projectionJson, sortJson, updateJson } from './operators.js';
import { checkOptions } from './options.js';
import { Scope } from './scope.js';
import { isTransient } from './transaction.js';
import { fromKey, spell, toKey } from './values.js';

/** @import pg from 'pg' */
/** @import { Client } from './client.js' */
/** @import { Cluster } from './cluster.js' */
/** @import { BulkResult, Write } from './bulk.js' */
/** @import { Model } from './model.js' */
/** @import { Key, Stage, Update, Where } from './operators.js' */
/** @import { Id } from './values.js' */

const FIND_OPTIONS = ['sort', 'skip', 'include', 'exclude'];
const MATCHES = 'doc_match(doc, $1::jsonb)';
const CHANGE_COLUMNS = `coalesce(new_row, old_row) ->> '_id' AS _id, (new_row -> 'doc')::text AS value, new_row ->> 'version' AS version,
  ARRAY[schema_name, table_name] = (SELECT ARRAY[nspname::text, relname::text]
    FROM pg_class r JOIN pg_namespace n ON n.oid = relnamespace WHERE r.oid = $3::text::regclass) AS is_ours`;
/** A server without `doc_double` would refuse that option of an update. */
const FOR_OLDER_SERVERS = " - CASE WHEN to_regproc('doc_double') IS NULL THEN '$asDouble' ELSE '' END";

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
export class Collection {
  #client;
  #cluster;
  #table;
  #nativeTypes;
  #model;

  /**
   * @param {Client} client
   * @param {Cluster} cluster
   * @param {string} name
   * @param {CollectionOptions<T>} [options]
   */
  constructor(client, cluster, name, options = {}) {
    checkOptions('collection', options, ['nativeTypes', 'model']);
    if (options.model && !options.model['~standard']) throw new TypeError('a model must be a Standard Schema');
    if (!name || name.includes('\0')) throw new RangeError("a collection's name must not be empty or contain NUL");
    this.#client = client;
    this.#cluster = cluster;
    this.#table = `"${name.replaceAll('"', '""')}"`;
    this.#nativeTypes = options.nativeTypes ?? false;
    this.#model = options.model;
  }

  /** @param {{ schema?: object, ifNotExists?: boolean }} [options] `schema` is a JSON Schema that all documents must satisfy. */
  async create(options = {}) {
    checkOptions('create', options, ['schema', 'ifNotExists']);
    const { schema, ifNotExists = false } = options;
    await this.#write('SELECT doc_create($1::text, $2::jsonb, $3::boolean)', [this.#table, schema && this.#spell(stringify(schema)), ifNotExists]);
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
   * @returns {Promise<IdOf<T>>}
   */
  async insertOne(document, options) {
    checkOptions('insertOne', options);
    if (this.#model) document = await this.#validate(document);
    const text = `INSERT INTO ${this.#table} (doc) VALUES ($1::jsonb) RETURNING _id`;
    return fromKey((await this.#write(text, [this.#spell(stringify(document))])).rows[0]._id);
  }

  /**
   * Inserts all or none, and returns their IDs in order.
   * @param {readonly T[]} documents
   * @param {never} [options]
   * @returns {Promise<IdOf<T>[]>}
   */
  async insertMany(documents, options) {
    checkOptions('insertMany', options);
    if (this.#model) documents = await Promise.all(documents.map((document) => this.#validate(document)));
    const text = `INSERT INTO ${this.#table} (doc) SELECT value FROM jsonb_array_elements($1::jsonb) RETURNING _id`;
    return (await this.#write(text, [this.#spell(stringify(documents))])).rows.map((row) => fromKey(row._id));
  }

  /**
   * @param {Id} id
   * @param {never} [options]
   * @returns {Promise<Document<T> | undefined>}
   */
  async get(id, options) {
    checkOptions('get', options);
    const text = `SELECT _id, doc::text AS value, version FROM ${this.#table} WHERE ${this.#hasId(id)}`;
    return (await this.#documents((await this.#read(text, [toKey(id)])).rows))[0];
  }

  /**
   * @param {Where} [where]
   * @param {FindOptions & { limit?: number }} [options]
   * @returns {Promise<Document<T>[]>}
   */
  async find(where = {}, options = {}) {
    checkOptions('find', options, [...FIND_OPTIONS, 'limit']);
    return this.#documents(await this.#select(where, options), options);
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
    return { documents: await this.#documents(rows.slice(0, limit), options), next: rows.length > limit ? rows[limit - 1].key : undefined };
  }

  /**
   * @param {Where} [where]
   * @param {never} [options]
   */
  async count(where = {}, options) {
    checkOptions('count', options);
    return Number((await this.#read(`SELECT count(*) FROM ${this.#table} WHERE ${MATCHES}`, [this.#spell(filterJson(where))])).rows[0].count);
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
   * @param {Id} id
   * @param {T} document
   * @param {{ version?: number }} [options]
   * @returns {Promise<number | undefined>}
   */
  async replace(id, document, options = {}) {
    checkOptions('replace', options, ['version']);
    const { version } = options;
    if (this.#model) document = await this.#validate(document);
    const text = `UPDATE ${this.#table} SET doc = $2::jsonb
      WHERE ${this.#hasId(id)} AND version = coalesce($3::bigint, version) RETURNING version`;
    const [row] = (await this.#write(text, [toKey(id), this.#spell(stringify(document)), version])).rows;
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
    const text = `SELECT before::text, after::text AS value, version
      FROM doc_modify($1::regclass, $2::jsonb, $3::jsonb${FOR_OLDER_SERVERS}, $4::json, $5::boolean)`;
    const values = [this.#table, this.#spell(filterJson(where)), this.#spell(updateJson(update)), sortJson(sort), upsert];
    return this.#run(async (connection) => {
      const [row] = (await connection.query(text, values)).rows;
      if (!row) return undefined;
      const before = row.before === null ? undefined : await this.#validate(this.#parse(row.before));
      const after = this.#parse(row.value);
      return { before, after: { id: after._id, version: Number(row.version), value: await this.#validate(after) } };
    });
  }

  /**
   * Deletes the first match atomically, and returns it.
   * @param {Where} where
   * @param {{ sort?: readonly Key[] }} [options]
   * @returns {Promise<Document<T> | undefined>}
   */
  async findAndDelete(where, options = {}) {
    checkOptions('findAndDelete', options, ['sort']);
    const keys = sortJson(options.sort);
    const condition = this.#firstMatch(keys && ' ORDER BY doc_sort_key(doc, $2::json)');
    const text = `DELETE FROM ${this.#table} WHERE ${condition} RETURNING _id, doc::text AS value, version`;
    const values = [this.#spell(filterJson(where)), ...(keys ? [keys] : [])];
    return (await this.#run(async (connection) => this.#documents((await connection.query(text, values)).rows)))[0];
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

  /**
   * Applies all in order, or none.
   * @param {readonly Write<T>[]} writes
   * @param {never} [options]
   * @returns {Promise<BulkResult>}
   */
  async bulkWrite(writes, options) {
    checkOptions('bulkWrite', options);
    const operations = await Promise.all(writes.map((write) => writeJson(write, (document) => this.#validate(document))));
    const text = 'SELECT to_json(counts)::text AS counts FROM doc_bulk_write($1::regclass, $2::jsonb) AS counts';
    return JSON.parse((await this.#write(text, [this.#table, this.#spell(`[${operations.join()}]`)])).rows[0].counts);
  }

  /**
   * The values of a field in ascending order. An array counts as its elements.
   * @param {string} path
   * @param {Where} [where]
   * @param {never} [options]
   * @returns {Promise<any[]>}
   */
  async distinct(path, where = {}, options) {
    checkOptions('distinct', options);
    const text = 'SELECT value::text FROM doc_distinct($1::regclass, $2::text, $3::jsonb) AS value';
    return (await this.#read(text, [this.#table, checked(path), this.#spell(filterJson(where))])).rows.map((row) => this.#parse(row.value));
  }

  /**
   * Runs an aggregation pipeline in MongoDB's syntax. Only `$match`, which takes a `Where`, may have values from a user.
   * @template [R=Record<string, any>]
   * @param {readonly Stage[]} pipeline
   * @param {never} [options]
   * @returns {Promise<R[]>}
   */
  async aggregate(pipeline, options) {
    checkOptions('aggregate', options);
    const text = 'SELECT value::text FROM doc_aggregate($1::regclass, $2::json) AS value';
    return (await this.#read(text, [this.#table, this.#spell(pipelineJson(pipeline))])).rows.map((row) => this.#parse(row.value));
  }

  /**
   * As the client's `changes`, but it skips and acknowledges those of other tables. A truncation has no `id`, and only an insert or
   * update has a `document`.
   * @param {string} slot
   * @param {import('./changes.js').ChangeOptions} [options]
   * @returns {ChangeStream<{ id: IdOf<T> | null, document: Document<T> | null }>}
   */
  changes(slot, options) {
    const convert = async (/** @type {any} */ row) =>
      row.is_ours ? { id: row._id && fromKey(row._id), document: row.value && (await this.#documents([row]))[0] } : undefined;
    return new ChangeStream(this.#client, this.#cluster, slot, { columns: CHANGE_COLUMNS, values: [this.#table], convert }, options);
  }

  /** @param {string} json */
  #spell(json) {
    return spell(json, this.#nativeTypes);
  }

  /** @param {string} json */
  #parse(json) {
    return parse(json, this.#nativeTypes);
  }

  /**
   * @param {any} document
   * @returns {T | Promise<T>}
   */
  #validate(document) {
    return this.#model ? validated(this.#model, document) : document;
  }

  /**
   * The model does not check a projection, which may lack required fields.
   * @param {any[]} rows
   * @param {FindOptions} [options]
   * @returns {Promise<Document<T>[]>}
   */
  async #documents(rows, options) {
    const documents = rows.map((row) => ({ id: fromKey(row._id), version: Number(row.version), value: this.#parse(row.value) }));
    if (this.#model && !options?.include?.length && !options?.exclude?.length) {
      for (const document of documents) document.value = await this.#validate(document.value);
    }
    return documents;
  }

  /**
   * The key of the ID is `$1`. Without `nativeTypes`, an integer also stands for the string of its digits.
   * @param {Id} id
   */
  #hasId(id) {
    if (this.#nativeTypes || !(typeof id === 'bigint' || Number.isInteger(id))) return '_id = $1';
    return `_id = (SELECT min(_id) FROM ${this.#table} WHERE _id IN ($1, '${id}'))`;
  }

  #firstMatch(order = '') {
    // The repeated filter selects an index under row security, and spares other rows with the same _id.
    return `_id = (SELECT _id FROM ${this.#table} WHERE ${MATCHES}${order} LIMIT 1 FOR UPDATE) AND ${MATCHES}`;
  }

  /**
   * @param {string} condition
   * @param {Where} where
   * @param {Update | readonly Update[]} update
   */
  async #update(condition, where, update) {
    const json = this.#spell(updateJson(update));
    const changes = `$2::jsonb${json.includes('"$asDouble"') ? FOR_OLDER_SERVERS : ''}`;
    const context = needsContext(update) ? ', $1::jsonb, statement_timestamp()' : '';
    const text = `UPDATE ${this.#table} SET doc = doc_update(doc, ${changes}${context}) WHERE ${condition}`;
    return Number((await this.#write(text, [this.#spell(filterJson(where)), json])).rowCount);
  }

  /**
   * @param {string} condition
   * @param {Where} where
   */
  async #delete(condition, where) {
    return Number((await this.#write(`DELETE FROM ${this.#table} WHERE ${condition}`, [this.#spell(filterJson(where))])).rowCount);
  }

  /**
   * Pages without a sort follow the primary key.
   * @param {Where} where
   * @param {FindOptions & { limit?: number, after?: string, isPaged?: boolean }} options
   */
  async #select(where, { sort, skip, include, exclude, limit, after, isPaged }) {
    /** @type {unknown[]} */
    const values = [this.#spell(filterJson(where))];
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
    if (skip !== undefined) text += ` OFFSET ${bind(skip, 'bigint')}`;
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
    return this.#run((connection) => connection.query(text, values));
  }

  /**
   * The work ends before the commit, so a result that the model refuses leaves nothing behind.
   * @template R
   * @param {(connection: pg.ClientBase) => Promise<R>} work
   * @returns {Promise<R>}
   */
  #run(work) {
    const scope = Scope.enclosing(this.#cluster);
    return scope ? scope.inTurn(() => work(scope.connection)) : this.#client.transaction(work);
  }
}
