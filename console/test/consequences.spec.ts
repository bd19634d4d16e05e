// The user sees what will happen.

import { expect, SHORT, test } from './fixtures.ts';

test('Run executes the marked statement, and a parameter returns to NULL', SHORT, async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE items AS SELECT 1 AS n');
  await ui.logIn();
  await ui.open('Query');
  await ui.write('UPDATE items SET n = 2;\n-- Read it.\n  SELECT n, $1::text FROM items');
  await page.keyboard.press('ArrowUp');
  await expect(page.locator('.cm-to-run')).toHaveText('SELECT n, $1::text FROM items');
  await page.getByRole('textbox', { name: '$1' }).fill('a');
  await ui.click('Run');
  await expect(ui.cells).toHaveText(['1', 'a']);
  await ui.inspect('marked');
  await ui.click('Set $1 to NULL');
  await ui.click('Run');
  await expect(ui.cells).toHaveText(['1', 'NULL']);
});

test('a delete counts the rows that it reaches, also in its own table', async ({ ui, db }) => {
  await db.sql(`CREATE TABLE a (id int PRIMARY KEY, parent int REFERENCES a ON DELETE CASCADE);
    CREATE TABLE b (id int PRIMARY KEY, a int REFERENCES a ON DELETE CASCADE) PARTITION BY HASH (id);
    CREATE TABLE b0 PARTITION OF b FOR VALUES WITH (MODULUS 1, REMAINDER 0);
    CREATE TABLE c (b int REFERENCES b ON DELETE SET NULL);
    INSERT INTO a VALUES (1, 4), (2, 1), (3, 2), (4, 3), (5, NULL); INSERT INTO b VALUES (1, 1), (2, 4), (3, 4), (4, 5);
    INSERT INTO c VALUES (2), (4)`);
  await ui.logIn();
  await ui.open('Data');
  await ui.cell(0, 0).click();
  await ui.cell(1, 0).click({ modifiers: ['Shift'] });
  await ui.click('Delete row');
  await ui.click('Review 2 changes');
  await expect(ui.consequences).toHaveText([
    'It also deletes 2 rows of a.',
    'It also deletes 3 rows of b.',
    'It also sets a reference to NULL in 1 row of c.',
  ]);
  await ui.inspect('cascade');
  await ui.confirm('DELETE');
  expect(await db.sql('SELECT (SELECT count(*) FROM a), (SELECT count(*) FROM b), count(b) FROM c')).toBe('1|1|1');
});

test('a new type and a drop say what they destroy', async ({ ui, db, page }) => {
  await db.sql(`CREATE TYPE pair AS (x int, y int);
    CREATE TABLE items (id int, price numeric, code text, size pair, CONSTRAINT positive CHECK (price > id));
    CREATE INDEX by_price ON items (price); CREATE VIEW cheap AS SELECT price FROM items; CREATE VIEW cheaper AS TABLE cheap;
    INSERT INTO items VALUES (0, 1.255, 'abcd', (1, 2)), (0, 2.5, 'ab', NULL), (0, NULL, NULL, NULL)`);
  await ui.logIn();
  await ui.open('Schema', 'Tables');
  await ui.follow('items');
  await ui.click('Edit', ui.row('Columns', 'price'));
  await ui.fill({ Type: 'numeric(8, 2)' });
  await expect(ui.consequences).toHaveText([`The new type changes 1 value, such as '1.255' to '1.26'.`]);
  await ui.inspect('retype');
  await ui.click('Cancel');
  await ui.click('Edit', ui.row('Columns', 'code'));
  await ui.fill({ Type: 'varchar(3)', Conversion: 'code::varchar(3)' });
  await expect(ui.consequences).toHaveText([`The new type changes 1 value, such as 'abcd' to 'abc'.`]);
  await ui.click('Cancel');

  await ui.click('Drop', ui.row('Columns', 'price'));
  await expect(ui.consequences).toHaveText(['It deletes 2 values.', /index public.by_price/, /constraint positive/]);
  await ui.fill({ 'Also drop the objects that depend on it': true });
  await expect(ui.consequences).toHaveText([
    /2 values/,
    /by_price/,
    /view public.cheap\./,
    /view public.cheaper/,
    /positive/,
  ]);
  await ui.inspect('drop');
  await ui.click('Cancel');

  await ui.follow('Types');
  await ui.click('Edit', ui.panel('Types'));
  await ui.click('Remove Attribute 2');
  await expect(ui.consequences).toHaveText(['It removes y from 1 value of items.size.']);
  await ui.click('Cancel');
  await ui.click('Drop', ui.panel('Types'));
  await ui.fill({ 'Also drop the objects that depend on it': true });
  await expect(ui.consequences).toHaveText(['It also drops column size of table public.items, with 1 value.']);
  await ui.click('Cancel');
  await ui.follow('Schemas');
  await ui.click('Drop', ui.panel('Schemas'));
  await ui.fill({ 'Also drop the objects that depend on it': true });
  await expect(page.getByText('It also drops table public.items, with 3 rows.')).toBeVisible();
});

test('a dropped column takes along the generated columns, policies and triggers that use it', async ({ ui, db }) => {
  await db.sql(`CREATE TABLE items (net int, other int, gross int GENERATED ALWAYS AS (net * 2) STORED); INSERT INTO items VALUES (1);
    CREATE POLICY cheap ON items USING (gross < 9); CREATE POLICY unrelated ON items USING (other < 9);
    CREATE TRIGGER watch BEFORE UPDATE OF net ON items FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
    CREATE STATISTICS pairs ON net, other FROM items`);
  await ui.logIn();
  await ui.open('Schema', 'Tables');
  await ui.click('Drop', ui.panel('Tables'));
  await expect(ui.consequences.first()).toHaveText('It deletes 1 row.');
  await expect(ui.consequences.filter({ hasText: 'gross' })).toHaveCount(0);
  await ui.click('Cancel');
  await ui.follow('items');
  await ui.click('Drop', ui.panel('Columns').locator('tbody tr').first());
  await ui.fill({ 'Also drop the objects that depend on it': true });
  await expect(ui.consequences).toHaveText([
    'It deletes 1 value.',
    'It also drops column gross of table public.items, with 1 value.',
    /policy cheap/,
    /statistics object public.pairs/,
    /trigger watch/,
  ]);
});

test('a decimal comma is not lost in money', async ({ ui, db, page }) => {
  await db.sql(`CREATE TABLE prices (id int PRIMARY KEY, price money); INSERT INTO prices VALUES (1, 0)`);
  await ui.logIn();
  await ui.open('Data');
  await ui.edit(0, 1, '1,50');
  await expect(ui.dialog).toContainText('Write it with a decimal point');
  await page.keyboard.press('Escape');
  await expect(ui.dialog).toBeHidden();
  await ui.paste('1,50');
  await ui.submit('Review 1 change', {}, 'UPDATE');
  expect(await db.sql('SELECT price FROM prices')).toBe('$1.50');
});

test('an open dialog ends with its login', async ({ ui, db, page, cluster }) => {
  await db.sql(
    `CREATE USER successor PASSWORD 'secret'; CREATE TABLE pay (id int PRIMARY KEY); INSERT INTO pay VALUES (1)`,
  );
  await ui.logIn();
  await ui.open('Data');
  await ui.edit(0, 0, '4711');
  await ui.click('Review 1 change');
  await expect(ui.dialog).toContainText('4711');
  const takeOver = async (role: string, password: string): Promise<void> => {
    await page.context().clearCookies();
    await page.evaluate(() => (location.hash = '#/activity'));
    await page.getByLabel('Role', { exact: true }).fill(role);
    await page.getByLabel('Password').fill(password);
    await ui.click('Log in');
    await expect(page.getByRole('banner')).toContainText(role);
    await expect(ui.dialog).toBeHidden();
  };
  await takeOver('successor', 'secret');
  await ui.open('Query');
  await ui.click('Saved queries');
  await ui.click('Create table');
  await takeOver('postgres', cluster.password);
});

test('closing a dialog that runs says what has become of the change', async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE items (id int PRIMARY KEY, n int); INSERT INTO items VALUES (1, 0)');
  db.keepOpen('holder', 'BEGIN; UPDATE items SET n = 0');
  const sessions = (condition: string): Promise<string> =>
    db.sql(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND ${condition}`);
  await expect.poll(() => sessions(`state = 'idle in transaction' AND query LIKE 'UPDATE%'`)).toBe('1');
  await ui.logIn();
  await ui.open('Data');
  await ui.edit(0, 1, '1');
  await ui.click('Review 1 change');
  await ui.click('Run');
  await expect(ui.dialog).toContainText('Closing this dialog stops the change');
  await expect.poll(() => sessions(`wait_event_type = 'Lock'`)).toBe('1');
  await ui.click('Cancel');
  await expect(ui.panel('Notices')).toContainText('Nothing was saved');
  await ui.inspect('stopped');
  await ui.click('Dismiss');
  db.close();

  await page.route('**/run', async (route) => {
    if (route.request().postDataJSON().sql !== 'COMMIT') return route.continue();
    const response = await route.fetch();
    await ui.click('Cancel');
    await route.fulfill({ response });
  });
  await ui.click('Review 1 change');
  await ui.click('Run');
  await expect(ui.panel('Notices')).toContainText('it is done');
  await expect(page.getByRole('button', { name: /^Review/ })).toBeHidden();
  expect(await db.sql('SELECT n FROM items')).toBe('1');
});

test('draining or removing the node of the console says that the console stops', async ({ ui, cluster }) => {
  await ui.logIn({ origin: cluster.origins[1] });
  await ui.open('Cluster');
  for (const button of ['Drain', 'Decommission']) {
    await ui.click(button, ui.panel('Node 2'));
    await expect(ui.dialog).toContainText('This node serves the console');
    await ui.inspect(button.toLowerCase());
    await ui.click('Cancel');
  }
  await ui.click('Drain', ui.panel('Node 3'));
  await expect(ui.dialog).not.toContainText('This node serves the console');
});
