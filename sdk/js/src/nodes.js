// The addresses of a cluster, as `host:port` or `[host]:port`, and the order in which to try them.

import net from 'node:net';
import { parseIntoClientConfig } from 'pg-connection-string';

/** How long a node goes last after a failed connection attempt. */
const SKIP_MS = 5000;
/** A GSSENCRequest. The server declines it with one byte, without TLS, authentication or a connection slot. */
const PROBE = Buffer.from([0, 0, 0, 8, 4, 210, 22, 48]);
const URL_PARTS = /^(postgres(?:ql)?:\/\/(?:[^/?#]*@)?)([^/?#]+)([^@]*|[^?@]*\?.*)$/s;
const ADDRESS = /^(\[[\da-f:.]+\]|[\w.-]+)(?::(\d{1,5}))?$/i;

/**
 * Reads a URL with several hosts, which pg does not. The error quotes nothing: the URL has a password.
 * @param {string} url
 * @returns {{ seeds: string[], config: import('pg').ClientConfig }}
 */
export function parseUrl(url) {
  const [, before, hosts = '', after] = URL_PARTS.exec(url) ?? [];
  const seeds = hosts.split(',').map((host) => {
    const [, name, port = '5432'] = ADDRESS.exec(host) ?? [];
    if (!name || Number(port) > 65535) throw new TypeError('the connection string has an invalid host or port');
    return `${name}:${port}`;
  });
  return { seeds, config: parseIntoClientConfig(`${before}${seeds[0]}${after}`) };
}

/** @param {string} address */
export function split(address) {
  const colon = address.lastIndexOf(':');
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) };
}

/**
 * Whether a probe times out. A node that refuses it may be shutting down, and closes its connections itself.
 * @param {string} address
 * @param {number} timeout
 * @returns {Promise<boolean>}
 */
export function isSilent(address, timeout) {
  return new Promise((resolve) => {
    const socket = net.connect(split(address)).unref();
    const end = (/** @type {boolean} */ result) => {
      socket.destroy();
      resolve(result);
    };
    // After a blocked event loop, timers run before the response is read.
    socket.setTimeout(timeout, () => setImmediate(end, true));
    for (const event of ['data', 'error', 'close']) socket.on(event, () => end(false));
    socket.write(PROBE);
  });
}

/** The seeds, which the application gave and which always stay, and the discovered nodes. */
export class Nodes {
  #seeds;
  /** @type {Map<string, number>} */
  #skippedUntil = new Map();
  // Processes that open one connection each must not all choose the same node.
  #turn = Math.floor(Math.random() * 65536);
  /** @type {string[]} */
  discovered = [];
  /** @type {Set<string>} */
  silent = new Set();

  /** @param {string[]} seeds */
  constructor(seeds) {
    this.#seeds = seeds;
  }

  all() {
    return [...new Set([...this.#seeds, ...this.discovered])];
  }

  /** The next healthy node in round-robin order, or else the one that failed longest ago. */
  pick() {
    const skippedUntil = (/** @type {string} */ node) => this.#skippedUntil.get(node) ?? 0;
    const responsive = this.all().filter((node) => !this.silent.has(node));
    const healthy = responsive.filter((node) => skippedUntil(node) <= performance.now());
    if (healthy.length > 0) return healthy[this.#turn++ % healthy.length];
    return (responsive.length > 0 ? responsive : this.all()).sort((a, b) => skippedUntil(a) - skippedUntil(b))[0];
  }

  /** @param {string} node */
  setFailed(node) {
    this.#skippedUntil.set(node, performance.now() + SKIP_MS);
  }
}
