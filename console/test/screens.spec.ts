// Every screen, with hostile text in every kind of name, and with a role that has few rights.

import { identifier, literal } from '../src/sql/quote.ts';
import { expectAccessible } from './accessibility.ts';
import { expect, HOSTILE, SCREENS, SHORT, test } from './fixtures.ts';

const MAX_FIRST_SCRIPT_BYTES = 200_000;

test('hostile text stays text, and axe finds nothing in either theme', async ({ ui, db, page }) => {
  const [name, text] = [identifier(HOSTILE), literal(HOSTILE)];
  await db.sql(`
    CREATE ROLE ${name};
    CREATE SCHEMA ${name};
    CREATE TABLE ${name}.${name} (id int PRIMARY KEY, ${name} text, parent int REFERENCES ${name}.${name});
    COMMENT ON TABLE ${name}.${name} IS ${text};
    GRANT SELECT ON ${name}.${name} TO ${name};
    INSERT INTO ${name}.${name} VALUES (1, ${text}, 1);
    CREATE FUNCTION ${name}.${name}(a text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN a := a || ${text}; RETURN a; END $$;
    CREATE SAGA ${name}(id int) AS (STEP one DO $$ SELECT (${text} || $id)::int $$);
    SELECT saga_start(${text}, ROW(1));`);
  db.keepOpen(HOSTILE, `BEGIN; SELECT ${text} FROM ${name}.${name}`);
  const main = page.getByRole('main');
  const check = async (expected = HOSTILE, picture?: string): Promise<void> => {
    await expect(main).toContainText(expected);
    await ui.inspect(picture);
  };

  await ui.logIn();
  await check('nodes are live');

  await ui.open('Query');
  await ui.run(`SELECT ${text}::int`);
  await expect(page.getByRole('alert')).toContainText(HOSTILE);
  await ui.run(`SELECT ${name}, -1 AS n FROM ${name}.${name}`);
  await expect(ui.cells).toHaveText([HOSTILE, '-1']);
  const field = `"'${HOSTILE.replace('"', '""')}"`;
  expect(await ui.download('CSV')).toBe(`${field},n\r\n${field},-1\r\n`);
  await check();
  await ui.run(
    `SELECT ${name}, jsonb_build_object(${text}, ARRAY[${text}]) FROM ${name}.${name}, generate_series(1, 2)`,
  );
  await ui.cells.nth(1).dblclick();
  await page.getByRole('dialog').locator('summary').click();
  await check(`0: ${JSON.stringify(HOSTILE)}`);
  await ui.click('Close');
  await ui.click('Profile');
  await check(`2 × ${HOSTILE}`);

  await ui.click('Explain');
  await page.getByLabel('Sample rows').check();
  await page.getByLabel('Follow a row').fill(`${name} = ${text}`);
  await ui.click('Analyze');
  await expect(ui.panel('Followed row')).toContainText('<img');
  await expect(ui.panel('Plan')).toContainText(HOSTILE);
  await check();
  await page.getByLabel('Sample rows').uncheck();
  await page.getByLabel('Follow a row').clear();
  await page.getByLabel('Profile functions').check();
  await page.getByLabel('Trace functions').check();
  await ui.write(`SELECT ${name}.${name}(${text})`);
  await ui.click('Analyze');
  await expect(ui.panel('Trace')).toContainText(HOSTILE);
  await check();

  await ui.open('Data');
  await ui.click('Open row');
  await page.getByRole('dialog').getByRole('textbox').nth(1).fill(`${HOSTILE}\\`);
  await expectAccessible(page);
  await ui.click('Stage');
  await check();
  await ui.click('Review 1 change');
  await ui.confirm('UPDATE');
  expect(await db.sql(`SELECT ${name} FROM ${name}.${name}`)).toBe(`${HOSTILE}\\`);

  await ui.open('Schema');
  await page.getByRole('group', { name: 'Diagram' }).getByRole('button').click();
  await expect(page.getByRole('complementary')).toContainText('CREATE TABLE');
  await check();
  expect(await ui.download('SVG')).not.toContain('<img');

  await ui.open('Advice');
  await check(name);
  await ui.click('Review fix');
  await ui.confirm('CREATE INDEX');
  expect(await db.sql(`SELECT count(*) FROM pg_indexes WHERE tablename = ${text}`)).toBe('2');

  for (const [screen, expected] of [
    ['Statements', name],
    ['Activity', HOSTILE],
    ['Cluster', 'Meta range'],
    ['Work', HOSTILE],
    ['Access', HOSTILE],
  ]) {
    await ui.open(screen);
    if (screen === 'Cluster') {
      await check('node 3', 'nodes');
      await ui.follow('Metrics');
      await page.getByLabel('Find metrics').fill('cpu_utilization');
      await expect(ui.row('Metrics of this node', 'phantomdb_cpu').getByRole('cell').nth(1)).toHaveText(
        /^\d(\.0*\d{1,3})?$/,
      );
      await ui.follow('Ranges');
      await expect(page.getByRole('button', { name: /^Range 1, voter/ })).toHaveCount(2);
    }
    if (screen === 'Statements') {
      await page.getByRole('button', { name: /^CREATE INDEX/ }).click();
      await expect(ui.panel('Statement').getByRole('figure')).toBeVisible();
    }
    await check(expected, screen.toLowerCase());
  }
});

test('a role sees what its privileges allow, until it logs out', async ({ ui, db, page, cluster }) => {
  await db.sql(`CREATE ROLE reader LOGIN PASSWORD 'secret';
    CREATE TABLE hidden (id int PRIMARY KEY)`);
  await page.goto(cluster.console);
  await page.getByLabel('Role').fill('reader');
  await page.getByLabel('Password').fill('wrong');
  await ui.click('Log in');
  await expect(page.getByRole('alert')).toContainText('28P01');
  await expectAccessible(page);

  await ui.logIn({ role: 'reader', password: 'secret' });
  for (const screen of SCREENS) {
    await ui.open(screen);
    await ui.loaded();
    await expect(page.getByRole('alert'), screen).toHaveText(
      screen === 'Data' ? [/permission denied for table hidden/] : [],
    );
  }
  await expect(ui.panel('Access rules')).toContainText('Your role cannot see this');
  await ui.click('Log out');
  await expect(page.getByLabel('Password')).toBeVisible();
  await expect.poll(() => db.sql(`SELECT count(*) FROM pg_stat_activity WHERE usename = 'reader'`)).toBe('0');
});

test('the first screen is small, and the keyboard reaches a table', SHORT, async ({ ui, db, page }) => {
  await db.sql(`CREATE TABLE apples (id int); CREATE TABLE pears (id int); INSERT INTO pears VALUES (42)`);
  await ui.logIn();
  await ui.loaded();
  const sizes = await page.evaluate(() =>
    performance
      .getEntriesByType('resource')
      .filter(({ name }) => name.endsWith('.js'))
      .map((entry) => (entry as PerformanceResourceTiming).encodedBodySize),
  );
  expect(Math.min(...sizes)).toBeGreaterThan(0);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThanOrEqual(MAX_FIRST_SCRIPT_BYTES);

  await page.keyboard.press('Control+k');
  await page.keyboard.type('pea');
  await expect(page.getByRole('dialog').getByRole('link')).toHaveText([/pears/]);
  await page.keyboard.press('Enter');
  await expect(ui.cells).toHaveText(['42']);
});
