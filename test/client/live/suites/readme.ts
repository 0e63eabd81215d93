/** Runs the example that the README asks users to save and run. */
import { execFile } from 'node:child_process';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { useServer } from '../server.ts';

const live = useServer();

test("the README's example of the client runs, and ends by itself", async () => {
  const readme = await readFile(join(ROOT, 'README.md'), 'utf8');
  const [, code] = /```js\n(import \{ Holdfast \}.*?)```/s.exec(readme)!;
  // Saved below package.json, as users would, so that the package can import itself by name.
  const folder = join(ROOT, 'build', `readme-${process.pid}`);
  await mkdir(folder, { recursive: true });
  try {
    const path = join(folder, 'example.mjs');
    await writeFile(path, code.replace('http://127.0.0.1:7420', live.server.url));
    const { stdout } = await promisify(execFile)(process.execPath, [path], { timeout: 30_000 });
    // Other tests use this server too, and their locks may share the slot that counts the tokens.
    expect(stdout).toMatch(/^order-3 is ours, fencing token [1-9]\d*\n$/);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
});
