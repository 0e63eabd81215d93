/** Finds a browser for tests: the one in `HOLDFAST_CHROMIUM`, an installed one, or the system package. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { chromium, type Browser } from 'playwright-core';
import { command, works } from '../../../src/cli/dev/programs/provide.ts';

const NAMES = ['chromium', 'chromium-browser', 'google-chrome'];

/** Starts it. undefined: there is none, so that tests with it are left out, loudly. In CI that is an error. */
export async function openChromium(): Promise<Browser | undefined> {
  let name: string;
  try {
    name = await provideChromium();
  } catch (error) {
    if (process.env['CI'] === 'true') throw error;
    process.stderr.write(`\n!! NO BROWSER: its tests are SKIPPED. ${(error as Error).message}\n\n`);
    return undefined;
  }
  // Chromium has no sandbox for root.
  return chromium.launch({ executablePath: pathOf(name), chromiumSandbox: process.getuid?.() !== 0 });
}

/** Playwright wants a path where others are content with a name. */
function pathOf(name: string): string {
  const folders = (process.env['PATH'] ?? '').split(delimiter);
  return [name, ...folders.map((one) => join(one, name))].find((path) => existsSync(path)) ?? name;
}

/** Returns the path of the browser. Throws an Error that lists what was tried. */
async function provideChromium(): Promise<string> {
  const named = process.env['HOLDFAST_CHROMIUM'];
  const installed = await firstThatWorks(named ? [named] : NAMES);
  if (installed !== undefined) return installed;
  if (named) throw new Error(`HOLDFAST_CHROMIUM names ${named}, which can't be run`);
  if (process.getuid?.() !== 0) throw new Error('no chromium is installed, and only root can install it');
  process.stderr.write('installing the package chromium\n');
  const failed =
    (await command('apt-get', ['update'])) ??
    (await command('apt-get', ['install', '-y', '--no-install-recommends', 'chromium']));
  const found = await firstThatWorks(NAMES);
  if (found === undefined)
    throw new Error(`no chromium could be installed: ${failed ?? 'it does not start'}`);
  return found;
}

async function firstThatWorks(names: readonly string[]): Promise<string | undefined> {
  for (const name of names) if (await works(name, ['--version'])) return name;
  return undefined;
}
