// What an operator comes to the console for. SQL checks the outcome of each story.

import { expect, test } from './fixtures.ts';

test('find a blocker and end it', async ({ ui, db }) => {
  await db.sql('CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 0)');
  db.keepOpen('holder', 'BEGIN; UPDATE stock SET n = n + 100');
  const holding = `SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction' AND query LIKE '%+ 100%'`;
  await expect.poll(() => db.sql(holding)).toBe('1');
  db.keepOpen('waiter', 'UPDATE stock SET n = n + 7');

  await ui.logIn();
  await ui.open('Activity');
  await expect(ui.panel('Blocking tree').locator('tbody tr')).toHaveText([
    /idle in transaction.*\+ 100/,
    /waits for a row.*\+ 7/,
  ]);
  await expect.poll(() => db.sql(`SELECT count(*) > 0 FROM pg_activity_history WHERE blocked_by <> '{}'`)).toBe('t');
  await ui.click('Terminate', ui.row('Blocking tree', '+ 100'));
  await ui.confirm('pg_terminate_backend');
  await expect(ui.panel('Blocking tree')).toContainText('No session waits');
  await expect.poll(() => db.sql('SELECT n FROM stock')).toBe('7');

  await expect(ui.row('Conflicts', '+ 7')).toContainText(/lock wait.*public.stock \(id\)=\(1\).*against .*\+ 100/);
  await ui.click('Show', ui.row('Conflicts', '+ 7'));
  await expect(ui.panel('Blocking tree').locator('tbody tr')).toHaveText([/\+ 100/, /waits for a row.*\+ 7/]);
});

test('find the slow statement, apply the advice, see it faster, and take it back', async ({ ui, db, page }) => {
  const search = (customer: number): string => `SELECT id FROM orders WHERE customer = ${customer};`;
  // The history has only the statements that took the most time in their minute, hence the repeats.
  await db.sql(`
    CREATE TABLE orders (id int PRIMARY KEY, customer int);
    INSERT INTO orders SELECT n, n % 500 + 1 FROM generate_series(1, 20000) n;
    ANALYZE; ${search(7).repeat(20)}`);
  await ui.logIn();
  await ui.open('Statements');
  await expect(page.getByRole('table')).toContainText('INSERT INTO orders');
  await expect(page.getByRole('table')).not.toContainText('pg_metrics_history');
  await ui.click('SELECT id FROM orders WHERE customer = $1');
  await ui.click('Capture');
  await ui.confirm('pg_capture');
  await db.sql(search(8));
  await expect(page.getByRole('region', { name: /^Capture of/ })).toContainText(/Seq Scan.*19960/s);
  await page.getByRole('link', { name: 'Open in Plan' }).click();
  await ui.click('Explain');
  await expect(ui.panel('Plan')).toContainText('customer = $1');

  await ui.open('Advice');
  await ui.click('Review fix', ui.row('Missing indexes', 'orders'));
  await ui.confirm('CREATE INDEX CONCURRENTLY ON public.orders USING btree (customer)');
  await expect(ui.panel('Missing indexes')).toContainText('No index would');
  await db.sql(search(9).repeat(500));
  await expect(ui.row('Effect of new indexes', 'orders_customer_idx')).toContainText(/\d.*s → \d.*s/);
  expect(await db.sql(`SELECT count(*) FROM pg_plans WHERE plan LIKE '%orders_customer_idx%'`)).toBe('1');
  await ui.click('Take back');
  await page.getByLabel('to confirm').fill('orders_customer_idx');
  await ui.confirm('DROP INDEX public.orders_customer_idx');
  expect(await db.sql(`SELECT indexname FROM pg_indexes WHERE tablename = 'orders'`)).toBe('orders_pkey');
});

test('drain a node, and find that in the log', async ({ ui, db, cluster }) => {
  const [leader, other] = (await db.sql(`SELECT id FROM pg_nodes ORDER BY role <> 'leader', id DESC`)).split('\n');
  await ui.logIn({ origin: cluster.origins[Number(leader) - 1] });
  await ui.open('Cluster');
  await expect(ui.panel(`Node ${other}`)).toContainText(/Can stop\s*Yes/);
  await ui.click('Drain', ui.panel(`Node ${other}`));
  await ui.confirm(`pg_drain_node(${other})`);
  expect(await db.sql(`SELECT state FROM pg_nodes WHERE id = ${other}`)).toBe('draining');
  await ui.follow('Log');
  await expect(ui.panel('Log')).toContainText('draining');
  await ui.follow('Nodes');
  await ui.click('Recommission');
  await ui.confirm('pg_recommission_node');
  expect(await db.sql(`SELECT DISTINCT state FROM pg_nodes`)).toBe('active');

  await ui.click('Decommission', ui.panel(`Node ${other}`));
  await ui.dialog.getByLabel('to confirm').fill(`node ${other}`);
  await ui.click('Run');
  await expect(ui.dialog.getByRole('alert')).toContainText('fewer');
  await ui.inspect('decommission');
});

test('drop a duplicate index, schedule backups, and restore a truncated table', async ({ ui, db, page }, info) => {
  await db.sql(`
    CREATE TABLE tags (id smallserial, name text);
    CREATE INDEX first ON tags (name);
    CREATE INDEX second ON tags (name);
    SELECT setval('tags_id_seq', 32000);`);
  await ui.logIn();
  await ui.open('Advice');
  await expect(ui.panel('Sequences near their end')).toContainText('at 32000 of 32767');
  await ui.click('Review fix', ui.panel('Duplicate indexes'));
  await expect(page.getByRole('button', { name: 'Run' })).toBeDisabled();
  await page.getByLabel('to confirm').fill('second');
  await ui.confirm('DROP INDEX public.second');
  expect(await db.sql(`SELECT indexname FROM pg_indexes WHERE tablename = 'tags'`)).toBe('first');

  await ui.open('Backups');
  await ui.click('New schedule');
  await ui.fill({ Name: 'nightly', Location: info.outputPath('backups') });
  await ui.inspect('schedule');
  await ui.confirm('CREATE BACKUP SCHEDULE');
  await expect(ui.panel('Backups')).toContainText('full');
  // Only the archive has this row.
  const time = await db.sql(`INSERT INTO tags (name) VALUES ('archived'); DO 'BEGIN PERFORM pg_sleep(0.02); END';
    SELECT clock_timestamp(); DO 'BEGIN PERFORM pg_sleep(0.02); END'; TRUNCATE tags`);
  await ui.submit('Restore', { Table: 'tags', 'As of': time }, 'tags_restored', ui.panel('Timeline'));
  expect(await db.sql('SELECT name FROM tags_restored')).toBe('archived');
  await expect(ui.row('Dropped and truncated tables', 'tags')).toContainText('TRUNCATE');
  await ui.inspect('timeline');
  await ui.click('Pause', ui.row('Schedules', 'nightly'));
  await ui.confirm('pg_pause_job');
  await expect(ui.row('Schedules', 'nightly')).toContainText('paused');
  expect(await db.sql('SELECT paused FROM pg_backup_schedules; DROP BACKUP SCHEDULE nightly')).toBe('t');
});

test('bring back deleted and changed rows', async ({ ui, db, page }) => {
  await db.sql(`
    CREATE TABLE notes (id int GENERATED ALWAYS AS IDENTITY, part text, body text, size int GENERATED ALWAYS AS (length(body)) STORED,
                        PRIMARY KEY (id, part));
    INSERT INTO notes (part, body) VALUES ('a', 'one'), ('a', NULL), ('b', 'three'), ('b', 'four');`);
  const [before, time] = [await db.sql('TABLE notes ORDER BY id'), await db.sql('SELECT clock_timestamp()')];
  await db.sql(`DELETE FROM notes WHERE id <= 2; UPDATE notes SET body = 'wrong' WHERE id = 4`);

  await ui.logIn();
  await ui.open('Data');
  await expect(page.getByText('Rows 1 to 2')).toBeVisible();
  await ui.click('History');
  await page.getByLabel('As of').fill(time);
  await page.keyboard.press('Enter');
  await ui.click('Restore 3 rows');
  await ui.confirm('INSERT INTO "public"."notes"');
  await expect(page.getByText('0 rows changed or deleted since')).toBeVisible();
  expect(await db.sql('TABLE notes ORDER BY id')).toBe(before);
});

test('repair a stuck saga', async ({ ui, db }) => {
  await db.sql(`
    CREATE TABLE payments (id int);
    CREATE TABLE parcels (id int PRIMARY KEY);
    INSERT INTO parcels VALUES (1);
    CREATE SAGA deliver(id int) AS (
      STEP pay DO $$ INSERT INTO payments VALUES ($id) $$ PIVOT,
      STEP ship DO $$ INSERT INTO parcels VALUES ($id) $$ RETRY (max 1));
    SELECT saga_start('deliver', ROW(1));`);
  await ui.logIn();
  await expect(ui.panel('Health')).toContainText(`(deliver) is stuck in ${db.name}`);
  await ui.open('Work');
  await expect(ui.panel('Sagas').getByRole('listitem')).toHaveText([/pay/, /ship.*parcels_pkey/]);
  await db.sql('DELETE FROM parcels');
  await ui.click('Retry', ui.row('Sagas', 'deliver'));
  await ui.confirm('saga_retry');
  await expect(ui.row('Sagas', 'deliver')).toContainText('completed');
  expect(
    await db.sql('SELECT state, (SELECT count(*) FROM payments), (SELECT count(*) FROM parcels) FROM pg_sagas'),
  ).toBe('completed|1|1');
});

test('drop an abandoned slot', async ({ ui, db }) => {
  await db.sql(`SELECT pg_create_logical_replication_slot('abandoned', 'wal2json')`);
  await ui.logIn();
  await ui.open('Work');
  const row = ui.row('Replication slots', 'abandoned');
  await expect(row).toContainText(/wal2json\s*idle/);
  await ui.click('Drop', row);
  await ui.dialog.getByLabel('to confirm').fill('abandoned');
  await ui.confirm('pg_drop_replication_slot');
  await expect(row).toBeHidden();
  expect(await db.sql('SELECT count(*) FROM pg_replication_slots')).toBe('0');
});

test('lose the leader, then the majority, with the page open', async ({ ui, db, cluster, page }) => {
  await db.sql('CREATE TABLE marks (id int)');
  const leaderId = async (): Promise<number> => Number(await db.sql(`SELECT id FROM pg_nodes WHERE role = 'leader'`));
  const leader = await leaderId();
  const [watched, third] = [1, 2, 3].filter((id) => id !== leader);
  await ui.logIn({ origin: cluster.origins[watched - 1] });
  const health = ui.panel('Health');
  await expect(health).toContainText(`3 of 3 nodes are live, and node ${leader} leads.`);

  cluster.toggle(leader);
  await expect(health).toContainText(`Node ${leader} does not respond`);
  await expect(health).toContainText(`2 of 3 nodes are live, and node ${await leaderId()} leads.`);
  await expect(page.getByText(`the history of node ${leader} is not available`)).toBeVisible();

  cluster.toggle(third);
  await expect(health).toContainText('No statement can run.');
  const visitor = await page.context().browser()?.newPage();
  if (!visitor) throw new Error('the browser is gone');
  await visitor.goto(`${cluster.origins[watched - 1]}/#/status`);
  await expect(visitor.getByText('No leader')).toBeVisible();
  await expect(visitor.getByRole('figure').filter({ hasText: 'Memory' })).toContainText('MiB');
  await visitor.close();

  cluster.toggle(leader);
  cluster.toggle(third);
  await expect(health).toContainText('3 of 3 nodes are live');
  await ui.open('Query');
  await ui.run('INSERT INTO marks VALUES (1)');
  await expect(page.getByText('INSERT 0 1')).toBeVisible();
  expect(await db.sql('TABLE marks')).toBe('1');

  await ui.open('Cluster');
  await expect(ui.panel(`Node ${watched}`)).toContainText('live');
  cluster.toggle(watched);
  await expect(page.getByText('Node unreachable')).toBeVisible();
  await expect(page.getByText(/Stale: loaded .* ago/).first()).toBeVisible();
  await expect(ui.panel(`Node ${watched}`)).toBeVisible();
  cluster.toggle(watched);
  await expect(page.getByRole('alert')).toContainText('not logged in');
  await expect.poll(() => db.sql('SELECT count(*) FROM pg_nodes WHERE live').catch(String)).toBe('3');
});
