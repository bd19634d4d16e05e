import pg from 'pg';
import { ChangeStream, ROWS } from './changes.js';
import { Cluster } from './cluster.js';
import { Collection } from './collection.js';
import { parseUrl } from './nodes.js';
import { checkAddress } from './options.js';
import { Sagas } from './sagas.js';
import { Scope } from './scope.js';
import { TIMEOUT_MS, checkArguments, resolveCommit, runTransaction } from './transaction.js';

/** @import { Connection } from './cluster.js' */
/** @import { Session, TransactionOptions } from './transaction.js' */

const NODE_TIMEOUT_MS = 5000;

/**
 * @typedef {object} OwnOptions
 * @property {boolean | undefined} [discover] Whether to learn the other nodes from `pg_nodes`. The default is true.
 * @property {number | undefined} [nodeTimeout] Milliseconds for a connection attempt or a probe, and between probes. The default is 5,000.
 * @property {number | undefined} [maxStaleness] Milliseconds by which a follower read may be out of date. The default is 0.
 */

/** @typedef {OwnOptions & Omit<pg.PoolConfig, 'host' | 'port' | 'connectionString' | 'Client'>} ClientOptions */

/** pg's pool, which tries the next node when one does not accept. */
class Pool extends pg.Pool {
  #cluster;

  /**
   * @param {Cluster} cluster
   * @param {pg.PoolConfig} config
   */
  constructor(cluster, config) {
    super({ ...config, Client: /** @type {any} */ (cluster.connectionClass()) });
    this.#cluster = cluster;
    // An idle connection has broken, and the pool has dropped it.
    this.on('error', () => cluster.requestDiscovery());
  }

  /**
   * @param {any} [callback]
   * @returns {any}
   */
  connect(callback) {
    if (!callback || this.idleCount <= this.waitingCount) return this.#connectToAny(callback);
    // `query` will get an idle connection. The promises of a failover would add over 5 % to a point query.
    super.connect((error, client, release) => (error ? this.#connectToAny(callback) : callback(error, client, release)));
  }

  /** @param {any} [callback] */
  #connectToAny(callback) {
    const connected = this.#cluster.failover(() => super.connect());
    return callback ? void connected.then((client) => callback(undefined, client, client.release), callback) : connected;
  }
}

/** @type {WeakMap<Client, Cluster>} */
export const clusters = new WeakMap();

/** Pools of connections to a cluster. `connect` creates it. */
export class Client {
  #cluster;

  /**
   * @param {Cluster} cluster
   * @param {number} maxStaleness
   */
  constructor(cluster, maxStaleness) {
    // Startup options, because a SET would leak to the next borrower. Staleness applies only at READ COMMITTED.
    const options = [
      cluster.config.options ?? process.env.PGOPTIONS ?? '',
      'phantom.read_from=follower',
      `phantom.max_staleness=${Math.floor(maxStaleness)}ms`,
      'default_transaction_read_only=on',
      'default_transaction_isolation=read\\ committed',
    ];
    this.#cluster = cluster;
    clusters.set(this, cluster);
    /** @type {pg.Pool} For single statements, which are not retried. */
    this.pool = new Pool(cluster, cluster.config);
    /** @type {pg.Pool} Read-only. Its queries run on a follower if they can. */
    this.follower = new Pool(cluster, { ...cluster.config, options: options.join(' -c ').trim() });
    this.sagas = new Sagas(this);
  }

  /** The given and the discovered addresses. */
  get nodes() {
    return this.#cluster.nodes.all();
  }

  /**
   * Runs a function in a transaction that commits at most once, and returns the result of the run that committed.
   * The function runs again after a conflict or a lost connection. A nested call is a savepoint, and ignores its options.
   * @template T
   * @param {(connection: pg.ClientBase) => T | Promise<T>} run
   * @param {TransactionOptions} [options]
   * @returns {Promise<T>}
   */
  async transaction(run, options = {}) {
    checkArguments(run, options);
    const scope = Scope.parent(this.#cluster);
    if (scope) return scope.savepoint(() => run(scope.connection));
    return runTransaction(this.#cluster, () => this.#acquire(), run, options);
  }

  /**
   * @template {object} [T=Record<string, any>] The type of the documents, which only a model checks at run time.
   * @param {string} name
   * @param {import('./collection.js').CollectionOptions<T>} [options]
   * @returns {Collection<T>}
   */
  collection(name, options) {
    return new Collection(this, this.#cluster, name, options);
  }

  /**
   * Reads an existing replication slot.
   * @param {string} slot
   * @param {import('./changes.js').ChangeOptions} [options]
   * @returns {ChangeStream<import('./changes.js').RowFields>}
   */
  changes(slot, options) {
    return new ChangeStream(this, this.#cluster, slot, ROWS, options);
  }

  /**
   * Whether the transaction behind an `OutcomeUnknown` has committed. After false it never will.
   * @param {string} key
   * @param {number} [timeout] Milliseconds.
   */
  resolve(key, timeout = TIMEOUT_MS) {
    return resolveCommit(this.#cluster, key, AbortSignal.timeout(timeout));
  }

  /** Waits for the borrowed connections, and closes all. */
  async close() {
    this.#cluster.close();
    await Promise.all([this.pool.end(), this.follower.end()]);
  }

  /** @returns {Promise<Session<pg.ClientBase>>} */
  async #acquire() {
    const connection = /** @type {Connection & pg.PoolClient} */ (await this.pool.connect());
    return {
      connection,
      handle: (guarded) => guarded,
      begin: (setup) => connection.query(`BEGIN; ${setup}`),
      commit: (statements) => connection.query(statements),
      release: () => connection.release(connection.failures.size > 0),
    };
  }
}

/**
 * Connects to a cluster, or throws pg's error if no node accepts.
 * @param {string} url Such as `postgresql://app:secret@a:5432,b:5432/shop?sslmode=verify-full&sslrootcert=ca.crt`.
 * @param {ClientOptions} [options] Other options than ours go to `pg.Pool`.
 */
export async function connect(url, { discover = true, nodeTimeout = NODE_TIMEOUT_MS, maxStaleness = 0, ...options } = {}) {
  if (!(nodeTimeout > 0)) throw new RangeError('nodeTimeout must be positive');
  const { seeds, config } = parseUrl(url);
  checkAddress(options, seeds);
  const client = new Client(new Cluster(seeds, { ...config, ...options }, { discover, nodeTimeout }), maxStaleness);
  try {
    (await client.pool.connect()).release();
    return client;
  } catch (error) {
    await client.close();
    throw error;
  }
}
