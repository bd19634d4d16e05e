// A session is cut at each request of a dry run and of a staged edit. What the page says is what has happened.

import type { Page } from '@playwright/test';
import type { Database } from './cluster.ts';
import { expect, test } from './fixtures.ts';

const CUTS = ['request lost', 'response lost', 'session ended'] as const;
const REQUESTS = /\/api\/v1\/sessions(\/[^/]+\/run)?$/;

/**
 * Repeats `attempt` with each kind of cut at its first request, at its second, and so on, until one runs undisturbed.
 * The console's own queries do not count. Returns the first words of the requests that were cut.
 */
async function cutEachRequest(page: Page, db: Database, attempt: (name: string) => Promise<void>): Promise<string[]> {
  const pids = new Map<string, number>();
  const words: string[] = [];
  let next = { cut: '', remaining: -1 };
  await page.route(REQUESTS, async (route) => {
    const [url, { sql }] = [route.request().url(), route.request().postDataJSON()];
    if (!sql) {
      const response = await route.fetch();
      const { id, pid } = await response.json();
      pids.set(`${url}/${id}/run`, pid);
      return route.fulfill({ response });
    }
    if (!pids.has(url) || sql.includes('/* console */') || next.remaining-- !== 0) return route.continue();
    if (next.cut === 'response lost') await route.fetch();
    if (next.cut !== 'session ended') return route.abort();
    words.push(sql.split(' ')[0]);
    expect(await db.sql(`SELECT pg_terminate_backend(${pids.get(url)}, 60000)`)).toBe('t');
    await route.continue();
  });
  for (let at = 0; next.remaining < 0; at++) {
    for (const cut of CUTS) {
      next = { cut, remaining: at };
      await attempt(`${cut} at request ${at}`);
      if (next.remaining >= 0) break;
    }
  }
  await page.unrouteAll({ behavior: 'wait' });
  return words;
}

test('a dry run that is cut commits nothing, and says if it has stopped early', async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1), (2)');
  await ui.logIn();
  await ui.open('Query');
  await ui.write('DELETE FROM items; DROP TABLE items');
  const notes: string[] = [];
  const attempt = async (name: string): Promise<void> => {
    await ui.click('Dry run');
    const note = await page.getByText(/^\s*Dry run:/).innerText();
    notes.push(note.split('.')[0]);
    await expect(page.getByRole('alert'), name).toHaveCount(note.includes('stopped') ? 1 : 0);
    expect(await db.sql('SELECT count(*) FROM items'), name).toBe('2');
  };
  await page.route('**/sessions', (route) => route.abort(), { times: 1 });
  await attempt('no session');
  expect(await cutEachRequest(page, db, attempt)).toEqual([
    'BEGIN',
    'SELECT',
    'DELETE',
    'DROP',
    'SET',
    'SELECT',
    'ROLLBACK',
  ]);
  expect(notes).toEqual([
    ...Array(1 + 6 * CUTS.length).fill('Dry run: it stopped early, and nothing was committed'),
    ...Array(CUTS.length + 1).fill('Dry run: all changes were rolled back'),
  ]);
});

test('a staged edit that is cut is saved once, or reported as not saved', async ({ ui, db, page }) => {
  await db.sql('CREATE TABLE items (id serial PRIMARY KEY)');
  await ui.logIn();
  await ui.open('Data');
  const dialog = page.getByRole('dialog');
  const stage = async (): Promise<void> => {
    for (const button of ['Add row', 'Stage', 'Review 1 change']) await ui.click(button);
  };
  const saved: string[] = [];
  const attempt = async (name: string): Promise<void> => {
    await ui.click('Run');
    await expect(dialog.getByText('Running…')).toBeHidden();
    if (await dialog.isVisible()) await expect(dialog.getByRole('alert'), name).toContainText('Nothing was saved');
    else {
      saved.push(name);
      await stage();
    }
    expect(await db.sql('SELECT count(*) FROM items'), name).toBe(String(saved.length));
  };
  await expect(page.getByText('No rows')).toBeVisible();
  await stage();
  await page.route('**/sessions', (route) => route.abort(), { times: 1 });
  await attempt('no session');
  expect(await cutEachRequest(page, db, attempt)).toEqual(['BEGIN', 'INSERT', 'SELECT', 'COMMIT']);
  expect(saved).toEqual(['response lost at request 3', 'request lost at request 4']);

  // The response to COMMIT is lost, and so is the answer to the question about it.
  await page.route('**/run', async (route) => {
    if (!/COMMIT|pg_commit_resolve/.test(route.request().postDataJSON().sql)) return route.continue();
    await route.fetch();
    await route.abort();
  });
  await ui.click('Run');
  await expect(dialog).toContainText('not known yet');
  await page.unrouteAll({ behavior: 'wait' });
  for (const button of ['Cancel', 'Review 1 change', 'Check again']) await ui.click(button);
  await expect(dialog).toBeHidden();
  await expect(ui.cells).toHaveCount(3);

  await ui.open('Query');
  await page.route('**/run', (route) =>
    route.request().postData()?.includes('TRUNCATE') ? route.abort() : route.continue(),
  );
  await ui.run('TRUNCATE items');
  await expect(page.getByRole('alert')).toContainText('may have been committed');
});
