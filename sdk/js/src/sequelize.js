// Sequelize's stock PostgreSQL dialect on a client's nodes, and a retrying transaction for it.

import pg from 'pg';
import { Sequelize, Transaction } from 'sequelize';
import { clusters } from './client.js';
import { enclosing, runTransaction, savepoint } from './transaction.js';

/** @import { Client } from './client.js' */
/** @import { Cluster } from './cluster.js' */
/** @import { Session, TransactionOptions } from './transaction.js' */

/** @type {WeakMap<Sequelize, Cluster>} */
const clustersOfInstances = new WeakMap();
/** @type {WeakMap<Transaction, ((transaction: Transaction) => unknown)[]>} */
const afterCommitHooks = new WeakMap();

/**
 * An instance whose own pool connects to the client's nodes.
 * @param {Client} client
 * @param {import('sequelize').Options} [options] They go to `new Sequelize`.
 */
export function createSequelize(client, options = {}) {
  const cluster = clusters.get(client);
  if (!cluster) throw new TypeError('the client is not from connect()');
  const { database, user, password } = cluster.config;
  const dialectModule = { ...pg, Client: cluster.connectionClass() };
  const sequelize = new Sequelize({
    ...{ database, username: user, password: /** @type {string} */ (password) },
    ...options,
    dialect: 'postgres',
    dialectModule,
  });
  const manager = /** @type {any} */ (sequelize.connectionManager);
  const connect = manager.connect.bind(manager);
  manager.connect = (/** @type {unknown} */ config) => cluster.failover(() => connect(config));
  clustersOfInstances.set(sequelize, cluster);
  return sequelize;
}

/**
 * As `Client.transaction`. Pass the function's argument to each query. Its `afterCommit` hooks run once, after the commit.
 * @template T
 * @param {Sequelize} sequelize
 * @param {(transaction: Transaction) => T | Promise<T>} run
 * @param {TransactionOptions} [options]
 * @returns {Promise<T>}
 */
export async function transaction(sequelize, run, options = {}) {
  const cluster = clustersOfInstances.get(sequelize);
  if (!cluster) throw new TypeError('the instance is not from createSequelize()');
  // Queries that rely on it would run outside the transaction.
  if (/** @type {any} */ (Sequelize)._cls) throw new TypeError('Sequelize.useCLS is not supported');
  const scope = enclosing(cluster);
  if (scope) {
    const { handle } = scope.session;
    if (!(handle instanceof Transaction)) throw new TypeError("a Sequelize transaction cannot be nested in the client's");
    const hooks = afterCommitHooks.get(handle) ?? [];
    return savepoint(scope, async () => {
      const before = hooks.length;
      try {
        return await run(handle);
      } catch (error) {
        hooks.length = before;
        throw error;
      }
    });
  }
  const attempt = async (/** @type {Transaction} */ handle) => ({ handle, result: await run(handle) });
  const { handle, result } = await runTransaction(cluster, () => acquire(sequelize), attempt, options);
  for (const hook of afterCommitHooks.get(handle) ?? []) await hook(handle);
  return result;
}

/**
 * Sequelize's own `commit` runs the hooks even if it fails, and closes the connection after every conflict.
 * @param {Sequelize} sequelize
 * @returns {Promise<Session<Transaction>>}
 */
async function acquire(sequelize) {
  const handle = await sequelize.transaction();
  const internals = /** @type {any} */ (handle);
  const { connection } = internals;
  const hooks = /** @type {any[]} */ ([]);
  afterCommitHooks.set(handle, hooks);
  handle.afterCommit = (hook) => void hooks.push(hook);
  handle.commit = handle.rollback = () => Promise.reject(new Error("a transaction's function ends it by returning or throwing"));
  return {
    connection,
    handle,
    begin: (setup) => connection.query(setup),
    commit: async () => {
      const [, response] = await sequelize.query('COMMIT', { transaction: handle });
      return /** @type {pg.QueryResult} */ (response).command;
    },
    release: () => {
      internals.finished = 'end';
      connection._invalid ||= connection.failures.size > 0;
      internals.cleanup();
    },
  };
}
