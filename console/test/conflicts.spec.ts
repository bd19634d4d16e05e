// A change is applied to the state that the user saw. psql is the other user.

import { expect, SHORT, test, type Console } from './fixtures.ts';

const ACCOUNTS = `CREATE TABLE accounts (id int PRIMARY KEY, bal int, note text);
  INSERT INTO accounts SELECT n, 100, '' FROM generate_series(1, 50) n;`;

async function openData(ui: Console): Promise<void> {
  await ui.logIn();
  await ui.open('Data');
}

test('a reload does not hide a newer value from a staged edit or delete', SHORT, async ({ ui, db }) => {
  await db.sql(ACCOUNTS);
  await openData(ui);
  await ui.edit(0, 1, '150');
  await ui.cell(1, 0).click();
  await ui.click('Delete row');
  await db.sql(`UPDATE accounts SET bal = 999 WHERE id IN (1, 3); UPDATE accounts SET note = NULL WHERE id = 2`);
  await ui.click('id');
  await expect(ui.cell(2, 1)).toHaveText('999');
  await ui.edit(0, 2, 'mine');
  await ui.click('Review 2 changes');
  const conflicts = ui.panel('Conflicts').getByRole('paragraph');
  await expect(conflicts).toHaveText([/\(id\)=\(1\) now has bal = '999'/, /\(id\)=\(2\) now has note = NULL/]);
  await ui.refused('The row (id)=(1) has changed');
  await ui.inspect('conflicts');
  await ui.click('Keep theirs', conflicts.first());
  await ui.refused('The row (id)=(2) has changed');
  expect(await db.sql('SELECT * FROM accounts WHERE id <= 2 ORDER BY 1')).toBe('1|999|\n2|100|');
  await ui.click('Keep mine');
  await ui.confirm('DELETE');
  expect(await db.sql('SELECT * FROM accounts WHERE id <= 2')).toBe('1|999|mine');
});

test('staged edits survive a deleted row and a changed definition', async ({ ui, db, page }) => {
  await db.sql(ACCOUNTS);
  await openData(ui);
  await ui.cell(0, 1).click();
  await ui.paste('7\n'.repeat(50));
  await ui.edit(2, 2, 'doomed');
  await db.sql(`DELETE FROM accounts WHERE id = 9; ALTER TABLE accounts ADD COLUMN extra int, DROP COLUMN note;
    ALTER TABLE accounts RENAME bal TO balance`);
  await ui.open('Access');
  await page.goBack();
  await expect(page.getByRole('columnheader')).toHaveText([/id/, /balance/, /extra/]);
  await expect(ui.cell(0, 1)).toHaveText('7');
  await ui.click('Review 50 changes');
  await expect(ui.panel('Conflicts')).toContainText(
    /\(3\) has 'doomed' for a column that was dropped.*\(id\)=\(9\) was deleted/s,
  );
  await ui.refused('dropped');
  await ui.click('Keep theirs in all');
  // The statements that are on display would now write to another column.
  await db.sql('ALTER TABLE accounts RENAME balance TO amount; ALTER TABLE accounts ADD balance int DEFAULT 100');
  await ui.refused('The definition of the table has changed');
  await ui.confirm('SET "amount"');
  expect(await db.sql('SELECT count(*), sum(amount), sum(balance) FROM accounts')).toBe('49|343|4900');
});

test('a value that differs only for its collation, or is in a new column, is a conflict', async ({ ui, db }) => {
  await db.sql(`CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
    CREATE TABLE people (id int PRIMARY KEY, name text COLLATE caseless); INSERT INTO people VALUES (1, 'ann'), (2, 'bob')`);
  await openData(ui);
  await ui.edit(0, 1, 'anne');
  await ui.cell(1, 0).click();
  await ui.click('Delete row');
  await db.sql(
    `UPDATE people SET name = 'Ann' WHERE id = 1; ALTER TABLE people ADD age int; UPDATE people SET age = 7 WHERE id = 2`,
  );
  await ui.click('Review 2 changes');
  await ui.refused('(id)=(1)');
  await ui.click('Keep theirs', ui.panel('Conflicts').getByRole('paragraph').first());
  await ui.refused('(id)=(2)');
});

test('a form opens on the current policy, and fails if that changes meanwhile', async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE notes (id int); CREATE POLICY few ON notes USING (id > 0)');
  await ui.logIn();
  await ui.open('Schema', 'Policies');
  await expect(ui.panel('Policies')).toContainText('id > 0');
  await db.sql('ALTER POLICY few ON notes USING (id > 1)');
  await ui.click('Edit');
  await ui.fill({ postgres: true });
  await expect(ui.dialog).toContainText('id > 1');
  await db.sql('ALTER POLICY few ON notes USING (id > 2)');
  await ui.refused('The policy few has changed');
  await ui.click('Cancel');

  // This change commits after the first check, while the form's first statement is on its way.
  await page.route('**/run', async (route) => {
    if (route.request().postDataJSON().sql.startsWith('DROP POLICY'))
      await db.sql('ALTER POLICY few ON notes USING (id > 3)');
    await route.continue();
  });
  await ui.click('Edit');
  await ui.refused('Nothing was saved');
  expect(await db.sql('SELECT qual, roles FROM pg_policies')).toBe('(id > 3)|{public}');
});

test('functions, views, roles and dropped tables are checked in the same way', async ({ ui, db, page }) => {
  const body = (n: number): string => `CREATE OR REPLACE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT ${n}'`;
  await db.sql(`${body(1)}; CREATE VIEW v AS SELECT 1 AS a; CREATE TABLE t (); CREATE ROLE contested`);
  await ui.logIn();
  for (const [view, mine, theirs] of [
    ['Functions', body(3), body(2)],
    ['Views', 'SELECT 3 AS a', 'CREATE OR REPLACE VIEW v AS SELECT 2 AS a'],
  ]) {
    await ui.open('Schema', view);
    await ui.click('Edit', ui.panel(view));
    await ui.write(mine);
    await db.sql(theirs);
    await ui.refused('has changed');
    await ui.click('Cancel');
  }
  await ui.follow('Tables');
  await ui.click('Drop', ui.panel('Tables'));
  await page.getByLabel('to confirm').fill('t');
  await db.sql('DROP TABLE t; CREATE TABLE t AS SELECT 2 AS b');
  await ui.refused('The table t has changed');
  await ui.click('Cancel');
  await ui.open('Access');
  await ui.click('Edit', ui.row('Roles', 'contested'));
  await ui.fill({ 'Connection limit': '3' });
  await db.sql('ALTER ROLE contested CONNECTION LIMIT 2');
  await ui.refused('The role contested has changed');
  expect(await db.sql(`SELECT f(), a, b, rolconnlimit FROM v, t, pg_roles WHERE rolname = 'contested'`)).toBe(
    '2|2|2|2',
  );
});

test('neither a second browser tab nor a saved query overwrites text', async ({ ui, db, page }) => {
  await ui.logIn();
  await ui.open('Query');
  await ui.write('SELECT 0');
  const other = await page.context().newPage();
  await other.goto(page.url());
  await other.getByRole('textbox', { name: 'SQL' }).pressSequentially('SELECT 2; ');
  await ui.write('SELECT 1');
  await other.close();
  await page.reload();
  await expect(page.getByRole('button', { name: /^SELECT/ })).toHaveText(['SELECT 1', 'SELECT 2']);

  await ui.click('Saved queries');
  await ui.click('Create table');
  await ui.click('Run', ui.dialog);
  await page.getByLabel('Name').fill('report');
  const saved = 'phantomdb_console.saved_queries';
  await db.sql(`INSERT INTO ${saved} (name, sql) VALUES ('report', 'first')`);
  await ui.click('Save');
  await ui.refused('23505');
  await page.reload();
  await ui.click('Saved queries');
  await page.getByLabel('Name').fill('report');
  await ui.click('Replace');
  await db.sql(`UPDATE ${saved} SET sql = 'second'`);
  await ui.refused('The saved query report has changed');
  await ui.click('Cancel');
  await expect(ui.dialog).toContainText('second');
  await ui.click('Replace');
  await ui.click('Run', ui.dialog);
  await expect.poll(() => db.sql(`SELECT sql FROM ${saved}`)).toBe('SELECT 1');
});
