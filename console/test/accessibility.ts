import { expect, type Page } from '@playwright/test';
import axe from 'axe-core';

export const PHONE = { width: 390, height: 780 };

/**
 * Only colors differ between the themes, so the dark one is checked for contrast alone. If `CONSOLE_PICTURES` names a directory, a
 * page with a `name` is saved there in both themes, also at a phone's width.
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
    if (name && pictures) await savePictures(page, `${pictures}/${name}-${colorScheme}`);
  }
}

async function savePictures(page: Page, path: string): Promise<void> {
  const size = page.viewportSize() ?? PHONE;
  await page.screenshot({ path: `${path}.png`, caret: 'initial' });
  await page.setViewportSize(PHONE);
  await page.screenshot({ path: `${path}-phone.png`, caret: 'initial' });
  await page.setViewportSize(size);
}
