// What an attempt does to Sequelize's objects. Sequelize takes an instance for stored as soon as its statement has succeeded, so
// after a rollback, `save` would write nothing.

import { TransactionEnded } from './errors.js';

/** @import { Transaction } from 'sequelize' */

/** These methods change an instance. Each number is the position of the method's options. */
const METHODS = { save: 0, update: 1, destroy: 0, restore: 0, increment: 1, reload: 0 };

/** @type {WeakMap<Transaction, Journal>} */
const journals = new WeakMap();

export class Journal {
  /** @type {(() => unknown)[]} */
  afterCommit = [];
  hasEnded = false;
  /** @type {{ restore: () => void, call: Promise<unknown> }[]} */
  #changes = [];

  /** @param {any} transaction */
  static of(transaction) {
    return journals.get(transaction);
  }

  /**
   * Makes the instances of a model report to the journal of the transaction that they are given.
   * @param {any} model
   */
  static instrument({ prototype }) {
    for (const [name, position] of Object.entries(METHODS)) {
      const method = prototype[name];
      /** @this {unknown} */
      const value = function (/** @type {any[]} */ ...args) {
        const journal = Journal.of(args[position]?.transaction);
        if (!journal) return method.apply(this, args);
        if (journal.hasEnded) return Promise.reject(new TransactionEnded());
        const change = { restore: snapshot(this), call: Promise.resolve() };
        journal.#changes.push(change);
        return (change.call = method.apply(this, args));
      };
      Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
    }
  }

  /**
   * Also covers Sequelize's own savepoints, such as that of `findOrCreate`, whose hooks would run before the commit.
   * @param {any} transaction
   * @param {(() => unknown)[]} [hooks]
   */
  attach(transaction, hooks = this.afterCommit) {
    journals.set(transaction, this);
    transaction.afterCommit = (/** @type {Function} */ hook) => {
      if (typeof hook !== 'function') throw new TypeError('afterCommit takes a function');
      hooks.push(() => hook.call(transaction, transaction));
    };
    transaction.savepoints.push = (/** @type {any} */ savepoint) => {
      const own = /** @type {(() => unknown)[]} */ ([]);
      savepoint.afterCommit(() => hooks.push(...own));
      this.attach(savepoint, own);
      return Array.prototype.push.call(transaction.savepoints, savepoint);
    };
  }

  /** Restores the instances, and forgets the transaction's calls. */
  async undo() {
    // A call that is still in its hooks would mark its instance as stored afterwards.
    await Promise.allSettled(this.#changes.map(({ call }) => call));
    for (const { restore } of this.#changes.splice(0).reverse()) restore();
  }
}

/**
 * Returns the function that restores the instance.
 * @param {any} instance
 */
function snapshot(instance) {
  const before = {
    isNewRecord: instance.isNewRecord,
    dataValues: { ...instance.dataValues },
    _previousDataValues: { ...instance._previousDataValues },
    _changed: new Set(instance._changed),
  };
  return () => void Object.assign(instance, before);
}
