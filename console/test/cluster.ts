// A `phantomdb demo` of three nodes, and psql as a second way into it.

import { execFile, spawn, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { promisify } from 'node:util';

const PSQL = ['-XAtq', '-v', 'ON_ERROR_STOP=1'];

type Demo = ChildProcessByStdio<Writable, Readable, null>;

export class Cluster {
  readonly #demo: Demo;
  readonly #connect: string;
  /** The console's address as the demo prints it. */
  readonly console: string;
  /** The HTTP addresses, by node id minus one. */
  readonly origins: string[];
  readonly password: string;

  private constructor(demo: Demo, banner: string) {
    const find = (pattern: RegExp): string => {
      const found = pattern.exec(banner)?.[1];
      if (!found) throw new Error(`the demo has not printed ${pattern}:\n${banner}`);
      return found;
    };
    this.#demo = demo;
    this.#connect = find(/connect +(\S+)/);
    this.console = find(/console +(\S+)/);
    this.password = find(/postgres:(\w+)@/);
    this.origins = Array.from(banner.matchAll(/ HTTP +(http\S+)/g), ([, origin]) => origin);
  }

  static async start(options: string[], environment: Record<string, string> = {}): Promise<Cluster> {
    const binary = process.env.PHANTOM_BIN;
    if (!binary) throw new Error('PHANTOM_BIN must name the server; run.sh sets it');
    const ports = ['--sql-addr', '127.0.0.1:0', '--http-addr', '127.0.0.1:0'];
    const demo = spawn(binary, ['demo', '--nodes', '3', ...ports, ...options], {
      stdio: ['pipe', 'pipe', 'inherit'],
      env: { ...process.env, ...environment },
    });
    process.once('exit', () => demo.kill());
    let banner = '';
    for await (const line of createInterface(demo.stdout)) {
      banner += `${line}\n`;
      if (line.includes('Ctrl-C')) break;
    }
    demo.stdout.resume();
    return new Cluster(demo, banner);
  }

  /** Kills a node, or starts it again. */
  toggle(node: number): void {
    this.#demo.stdin.write(`${node}\n`);
  }

  async stop(): Promise<void> {
    if (this.#demo.kill()) await once(this.#demo, 'exit');
  }

  /** The same database through each node. */
  throughEach(name: string): Database[] {
    const [, before, hosts, after] = /^(.*@)(.*)\/postgres(\?.*)$/.exec(this.#connect) ?? [];
    return hosts.split(',').map((host) => new Database(name, `${before}${host}/${name}${after}`));
  }

  database(name: string): Database {
    return new Database(name, this.#connect.replace('/postgres?', `/${name}?`));
  }
}

export class Database {
  readonly #clients: ReturnType<typeof spawn>[] = [];

  constructor(
    readonly name: string,
    private readonly url: string,
  ) {}

  /** Runs a script. Returns its rows, with `|` between the values. */
  async sql(script: string): Promise<string> {
    const running = promisify(execFile)('psql', [...PSQL, this.url], { maxBuffer: 64 << 20 });
    running.child.stdin?.end(script);
    return (await running).stdout.replace(/\n$/, '');
  }

  /** Sends a script in a session that stays open until `close`. */
  keepOpen(application: string, script: string): void {
    const url = `${this.url}&application_name=${encodeURIComponent(application)}`;
    const client = spawn('psql', [...PSQL, url], { stdio: ['pipe', 'ignore', 'inherit'] });
    client.stdin.write(`${script};\n`);
    this.#clients.push(client);
  }

  close(): void {
    for (const client of this.#clients) client.kill();
  }
}
