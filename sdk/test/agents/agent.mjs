// The agent (see ../agent.py) for the JavaScript client and Sequelize.
import { AsyncResource } from 'node:async_hooks';
import { createInterface } from 'node:readline';
import { inspect } from 'node:util';
import pg from 'pg';
import { Filter, connect, field } from 'phantomdb';
import { createSequelize, transaction } from 'phantomdb/sequelize';
import { DataTypes, Op } from 'sequelize';
import { callCollection, decode, encode } from './documents.mjs';

const POOL_SIZE = 16;
const firstValue = (rows) => Object.values(rows[0])[0];
let client, sequelize, canceler, barePool, objects;
const branches = [];

class ApplicationError extends Error {}

const driver = {
  open() {},
  transaction: (run, options) => client.transaction(run, options),
  value: async (connection, text) => firstValue((await connection.query(text)).rows),
  async transfer(connection, [number, source, target]) {
    for (const [id, change] of [[source, -1], [target, 1]]) {
      const { rows } = await connection.query('SELECT balance FROM account WHERE id = $1', [id]);
      await connection.query('UPDATE account SET balance = $1 WHERE id = $2', [rows[0].balance + change, id]);
    }
    await connection.query('INSERT INTO ledger (transfer) VALUES ($1)', [number]);
  },
};

const orm = {
  open() {
    sequelize?.close();
    sequelize = createSequelize(client, { logging: false, pool: { max: POOL_SIZE }, define: { timestamps: false, freezeTableName: true } });
    sequelize.define('account', { balance: DataTypes.INTEGER });
    sequelize.define('item', { n: DataTypes.INTEGER });
    sequelize.define('ledger', { id: { type: DataTypes.UUID, primaryKey: true, defaultValue: DataTypes.UUIDV4 }, transfer: DataTypes.INTEGER });
  },
  async transaction(run, options) {
    const { item } = sequelize.models;
    const stored = (id, n) => item.build({ id, n }, { isNewRecord: false, raw: true });
    objects = { changed: stored(-1, 10).set('n', 11), deleted: stored(-2, 20), created: item.build({ n: 30 }), hookRuns: 0 };
    let hookRuns = 0;
    const result = await transaction(sequelize, (handle) => (handle.afterCommit(() => hookRuns++), run(handle)), options);
    if (hookRuns !== (options ? 1 : 0)) throw new Error(`the afterCommit hook ran ${hookRuns} times`);
    if (objects.hookRuns !== (objects.created.id ? 1 : 0)) throw new Error(`a savepoint's hook ran ${objects.hookRuns} times`);
    return result;
  },
  value: async (transaction, text) => firstValue(await sequelize.query(text, { transaction, type: 'SELECT' })),
  async transfer(transaction, [number, source, target]) {
    for (const [id, change] of [[source, -1], [target, 1]]) {
      const account = await sequelize.models.account.findByPk(id, { transaction });
      await account.update({ balance: account.balance + change }, { transaction });
    }
    await sequelize.models.ledger.create({ transfer: number }, { transaction });
  },
};

const library = { js: driver, sequelize: orm }[process.argv[2]];

async function writeObjects(transaction) {
  await objects.changed.save({ transaction });
  await objects.deleted.destroy({ transaction });
  const savepoint = await sequelize.transaction({ transaction });
  savepoint.afterCommit(() => objects.hookRuns++);
  if (!objects.created.id) await objects.created.save({ transaction: savepoint });
  await savepoint.commit();
}

const nest = (run, options) => (library === orm ? transaction(sequelize, run, options) : client.transaction(run, options));
const mistakes = {
  release: (connection) => connection.release(),
  generator: () => nest(function* () {}),
  isolationLevel: () => nest(() => {}, { isolationLevel: 'SERIALIZABLE' }),
  projection: () => client.collection('late').findOne({}, { projection: { n: 0 } }),
  sort: () => client.collection('late').find({}, { sort: { n: -1 } }),
  skip: () => client.collection('late').count({}, { skip: 1 }),
  upsert: () => client.collection('late').updateOne({}, field('n').set(1), { upsert: true }),
  undefined: () => client.collection('late').deleteMany(Filter.trusted({ $or: [{ team: undefined }] })),
  symbol: () => client.collection('late').deleteMany({ [Op.or]: [{ n: 1 }] }),
};

async function join() {
  for (const branch of branches.splice(0)) await branch().catch(() => {});
}

async function runSteps(handle, steps) {
  let result;
  for (const step of steps) {
    if (step.sql) result = await library.value(handle, step.sql);
    else if (step.swallow) await library.value(handle, step.swallow).catch(() => {});
    else if (step.fail) throw new ApplicationError();
    else if (step.nested) await library.transaction((inner) => runSteps(inner, step.nested)).catch(() => {});
    else if (step.transfer) await library.transfer(handle, step.transfer);
    else if (step.saga) result = await client.sagas.start(step.saga, step.args, { key: step.key });
    else if (step.collection) result = await callCollection(client, step);
    else if (step.cancel) await library.value(handle, 'SELECT pg_sleep(3600)');
    else if (step.late) branches.push(AsyncResource.bind(() => runSteps(handle, step.late)));
    else if (step.join) await join();
    else if (step.group) await Promise.any([Promise.reject(new ApplicationError()), runSteps(handle, step.group)]);
    else if (step.own) await handle[step.own]();
    else if (step.objects) await writeObjects(handle);
    else if (step.mistake) await mistakes[step.mistake](handle);
  }
  return result;
}

const operations = {
  async open({ url, discover, node_timeout_ms: nodeTimeout }) {
    client?.close();
    client = undefined;
    client = await connect(url, { max: POOL_SIZE, discover, nodeTimeout });
    library.open();
  },
  transaction({ steps, isolation, read_only: readOnly, resolve, timeout_ms: timeout }, onRetry) {
    canceler = new AbortController();
    const options = { isolation, readOnly, resolve, timeout, onRetry, signal: canceler.signal };
    return library.transaction((handle) => runSteps(handle, steps), options);
  },
  join,
  cancel: () => canceler.abort(),
  query: ({ sql }) => driver.value(client.pool, sql),
  follower: ({ sql }) => driver.value(client.follower, sql),
  nodes: () => client.nodes,
  resolve: ({ key }) => client.resolve(key),
  collection: ({ step }) => callCollection(client, step),
  open_driver({ url }) {
    barePool?.end();
    barePool = new pg.Pool({ connectionString: url });
  },
  async time({ query, side, count }) {
    const [pool, points] = [side === 'driver' ? barePool : client.pool, client.collection('points')];
    const fetch = async (text, key) => (await pool.query(text, [key])).rows[0];
    const queries = {
      row: () => fetch('SELECT balance FROM account WHERE id = $1', 1),
      document: () => (side === 'driver' ? fetch('SELECT doc, version FROM points WHERE _id = $1', '1') : points.get('1')),
    };
    const nanoseconds = [];
    while (nanoseconds.length < count) {
      const began = process.hrtime.bigint();
      if (!(await queries[query]())) throw new Error('no row');
      nanoseconds.push(Number(process.hrtime.bigint() - began));
    }
    return nanoseconds;
  },
  async saga({ call, saga }) {
    const result = await client.sagas[call](String(saga), call === 'wait' ? undefined : 'a test');
    return Array.isArray(result) ? result.length : (result?.state ?? result);
  },
};

function describe(error) {
  const kinds = { DeadlineExceeded: 'deadline', OutcomeUnknown: 'unknown', TransactionAborted: 'aborted', AbortError: 'canceled' };
  Object.assign(kinds, { VersionConflict: 'version', RangeError: 'invalid' });
  const kind = error instanceof ApplicationError ? 'application' : (kinds[error.name] ?? (error.parent ?? error).code ?? 'other');
  return { error: kind, message: inspect(error, { depth: 10 }), key: error.key };
}

// Sequelize warns of every cut connection.
console.warn = () => {};

createInterface({ input: process.stdin }).on('line', async (line) => {
  const request = decode(line);
  let retries = 0;
  const run = async () => ({ result: await operations[request.op](request, () => retries++) });
  const response = await run().catch(describe);
  console.log(encode({ id: request.id, retries, ...response }));
}).on('close', () => process.exit());
