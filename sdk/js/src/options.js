// An option is honored or refused by its name.

import { split } from './nodes.js';

/**
 * Throws if an option has a value and is not among the known ones.
 * @param {string} method
 * @param {unknown} options
 * @param {readonly string[]} [known]
 */
export function checkOptions(method, options, known = []) {
  if (options === undefined) return;
  if (typeof options !== 'object' || options === null) throw new TypeError(`the options of ${method} must be an object`);
  const unknown = Object.entries(options).flatMap(([name, value]) => (value === undefined || known.includes(name) ? [] : [name]));
  if (unknown.length > 0) throw new TypeError(`${method} has no option ${unknown.join(' or ')}; it takes ${known.join(', ') || 'none'}`);
}

/**
 * The cluster chooses each connection's node, so a driver's options must not name another server.
 * @param {{ [name: string]: any }} options
 * @param {string[]} nodes
 */
export function checkAddress(options, nodes) {
  for (const name of /** @type {const} */ (['host', 'port'])) {
    if (options[name] && !nodes.some((node) => String(split(node)[name]) === String(options[name]))) {
      throw new TypeError(`the option ${name} contradicts the client's URL`);
    }
  }
}
