/**
 * Throws if an option has a value and is not among the known ones.
 * @param {string} method
 * @param {unknown} options
 * @param {readonly string[]} [known]
 */
export declare function checkOptions(method: string, options: unknown, known?: readonly string[]): void;
/**
 * The cluster chooses each connection's node, so a driver's options must not name another server.
 * @param {{ [name: string]: any }} options
 * @param {string[]} nodes
 */
export declare function checkAddress(options: {
    [name: string]: any;
}, nodes: string[]): void;
