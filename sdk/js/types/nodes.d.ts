/**
 * Reads a URL with several hosts, which pg does not. The error quotes nothing: the URL has a password.
 * @param {string} url
 * @returns {{ seeds: string[], config: import('pg').ClientConfig }}
 */
export declare function parseUrl(url: string): {
    seeds: string[];
    config: import('pg').ClientConfig;
};
/** @param {string} address */
export declare function split(address: string): {
    host: string;
    port: number;
};
/**
 * Whether a probe times out. A node that refuses it may be shutting down, and closes its connections itself.
 * @param {string} address
 * @param {number} timeout
 * @returns {Promise<boolean>}
 */
export declare function isSilent(address: string, timeout: number): Promise<boolean>;
/** The seeds, which the application gave and which always stay, and the discovered nodes. */
export declare class Nodes {
    #private;
    /** @type {string[]} */
    discovered: string[];
    /** @type {Set<string>} */
    silent: Set<string>;
    /** @param {string[]} seeds */
    constructor(seeds: string[]);
    all(): string[];
    /** The next healthy node in round-robin order, or else the one that failed longest ago. */
    pick(): string;
    /** @param {string} node */
    setFailed(node: string): void;
}
