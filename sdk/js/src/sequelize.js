// Sequelize's stock PostgreSQL dialect on a client's nodes, and a retrying transaction for it.

import pg from 'pg';
import { Sequelize } from 'sequelize';
import { clusters } from './client.js';
import { Journal } from './journal.js';
import { checkAddress } from './options.js';
import { Scope } from './scope.js';
import { checkArguments, runTransaction } from './transaction.js';

/** @import { Transaction } from 'sequelize' */
/** @import { Client } from './client.js' */
/** @import { Cluster } from './cluster.js' */
/** @import { Session, TransactionOptions } from './transaction.js' */

/** @type {WeakMap<Sequelize, Cluster>} */
const clustersOfInstances = new WeakMap();

/**
 * An instance whose own pool connects to the client's nodes.
 * @param {Client} client
 * @param {import('sequelize').Options} [options] They go to `new Sequelize`.
 */
export function createSequelize(client, options = {}) {
  const cluster = clusters.get(client);
  if (!cluster) throw new TypeError('the client is not from connect()');
  checkAddress(options, cluster.nodes.all());
  if (options.replication) throw new TypeError('the option replication is not supported');
  const { database, user, password } = cluster.config;
  const dialectModule = { ...pg, Client: cluster.connectionClass() };
  const sequelize = new Sequelize({
    ...{ database, username: user, password: /** @type {string} */ (password) },
    ...options,
    dialect: 'postgres',
    dialectModule,
  });
  sequelize.addHook('afterDefine', Journal.instrument);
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
  checkArguments(run, options);
  const scope = Scope.parent(cluster);
  if (scope) return nest(scope, run);
  const attempt = async (/** @type {Transaction} */ handle) => ({ handle, result: await run(handle) });
  const { handle, result } = await runTransaction(cluster, () => acquire(sequelize), attempt, options);
  for (const hook of Journal.of(handle)?.afterCommit ?? []) await hook();
  return result;
}

/**
 * @template T
 * @param {Scope} scope
 * @param {(transaction: Transaction) => T | Promise<T>} run
 */
async function nest(scope, run) {
  const handle = /** @type {Transaction} */ (scope.root.handle);
  const hooks = Journal.of(handle)?.afterCommit;
  if (!hooks) throw new TypeError("a Sequelize transaction cannot be nested in the client's");
  let before = Infinity;
  return scope.savepoint(
    () => {
      before = hooks.length;
      return run(handle);
    },
    () => hooks.splice(before),
  );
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
  // The handle gets the guarded connection, which can neither commit nor return to the pool.
  const unguarded = Object.create(handle, { connection: { value: connection } });
  const journal = new Journal();
  journal.attach(handle);
  handle.commit = handle.rollback = () => Promise.reject(new Error("a transaction's function ends it by returning or throwing"));
  return {
    connection,
    handle: (guarded) => Object.assign(handle, { connection: guarded }),
    begin: (setup) => connection.query(setup),
    commit: (statements) => sequelize.query(statements, { transaction: unguarded }),
    undo: () => journal.undo(),
    release: () => {
      journal.hasEnded = true;
      internals.finished = 'end';
      connection._invalid ||= connection.failures.size > 0;
      internals.cleanup.call(unguarded);
    },
  };
}
