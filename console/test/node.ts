// Nodes that a test starts by itself, each with a disk that can fail and a clock that can jump.

import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { expect } from '@playwright/test';
import { Database } from './cluster.ts';

export const BINARY = process.env.PHANTOM_BIN ?? '';
export const PASSWORD = 'tests-only';

/** The system chooses the ports, and all are held until it has chosen the last. */
async function freeAddresses(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const addresses = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses;
}

export class Node {
  readonly directory = realpathSync(mkdtempSync(`${tmpdir()}/phantomdb-`));
  readonly origin: string;
  readonly admin: Database;
  readonly #options: string[];
  readonly #libraries: string[] = [];
  #process?: ChildProcess;

  private constructor(
    readonly address: string,
    http: string,
    options: string[],
  ) {
    this.origin = `http://${http}`;
    this.admin = this.database('postgres');
    this.#options = [`--data-dir=${this.directory}/data`, `--sql-addr=${address}`, `--http-addr=${http}`, ...options];
    mkdirSync(`${this.directory}/data`);
    for (const shim of ['disk', 'clock'])
      this.preload(shim, readFileSync(`${import.meta.dirname}/../../tests/${shim}/shim.c`, 'utf8'));
  }

  static async alone(options: string[]): Promise<Node> {
    const [sql, http] = await freeAddresses(2);
    return new Node(sql, http, options);
  }

  /** Returns a node for each region. Their ids follow the order in which they start. */
  static async cluster(regions: string[]): Promise<Node[]> {
    const addresses = await freeAddresses(3 * regions.length);
    return regions.map((region, at) => {
      const [rpc, sql, http] = addresses.slice(3 * at);
      const options = [`--rpc-addr=${rpc}`, `--join=${addresses[0]}`, `--locality=region=${region}`];
      return new Node(sql, http, [...options, '--election-timeout=2s', '--replace-after=1h', '--spread=off']);
    });
  }

  /** Compiles a library in C, which the node loads from its next start on. */
  preload(name: string, source: string): void {
    const library = `${this.directory}/${name}.so`;
    execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-xc', '-', '-ldl'], { input: source });
    this.#libraries.push(library);
  }

  url(database = 'postgres', role = 'postgres'): string {
    return `postgresql://${role}:${PASSWORD}@${this.address}/${database}?connect_timeout=30`;
  }

  database(name: string, role?: string): Database {
    return new Database(name, this.url(name, role));
  }

  async start(log = `${this.directory}/log`): Promise<void> {
    const { directory } = this;
    const faults = {
      LD_PRELOAD: this.#libraries.join(' '),
      DISK_DIR: `${directory}/data`,
      CLOCK_FILE: `${directory}/clock`,
    };
    const output = openSync(log, 'a');
    this.#process = spawn(BINARY, ['start', '--insecure', ...this.#options], {
      stdio: ['ignore', 'ignore', output],
      env: { ...process.env, ...faults },
    });
    closeSync(output);
    await expect.poll(() => this.admin.sql('SELECT 1').catch(String)).toBe('1');
  }

  async kill(): Promise<void> {
    if (this.#process?.kill('SIGKILL')) await once(this.#process, 'exit');
  }

  async remove(): Promise<void> {
    this.admin.close();
    await this.kill();
    rmSync(this.directory, { recursive: true });
  }

  /** Switches a fault of `tests/disk/shim.c` on or off. */
  setDisk(fault: 'hangs' | 'low' | 'full', isOn: boolean): void {
    const path = `${this.directory}/data.${fault}`;
    if (isOn) writeFileSync(path, '');
    else rmSync(path);
  }

  /** Sets how far the node's wall clock is ahead. */
  setClock(seconds: number): void {
    writeFileSync(`${this.directory}/clock`, new Int32Array([seconds]), { flag: 'r+' });
  }
}
