import { expect, type Page } from '@playwright/test';
import axe from 'axe-core';

/**
 * Only colors differ between the themes, so the dark one is checked for contrast alone. If `CONSOLE_PICTURES` names a directory, a
 * page with a `name` is saved there in both themes.
 */
export async function expectAccessible(page: Page, name?: string): Promise<void> {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(`(() => { ${axe.source} })(), 0`);
  const pictures = process.env.CONSOLE_PICTURES;
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    const options: axe.RunOptions = {
      preload: false,
      resultTypes: ['violations'],
      ...(colorScheme === 'dark' && { runOnly: ['color-contrast'] }),
    };
    const violations = await page.evaluate(async (options) => {
      const scope = document.querySelector('dialog') ?? document;
      const { violations } = await (window as unknown as { axe: typeof axe }).axe.run(scope, options);
      return violations.flatMap(({ id, nodes }) =>
        nodes.slice(0, 3).map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`),
      );
    }, options);
    expect.soft(violations, `${name ?? page.url()}, ${colorScheme}`).toEqual([]);
    if (name && pictures) await page.screenshot({ path: `${pictures}/${name}-${colorScheme}.png`, caret: 'initial' });
  }
}
