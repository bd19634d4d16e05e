import { Sequelize } from 'sequelize';
import type { Transaction } from 'sequelize';
import type { Client } from './client.js';
import type { TransactionOptions } from './transaction.js';
/**
 * An instance whose own pool connects to the client's nodes.
 * @param {Client} client
 * @param {import('sequelize').Options} [options] They go to `new Sequelize`.
 */
export declare function createSequelize(client: Client, options?: import('sequelize').Options): Sequelize;
/**
 * As `Client.transaction`. Pass the function's argument to each query. Its `afterCommit` hooks run once, after the commit.
 * @template T
 * @param {Sequelize} sequelize
 * @param {(transaction: Transaction) => T | Promise<T>} run
 * @param {TransactionOptions} [options]
 * @returns {Promise<T>}
 */
export declare function transaction<T>(sequelize: Sequelize, run: (transaction: Transaction) => T | Promise<T>, options?: TransactionOptions): Promise<T>;
