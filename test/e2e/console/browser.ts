/** Opens the console in a browser, and checks a page as users of a phone, a keyboard or a screen reader meet it. */
import axe, { type AxeResults } from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';

const PHONE = { width: 360, height: 740 };
const TABS_MAX = 100;

/** The test fails if the page opens a dialog of the browser, throws, or sends a request to another server. */
export async function openConsole(browser: Browser, url: string, hash: string): Promise<Page> {
  const page = await browser.newPage();
  const surprises: string[] = [];
  onTestFinished(async () => {
    await page.close();
    expect(surprises).toEqual([]);
  });
  page.on('dialog', (dialog) => void surprises.push(`a dialog: ${dialog.message()}`));
  page.on('pageerror', (error) => void surprises.push(String(error)));
  page.on('console', (message) => {
    if (message.text().includes('Content Security Policy')) surprises.push(message.text());
  });
  page.on('request', (request) => {
    if (!request.url().startsWith(url)) surprises.push(`a request to ${request.url()}`);
  });
  await page.goto(`${url}/console${hash}`);
  return page;
}

export async function signIn(page: Page, { key }: { key: string }): Promise<void> {
  await page.getByLabel('API key or access token').fill(key);
  await page.keyboard.press('Enter');
}

/** Moves to a link or button with the Tab key, and presses Enter. */
export async function pressByKeyboard(control: Locator): Promise<void> {
  const { keyboard } = control.page();
  for (let tabs = 0; !(await control.evaluate((element) => element.matches(':focus'))); tabs++) {
    expect(tabs, `the keyboard reaches ${String(control)}`).toBeLessThan(TABS_MAX);
    await keyboard.press('Tab');
  }
  await keyboard.press('Enter');
}

/** Runs in the page. Lists the controls that are cut off, and the ordinary words and fencing tokens that span two lines. */
const PHONE_FAULTS = `(() => {
  const found = [...document.querySelectorAll('button, input, select, td a, th a')]
    .filter((control) => control.getBoundingClientRect().right > innerWidth)
    .map((control) => 'cut off: ' + control.textContent);
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const range = document.createRange();
  while (texts.nextNode()) {
    for (const word of texts.currentNode.data.matchAll(/\\b([a-z]{2,20}|\\d{16})\\b/gi)) {
      range.setStart(texts.currentNode, word.index);
      range.setEnd(texts.currentNode, word.index + word[0].length);
      const lines = new Set([...range.getClientRects()].map(({ top }) => top));
      if (lines.size > 1) found.push('broken: ' + word[0]);
    }
  }
  return found;
})()`;

/** Returns accessibility violations in both colour schemes, and any overflow on a phone screen. */
export async function barriersOn(page: Page): Promise<string[]> {
  await page.evaluate(axe.source);
  const found: string[] = [];
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate<AxeResults>('axe.run({ resultTypes: ["violations"] })');
    for (const { id, nodes } of violations) found.push(`${colorScheme} ${id}: ${nodes[0].html}`);
  }
  const size = page.viewportSize()!;
  await page.emulateMedia({ colorScheme: 'light' });
  await page.setViewportSize(PHONE);
  // The charts adapt to the new width within two frames.
  await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))');
  found.push(...(await page.evaluate<string[]>(PHONE_FAULTS)));
  const width = await page.evaluate<number>('document.documentElement.scrollWidth');
  if (width > PHONE.width) found.push(`it is ${width} pixels wide on a phone`);
  await page.setViewportSize(size);
  return found;
}
