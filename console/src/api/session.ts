// An SQL session on the server, opened on first use and again after it has ended.

import { controlsTransaction } from '../sql/split';
import { ApiError, diagnostic, request, type Diagnostic, type Schemas } from './http';

export type Column = Schemas['Column'];
export type Transaction = Schemas['Transaction'];
/** PostgreSQL's text. Never convert one that is shown, edited or exported to a number. */
export type Value = string | null;

export interface Result {
  columns?: Column[];
  rows: Value[][];
  tag: string;
  truncated: boolean;
  notices: string[];
  error?: Diagnostic;
  milliseconds: number;
}

/** The server closes a session with an open transaction after a minute without a request. */
const KEEPALIVE_MS = 20_000;
const open = new Set<Session>();
addEventListener('pagehide', () => open.forEach((session) => session.close()));
addEventListener('pageshow', (event) => event.persisted && location.reload());

export class Session {
  transaction: Transaction = 'idle';
  #id?: string;
  #isClosed = false;
  #queue: Promise<unknown> = Promise.resolve();
  #keepalive?: ReturnType<typeof setTimeout>;

  /** `setup` runs whenever the session is opened. */
  constructor(
    readonly database: string,
    readonly setup = '',
  ) {}

  get isInTransaction(): boolean {
    return this.transaction === 'open' || this.transaction === 'failed';
  }

  /** Runs after all earlier calls. A failure is part of the result. */
  run(query: Schemas['Query']): Promise<Result> {
    const result = this.#queue.then(() => this.#run(query));
    this.#queue = result;
    return result;
  }

  /** Like `run`, for a statement that may commit. If the session is lost meanwhile, the error says what that means. */
  async change(query: Schemas['Query']): Promise<Result> {
    const mayCommit = !this.isInTransaction || controlsTransaction({ text: query.sql });
    const result = await this.run(query);
    if (!result.error || this.transaction !== 'closed') return result;
    const hint = mayCommit
      ? 'Its changes may have been committed. Check before you repeat it.'
      : 'The transaction is rolled back.';
    return { ...result, error: { ...result.error, hint } };
  }

  /** Like `run`, but throws a failure. */
  async execute(sql: string, params?: Value[]): Promise<Result> {
    const result = await this.run({ sql, params });
    if (result.error) throw new ApiError(result.error);
    return result;
  }

  /** Like `execute`, for a statement that is safe to repeat: it gets a new session if a failover or eviction has ended this one. */
  read(sql: string, params?: Value[]): Promise<Result> {
    const wasOpen = !!this.#id;
    return this.execute(sql, params).catch((error: unknown) => {
      if (wasOpen && !this.#id) return this.execute(sql, params);
      throw error;
    });
  }

  async cancel(): Promise<void> {
    // If this fails, so does the request for the statement's result.
    if (this.#id) await request('POST', `sessions/${this.#id}/cancel`, {}).catch(() => undefined);
  }

  /** Final: the rest of a script must not continue in a new session, outside its transaction. */
  close(): void {
    this.#isClosed = true;
    this.#disconnect();
  }

  #disconnect(): void {
    // If this fails, the server closes the session as abandoned.
    if (this.#id) request('DELETE', `sessions/${this.#id}`).catch(() => undefined);
    this.#forget();
  }

  #forget(): void {
    clearTimeout(this.#keepalive);
    open.delete(this);
    this.#id = undefined;
    this.transaction = 'closed';
  }

  async #run(query: Schemas['Query']): Promise<Result> {
    clearTimeout(this.#keepalive);
    try {
      if (!this.#id && !this.#isClosed) await this.#open();
      if (this.#isClosed) throw new Error('The session was closed.');
      return await this.#fetch(query);
    } catch (error) {
      // With status 400 the server has refused to start the query, and the session is as it was.
      if (!(error instanceof ApiError && error.status === 400)) this.#disconnect();
      return { ...emptyResult(), error: diagnostic(error) };
    } finally {
      this.#keepAlive();
    }
  }

  async #open(): Promise<void> {
    this.#id = (await request<Schemas['Session']>('POST', 'sessions', { database: this.database })).id;
    open.add(this);
    this.transaction = 'idle';
    const error = this.setup && (await this.#fetch({ sql: this.setup })).error;
    if (error) throw new ApiError(error);
  }

  async #fetch(query: Schemas['Query']): Promise<Result> {
    const [result, started, path] = [emptyResult(), performance.now(), `sessions/${this.#id}`];
    let batch = await request<Schemas['Batch']>('POST', `${path}/run`, query);
    for (;;) {
      for (const event of batch.events) {
        if (event.type !== 'done') collect(result, event);
        else if (event.transaction === 'closed') this.#forget();
        else this.transaction = event.transaction;
      }
      if (!batch.pending) return { ...result, milliseconds: performance.now() - started };
      batch = await request<Schemas['Batch']>('POST', `${path}/next`, {});
    }
  }

  #keepAlive(): void {
    if (!this.#id || !this.isInTransaction) return;
    const ping = async (): Promise<void> => {
      // If the session is gone, its next statement must fail rather than run outside the transaction.
      await request('POST', `sessions/${this.#id}/next`, {}).then(
        () => this.#keepAlive(),
        () => undefined,
      );
    };
    this.#keepalive = setTimeout(() => (this.#queue = this.#queue.then(ping)), KEEPALIVE_MS);
  }
}

export function emptyResult(): Result {
  return { rows: [], tag: '', truncated: false, notices: [], milliseconds: 0 };
}

function collect(result: Result, event: Schemas['Event']): void {
  switch (event.type) {
    case 'columns':
      result.columns = event.columns;
      result.rows = [];
      break;
    case 'row':
      result.rows.push(event.values);
      break;
    case 'copy':
      result.columns ??= [{ name: 'COPY', type_oid: 25 }];
      result.rows.push([event.data.replace(/\n$/, '')]);
      break;
    case 'complete':
      result.tag = event.tag;
      break;
    case 'truncated':
      result.truncated = true;
      break;
    case 'notice':
      result.notices.push(`${event.severity}: ${event.message}`);
      break;
    case 'notification':
      result.notices.push(`Notification on ${event.channel}: ${event.payload}`);
      break;
    case 'error':
      result.error ??= event;
  }
}

/** Runs `work` in a session of its own. A transaction that it leaves open is rolled back. */
export async function withSession<T>(database: string, work: (session: Session) => Promise<T>): Promise<T> {
  const session = new Session(database);
  try {
    return await work(session);
  } finally {
    if (session.transaction === 'open') await session.run({ sql: 'ROLLBACK' });
    session.close();
  }
}
