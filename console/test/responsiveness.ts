// Prints the longest task of the page's main thread in each action on large inputs. Times are reported, never asserted.

import { expect, SCREENS, test } from './fixtures.ts';

const TABLES = 5000;
const ROWS = 100_000;
const COLUMNS = Array.from({ length: 50 }, (_, at) => `n * 100 + ${at} AS c${at}`);

declare const tasks: number[];

test('responsiveness', async ({ ui, db, page }) => {
  await db.sql(`SET synchronous_commit = off;
    CREATE TABLE t0 (id int PRIMARY KEY);
    SELECT string_agg(format('CREATE TABLE t%s (id int PRIMARY KEY, name text, parent int REFERENCES t%s)', n, n / 10), ';')
    FROM generate_series(1, ${TABLES - 1}) n GROUP BY n / 100 ORDER BY n / 100 \\gexec`);
  await page.addInitScript(() => {
    Object.assign(window, { tasks: [] });
    new PerformanceObserver((list) => tasks.push(...list.getEntries().map(({ duration }) => duration))).observe({
      type: 'longtask',
    });
  });
  const measure = async (name: string, action: () => Promise<void>): Promise<void> => {
    await page.evaluate(() => tasks.splice(0));
    await action();
    // Playwright's own queries run in the page, so they must not walk a large document while it is measured.
    await page.waitForFunction(() => !document.querySelector('[aria-busy]'));
    await page.waitForTimeout(1000);
    const longest = Math.max(...(await page.evaluate(() => tasks)));
    console.log(`${name.padEnd(30)} ${longest > 0 ? Math.round(longest) : '< 50'} ms`);
  };

  await ui.logIn();
  for (const screen of [...SCREENS.slice(1), 'Query']) await measure(screen, () => ui.open(screen));
  await measure('search', async () => {
    await page.keyboard.press('Control+k');
    await page.keyboard.type('t49');
  });
  await page.keyboard.press('Escape');
  await ui.write('SELECT * FROM ');
  await measure('completion', () => page.keyboard.type('t4', { delay: 200 }));

  await page.getByLabel('Row limit').selectOption(String(ROWS));
  await ui.write(`SELECT ${COLUMNS.join(', ')} FROM generate_series(1, ${ROWS + 1}) n`);
  await measure('fetch', async () => {
    await ui.click('Run all');
    await expect(page.getByText('Row limit reached')).toBeVisible();
  });
  await measure('scroll', async () => {
    for (const key of ['PageDown', 'PageDown', 'End', 'Home']) await page.locator('[role=grid]').press(key);
  });
  await measure('column profile', () => ui.click('Profile'));
});
