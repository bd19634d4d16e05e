// Ties each call to the attempt or savepoint that it was started in. A branch of `Promise.all` can outlive both.

import { AsyncLocalStorage } from 'node:async_hooks';
import { TransactionEnded } from './errors.js';

/** @import { Cluster, Connection } from './cluster.js' */

/** @type {AsyncLocalStorage<Scope>} */
const scopes = new AsyncLocalStorage();

/** An attempt, or a savepoint in it. */
export class Scope {
  /** @type {'open' | 'returned' | 'failed' | 'committed'} */
  state = 'open';
  /** @type {unknown} This is what the attempt's function receives. */
  handle;
  /** @type {Scope} */
  root;
  /** @type {Connection} It refuses every statement once the attempt has ended. */
  connection;
  #cluster;
  #connection;
  #parent;
  /** @type {Scope | undefined} It may belong to another client. */
  #outer = scopes.getStore();
  /** @type {Promise<unknown>} */
  #lastChild = Promise.resolve();

  /**
   * @param {Cluster} cluster
   * @param {Connection} connection
   * @param {Scope} [parent]
   */
  constructor(cluster, connection, parent) {
    this.#cluster = cluster;
    this.#connection = connection;
    this.#parent = parent;
    // Transactions that schedule each other must not form a chain that grows forever.
    while (this.#outer && this.#outer.#cluster === cluster) this.#outer = this.#outer.#outer;
    this.root = parent?.root ?? this;
    this.connection = parent?.connection ?? this.#guard();
  }

  /**
   * The scope that the caller was started in, even if it has ended. A released savepoint has become part of its parent.
   * @param {Cluster} cluster
   */
  static enclosing(cluster) {
    let scope = scopes.getStore();
    while (scope && scope.#cluster !== cluster) scope = scope.#outer;
    while (scope?.state === 'returned' && scope.#parent) scope = scope.#parent;
    return scope;
  }

  /**
   * The scope that a call of `transaction` is nested in. Only one attempt commits, so its callbacks may begin new ones.
   * @param {Cluster} cluster
   */
  static parent(cluster) {
    const scope = Scope.enclosing(cluster);
    return scope?.state === 'committed' ? undefined : scope;
  }

  /** @returns {boolean} */
  get isOpen() {
    return this.state === 'open' && (this.#parent?.isOpen ?? true);
  }

  /**
   * @template T
   * @param {() => T | Promise<T>} run
   * @returns {Promise<T>}
   */
  async enter(run) {
    try {
      return await scopes.run(this, run);
    } catch (error) {
      this.state = 'failed';
      throw error;
    } finally {
      // A savepoint that is still running would otherwise use the connection after its release.
      for (let last; last !== this.#lastChild; ) await (last = this.#lastChild);
      if (this.state === 'open') this.state = 'returned';
    }
  }

  /**
   * Concurrent calls take turns, because savepoints form a stack, and a rollback to one would undo the others' statements.
   * @template T
   * @param {() => Promise<T>} run
   * @returns {Promise<T>}
   */
  inTurn(run) {
    const result = this.#lastChild.then(() => (this.isOpen ? run() : Promise.reject(new TransactionEnded())));
    this.#lastChild = result.catch(() => {});
    return result;
  }

  /**
   * Runs a nested call.
   * @template T
   * @param {() => T | Promise<T>} run
   * @param {() => unknown} [onRollback]
   * @returns {Promise<T>}
   */
  savepoint(run, onRollback) {
    return this.inTurn(async () => {
      const child = new Scope(this.#cluster, this.#connection, this);
      await this.#connection.query('SAVEPOINT phantomdb');
      try {
        const value = await child.enter(run);
        await this.#connection.query('RELEASE phantomdb');
        return value;
      } catch (error) {
        child.state = 'failed';
        onRollback?.();
        // If this fails too, the transaction cannot commit.
        await this.#connection.query('ROLLBACK TO phantomdb; RELEASE phantomdb').catch(() => {});
        throw error;
      }
    });
  }

  #guard() {
    const query = (/** @type {any[]} */ ...args) => {
      const caller = Scope.enclosing(this.#cluster);
      if ((caller?.root === this ? caller : this).isOpen) return Reflect.apply(this.#connection.query, this.#connection, args);
      // The error takes the way that pg's own would take.
      const [error, callback] = [new TransactionEnded(), args.find((arg) => typeof arg === 'function') ?? args[0]?.callback];
      if (args[0]?.submit) throw error;
      return callback ? process.nextTick(callback, error) : Promise.reject(error);
    };
    const refuse = () => {
      throw new TypeError("a transaction's function must not release or end its connection");
    };
    return new Proxy(this.#connection, {
      get: (target, name) => (name === 'query' ? query : name === 'release' || name === 'end' ? refuse : Reflect.get(target, name)),
    });
  }
}
