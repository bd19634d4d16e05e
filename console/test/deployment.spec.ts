// The console of a cluster that is set up as in production: with HTTPS, single sign-on, an object store and an HTTP service.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { Cluster } from './cluster.ts';
import { test as base, expect } from './fixtures.ts';
import { Provider, startStore, type Store } from './services.ts';

interface Services {
  provider: Provider;
  store: Store;
  rules: string;
}

const test = base.extend<object, { services: Services }>({
  services: [
    // eslint-disable-next-line no-empty-pattern -- Playwright reads a fixture's dependencies from this pattern.
    async ({}, use) => {
      const [directory, provider] = [await mkdtemp(`${tmpdir()}/console-`), new Provider()];
      await provider.start();
      const [store, rules] = [await startStore(directory), `${directory}/hba.conf`];
      await writeFile(
        rules,
        `hostssl all employee all jwt issuer=${provider.url} audience=phantomdb\nhost all postgres all scram-sha-256\n`,
      );
      await use({ provider, store, rules });
      provider.stop();
      store.stop();
      await rm(directory, { recursive: true, maxRetries: 5 });
    },
    { scope: 'worker' },
  ],

  cluster: [
    async ({ services: { provider, store, rules } }, use) => {
      const options = ['--no-load', '--spread', 'always', '--hba-file', rules, '--saga-urls', `bank=${provider.url}`];
      const cluster = await Cluster.start(options, store.environment);
      await use(cluster);
      await cluster.stop();
    },
    { scope: 'worker' },
  ],
});

// The nodes make their own certificates.
test.use({ ignoreHTTPSErrors: true });

test('a role logs in over HTTPS with the token of an issuer', async ({ ui, db, page, cluster, services }) => {
  await db.sql('CREATE USER employee');
  await ui.logIn({
    origin: cluster.console.replace('http:', 'https:'),
    role: 'employee',
    password: services.provider.token('employee'),
  });
  await ui.open('Query');
  await ui.run('SELECT current_user');
  await expect(ui.cells).toHaveText(['employee']);
  expect((await page.context().cookies()).map(({ secure }) => secure)).toEqual([true]);
  await ui.click('Log out');
  await page.getByLabel('Role', { exact: true }).fill('employee');
  await page.getByLabel('Password').fill(services.provider.token('another'));
  await ui.click('Log in');
  await expect(page.getByRole('alert')).toContainText('28000');
});

test('a saga is stuck while its service fails, and a retry completes it', async ({ ui, db, services }) => {
  await db.sql(`CREATE SAGA pay(id int) AS (STEP book DO $$ SELECT 1 $$ PIVOT,
    STEP charge DO CALL http_post('bank', '/charge', to_jsonb($id)) RETRY (max 1)); SELECT saga_start('pay', ROW(1))`);
  await ui.logIn();
  await ui.open('Work');
  await expect(ui.row('Sagas', 'pay')).toContainText(/stuck.*503/);
  services.provider.isBankOpen = true;
  await ui.submit('Retry', {}, 'saga_retry');
  await expect(ui.row('Sagas', 'pay')).toContainText('completed');
  await expect(ui.panel('Sagas')).not.toContainText('503');
});

test('a table is backed up to an S3 store, and restored from it', async ({ ui, db, services: { store } }) => {
  await db.sql(`CREATE TABLE items AS SELECT 'kept' AS name`);
  await expect.poll(store.isReady).toBe(true);
  await ui.logIn();
  await ui.open('Backups');
  await ui.submit('Back up now', { Location: store.location, 'Only this database': true }, 'BACKUP DATABASE');
  await db.sql('DELETE FROM items');
  await ui.submit('Restore', { Table: 'items' }, 'items_restored', ui.panel('Backups'));
  expect(await db.sql('TABLE items_restored')).toBe('kept');
});

test('Statements adds up the calls on all nodes', async ({ ui, db, page, cluster }) => {
  await db.sql('CREATE TABLE numbers AS SELECT generate_series(1, 1000) AS n');
  const nodes = `SELECT count(DISTINCT node), sum(calls) FROM pg_statement_history JOIN pg_plans USING (userid, dbid, queryid, planid)
    WHERE query = 'SELECT sum(n) FROM numbers'`;
  for (const node of cluster.throughEach(db.name)) await node.sql('SELECT sum(n) FROM numbers;'.repeat(20));
  await expect.poll(() => db.sql(nodes)).toMatch(/^[23]\|60$/);
  await ui.logIn();
  await ui.open('Statements');
  const row = page
    .getByRole('row')
    .filter({ has: page.getByRole('button', { name: 'SELECT sum(n) FROM numbers', exact: true }) });
  await expect(row.getByRole('cell').nth(1)).toHaveText('60');
});

test('a save during which the leader fails is made once, and Overview warns of the next failure', async ({
  ui,
  db,
  page,
  cluster,
}) => {
  await db.sql('CREATE TABLE items (id serial PRIMARY KEY)');
  const leader = Number(await db.sql(`SELECT id FROM pg_nodes WHERE role = 'leader'`));
  await ui.logIn({ origin: cluster.origins[leader % 3] });
  await ui.open('Data');
  await expect(page.getByText('No rows')).toBeVisible();
  for (const button of ['Add row', 'Stage', 'Review 1 change']) await ui.click(button);
  let hasFailed = false;
  await page.route('**/run', (route) => {
    if (!hasFailed && route.request().postDataJSON().sql === 'COMMIT') {
      hasFailed = true;
      cluster.toggle(leader);
    }
    return route.continue();
  });
  // The user does what the dialog offers, until it closes.
  await expect(async () => {
    if (await ui.dialog.isVisible()) await ui.dialog.getByRole('button', { name: /^(Run|Check again)$/ }).click();
    await expect(ui.dialog.getByText('Running…')).toBeHidden();
    expect(await ui.dialog.isVisible()).toBe(false);
  }).toPass();
  expect(hasFailed).toBe(true);
  await expect.poll(() => db.sql('SELECT count(*) FROM items').catch(String)).toBe('1');
  await ui.open('Overview');
  await expect(ui.panel('Health')).toContainText('One more failure would stop statements');
  await ui.inspect('tolerance');
  cluster.toggle(leader);
  await expect(ui.panel('Health')).toContainText('3 of 3 nodes are live');
});
