// Two users edit, paste, delete, sort, filter, reload and change the columns of one table. `CONSOLE_SEED` repeats a run.
//
// The model is what each user has staged, together with the stored values that were on display at that moment. A save must succeed
// exactly if those values are still stored, and must change nothing else.

import type { Database } from './cluster.ts';
import { Console, expect, test } from './fixtures.ts';

const STEPS = 120;
const SEED = Number(process.env.CONSOLE_SEED ?? Date.now() % 1e6);

/** The values of a row by column. A column keeps the first word of its name when it is renamed. */
type Row = Record<string, string | null>;
type Rows = Record<string, Row>;

interface Staged {
  seen: Row;
  /** A delete has none. */
  changes?: Row;
}

interface User {
  ui: Console;
  /** The rows on display without the staged edits, in their order. */
  shown: Row[];
  staged: Map<string, Staged>;
}

let state = SEED;
let counter = 0;

function random(below: number): number {
  state = (state * 48271 + 1) % 2147483647;
  return Math.floor((state / 2147483647) * below * 1000) % below;
}

async function stored(db: Database): Promise<Rows> {
  const rows: Row[] = JSON.parse(await db.sql(`SELECT coalesce(json_agg(t), '[]') FROM t`));
  const byFirstWord = (row: Row): Row =>
    Object.fromEntries(
      Object.entries(row).map(([name, value]) => [name.split('_')[0], value === null ? null : String(value)]),
    );
  return Object.fromEntries(rows.map((row) => [row.id, byFirstWord(row)]));
}

/** Opens the table in an order or with a filter, and waits until the grid has the stored rows with the staged edits. */
async function load(user: User, db: Database): Promise<void> {
  const [descending, least] = [random(2) === 1, random(3)];
  const search = new URLSearchParams({ sort: 'id', desc: descending ? '1' : '', filter: `[["id",">=","${least}"]]` });
  await user.ui.page.evaluate((hash) => (location.hash = hash), `#/data?${search}`);
  await user.ui.page.getByRole('button', { name: /^(Reload|Retry)$/ }).click();
  user.shown = Object.values(await stored(db)).filter(({ id }) => Number(id) >= least);
  if (descending) user.shown.reverse();
  const cells = user.shown.flatMap((row) =>
    Object.keys(row).map((name) => user.staged.get(row.id ?? '')?.changes?.[name] ?? row[name] ?? 'NULL'),
  );
  await expect(user.ui.cells).toHaveText(cells);
}

function stage({ shown, staged }: User, at: number, name: string, value: string): void {
  const [row, id] = [shown[at], shown[at].id ?? ''];
  const earlier = staged.get(id)?.changes && staged.get(id);
  staged.set(id, { seen: { [name]: row[name], ...earlier?.seen }, changes: { ...earlier?.changes, [name]: value } });
}

async function edit(user: User, isPasted: boolean): Promise<void> {
  const names = Object.keys(user.shown[0]);
  const [at, column] = [random(user.shown.length - 1), 1 + random(names.length - 1)];
  const values = Array.from({ length: isPasted ? 2 : 1 }, () => `v${++counter}`);
  if (isPasted) {
    await user.ui.cell(at, column).click();
    await user.ui.paste(values.join('\n'));
  } else await user.ui.edit(at, column, values[0]);
  await expect(user.ui.cell(at, column)).toHaveText(values[0]);
  values.forEach((value, offset) => stage(user, at + offset, names[column], value));
}

async function remove({ ui, shown, staged }: User): Promise<void> {
  const at = random(shown.length);
  const id = shown[at].id ?? '';
  await ui.cell(at, 0).click();
  await ui.click('Delete row');
  staged.set(id, { seen: { ...shown[at], ...staged.get(id)?.seen } });
}

/** The columns of a staged edit that no longer have the values that the user saw. */
function outdated({ seen, changes }: Staged, row: Row): string[] {
  return Object.keys(changes ?? row).filter((name) => row[name] !== (seen[name] ?? null));
}

/** Returns whether there was a conflict. The user then gives way, and saves the rest. */
async function save({ ui, staged }: User, db: Database): Promise<boolean> {
  const rows = await stored(db);
  const conflicts = [...staged].filter(([id, edit]) => !rows[id] || outdated(edit, rows[id]).length);
  await ui.page.getByRole('button', { name: /^Review/ }).click();
  await expect(ui.dialog.locator('pre')).toContainText(/WHERE|Nothing is left/);
  const listed = ui.panel('Conflicts').getByRole('paragraph');
  await expect(listed).toHaveCount(conflicts.length);
  if (conflicts.length && (await ui.dialog.getByText(/UPDATE|DELETE/).count())) {
    await ui.refused('Nothing was saved');
    expect(await stored(db)).toEqual(rows);
  }
  while (await listed.count()) await ui.click('Keep theirs', listed.first());
  for (const [id, edit] of staged) {
    if (!rows[id]) continue;
    const lost = outdated(edit, rows[id]);
    if (edit.changes)
      Object.assign(
        rows[id],
        Object.fromEntries(Object.entries(edit.changes).filter(([name]) => !lost.includes(name))),
      );
    else if (!lost.length) Reflect.deleteProperty(rows, id);
  }
  if (await ui.dialog.getByText(/UPDATE|DELETE/).count()) await ui.confirm('WHERE');
  else await ui.click('Cancel');
  staged.clear();
  expect(await stored(db)).toEqual(rows);
  return conflicts.length > 0;
}

async function changeColumns({ ui }: User, db: Database): Promise<void> {
  const names = (
    await db.sql(`SELECT attname FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 1 AND NOT attisdropped`)
  ).split('\n');
  const name = names[random(names.length)];
  const change = [
    `RENAME ${name} TO ${name.split('_')[0]}_${++counter}`,
    names.length < 3 ? `ADD c${counter} text${random(2) ? ` DEFAULT 'd'` : ''}` : `DROP ${name}`,
  ][random(2)];
  await ui.open('Query');
  await ui.run(`ALTER TABLE t ${change}`);
  await expect(ui.page.getByRole('button', { name: 'Run all' })).toBeEnabled();
  await expect(ui.page.locator('p.empty')).toHaveText('ALTER TABLE');
}

test('no saved value is lost without a conflict', async ({ ui, db, cluster, browser }) => {
  test.setTimeout(900_000);
  console.log(`CONSOLE_SEED=${SEED}`);
  await db.sql('CREATE TABLE t (id serial PRIMARY KEY, a text, b text)');
  const second = new Console(await browser.newPage(), cluster, db.name);
  const users: User[] = [ui, second].map((ui) => ({ ui, shown: [], staged: new Map() }));
  const outcomes = new Set<boolean>();
  const refill = (): Promise<string> =>
    db.sql('INSERT INTO t (id) SELECT nextval($$t_id_seq$$) FROM generate_series(1, 4 - (SELECT count(*) FROM t))');
  await refill();
  for (const user of users) {
    await user.ui.logIn();
    await load(user, db);
  }
  for (let step = 0; step < STEPS; step++) {
    const [user, choice] = [users[random(2)], random(20)];
    if (choice < 9) await edit(user, choice < 4);
    else if (choice < 11) await remove(user);
    else {
      if (choice < 13) await changeColumns(user, db);
      else if (choice < 17 && user.staged.size) outcomes.add(await save(user, db));
      await refill();
      await load(user, db);
    }
  }
  await second.page.close();
  expect(outcomes.size).toBeGreaterThan(0);
});
