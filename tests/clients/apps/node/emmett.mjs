// Emmett: an event store in partitioned tables, written by PL/pgSQL functions.
import assert from 'node:assert/strict';
import { getPostgreSQLEventStore } from '@event-driven-io/emmett-postgresql';

const { PGUSER, PGHOST, PGPORT, PGDATABASE } = process.env;
const store = getPostgreSQLEventStore(`postgresql://${PGUSER}@${PGHOST}:${PGPORT}/${PGDATABASE}`);
const deposit = (amount) => ({ type: 'Deposited', data: { amount } });
await store.schema.migrate();

await store.appendToStream('account-1', [deposit(1), deposit(2)]);
await store.appendToStream('account-1', [deposit(3)], { expectedStreamVersion: 2n });
await assert.rejects(store.appendToStream('account-1', [deposit(9)], { expectedStreamVersion: 2n }), /version/i);
await store.appendToStream('account-2', [deposit(4)]);

const { state } = await store.aggregateStream('account-1', { initialState: () => 0, evolve: (sum, { data }) => sum + data.amount });
assert.equal(state, 6);

// The second consumer resumes from the checkpoint of the first.
async function consumeUntil(amount) {
  const seen = [];
  const consumer = store.consumer();
  consumer.reactor({
    processorId: 'ledger',
    eachMessage: ({ data }) => void seen.push(data.amount),
    stopAfter: ({ data }) => data.amount === amount,
  });
  await consumer.start();
  await consumer.stop();
  return seen;
}
assert.deepEqual(await consumeUntil(4), [1, 2, 3, 4]);
await store.appendToStream('account-2', [deposit(5)]);
assert.deepEqual(await consumeUntil(5), [5]);
await store.close();
