// What a screen says is true.

import { runnable } from '../src/screens/statements/runnable.ts';
import { PHONE } from './accessibility.ts';
import { expect, SCREENS, test } from './fixtures.ts';

const STUCK_SAGA = `CREATE TABLE parcels (id int PRIMARY KEY); INSERT INTO parcels VALUES (0);
  CREATE SAGA ship(id int) AS (STEP pay DO $$ SELECT 1 $$ PIVOT, STEP send DO $$ INSERT INTO parcels VALUES ($id) $$ RETRY (max 1));
  SELECT saga_start('ship', ROW(0)) AS id \\gset
  SELECT saga_wait(:id);`;

test('a prepared transaction is the root of those that it blocks', async ({ ui, db }) => {
  await db.sql(`CREATE TABLE stock AS SELECT 0 AS n; BEGIN; UPDATE stock SET n = 1; PREPARE TRANSACTION 'order 7'`);
  db.keepOpen('victim', 'UPDATE stock SET n = 2');
  await ui.logIn();
  await ui.open('Activity');
  const rows = ui.panel('Blocking tree').locator('tbody tr');
  await expect(rows).toHaveText([/prepared transaction.*'order 7'/, /waits for.*n = 2/]);
  await expect(rows.first().getByRole('button')).toHaveCount(0);
  await ui.inspect('prepared');
  await db.sql(`ROLLBACK PREPARED 'order 7'`);
});

test.describe(() => {
  test.use({ timezoneId: 'Asia/Kolkata' });

  test('times are in UTC, whatever the zones of the browser and the database', async ({ ui, db, page }) => {
    await db.sql(`ALTER DATABASE ${db.name} SET TimeZone = 'America/Lima'; CREATE TABLE marks AS SELECT 1 AS n`);
    const time = await db.sql(`SELECT clock_timestamp() AT TIME ZONE 'UTC'; UPDATE marks SET n = 2`);
    const labels = new Set<string>();
    await page.exposeFunction('drawn', (text: string) => labels.add(text));
    await page.addInitScript(() => {
      const { fillText } = CanvasRenderingContext2D.prototype;
      CanvasRenderingContext2D.prototype.fillText = function (text, ...place): void {
        (window as unknown as { drawn: (text: string) => void }).drawn(text);
        fillText.call(this, text, ...place);
      };
    });
    await ui.logIn();
    await expect(page.getByRole('figure').filter({ hasText: 'Memory' })).toContainText('UTC');
    const minutes = [0, 1, 2, 3].map((ago) =>
      new Date(Date.parse(`${time}Z`) - ago * 60_000).toISOString().slice(11, 16),
    );
    await expect.poll(() => minutes.some((it) => labels.has(it))).toBe(true);

    await ui.open('Cluster', 'Log');
    const logged = await db.sql(
      `SELECT to_char(max(time) AT TIME ZONE 'UTC', 'HH24:MI:SS') FROM pg_log WHERE fields::text ~ 'marks'`,
    );
    await expect(ui.row('Log', 'CREATE TABLE marks')).toContainText(logged);
    await page.evaluate((at) => (location.hash = `#/data?at=${encodeURIComponent(at)}`), time);
    await expect(ui.cells).toHaveText(['1']);
  });
});

test('History stays at its time, and restores rows that refer to each other after ADD COLUMN', async ({
  ui,
  db,
  page,
}) => {
  await db.sql(`CREATE TABLE staff (id int PRIMARY KEY, boss int REFERENCES staff ON DELETE SET NULL, name text);
    INSERT INTO staff VALUES (1, 2, 'ann'), (2, 3, 'bob'), (3, 2, 'cy'); CREATE USER keeper PASSWORD 'secret'; ALTER TABLE staff OWNER TO keeper`);
  const time = await db.sql(`SELECT clock_timestamp(); DELETE FROM staff WHERE id > 1;
    ALTER TABLE staff ADD COLUMN level int DEFAULT 5; ALTER TABLE staff RENAME name TO called`);
  await ui.logIn({ role: 'keeper', password: 'secret' });
  await ui.open('Data');
  await ui.click('History');
  await expect(page.getByLabel('As of')).toHaveValue(/^\d{4}-.*\+00$/);
  await page.getByLabel('As of').fill(time);
  await page.keyboard.press('Enter');
  await expect(page.getByText('3 rows changed or deleted since')).toBeVisible();
  await ui.inspect('history');
  await ui.submit('Restore 3 rows', {}, 'INSERT');
  expect(await db.sql('TABLE staff ORDER BY id')).toBe('1|2|ann|5\n2|3|bob|5\n3|2|cy|5');
});

test('each dropped table is restored with its last commit, whatever the search path', async ({ ui, db }, info) => {
  await db.sql(`CREATE SCHEMA shop; CREATE TABLE items AS SELECT 'public' AS s; CREATE TABLE shop.items (s text);
    CREATE TABLE shop.tags (); CREATE SCHEMA old; CREATE TABLE old.notes AS SELECT 'old' AS s;
    CREATE BACKUP SCHEDULE archived TO '${info.outputPath('backups')}'`);
  await ui.logIn();
  await ui.open('Backups');
  await expect(ui.panel('Backups').locator('tbody tr')).toHaveCount(1);
  await db.sql(
    `SET search_path = shop; INSERT INTO items VALUES ('last'); DROP TABLE tags, items; DROP SCHEMA old CASCADE`,
  );
  const losses = ui.panel('Dropped and truncated tables').locator('tbody tr');
  await expect(losses).toHaveText([/^old\.notes/, /^shop\.items/, /^shop\.tags/]);
  await ui.inspect('losses');
  await ui.click('Restore', losses.nth(1));
  await expect(ui.dialog).toContainText('every commit before the loss');
  await ui.inspect('restore-loss');
  await ui.confirm('before_commit');
  await ui.click('Dismiss');
  await ui.submit('Restore', {}, 'CREATE SCHEMA "old"', losses.first());
  expect(await db.sql('DROP BACKUP SCHEDULE archived; TABLE shop.items; TABLE old.notes')).toBe('last\nold');
});

test('the timeline shows a new backup at once, and a restore says what the backups lack', async ({ ui, db }, info) => {
  const location = info.outputPath('backups');
  await db.sql('CREATE TABLE items ()');
  await ui.logIn();
  await ui.open('Backups');
  await ui.submit('Back up now', { Location: location, 'Only this database': true }, 'BACKUP');
  await expect(ui.panel('Backups').locator('tbody tr')).toHaveCount(1);
  await db.sql(`BACKUP DATABASE ${db.name} TO '${location}'; DROP TABLE items`);
  await expect(ui.panel('Backups').locator('tbody tr')).toHaveCount(2, { timeout: 30_000 });
  await ui.click('Restore', ui.panel('Dropped and truncated tables'));
  await expect(ui.dialog).toContainText('The backups lack the commits between');
  await ui.confirm('RESTORE TABLE');
});

test('column grants are listed, and a revoke without effect fails', async ({ ui, db, page }) => {
  await db.sql(`CREATE ROLE deputy; CREATE ROLE intern; CREATE TABLE a (x int, y int); GRANT SELECT (y) ON a TO intern;
    CREATE TABLE b (); GRANT SELECT ON b TO deputy WITH GRANT OPTION; GRANT CREATE ON SCHEMA public TO deputy WITH GRANT OPTION;
    SET ROLE deputy; GRANT SELECT ON b TO intern; GRANT CREATE ON SCHEMA public TO intern`);
  await ui.logIn();
  await ui.open('Schema');
  await page.getByRole('button', { name: /^a / }).click();
  await expect(page.getByRole('complementary')).toContainText('intern select (y)');
  await ui.inspect('details');
  await ui.open('Access');
  await ui.click('intern');
  await ui.click('Grants', ui.row('Table privileges of intern', 'public.b'));
  await ui.fill({ 'SELECT on the whole table': false });
  await ui.refused('intern keeps SELECT, which deputy has granted');
  await ui.inspect('revoke');
  await ui.click('Cancel');
  await ui.click('Grants', ui.panel('Schema privileges of intern'));
  await ui.fill({ CREATE: false, 'On all its tables': ['REVOKE'], DELETE: true });
  await expect(ui.consequences).toHaveText([/no grant of DELETE/]);
  await ui.refused('intern keeps CREATE');
  await expect(ui.dialog.getByRole('alert')).toContainText('intern keeps SELECT on public.b');
});

test(`the view as a role has that role's settings, and not the viewer's`, async ({ ui, db, page }) => {
  await db.sql(`CREATE ROLE north IN ROLE pg_read_all_data; CREATE ROLE nobody IN ROLE pg_read_all_data;
    ALTER ROLE north SET app.tenant = 3; ALTER ROLE north IN DATABASE ${db.name} SET app.tenant = 2;
    ALTER ROLE postgres IN DATABASE ${db.name} SET app.tenant = 1;
    CREATE TABLE flats AS SELECT generate_series(1, 3) AS id; ALTER TABLE flats ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON flats USING (id::text = current_setting('app.tenant', true))`);
  await ui.logIn();
  await ui.open('Data');
  await page.getByLabel('View as').selectOption('north');
  await expect(ui.cells).toHaveText(['2']);
  await ui.inspect('role-settings');
  await page.getByLabel('View as').selectOption('nobody');
  await expect(page.getByText('No rows')).toBeVisible();
});

test('the effect of an index is shown for its own schema', async ({ ui, db }) => {
  const table = (schema: string): string => `CREATE SCHEMA ${schema};
    CREATE TABLE ${schema}.orders AS SELECT n FROM generate_series(1, 5000) n; ANALYZE ${schema}.orders;`;
  const search = 'SELECT n FROM b.orders WHERE n = 7;';
  await db.sql(`${table('a')} ${table('b')} CREATE INDEX by_n ON a.orders (n); ${search.repeat(30)}
    CREATE INDEX by_n ON b.orders (n); ${search.repeat(300)}`);
  await ui.logIn();
  await ui.open('Advice');
  await expect(ui.panel('Effect of new indexes').locator('tbody tr')).toHaveText([/^b\.by_n/]);
  await ui.inspect('effect');
});

test('the writes of a table are compared only with themselves', async ({ ui, db }) => {
  const each = (sql: (table: string) => string, times = 1): string =>
    ['alike', 'unlike'].map((it) => `${sql(it)};`.repeat(times)).join('');
  const search = (times: number): string => each((table) => `SELECT n FROM ${table} WHERE n = 7`, times);
  // The history has a row for each minute.
  const nextMinute = `SELECT pg_sleep_until(date_trunc('minute', clock_timestamp()) + interval '61s');`;
  const insert = (table: string): string => `INSERT INTO ${table} SELECT generate_series(10, 500)`;
  await db.sql(`${each((table) => `CREATE TABLE ${table} (n int)`)} ${each(insert, 10)} ANALYZE; ${search(30)} ${nextMinute}
    ${each((table) => `CREATE INDEX ON ${table} (n)`)} ${search(300)} ${nextMinute}
    ${insert('alike')}; UPDATE unlike SET n = n + 1`);
  await ui.logIn();
  await ui.open('Advice');
  const writes = ui.panel('Effect of new indexes').locator('tbody td:nth-child(4)');
  await expect(writes).toHaveText([/\d.*s → \d.*s/, '– → –']);
});

test('a role can open each list of a schema that it may not use', async ({ ui, db, page }) => {
  await db.sql(`CREATE USER outsider PASSWORD 'secret'; CREATE SCHEMA closed; CREATE TABLE closed.items (id serial)`);
  await ui.logIn({ role: 'outsider', password: 'secret' });
  await ui.open('Schema', 'Sequences');
  await expect(ui.panel('Sequences')).toContainText('closed.items_id_seq');
  for (const view of await page.getByRole('navigation', { name: 'Views' }).getByRole('link').all()) {
    await view.click();
    await ui.loaded();
    await expect(page.getByRole('alert')).toHaveCount(0);
  }
});

test('a statement of the history can be planned', async ({ db }) => {
  const statements = [
    `SELECT date_trunc($1, t), count(*) FROM e WHERE t > now() - interval $2 GROUP BY date_trunc($3, t) ORDER BY date_trunc($4, t) DESC LIMIT $5`,
    `SELECT n / $1, n / $2 FROM e WHERE t > timestamp with time zone $3 + INTERVAL $4 day AND t < date $5 GROUP BY n / $6, n / $7`,
  ].map(runnable);
  expect(statements[1]).toContain('CAST($2 AS interval day) AND t < CAST($3 AS date) GROUP BY n / $4, n / $5');
  const plans = await db.sql(
    `CREATE TABLE e (t timestamptz, n int); ${statements.map((sql) => `EXPLAIN (GENERIC_PLAN) ${sql};`).join('')}`,
  );
  expect(plans.match(/Aggregate/g)).toHaveLength(2);
});

test('Open in Plan explains a statement with an interval and a grouping', async ({ ui, db, page }) => {
  await db.sql(`CREATE TABLE events AS SELECT now() AS t FROM generate_series(1, 2000);
    ${`SELECT date_trunc('day', t), count(*) FROM events WHERE t > now() - interval '1 day' GROUP BY date_trunc('day', t);`.repeat(20)}`);
  await ui.logIn();
  await ui.open('Statements');
  await page.getByRole('button', { name: /^SELECT date_trunc/ }).click();
  await ui.follow('Open in Plan');
  await ui.click('Explain');
  await expect(ui.panel('Plan')).toContainText('Aggregate');
});

test('older captures can be reached', async ({ ui, db, page }) => {
  const count = 'SELECT count(*) FROM events;';
  const capture = `SELECT pg_capture(queryid, '0') FROM pg_plans WHERE query = 'SELECT count(*) FROM events';`;
  await db.sql(`CREATE TABLE events (); ${count} ${(capture + count).repeat(6)}`);
  await ui.logIn();
  await ui.open('Statements');
  await ui.click('SELECT count(*) FROM events');
  const captures = page.getByRole('region', { name: /^Capture of/ });
  await expect(captures).toHaveCount(5);
  await ui.click('Show older captures');
  await expect(captures).toHaveCount(6);
});

test('a repaired saga has no error, and older sagas can be reached', async ({ ui, db }) => {
  await db.sql(`${STUCK_SAGA} DELETE FROM parcels; SELECT saga_retry(:id, 'again'); SELECT saga_wait(:id);
    SELECT saga_start('ship', ROW(n)) FROM generate_series(1, 25) n`);
  await ui.logIn();
  await ui.open('Work');
  const rows = ui.panel('Sagas').locator('tbody tr');
  await expect(rows).toHaveCount(20);
  await ui.click('Show more');
  await expect(rows).toHaveText(Array(26).fill(/completed/));
  await ui.click('ship', rows.last());
  await expect(ui.panel('Sagas').getByRole('listitem')).toHaveText([/pay/, /send.*attempt/s]);
  await expect(ui.panel('Sagas')).toContainText('Steps of saga 1');
  await expect(ui.panel('Sagas')).not.toContainText('parcels_pkey');
});

test(`each screen fits a phone's width`, async ({ ui, db, page }) => {
  await db.sql(`CREATE TABLE items (id int PRIMARY KEY, name text); INSERT INTO items VALUES (1, 'one')`);
  await page.setViewportSize(PHONE);
  await ui.logIn();
  for (const screen of SCREENS) {
    await ui.open(screen);
    await ui.inspect(`phone-${screen.toLowerCase()}`);
    const overflow = await page.evaluate(() =>
      Array.from(document.querySelectorAll('html, main, .view'), (it) => it.scrollWidth - it.clientWidth),
    );
    expect.soft(Math.max(...overflow), screen).toBe(0);
  }
  await ui.open('Data');
  await expect(ui.cell(0, 1)).toBeInViewport({ ratio: 1 });
  await ui.edit(0, 1, 'two');
  await ui.submit('Review 1 change', {}, 'UPDATE');
});
