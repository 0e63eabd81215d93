/** A browser for tests. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { chromium, type Browser } from 'playwright-core';
import { provideTool } from './table.ts';

/** Starts Chromium. If there is none, prints a warning and returns undefined; in CI it throws instead. */
export async function openChromium(): Promise<Browser | undefined> {
  let name: string;
  try {
    name = (await provideTool('chromium')).path;
  } catch (error) {
    if (process.env['CI'] === 'true') throw error;
    process.stderr.write(`\n!! NO BROWSER: its tests are SKIPPED. ${(error as Error).message}\n\n`);
    return undefined;
  }
  // Chromium's sandbox does not work as root.
  return chromium.launch({ executablePath: pathOf(name), chromiumSandbox: process.getuid?.() !== 0 });
}

/** Playwright does not search PATH. */
function pathOf(name: string): string {
  const folders = (process.env['PATH'] ?? '').split(delimiter);
  return [name, ...folders.map((one) => join(one, name))].find((path) => existsSync(path)) ?? name;
}
