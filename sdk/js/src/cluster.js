// Opens connections to healthy nodes. Timers discover the nodes and probe them.

import pg from 'pg';
import { OutcomeUnknown } from './errors.js';
import { Nodes, isSilent, split } from './nodes.js';

const DISCOVERY_INTERVAL_MS = 30_000;
/** A failover breaks many connections at once, and each asks for a discovery. */
const MIN_DISCOVERY_INTERVAL_MS = 1000;
const MEMBERS = `SELECT sql_address, (state = 'active' AND live)::text AS is_active
  FROM pg_catalog.pg_nodes WHERE sql_address IS NOT NULL`;

/** @type {WeakSet<object>} */
const connectErrors = new WeakSet();

/**
 * An error and those that it wraps or aggregates. Sequelize wraps pg's in `parent`. The cause of an unknown outcome is left out,
 * because it must not lead to a retry.
 * @param {any} error
 * @returns {any[]}
 */
export function causes(error) {
  const found = new Set(error instanceof Object ? [error] : []);
  for (const each of found) {
    if (each instanceof OutcomeUnknown) continue;
    for (const inner of [each.parent ?? each.cause, each.errors].flat()) if (inner instanceof Object) found.add(inner);
  }
  return [...found];
}

/** pg's client, to the node that the cluster picks. */
export class Connection extends pg.Client {
  #cluster;
  /** @type {Set<unknown>} What has broken the connection. */
  failures = new Set();

  /**
   * @param {Cluster} cluster
   * @param {pg.ClientConfig} [config]
   * @param {string} [node]
   */
  constructor(cluster, config = {}, node = cluster.nodes.pick()) {
    // The pool hides the password from a spread.
    const password = config.password ?? cluster.config.password;
    super({ connectionTimeoutMillis: cluster.nodeTimeout, ...cluster.config, ...config, password, ...split(node) });
    this.#cluster = cluster;
    this.node = node;
    this.on('error', (error) => this.failures.add(error));
    this.once('connect', () => cluster.connections.add(this));
    this.once('end', () => cluster.connections.delete(this));
  }

  /**
   * @param {any} [callback]
   * @returns {any}
   */
  connect(callback) {
    const connected = super.connect().catch((error) => {
      this.#cluster.nodes.setFailed(this.node);
      connectErrors.add(error);
      this.abort();
      throw error;
    });
    return callback ? void connected.then(() => callback(null, this), callback) : connected;
  }

  /** Closes the socket, which fails the statements that wait for it. */
  abort(reason = 'the connection was aborted') {
    const error = new Error(reason);
    this.failures.add(error);
    this.connection.stream.destroy(error);
  }
}

export class Cluster {
  /** @type {Set<Connection>} */
  connections = new Set();
  isClosed = false;
  #timers;
  #nextDiscovery = 0;
  #isDiscovering = false;

  /**
   * @param {string[]} seeds
   * @param {pg.ClientConfig} config
   * @param {{ discover: boolean, nodeTimeout: number }} options
   */
  constructor(seeds, config, { discover, nodeTimeout }) {
    this.nodes = new Nodes(seeds);
    this.nodeTimeout = nodeTimeout;
    /** Not enumerable, so that logging a client does not show the password. */
    this.config = config;
    Object.defineProperty(this, 'config', { enumerable: false });
    this.#timers = [setInterval(() => this.#probe(), nodeTimeout).unref()];
    if (discover) this.#timers.push(setInterval(() => this.#discoverIfDue(), MIN_DISCOVERY_INTERVAL_MS).unref());
  }

  /**
   * The class that pools instantiate in place of `pg.Client`.
   * @returns {new (config?: pg.ClientConfig) => Connection}
   */
  connectionClass() {
    const cluster = this;
    return class extends Connection {
      constructor(/** @type {pg.ClientConfig | undefined} */ config) {
        super(cluster, config);
      }
    };
  }

  /**
   * Repeats `open` while it fails to connect, once for each node.
   * @template T
   * @param {() => Promise<T>} open
   * @returns {Promise<T>}
   */
  async failover(open) {
    const errors = [];
    while (errors.length < this.nodes.all().length) {
      try {
        return await open();
      } catch (error) {
        if (!causes(error).some((cause) => connectErrors.has(cause))) throw error;
        errors.push(error);
      }
    }
    // A wrong password or certificate must not hide behind a dead node.
    throw errors.find((error) => !causes(error).some((cause) => cause.syscall)) ?? errors[0];
  }

  /**
   * Runs one statement on a new connection.
   * @param {string} text
   * @param {{ values?: unknown[], node?: string, signal?: AbortSignal }} [options]
   * @returns {Promise<any[]>}
   */
  async queryOnce(text, { values, node, signal = AbortSignal.timeout(2 * this.nodeTimeout) } = {}) {
    const run = async () => {
      signal.throwIfAborted();
      const connection = new Connection(this, {}, node);
      const abort = () => connection.abort();
      signal.addEventListener('abort', abort);
      try {
        await connection.connect();
        return (await connection.query(text, values)).rows;
      } finally {
        signal.removeEventListener('abort', abort);
        connection.end();
      }
    };
    return node ? run() : this.failover(run);
  }

  requestDiscovery() {
    this.#nextDiscovery = 0;
  }

  close() {
    this.isClosed = true;
    this.#timers.forEach(clearInterval);
  }

  /** A paused or partitioned node closes nothing, and only a probe tells it from one that runs a long statement. */
  #probe() {
    const nodes = new Set([...this.nodes.all(), ...[...this.connections].map(({ node }) => node)]);
    nodes.forEach(async (node) => {
      if (!(await isSilent(node, this.nodeTimeout))) return void this.nodes.silent.delete(node);
      this.nodes.silent.add(node);
      for (const connection of this.connections) if (connection.node === node) connection.abort(`${node} does not respond`);
    });
  }

  async #discoverIfDue() {
    if (this.#isDiscovering || performance.now() < this.#nextDiscovery) return;
    this.#isDiscovering = true;
    this.#nextDiscovery = performance.now() + DISCOVERY_INTERVAL_MS;
    await this.#discover().catch(() => this.requestDiscovery());
    this.#isDiscovering = false;
  }

  async #discover() {
    const members = await this.queryOnce(MEMBERS);
    const identity = (/** @type {any[]} */ rows) => String(rows.map((row) => row.sql_address).sort());
    // From here, an advertised address may be unreachable, fail `verify-full`, or belong to another server.
    const isUsable = async (/** @type {string} */ node) =>
      this.nodes.all().includes(node) ||
      this.queryOnce(MEMBERS, { node }).then((rows) => identity(rows) === identity(members), () => false);
    // The address of a standalone node adds nothing.
    const active = members.filter((row) => row.is_active === 'true' && members.length > 1).map((row) => row.sql_address);
    const usable = await Promise.all(active.map(isUsable));
    this.nodes.discovered = active.filter((_, index) => usable[index]);
  }
}
