// Pictures of the demo. All screens go to `test-results`, in both themes and three widths; those of the manual are copied to `docs/images`.

import { copyFile } from 'node:fs/promises';
import { PHONE } from './accessibility.ts';
import { expect, test } from './fixtures.ts';

const MANUAL = {
  overview: 'light',
  query: 'dark',
  plan: 'light',
  trace: 'dark',
  statements: 'light',
  data: 'light',
  schema: 'light',
};
const REPORT = `SELECT c.city, count(DISTINCT o.id) AS orders, sum(i.quantity * i.price) AS revenue
FROM customers c
JOIN orders o ON o.customer_id = c.id
JOIN order_items i ON i.order_id = o.id
WHERE o.status = 'paid'
GROUP BY c.city
ORDER BY revenue DESC;`;
const FUNCTIONS = `
CREATE FUNCTION discount(product int) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE sold bigint;
BEGIN
  SELECT count(*) INTO sold FROM order_items WHERE product_id = product;
  RETURN CASE WHEN sold > 20 THEN 0.9 ELSE 1 END;
END $$;
CREATE FUNCTION order_total(wanted int) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE item record; total numeric := 0;
BEGIN
  FOR item IN SELECT * FROM order_items WHERE order_id = wanted LOOP
    total := total + item.quantity * item.price * discount(item.product_id);
  END LOOP;
  RETURN total;
END $$`;

test.use({ demoOptions: [] });

test('screenshots', async ({ ui, cluster, page }, info) => {
  const shoot = async (name: string): Promise<void> => {
    await ui.loaded();
    await page.mouse.move(0, 0);
    for (const [colorScheme, width] of [
      ['dark', PHONE.width],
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
  await db.sql('ANALYZE');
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
  await page.getByLabel('Follow a row').fill('o.id = 1');
  await ui.click('Analyze');
  await expect(ui.panel('Plan')).toBeVisible();
  await shoot('plan');
  await db.sql(FUNCTIONS);
  await page.getByLabel('Follow a row').clear();
  await page.getByLabel('Executor').selectOption('');
  await page.getByLabel('Sample rows').check();
  await ui.click('Analyze');
  await expect(ui.panel('Plan')).toContainText('Row 1 of');
  await shoot('sample');
  await page.getByLabel('Sample rows').uncheck();
  await page.getByLabel('Profile functions').check();
  await page.getByLabel('Trace functions').check();
  await ui.write('SELECT order_total(2)');
  await ui.click('Analyze');
  await page.getByRole('slider', { name: 'Step' }).fill('6');
  await shoot('trace');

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
  await ui.click('Open row');
  await shoot('row');
  await ui.click('Close');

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
  for (const screen of ['Advice', 'Cluster', 'Work', 'Backups', 'Access']) {
    await ui.open(screen);
    await shoot(screen.toLowerCase());
  }

  await db.sql(`SELECT saga_skip(id, 'it was sent by hand') FROM pg_sagas WHERE state = 'stuck'`);
  await ui.open('Overview');
  const oldest = async (): Promise<unknown> =>
    (await (await fetch(`${cluster.console}/api/v1/history?seconds=300`)).json()).series.memory_bytes[0];
  // The charts are full after five minutes.
  await expect.poll(oldest, { timeout: 0 }).not.toBeNull();
  await shoot('overview');

  await ui.open('Advice');
  await ui.click('Review fix', ui.row('Missing indexes', 'page_views'));
  await ui.confirm('CREATE INDEX');
  await expect(ui.panel('Effect of new indexes')).toBeVisible();
  await shoot('effect');
  await ui.open('Statements');
  await page.getByRole('button', { name: /^SELECT path/ }).click();
  await expect(ui.panel('Statement')).toContainText('plan 2');
  await shoot('statements');

  for (const [name, theme] of Object.entries(MANUAL)) {
    await copyFile(info.outputPath(`${name}-${theme}-1440.png`), `../docs/images/console-${name}.png`);
  }
});
