// Pictures of the demo. All screens go to `test-results`, in both themes and two widths; those of the manual are copied to `docs/images`.

import { copyFile } from 'node:fs/promises';
import { expect, test } from './fixtures.ts';

const MANUAL = { overview: 'light', query: 'dark', plan: 'light', data: 'light', schema: 'light' };
const REPORT = `SELECT c.city, count(DISTINCT o.id) AS orders, sum(i.quantity * i.price) AS revenue
FROM customers c
JOIN orders o ON o.customer_id = c.id
JOIN order_items i ON i.order_id = o.id
WHERE o.status = 'paid'
GROUP BY c.city
ORDER BY revenue DESC;`;

test.use({ demoOptions: [] });

test('screenshots', async ({ ui, cluster, page }, info) => {
  const shoot = async (name: string): Promise<void> => {
    await ui.loaded();
    await page.mouse.move(0, 0);
    for (const [colorScheme, width] of [
      ['light', 800],
      ['dark', 1440],
      ['light', 1440],
    ] as const) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 900 });
      await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))));
      await page.screenshot({ path: info.outputPath(`${name}-${colorScheme}-${width}.png`) });
    }
  };
  const db = cluster.database('postgres');
  await db.sql('CREATE EXTENSION pg_stat_statements; ANALYZE');
  await page.goto(cluster.console);
  await shoot('login');
  await ui.logIn({ database: db.name });

  await ui.open('Query');
  await ui.run(REPORT);
  await ui.click('Chart');
  await shoot('query');
  await ui.click('Profile');
  await shoot('profile');
  await page.keyboard.press('Control+k');
  await shoot('search');
  await page.keyboard.press('Escape');
  await ui.click('Explain');
  await page.getByLabel('Executor').selectOption('batch');
  await ui.click('Analyze');
  await expect(ui.panel('Plan')).toBeVisible();
  await shoot('plan');

  await ui.open('Schema');
  await page.getByRole('button', { name: /^orders/ }).click();
  await shoot('schema');

  const before = await db.sql('SELECT clock_timestamp()');
  await db.sql('DELETE FROM order_items WHERE order_id = 2; UPDATE order_items SET quantity = 9 WHERE order_id = 4');
  await ui.open('Data');
  await page.getByRole('link', { name: 'order_items' }).click();
  await ui.click('History');
  await page.getByLabel('As of').fill(before);
  await page.keyboard.press('Enter');
  await expect(page.getByRole('button', { name: 'Restore this row' })).toBeVisible();
  await shoot('data');
  await ui.click('Restore 6 rows');
  await shoot('confirm');
  await ui.click('Cancel');
  await ui.click('History');
  await expect(page.getByRole('button', { name: 'Restore this row' })).toBeHidden();
  await ui.cells.first().dblclick();
  await shoot('row');
  await ui.click('Close');

  await db.sql(`
    CREATE SAGA refund(id int) AS (
      STEP mark DO $$ UPDATE orders SET status = 'returned' WHERE id = $id $$ PIVOT,
      STEP restock DO $$ UPDATE order_items SET quantity = 0 WHERE order_id = $id $$ RETRY (max 1));
    SELECT saga_start('refund', ROW(0)), saga_start('refund', ROW(7));`);
  db.keepOpen('billing', `BEGIN; UPDATE customers SET city = 'Porto' WHERE id = 1`);
  await expect
    .poll(() =>
      db.sql(`SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction' AND query LIKE '%Porto%'`),
    )
    .toBe('1');
  db.keepOpen('web', `UPDATE customers SET name = 'Ann Weber' WHERE id = 1`);
  await ui.open('Activity');
  await expect(ui.panel('Blocking tree')).toContainText('waits for');
  await shoot('activity');
  db.close();
  for (const screen of ['Statements', 'Advice', 'Cluster', 'Work', 'Access']) {
    await ui.open(screen);
    await shoot(screen.toLowerCase());
  }

  await db.sql(`SELECT saga_skip(id, 'nothing to restock') FROM pg_sagas WHERE state = 'stuck'`);
  await ui.open('Overview');
  const oldest = async (): Promise<unknown> =>
    (await (await fetch(`${cluster.console}/api/v1/history?seconds=300`)).json()).series.memory_bytes[0];
  // The charts are full after five minutes.
  await expect.poll(oldest, { timeout: 0 }).not.toBeNull();
  await shoot('overview');

  for (const [name, theme] of Object.entries(MANUAL)) {
    await copyFile(info.outputPath(`${name}-${theme}-1440.png`), `../docs/images/console-${name}.png`);
  }
});
