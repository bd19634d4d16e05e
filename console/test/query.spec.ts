// The Query and Plan screens.

import type { Locator } from '@playwright/test';
import { controlsTransaction, split } from '../src/sql/split.ts';
import { expect, SHORT, test } from './fixtures.ts';

test('a script is split where psql splits it', () => {
  const statements = [
    `SELECT ';', E'\\';', "a;" /* ; /* ; */ ; */ FROM t`,
    'DO $x$ BEGIN PERFORM $$;$$; END $x$',
    'CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN $1 END; END',
    'SELECT a$1, $2',
    'Commit',
  ];
  const found = split(statements.join('; -- ;\n'));
  expect(found.map(({ text }) => text)).toEqual(statements);
  expect(found.map(({ parameters }) => parameters)).toEqual([0, 0, 0, 2, 0]);
  expect(found.map(controlsTransaction)).toEqual([false, false, false, false, true]);
});

test('each tab has its own transaction, and a statement can be cancelled', SHORT, async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE items (id int)');
  await ui.logIn();
  await ui.open('Query');
  await ui.run('BEGIN; INSERT INTO items VALUES (1)');
  await expect(page.getByText('Transaction open')).toBeVisible();

  await ui.click('New tab');
  await ui.run('SELECT count(*) FROM items');
  await expect(ui.cells).toHaveText(['0']);
  await ui.run('SELECT pg_sleep(3600)');
  const sleeping = `SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT pg_sleep%'`;
  await expect.poll(() => db.sql(sleeping)).toBe('1');
  await ui.click('Cancel');
  await expect(page.getByRole('alert')).toContainText('57014');
  await ui.run('SELECT id, missing FROM items');
  await expect(page.locator('.cm-lintRange-error')).toHaveText('missing');

  await ui.click('Close tab 2');
  await ui.click('Commit');
  await expect(page.getByText('Transaction open')).toBeHidden();
  expect(await db.sql('TABLE items')).toBe('1');
});

test('a dry run, Analyze and SQL in a URL change nothing', async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE items (id int); INSERT INTO items VALUES (1), (2)');
  await ui.logIn();
  await ui.open('Query');
  await ui.write('DELETE FROM items RETURNING id');
  await ui.click('Dry run');
  await expect(page.getByText('all changes were rolled back')).toBeVisible();
  await expect(ui.cells).toHaveText(['1', '2']);
  await ui.click('2. Locks');
  await expect(ui.cells).toHaveText(['items', 'RowExclusiveLock']);
  await ui.write('DELETE FROM items; COMMIT');
  await ui.click('Dry run');
  await expect(page.getByRole('alert')).toContainText('Nothing was run');

  await page.evaluate(() => (location.hash = '#/plan?sql=DELETE+FROM+items'));
  await expect(page.getByText('Explain a statement to see its plan.')).toBeVisible();
  await ui.click('Analyze');
  await expect(ui.panel('Plan')).toContainText('Delete items');
  expect(await db.sql('SELECT count(*) FROM items')).toBe('2');
});

test('a tab that is closed during a dry run runs none of its remaining statements', async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE items (id int)');
  await ui.logIn();
  await ui.open('Query');
  // The response to the first statement arrives just after the tab has closed.
  const delivered = new Promise<void>((resolve) => {
    void page.route('**/run', async (route) => {
      if (!route.request().postData()?.includes('VALUES (1)')) return route.continue();
      const response = await route.fetch();
      await ui.click('Close tab 1');
      resolve(await route.fulfill({ response }));
    });
  });
  await ui.write('INSERT INTO items VALUES (1); INSERT INTO items VALUES (2)');
  await ui.click('Dry run');
  await delivered;
  await ui.run('INSERT INTO items VALUES (3)');
  await expect(page.getByText('INSERT 0 1')).toBeVisible();
  expect(await db.sql('TABLE items')).toBe('3');
});

test('a plan shows the rows of each step in both executors', async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE items (id int); INSERT INTO items SELECT generate_series(1, 30); ANALYZE');
  await ui.logIn();
  await ui.open('Plan');
  for (const [sql, executor, rows] of [
    ['UPDATE items SET id = id', 'row', '30'],
    ['SELECT sum(id) FROM items', 'row', '30'],
    ['SELECT sum(id) FROM items', 'batch', '30'],
  ]) {
    await ui.write(sql);
    await page.getByLabel('Executor').selectOption(executor);
    await ui.click('Analyze');
    await expect(ui.row('Plan', 'Scan').getByRole('cell').nth(2)).toHaveText(rows);
  }
});

test('the grid draws only the visible part of a large result', async ({ ui, page }) => {
  await ui.logIn();
  await ui.open('Query');
  await page.getByLabel('Row limit').selectOption('10000');
  await ui.run(
    `SELECT ${Array.from({ length: 50 }, (_, at) => `n * 100 + ${at}`).join(', ')} FROM generate_series(1, 10001) n`,
  );
  await expect(page.getByText('Row limit reached')).toBeVisible();
  await page.getByRole('grid').press('End');
  await expect(page.getByRole('gridcell', { name: '1000000', exact: true })).toBeInViewport();
  expect(await ui.cells.count()).toBeLessThan(1000);
});

test('a profile agrees with the aggregates of SQL', async ({ ui, db, page }) => {
  await db.sql(`CREATE TABLE items (big int8, exact numeric, inexact float8, name text);
    INSERT INTO items VALUES (9223372036854775806, -0.10000000000000000001, 'NaN', 'a'), (9223372036854775807, -0.1, 1e300, 'b'),
      (9223372036854775805, -0.10000000000000000002, '-Infinity', 'b'), (NULL, -0.1, 2, NULL)`);
  await ui.logIn();
  await ui.open('Query');
  await ui.run('TABLE items');
  await ui.click('Profile');
  const cells = (column: string): Locator =>
    page.getByRole('row', { name: new RegExp(`^${column} `) }).getByRole('cell');
  for (const column of ['big', 'exact', 'inexact']) {
    const expected = await db.sql(`SELECT count(DISTINCT ${column}), min(${column}), max(${column}) FROM items`);
    await expect.poll(async () => (await cells(column).allInnerTexts()).slice(3, 6).join('|')).toBe(expected);
  }
  await expect(cells('name')).toHaveText(['name', 'text', '25%', '2', '', '', '2 × b']);
});

test('a JSON tree keeps digits, repeated keys and their order', async ({ ui, page }) => {
  const json = String.raw`{"2": [1.10, {"a,]\"": "}:\\"}, []], "1": 123456789012345678901234567890, "1": null}`;
  await ui.logIn();
  await ui.open('Query');
  await ui.run(`SELECT '${json}'::json, (SELECT jsonb_agg(n) FROM generate_series(1, 100000) n)`);
  await ui.cells.first().dblclick();
  const dialog = page.getByRole('dialog');
  await dialog.getByText('"2":').click();
  await dialog.getByText('1:', { exact: true }).click();
  await expect(dialog.locator('li > p')).toHaveText([
    '0: 1.10',
    String.raw`"a,]\"": "}:\\"`,
    '2: []',
    '"1": 123456789012345678901234567890',
    '"1": null',
  ]);
  await ui.click('Text');
  await expect(dialog.getByLabel('Value')).toHaveValue(json);
  await ui.click('Close');
  await ui.cells.last().dblclick();
  await ui.click('Show more of 100,000');
  await expect(dialog.getByRole('listitem')).toHaveCount(601);
});

test('a row is followed, and a function is profiled and stepped through', async ({ ui, db, page }) => {
  await db.sql(`
    CREATE TABLE items (id int PRIMARY KEY, price bigint);
    INSERT INTO items VALUES (1, 9223372036854775807), (2, NULL);
    CREATE FUNCTION slow(n int) RETURNS int LANGUAGE plpgsql AS $$
    BEGIN
      n := n + 41;
      PERFORM pg_sleep(0.2);
      RETURN n;
    END $$`);
  await ui.logIn();
  await ui.open('Plan');
  await ui.write('SELECT * FROM items WHERE price > 0');
  await page.getByLabel('Sample rows').check();
  await page.getByLabel('Follow a row').fill('id = 2');
  await ui.click('Analyze');
  await expect(ui.row('Followed row', 'price > 0')).toContainText('none');
  await expect(ui.panel('Plan')).toContainText('items.price 9223372036854775807');

  await page.getByLabel('Sample rows').uncheck();
  await page.getByLabel('Follow a row').clear();
  await page.getByLabel('Profile functions').check();
  await page.getByLabel('Trace functions').check();
  await ui.write('SELECT slow(1)');
  await ui.click('Analyze');
  await expect(ui.row('Functions', 'pg_sleep').getByRole('cell').nth(1)).toHaveText('4');
  const n = ui.panel('Trace').getByRole('definition').first();
  await expect(n).toHaveText('1');
  await ui.click('Step over');
  await expect(n).toHaveText('42');
  await ui.click('Back');
  await expect(n).toHaveText('1');
});

test('a dry run shows rows before and after, and a query is saved for its role alone', async ({ ui, db, page }) => {
  await db.sql(`CREATE TABLE "Items" (id int PRIMARY KEY, n int); INSERT INTO "Items" VALUES (1, 10), (2, 20)`);
  await ui.logIn();
  await ui.open('Query');
  await ui.write('UPDATE "Items" i SET n = n + 1 WHERE id = 2 -- one row');
  await ui.click('Dry run');
  await page.getByRole('button', { name: /UPDATE 1/ }).click();
  await expect(ui.cells).toHaveText(['before', '2', '20', 'after', '2', '21']);
  expect(await db.sql('SELECT sum(n) FROM "Items"')).toBe('30');

  await ui.click('Saved queries');
  await ui.click('Create table');
  await ui.click('Run', page.getByRole('dialog'));
  await page.getByLabel('Name').fill(`it's mine`);
  await ui.click('Save');
  await ui.click('Run', page.getByRole('dialog'));
  await ui.click('Open');
  await expect(page.getByRole('button', { name: /^UPDATE "Items"/ })).toHaveCount(2);
  const saved = 'SELECT name FROM phantomdb_console.saved_queries';
  expect(await db.sql(`${saved}; CREATE ROLE colleague; SET ROLE colleague; ${saved}`)).toBe(`it's mine`);
});

test('a dry run counts all rows and checks deferred constraints, and the row limit cuts no effect', async ({
  ui,
  db,
  page,
}) => {
  await db.sql(`CREATE TABLE items (id int UNIQUE INITIALLY DEFERRED); CREATE SEQUENCE calls;
    INSERT INTO items SELECT generate_series(1, 1100)`);
  await ui.logIn();
  await ui.open('Query');
  await ui.run(`SET application_name = 'kept'; SELECT nextval('calls') FROM items`);
  await expect(page.getByText('The statement ran to its end: SELECT 1100')).toBeVisible();
  for (const [sql, expected] of [
    ['DELETE FROM items', 'DELETE 1100'],
    ['INSERT INTO items VALUES (1)', '23505'],
    ['SELECT 1 +', '42601'],
    ['SHOW application_name', 'kept'],
  ]) {
    await ui.write(sql);
    await ui.click('Dry run');
    await expect(page.getByRole('main')).toContainText(expected);
  }
});

test('a query is formatted, charted, found in the history, and exported', async ({ ui, page }) => {
  await ui.logIn();
  await ui.open('Query');
  await ui.write(
    `select 'my password'; select n / 3 as x, chr(97 + n % 3) as kind, n * n - 20 as y from generate_series(0, 11) n`,
  );
  await ui.click('Format');
  await expect(page.locator('.cm-line').first()).toHaveText('SELECT');
  await ui.click('Run all');
  await ui.click('Chart');
  await page.getByLabel('X axis').selectOption('x');
  await page.getByLabel('Series by').selectOption('kind');
  await expect(page.locator('figcaption span')).toHaveText(['a', 'b', 'c']);
  await ui.inspect('bars');
  await ui.click('Scatter');
  await page.getByRole('img', { name: 'Scatter chart' }).hover({ position: { x: 1180, y: 5 } });
  await expect(page.getByRole('tooltip')).toHaveText('3 c 101');

  await ui.click('History');
  await expect(ui.dialog.locator('tbody tr')).toHaveText([/generate_series.*SELECT 12/s]);
  await ui.inspect('history');
  await ui.click('Open');
  await ui.click('Run all');
  await ui.click('Export all');
  await ui.inspect('export');
  await ui.fill({ Format: ['Parquet'] });
  expect(await ui.download('Download')).toMatch(/^PAR1.*PAR1$/s);
});
