// The Data screen: values pass through the grid, an edit and an export unchanged.

import { expect, test } from './fixtures.ts';

const VALUES = {
  int8: '9223372036854775807',
  jsonb: '{"n": 123456789012345678901234567890}',
  json: '{"a":  1.10}',
  numeric: '-0.100000000000000000000000000010',
  float8: '1.0000000000000002',
  bool: 't',
  bytea: '\\x00ff',
  timestamptz: '2024-02-29 12:00:00.000001+00',
  interval: '-1 days +02:00:00',
  uuid: 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11',
  'text[]': '{"a,b",NULL,"NULL"}',
  point: '(1.5,2)',
  text: `it's \\ "quoted"`,
};

test('every type is entered, shown, edited and exported unchanged', async ({ ui, db, page }) => {
  const [types, values] = [Object.keys(VALUES), Object.values(VALUES)];
  await db.sql(`CREATE TABLE kinds (${types.map((type) => `"${type}" ${type}`).join(', ')}, PRIMARY KEY (int8))`);
  await ui.logIn();
  await ui.open('Data');
  await ui.click('Add row');
  for (const [type, value] of Object.entries(VALUES))
    await page.getByRole('textbox', { name: type, exact: true }).fill(value);
  await ui.click('Stage');
  await ui.click('Review 1 change');
  await ui.confirm(VALUES.int8);
  expect(await db.sql('TABLE kinds')).toBe(values.join('|'));
  await expect(ui.cells).toContainText(values.slice(0, 4));
  expect(JSON.parse(await ui.download('JSON'))).toEqual({ columns: types, rows: [values] });

  await ui.cells.first().dblclick();
  await expect(page.getByRole('dialog').getByRole('listitem')).toHaveText([
    '"n": 123456789012345678901234567890',
    '"a": 1.10',
  ]);
  for (const type of types.slice(1)) await page.getByLabel(`${type} is NULL`, { exact: true }).check();
  await ui.click('Stage');
  await ui.click('Review 1 change');
  await ui.confirm('UPDATE');
  expect(await db.sql('TABLE kinds')).toBe(VALUES.int8 + '|'.repeat(types.length - 1));

  await ui.click('Delete row');
  await ui.click('Review 1 change');
  await ui.confirm('DELETE');
  expect(await db.sql('SELECT count(*) FROM kinds')).toBe('0');
});

test('a long text is exported whole, and NULL differs from its look-alikes', async ({ ui, db }) => {
  await db.sql(`CREATE TABLE texts (id int PRIMARY KEY, body text);
    INSERT INTO texts VALUES (1, NULL), (2, ''), (3, 'NULL'), (4, repeat('x', 5000000))`);
  await ui.logIn();
  await ui.open('Data');
  await expect(ui.cells).toHaveText(['1', 'NULL', '2', 'empty', '3', 'NULL', '4', /^x+…$/]);
  await expect(ui.cells.locator('i')).toHaveText(['NULL', 'empty']);
  const csv = await ui.download('CSV');
  expect(csv.replace('x'.repeat(5_000_000), 'LONG')).toBe('id,body\r\n1,\r\n2,""\r\n3,NULL\r\n4,LONG\r\n');
});

test('pages, filters and foreign keys find a row, and an edit loses to a newer change', async ({ ui, db, page }) => {
  await db.sql(`
    CREATE TABLE owners (id int PRIMARY KEY, name text);
    CREATE TABLE cars (id int PRIMARY KEY, owner int REFERENCES owners);
    INSERT INTO owners SELECT n, 'owner ' || n FROM generate_series(1, 300) n;
    INSERT INTO cars SELECT n, 301 - n FROM generate_series(1, 300) n;`);
  await ui.logIn();
  await ui.open('Data');
  await ui.click('Next page');
  await expect(page.getByText('Rows 201 to 300')).toBeVisible();
  await ui.cells.getByRole('link', { name: '100', exact: true }).click();
  await expect(ui.cells).toHaveText(['100', 'owner 100']);

  await ui.cells.last().dblclick();
  await page.getByRole('textbox', { name: 'name' }).fill('mine');
  await ui.click('Stage');
  await ui.open('Access');
  await page.goBack();
  await expect(ui.cells).toHaveText(['100', 'mine']);
  await db.sql(`UPDATE owners SET name = 'theirs' WHERE id = 100`);
  await ui.click('Review 1 change');
  await ui.click('Run');
  await expect(page.getByRole('alert')).toContainText('Nothing was saved');
  expect(await db.sql('SELECT name FROM owners WHERE id = 100')).toBe('theirs');
});

test('an export of all pages follows filter and order, and saves nothing after an error', async ({ ui, db, page }) => {
  await db.sql(`CREATE TABLE a (id int PRIMARY KEY, body text); INSERT INTO a SELECT n, '=' || n FROM generate_series(1, 3000) n;
    CREATE VIEW b AS SELECT 1 / (2500 - n) FROM generate_series(1, 3000) n;
    CREATE VIEW c AS SELECT n, pg_sleep(CASE n WHEN 1500 THEN 3600 ELSE 0 END)::text FROM generate_series(1, 3000) n`);
  await ui.logIn();
  await page.evaluate(() => (location.hash = `#/data?filter=${encodeURIComponent('[["id",">","10"]]')}`));
  await ui.click('Next page');
  await expect(page.getByText('Rows 201 to 400')).toBeVisible();
  const lines = Array.from({ length: 2990 }, (_, at) => `${at + 11},'=${at + 11}\r\n`);
  expect(await ui.download('All pages')).toBe(`id,body\r\n${lines.join('')}`);
  await ui.click('id');
  await ui.click('id ↑');
  expect(await ui.download('All pages')).toBe(`id,body\r\n${lines.toReversed().join('')}`);

  let downloads = 0;
  page.on('download', () => (downloads += 1));
  await page.getByRole('link', { name: /^b\b/ }).click();
  await expect(page.getByRole('columnheader')).toHaveCount(1);
  await ui.click('All pages');
  await expect(page.getByRole('alert')).toContainText('22012');
  await ui.click('Close');

  await page.getByRole('link', { name: /^c\b/ }).click();
  await expect(page.getByRole('columnheader')).toHaveCount(2);
  await ui.click('All pages');
  const running = `SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE '%"public"."c"'`;
  await expect.poll(() => db.sql(running)).toBe('1');
  await ui.click('Cancel');
  await expect.poll(() => db.sql(running)).toBe('0');
  expect(downloads).toBe(0);
});

test('an edit keeps the line ends that it does not touch', async ({ ui, db, page }) => {
  await db.sql(
    String.raw`CREATE TABLE texts (id int PRIMARY KEY, body text); INSERT INTO texts VALUES (1, E'a\r\nb\nc\rd')`,
  );
  await ui.logIn();
  await ui.open('Data');
  await ui.cells.last().dblclick();
  const field = page.getByRole('textbox', { name: 'body' });
  for (const key of ['Control+Home', 'ArrowDown', 'x', 'Enter', 'y', 'Control+End', 'Backspace'])
    await field.press(key);
  await ui.click('Stage');
  await ui.click('Review 1 change');
  await ui.confirm('UPDATE');
  expect(JSON.parse(await db.sql('SELECT to_json(body) FROM texts'))).toBe('a\r\nx\r\nyb\nc\r');
});

test('the views and policies of another role run only on request', async ({ ui, db, page }) => {
  await db.sql(`CREATE ROLE author; CREATE USER visitor PASSWORD 'secret' IN ROLE pg_read_all_data;
    CREATE VIEW a AS SELECT current_user; ALTER VIEW a OWNER TO author;
    CREATE TABLE b AS SELECT current_database(); ALTER TABLE b OWNER TO author;
    ALTER TABLE b ENABLE ROW LEVEL SECURITY; CREATE POLICY everyone ON b USING (true);
    CREATE TABLE c AS SELECT 'trusted' AS body`);
  const read: string[] = [];
  page.on('request', (request) =>
    read.push(...(/FROM \\"public\\"\.\\"(\w)/.exec(request.postData() ?? '')?.slice(1) ?? [])),
  );
  await ui.logIn({ role: 'visitor', password: 'secret' });
  await ui.open('Data');
  await expect(ui.cells).toHaveText(['trusted']);
  for (const [name, value] of [
    ['a', 'visitor'],
    ['b', db.name],
  ]) {
    await page.getByRole('link', { name, exact: true }).click();
    await expect(page.getByRole('main')).toContainText(`${name} belongs to author`);
    expect(read).not.toContain(name);
    await ui.click('Read rows');
    await expect(ui.cells).toHaveText([value]);
    expect(read).toContain(name);
  }
});
