// Each test has its own database in a shared cluster. A page error, a CSP report or a request to another origin fails it.

import { test as base, expect, type Locator, type Page } from '@playwright/test';
import { readFile } from 'node:fs/promises';
import { expectAccessible } from './accessibility.ts';
import { Cluster, type Database } from './cluster.ts';

export { expect };

export const HOSTILE = `=cmd()<img src=x onerror=alert(1)>"';--`;

/** A test with these details belongs to the fixed share that runs without `FULL=1`. */
export const SHORT = { tag: '@short' };

/** The values of a form by label: a text, the state of a checkbox, or in an array the label of an option. */
type Values = Record<string, string | boolean | [string]>;

export const SCREENS = [
  'Overview',
  'Query',
  'Data',
  'Schema',
  'Plan',
  'Statements',
  'Advice',
  'Activity',
  'Cluster',
  'Work',
  'Backups',
  'Access',
];

/** What a user does on more than one screen. */
export class Console {
  constructor(
    readonly page: Page,
    private readonly cluster: Cluster,
    private readonly database: string,
  ) {}

  async logIn({
    origin = this.cluster.console,
    role = 'postgres',
    password = this.cluster.password,
    database = this.database,
  } = {}): Promise<void> {
    await this.page.goto(origin);
    await this.page.getByLabel('Role').fill(role);
    await this.page.getByLabel('Password').fill(password);
    await this.page.getByLabel('Database').fill(database);
    await this.click('Log in');
    await expect(this.page.getByRole('heading', { level: 1 })).toHaveText('Overview');
  }

  async open(screen: string, view?: string): Promise<void> {
    await this.page.getByRole('navigation', { name: 'Screens' }).getByRole('link', { name: screen }).click();
    await expect(this.page.getByRole('heading', { level: 1 })).toHaveText(screen);
    if (view) await this.follow(view, this.page.getByRole('navigation', { name: 'Views' }));
  }

  async follow(name: string, within: Page | Locator = this.page): Promise<void> {
    await within.getByRole('link', { name, exact: true }).click();
  }

  /** Checks that hostile text has stayed text, and that axe finds nothing. */
  async inspect(name?: string): Promise<void> {
    await this.loaded();
    await expect(this.page.locator('img[src=x]')).toHaveCount(0);
    await expectAccessible(this.page, name);
  }

  async fill(values: Values): Promise<void> {
    for (const [name, value] of Object.entries(values)) {
      const field = this.dialog.getByLabel(name, { exact: true });
      if (typeof value === 'string') await field.fill(value);
      else if (typeof value === 'boolean')
        await this.dialog.getByRole('checkbox', { name, exact: true }).setChecked(value);
      else await field.selectOption({ label: value[0] });
    }
  }

  /** Opens a form with a button, fills it in, and runs it. */
  async submit(button: string, values: Values, sql: string, within?: Locator): Promise<void> {
    await this.click(button, within);
    await this.fill(values);
    await this.confirm(sql);
  }

  /** Runs the action that the dialog shows, which must fail with this text. */
  async refused(text: string): Promise<void> {
    await this.click('Run', this.dialog);
    await expect(this.dialog.getByRole('alert')).toContainText(text);
  }

  /** Stages a value in a cell of the grid. */
  async edit(row: number, column: number, value: string): Promise<void> {
    await this.cell(row, column).dblclick();
    await this.dialog.getByRole('textbox').fill(value);
    await this.click('Stage');
  }

  async drop(name: string, content: Buffer): Promise<void> {
    const dataTransfer = await this.page.evaluateHandle(
      ({ name, bytes }) => {
        const data = new DataTransfer();
        data.items.add(new File([new Uint8Array(bytes)], name));
        return data;
      },
      { name, bytes: [...content] },
    );
    await this.page.getByRole('main').dispatchEvent('dragover', { dataTransfer });
    await this.page.getByText('Drop the file to import it').dispatchEvent('drop', { dataTransfer });
  }

  async paste(text: string): Promise<void> {
    await this.page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await this.page.evaluate((text) => navigator.clipboard.writeText(text), text);
    await this.page.keyboard.press('Control+v');
  }

  /** Waits until the screen has its data. */
  async loaded(): Promise<void> {
    await expect(this.page.locator('main > *').first()).toBeVisible();
    await expect(this.page.locator('[aria-busy]')).toHaveCount(0);
  }

  async click(name: string, within: Page | Locator = this.page): Promise<void> {
    await within.getByRole('button', { name, exact: true }).click();
  }

  /** Replaces the editor's text. */
  async write(sql: string): Promise<void> {
    // `fill` would bypass the editor's key bindings, and leave the browser's inline styles in its lines.
    const editor = this.page.getByRole('textbox', { name: 'SQL' });
    await editor.press('Control+a');
    await editor.press('Backspace');
    await this.page.keyboard.insertText(sql);
  }

  async run(sql: string): Promise<void> {
    await this.write(sql);
    await this.click('Run all');
  }

  /** Runs the action that the dialog shows, which must contain this SQL. */
  async confirm(sql: string): Promise<void> {
    const { dialog } = this;
    await expect(dialog).toContainText(sql);
    await this.click('Run', dialog);
    await expect(dialog).toBeHidden();
  }

  async download(format: string): Promise<string> {
    const [file] = await Promise.all([this.page.waitForEvent('download'), this.click(format)]);
    return readFile(await file.path(), 'utf8');
  }

  async exportAll(values: Values = {}): Promise<string> {
    await this.click('Export all');
    await this.fill(values);
    return this.download('Download');
  }

  get dialog(): Locator {
    return this.page.getByRole('dialog');
  }

  cell(row: number, column: number): Locator {
    return this.page.locator(`[aria-rowindex="${row + 2}"] [aria-colindex="${column + 1}"]`);
  }

  panel(name: string): Locator {
    return this.page.getByRole('region', { name, exact: true });
  }

  row(panel: string, text: string): Locator {
    return this.panel(panel).getByRole('row').filter({ hasText: text });
  }

  get consequences(): Locator {
    return this.dialog.getByRole('list', { name: 'Consequences' }).getByRole('listitem');
  }

  get cells(): Locator {
    return this.page.getByRole('gridcell');
  }
}

interface TestFixtures {
  db: Database;
  ui: Console;
}

interface WorkerFixtures {
  demoOptions: string[];
  cluster: Cluster;
}

let databases = 0;

export const test = base.extend<TestFixtures, WorkerFixtures>({
  // By default the demo has no audit log, which the Cluster screen shows.
  demoOptions: [['--no-load', '--spread', 'off', '--log', 'info'], { option: true, scope: 'worker' }],

  cluster: [
    async ({ demoOptions }, use) => {
      const cluster = await Cluster.start(demoOptions);
      await use(cluster);
      await cluster.stop();
    },
    { scope: 'worker' },
  ],

  db: async ({ cluster }, use) => {
    const db = cluster.database(`test${++databases}`);
    await cluster.database('postgres').sql(`CREATE DATABASE ${db.name}`);
    await use(db);
    db.close();
  },

  ui: async ({ page, cluster, db }, use) => {
    const problems: string[] = [];
    page.on('pageerror', (error) => problems.push(`page error: ${error.stack}`));
    page.on('request', (request) => {
      const { origin, protocol } = new URL(request.url());
      if (protocol !== 'data:' && !request.isNavigationRequest() && origin !== new URL(page.url()).origin)
        problems.push(`request to ${origin}`);
    });
    page.on('framenavigated', (frame) => {
      if (!cluster.origins.includes(new URL(frame.url()).origin.replace('https:', 'http:')))
        problems.push(`navigation to ${frame.url()}`);
    });
    await page.addInitScript(() =>
      addEventListener('securitypolicyviolation', (event) =>
        reportError(new Error(`CSP: ${event.violatedDirective} ${event.blockedURI}`)),
      ),
    );
    await use(new Console(page, cluster, db.name));
    expect(problems).toEqual([]);
  },
});
