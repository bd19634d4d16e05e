// The collection steps of the JavaScript agent.
import assert from 'node:assert/strict';
import { Decimal, Filter, InvalidDocument, UUID, Update, and, field, not, or } from 'phantomdb';
import * as v from 'valibot';

const camelCase = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());

/** Long numbers pass JSON's own functions as strings that begin with #, without the library's help. */
export function decode(line) {
  const exact = (digits) => (digits.includes('.') ? new Decimal(digits) : BigInt(digits));
  const marked = line.replace(/(?<=[ [])-?[\d.]{16,}(?=[,\]}])/g, '"#$&"');
  return JSON.parse(marked, (_, value) => (typeof value === 'string' && value[0] === '#' ? exact(value.slice(1)) : value));
}

export function encode(response) {
  function mark(key, value) {
    return typeof value === 'bigint' || this[key] instanceof Decimal ? `#${value}` : (value ?? null);
  }
  return JSON.stringify(response, mark).replace(/"#([-\d.]+)"/g, '$1');
}

function build(spec, kind = Filter) {
  if (!Array.isArray(spec)) return spec;
  const [method, ...rest] = spec;
  if (method === 'trusted') return kind.trusted(rest[0]);
  if (['and', 'or', 'not'].includes(method)) return { and, or, not }[method](...rest.map((inner) => build(inner)));
  let [path, ...args] = rest;
  if (['elem_match', 'pull_where'].includes(method)) args = [build(args[0])];
  if (['push', 'add_to_set'].includes(method)) args = args[0];
  if (method === 'update_where') args = [args[0], build(args[1]), buildAll(args[2])];
  else if (method.startsWith('update_')) args = [buildAll(args[0])];
  return field(path)[camelCase(method)](...args);
}

const buildAll = (specs) => specs?.map((spec) => build(spec, Update));

function buildStage(stage) {
  if (stage.$match) return { $match: build(stage.$match) };
  return stage.$sort ? { $sort: buildAll(stage.$sort) } : stage;
}

function buildWrite({ call, document, filter, update, upsert }) {
  return { [camelCase(call)]: { [filter ? 'replacement' : 'document']: document, filter: build(filter), update: buildAll(update), upsert } };
}

async function roundTrip(client, name) {
  const [at, data] = [new Date(1_709_208_000_123), Buffer.from([0, 255])];
  // Without nativeTypes, the values are what their toJSON returns, and a number finds the ID with its digits.
  const plain = client.collection(name);
  await plain.insertOne({ _id: '1', at, data });
  assert.deepEqual((await plain.get(1)).value, { _id: '1', at: at.toJSON(), data: data.toJSON() });
  const events = client.collection(name, { nativeTypes: true, model: v.object({ at: v.date(), data: v.instance(Buffer) }) });
  await assert.rejects(events.findAndDelete({}), InvalidDocument);
  await assert.rejects(events.insertOne({ at: 'today', data }), InvalidDocument);
  assert.equal(await plain.deleteMany(field('at').gte(at)), 1);

  const ids = [-7, 2n ** 63n - 1n, new UUID('ABABABAB-abab-abab-abab-abababababab')];
  for (const _id of ids) {
    const inserted = await events.insertOne({ _id, at, data });
    const changed = await events.upsert(and({ _id, data }, field('at').gte(at)), field('at').max(at));
    await plain.replace(_id, (await plain.get(_id)).value);
    assert.deepEqual([inserted, changed.id, (await events.get(_id)).value], [_id, _id, { _id, at, data }]);
  }
  return ids.map(() => true);
}

async function readChanges(client, name, { slot, publications, limit, rows, acknowledge }) {
  const [events, enough] = [[], new globalThis.AbortController()];
  const stream = (rows ? client : client.collection(name)).changes(slot, { publications, signal: enough.signal });
  for await (const event of stream) {
    events.push([event.operation, rows ? [event.schema, event.table, event.old, event.new] : [event.id, event.document]]);
    if (events.length === limit) enough.abort();
  }
  if (acknowledge) await stream.acknowledge();
  return events;
}

export function callCollection(client, { collection, call, args }) {
  if (call === 'changes') return readChanges(client, collection, args);
  if (call === 'round_trip') return roundTrip(client, collection);
  const { id, path, document, documents, filter, update, keys, sort, pipeline, writes, if_not_exists: ifNotExists, ...options } = args;
  const built = [build(filter), buildAll(update), buildAll(keys), pipeline?.map(buildStage), writes?.map(buildWrite)];
  const positional = [id, path, document, documents, ...built].filter((arg) => arg !== undefined);
  return client.collection(collection)[camelCase(call)](...positional, { ...options, ifNotExists, sort: buildAll(sort) });
}
