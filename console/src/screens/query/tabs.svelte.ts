// The tabs of the Query screen. Each has its own session, and they outlive the screen. The browser stores their text.

import { emptyResult, Session, type Result, type Transaction, type Value } from '../../api/session';
import { controlsTransaction, type Statement } from '../../sql/split';
import { login } from '../../state/login.svelte';
import { runShowingRows } from './changes';
import { record } from './history';
import { merge } from './merge';

export interface Outcome extends Result {
  statement: Statement;
  /** Only a statement that has run outside a dry run has these. */
  params?: Value[];
}

/** Browsers store about 5 MB for a site. */
const MAX_STORED_LENGTH = 100_000;
const LOCKS = `SELECT relation::regclass AS relation, mode FROM pg_catalog.pg_locks
  WHERE pid = pg_catalog.pg_backend_pid() AND relation >= 16384 ORDER BY 1, 2`;

export class Tab {
  text = $state('');
  params = $state<(string | undefined)[]>([]);
  outcomes = $state.raw<Outcome[]>([]);
  /** The outcome on display. */
  shown = $state(0);
  /** A chart or profile stays on display when its query runs again. */
  view = $state('Rows');
  isRunning = $state(false);
  wasDryRun = $state(false);
  /** The last dry run has run all its statements and checks. */
  isComplete = $state(false);
  transaction = $state<Transaction>('idle');
  readonly session: Session;
  #isCancelled = false;

  constructor(database: string, text: string) {
    this.session = new Session(database);
    this.text = text;
  }

  /** Stops at the first error. */
  run(statements: Statement[], limit: number): Promise<void> {
    return this.#running(false, async () => void (await this.#runEach(statements, limit)));
  }

  /** Runs the statements in a transaction that the server keeps from committing, lists the locks that they took, and rolls back. */
  dryRun(statements: Statement[], limit: number): Promise<void> {
    return this.#running(true, async () => {
      this.isComplete = false;
      const control = statements.find(controlsTransaction);
      if (control) {
        const error = {
          severity: 'ERROR',
          code: '',
          message: 'A dry run cannot contain transaction control. Nothing was run.',
        };
        return this.#add({ ...emptyResult(), error, statement: control });
      }
      const begin = await this.session.run({ sql: 'BEGIN' });
      if (begin.error) return this.#add({ ...begin, statement: statements[0] });
      this.isComplete = (await this.#runEach(statements, limit)) && (await this.#finishDryRun());
      if (this.session.isInTransaction) await this.session.run({ sql: 'ROLLBACK' });
    });
  }

  /** Runs the checks that a commit would run, and lists the locks. */
  async #finishDryRun(): Promise<boolean> {
    for (const text of ['SET CONSTRAINTS ALL IMMEDIATE', LOCKS]) {
      const result = await this.session.run({ sql: text, dry_run: true });
      const outcome = { ...result, statement: { text, from: 0, parameters: 0 } };
      if (result.error) {
        this.#add(outcome);
        return false;
      }
      if (text === LOCKS) this.outcomes = [...this.outcomes, { ...outcome, tag: 'Locks' }];
    }
    return true;
  }

  cancel(): void {
    this.#isCancelled = true;
    void this.session.cancel();
  }

  async #running(isDryRun: boolean, work: () => Promise<void>): Promise<void> {
    if (this.isRunning) return;
    [this.isRunning, this.wasDryRun, this.outcomes, this.#isCancelled] = [true, isDryRun, [], false];
    await work();
    [this.isRunning, this.transaction] = [false, this.session.transaction];
  }

  async #runEach(statements: Statement[], limit: number): Promise<boolean> {
    for (const statement of statements) {
      const params = Array.from({ length: statement.parameters }, (_, at): Value => this.params[at] ?? null);
      const query = { sql: statement.text, params, limit };
      const result = this.wasDryRun
        ? ((await runShowingRows(this.session, query.sql, params)) ??
          (await this.session.run({ ...query, dry_run: true })))
        : await this.session.change(query);
      this.#add({ ...result, statement, params: this.wasDryRun ? undefined : params });
      if (!this.wasDryRun) record(this.session.database, statement.text, result);
      if (result.error || this.#isCancelled) return false;
    }
    return true;
  }

  #add(outcome: Outcome): void {
    this.outcomes = [...this.outcomes, outcome];
    this.shown = this.outcomes.length - 1;
  }
}

export class Workspace {
  tabs = $state.raw<Tab[]>([]);
  active = $state(0);
  /** The browser has not stored the text of some tab, which is too long or has found no room. */
  isUnstored = $state(false);
  readonly #key: string;
  /** The texts of this page when it last read or wrote the store. */
  #base: string[];

  constructor(readonly database: string) {
    this.#key = `tabs ${JSON.stringify([login.current?.user, database])}`;
    this.#base = this.#stored();
    this.tabs = (this.#base.length ? this.#base : ['']).map((text) => new Tab(database, text));
  }

  #stored(): string[] {
    return JSON.parse(localStorage.getItem(this.#key) ?? '[]');
  }

  save(): void {
    const own = this.tabs.map(({ text }) => text).filter((text) => text.length <= MAX_STORED_LENGTH);
    try {
      localStorage.setItem(this.#key, JSON.stringify(merge(this.#stored(), this.#base, own)));
      [this.#base, this.isUnstored] = [own, own.length < this.tabs.length];
    } catch {
      this.isUnstored = true;
    }
  }

  add(text = ''): void {
    this.tabs = [...this.tabs, new Tab(this.database, text)];
    this.active = this.tabs.length - 1;
  }

  close(tab: Tab): void {
    tab.session.close();
    const at = this.tabs.indexOf(tab);
    this.tabs = this.tabs.toSpliced(at, 1);
    if (at < this.active || this.active === this.tabs.length) this.active -= 1;
    if (!this.tabs.length) this.add();
  }
}

const workspaces: Record<string, Workspace> = {};

addEventListener('beforeunload', (event) => {
  if (Object.values(workspaces).some(({ isUnstored }) => isUnstored)) event.preventDefault();
});

export function workspaceOf(database: string): Workspace {
  return (workspaces[`${login.current?.token} ${database}`] ??= new Workspace(database));
}
