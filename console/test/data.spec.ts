// The Data screen: values pass through the grid, an edit and an export unchanged.

import { expect, SHORT, test } from './fixtures.ts';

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
  await ui.fill({ ...VALUES, bool: ['true'] });
  await ui.click('Stage');
  await ui.click('Review 1 change');
  await ui.confirm(VALUES.int8);
  expect(await db.sql('TABLE kinds')).toBe(values.join('|'));
  await expect(ui.cells).toContainText(values.slice(0, 4));
  expect(JSON.parse(await ui.download('JSON'))).toEqual({ columns: types, rows: [values] });

  await ui.click('Open row');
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
  await ui.cells.getByRole('link', { name: 'Follow 100', exact: true }).click();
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
  expect(await ui.exportAll()).toBe(`id,body\r\n${lines.join('')}`);
  await ui.click('id');
  await ui.click('id ↑');
  expect(await ui.exportAll()).toBe(`id,body\r\n${lines.toReversed().join('')}`);

  let downloads = 0;
  page.on('download', () => (downloads += 1));
  await page.getByRole('link', { name: /^b\b/ }).click();
  await expect(page.getByRole('columnheader')).toHaveCount(1);
  await ui.click('Export all');
  await ui.click('Download');
  await expect(page.getByRole('alert')).toContainText('22012');
  await ui.click('Close');

  await page.getByRole('link', { name: /^c\b/ }).click();
  await expect(page.getByRole('columnheader')).toHaveCount(2);
  await ui.click('Export all');
  await ui.click('Download');
  const running = `SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE '%"public"."c"'`;
  await expect.poll(() => db.sql(running)).toBe('1');
  await ui.click('Cancel');
  await expect.poll(() => db.sql(running)).toBe('0');
  expect(downloads).toBe(0);
});

test('an edit keeps the line ends that it does not touch', SHORT, async ({ ui, db, page }) => {
  await db.sql(
    String.raw`CREATE TABLE texts (id int PRIMARY KEY, body text); INSERT INTO texts VALUES (1, E'a\r\nb\nc\rd')`,
  );
  await ui.logIn();
  await ui.open('Data');
  await ui.cells.last().dblclick();
  const field = page.getByRole('textbox', { name: 'body' });
  for (const key of ['Control+Home', 'ArrowDown', 'x', 'Shift+Enter', 'y', 'Control+End', 'Backspace'])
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

test('cells have the controls of their types, and take a paste', async ({ ui, db, page }) => {
  await db.sql(`CREATE TYPE mood AS ENUM ('calm', 'wild');
    CREATE TABLE a (id serial PRIMARY KEY, note text, done bool DEFAULT false, mood mood, due timestamptz, doc jsonb);
    INSERT INTO a (note, due) VALUES ('=1', '2024-02-29 12:00:00.000001+00'), ('old', NULL)`);
  await ui.logIn();
  await ui.open('Data');
  await ui.cell(0, 2).click();
  for (const key of ['t', 'Tab', 'w', 'Tab', 'Enter']) await page.keyboard.press(key);
  await ui.fill({ 'Pick due': '2025-01-02T03:04' });
  await ui.inspect('date');
  await ui.click('Stage');
  await ui.cell(0, 5).click();
  await page.keyboard.type('[1.10\n');
  await expect(ui.dialog.getByRole('textbox')).toHaveAttribute('aria-invalid', 'true');
  await page.keyboard.type(']\n');
  await page.keyboard.type('7');
  await page.keyboard.press('Escape');

  await ui.cell(1, 3).click();
  await ui.paste('calm\t03/04/2025');
  await expect(page.getByRole('alert')).toContainText('does not begin with its year');
  await ui.cell(1, 1).click();
  await ui.paste('"two\tcells"\tTRUE\r\nnew\t\r\n');
  await ui.cell(0, 1).click();
  for (const key of ['Control+c', 'Delete', 'End', 'Control+v']) await page.keyboard.press(key);
  await ui.inspect('staged');
  await ui.click('Review 3 changes');
  await ui.confirm('Locks only these rows');
  expect(await db.sql('TABLE a ORDER BY id')).toBe(
    '1||t|wild|2025-01-02 03:04:00.000001+00|[1.10]\n2|two\tcells|t|||\n3|=1|f|||',
  );
});

test('a role with column grants reads and edits just those columns', async ({ ui, db, page }) => {
  await db.sql(`CREATE USER editor PASSWORD 'secret'; CREATE TABLE staff (salary int, id int PRIMARY KEY, name text);
    INSERT INTO staff VALUES (100, 1, 'ann'); GRANT SELECT (id, name), UPDATE (name) ON staff TO editor`);
  await ui.logIn({ role: 'editor', password: 'secret' });
  await ui.open('Data');
  await expect(ui.cells).toHaveText(['1', 'ann']);
  for (const name of ['Add row', 'Delete row']) await expect(page.getByRole('button', { name })).toBeDisabled();
  await ui.cell(0, 0).click();
  await ui.paste('2\tbob');
  await expect(page.getByRole('alert')).toContainText('id is read-only');
  await ui.paste('1\tbob');
  await ui.submit('Review 1 change', {}, 'UPDATE');
  expect(await db.sql('TABLE staff')).toBe('100|1|bob');
});

test('the view as a role takes a setting, and asks before it runs foreign policies', async ({ ui, db, page }) => {
  await db.sql(`CREATE ROLE landlord; CREATE ROLE tenant IN ROLE pg_read_all_data;
    CREATE TABLE flats AS SELECT generate_series(1, 2) AS id; ALTER TABLE flats OWNER TO landlord, ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON flats USING (session_user = 'tenant' AND id::text = current_setting('app.tenant', true))`);
  await ui.logIn();
  await ui.open('Data');
  await ui.follow('flats');
  await page.getByLabel('View as').selectOption('tenant');
  await ui.click('Read rows');
  await expect(page.getByText('No rows')).toBeVisible();
  await page.getByLabel('Value of the setting').fill('2');
  await ui.click('Apply');
  await expect(ui.cells).toHaveText(['2']);
});

test('an import asks for the option that settles an ambiguous date', async ({ ui, db }) => {
  await db.sql(`CREATE TABLE pasted (day date, note text); INSERT INTO pasted VALUES ('2020-01-01', 'old')`);
  await ui.logIn();
  await ui.open('Data');
  await expect(ui.cells).toHaveCount(2);
  const before = await db.sql('SELECT clock_timestamp()');
  await ui.click('Import');
  await ui.inspect('choose-file');
  await ui.paste('day\tnote\n03/04/2025\t=1\n');
  await ui.fill({ Mode: ['Append rows'] });
  await expect(ui.dialog.getByLabel('Date order')).toHaveAttribute('aria-invalid', 'true');
  await expect(ui.dialog.getByRole('alert')).toContainText('Line 2, column day, value 03/04/2025');
  await ui.inspect('ambiguous');
  await ui.fill({ 'Date order': ['day, month, year'] });
  await ui.click('Import 1 row');
  await ui.follow('Open table');
  expect(
    await ui.exportAll({ 'Put an apostrophe before text that a spreadsheet would run as a formula': false }),
  ).toContain('2025-04-03,=1');

  await ui.page.evaluate((at) => (location.hash = `#/data?at=${encodeURIComponent(at)}`), before);
  await expect(ui.cells).toHaveCount(2);
  expect(JSON.parse(await ui.exportAll({ Format: ['JSON Lines'] }))).toEqual({ day: '2020-01-01', note: 'old' });
});
