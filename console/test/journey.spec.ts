// From an empty database to a restored table, without typing a statement. psql only checks the outcomes.

import writeExcelFile from 'write-excel-file/universal';
import { identifier, literal } from '../src/sql/quote.ts';
import { expect, HOSTILE, test } from './fixtures.ts';

for (const [title, suffix] of [
  ['plain', ''],
  ['hostile', `${HOSTILE}\\$$`],
]) {
  test(`import, relate, edit, restrict, chart, back up and restore, with ${title} names`, async ({
    ui,
    db,
    page,
  }, info) => {
    const [shops, sales, shop, seller, amount, ann] = ['shops', 'sales', 'shop', 'seller', 'amount', 'ann'].map(
      (it) => it + suffix,
    );
    const stored = (): Promise<string> => db.sql(`TABLE ${identifier(sales)} ORDER BY id`);
    const inspect = async (name: string): Promise<void> => (suffix ? ui.inspect(name) : undefined);
    const day = (date: number): { value: Date; format: string } => ({
      value: new Date(Date.UTC(2025, 2, date)),
      format: 'dd.mm.yyyy',
    });
    await ui.logIn();

    await test.step('import a CSV file and a spreadsheet', async () => {
      const workbook = await writeExcelFile([
        ['Sales in March'],
        [],
        ['id', shop, seller, 'day', amount, 'cost'],
        [1, 1, ann, day(1), 12.5, 7],
        [2, 1, 'bob', day(2), 20, 11],
        [3, 2, ann, day(3), 31.25, 19],
      ]).toBlob();
      for (const [file, content, table, rows] of [
        ['a.csv', Buffer.from('\ufeffid;city\r\n1;Köln\r\n2;Porto\r\n'), shops, 2],
        [`March${suffix}.xlsx`, Buffer.from(await workbook.arrayBuffer()), sales, 3],
      ] as const) {
        await ui.drop(file, content);
        await ui.fill({ Table: table, 'Keep the spelling of names': true, 'id is in the key': true });
        await expect(ui.dialog).toContainText('PRIMARY KEY');
        if (table === sales) await inspect('import');
        await ui.click(`Import ${rows} rows`);
        await ui.follow('Open table');
      }
      expect(await stored()).toBe(
        `1|1|${ann}|2025-03-01|12.5|7\n2|1|bob|2025-03-02|20|11\n3|2|${ann}|2025-03-03|31.25|19`,
      );
      await expect(ui.cell(2, 2)).toHaveText(ann);
    });

    await test.step('add a foreign key', async () => {
      await ui.follow('Structure');
      await ui.click('New constraint');
      await ui.fill({ [shop]: true, 'Referenced table': [shops] });
      await expect(ui.dialog).toContainText('Blocks writers');
      await inspect('foreign-key');
      await ui.confirm('FOREIGN KEY');
    });

    await test.step('edit cells', async () => {
      await ui.follow('Rows');
      await ui.cell(0, 4).click();
      await page.keyboard.type('14.75\n');
      await ui.cell(0, 1).dblclick();
      await ui.click('2 Porto');
      await inspect('cell');
      await page.keyboard.press('Enter');
      await ui.click('Review 1 change');
      await ui.confirm('UPDATE');
      expect(await stored()).toContain(`1|2|${ann}|2025-03-01|14.75|7\n`);
    });

    await test.step('make a role with column privileges and a policy', async () => {
      await ui.open('Access');
      await ui.click('New role');
      await ui.fill({ Name: ann });
      await inspect('role');
      await ui.confirm('CREATE ROLE');
      const row = ui.row(`Table privileges of ${ann}`, 'sales');
      await ui.click('Grants', row);
      await ui.fill(Object.fromEntries(['id', seller, amount].map((column) => [`SELECT on ${column}`, true])));
      await inspect('grants');
      await ui.confirm('GRANT SELECT (');
      await ui.follow('Policies', row);
      await ui.click('New policy');
      await ui.fill({ Name: `own${suffix}`, [ann]: true, Template: [`${seller} is the role's name`] });
      await inspect('policy');
      await ui.confirm('ENABLE ROW LEVEL SECURITY');
      await expect(ui.row('Policies', ann)).toContainText('permissive');
      await inspect('structure');
    });

    await test.step('view the table as that role, and chart it', async () => {
      await ui.follow('Rows');
      await page.getByLabel('View as').selectOption(ann);
      await expect(ui.cells).toHaveText(['1', ann, '14.75', '3', ann, '31.25']);
      await inspect('view-as');
      await ui.click('Leave');
      await ui.click('Chart');
      await page.getByRole('checkbox', { name: amount }).check();
      await expect(page.locator('figcaption span')).toHaveText(['cost', amount]);
      await page.getByRole('img', { name: 'Line chart' }).hover({ position: { x: 950, y: 20 } });
      await expect(page.getByRole('tooltip')).toHaveText(`2025-03-03 ${amount} 31.25`);
      await inspect('chart');
    });

    await test.step('back up, drop and restore', async () => {
      const before = await stored();
      await ui.open('Backups');
      await ui.click('Back up now');
      await ui.fill({ Location: info.outputPath(suffix ? `it's "here"` : 'backups'), 'Only this database': true });
      await ui.confirm('BACKUP DATABASE');
      await ui.open('Schema', 'Tables');
      await ui.click('Drop', ui.row('Tables', sales));
      await page.getByLabel('to confirm').fill(sales);
      await ui.confirm('DROP TABLE');
      expect(await db.sql(`SELECT to_regclass(${literal(identifier(sales))})`)).toBe('');

      await ui.open('Backups');
      const loss = ui.row('Dropped and truncated tables', 'sales');
      await expect(loss).toBeVisible();
      await inspect('backups');
      await ui.click('Restore', loss);
      await inspect('restore');
      await ui.confirm('RESTORE TABLE');
      await expect(ui.panel('Notices')).toContainText('restoring');
      expect(await stored()).toBe(before);
      expect(await db.sql(`SET ROLE ${identifier(ann)}; SELECT id FROM ${identifier(sales)} ORDER BY 1`)).toBe('1\n3');
      expect(await db.sql(`SELECT count(*) FROM pg_constraint WHERE contype = 'f' AND convalidated`)).toBe('1');
    });
  });
}
