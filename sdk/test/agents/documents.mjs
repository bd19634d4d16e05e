// The collection steps of the JavaScript agent.
import { Decimal, Filter, Update, and, field, not, or } from 'phantomdb';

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
  return field(path)[camelCase(method)](...args);
}

export function callCollection(client, { collection, call, args }) {
  const { id, document, documents, filter, update, keys, sort, if_not_exists: ifNotExists, ...options } = args;
  const buildAll = (specs) => specs?.map((spec) => build(spec, Update));
  const positional = [id, document, documents, build(filter), buildAll(update), buildAll(keys)].filter((arg) => arg !== undefined);
  return client.collection(collection)[camelCase(call)](...positional, { ...options, ifNotExists, sort: buildAll(sort) });
}
