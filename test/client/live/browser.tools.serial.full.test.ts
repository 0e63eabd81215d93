/** The client in a real browser, bundled as users would bundle it. */
import { writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { build } from 'esbuild';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type * as Client from '../../../src/client/index.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { openChromium } from '../../../harness/servers/programs/chromium.ts';
import {
  ROOT,
  startHoldfast,
  temporaryFolder,
  type HoldfastServer,
} from '../../../harness/servers/holdfast.ts';

const { id, hash, key } = makeKey();

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let pages: Server;
let server: HoldfastServer;
let browser: Browser | undefined;

beforeAll(async () => {
  browser = await openChromium();
  if (browser === undefined) return;
  pages = await servePage();
  const origin = originOf(pages);
  folder = await temporaryFolder();
  const keys = join(folder.path, 'keys.yaml');
  await writeFile(keys, JSON.stringify({ keys: [{ id, hash, principal: 'page', rights: ['admin'] }] }));
  const args = ['--allow-origin', origin, '--keys', keys];
  server = await startHoldfast({ folder: folder.path, args, apiKey: key });
});

afterAll(async () => {
  await browser?.close();
  await server?.kill();
  pages?.close();
  await folder?.remove();
});

/** An empty page whose script leaves the client in `window.client`. */
async function servePage(): Promise<Server> {
  const { outputFiles } = await build({
    stdin: {
      contents: "export * from './index.ts'; export { http } from './http-link.ts';",
      resolveDir: join(ROOT, 'src/client'),
    },
    // The same substitution that package.json gives bundlers for the built file.
    external: ['./node-socket.ts', './node-http.ts'],
    bundle: true,
    format: 'iife',
    globalName: 'client',
    platform: 'browser',
    write: false,
  });
  const page = createServer((request, response) => {
    const isScript = request.url === '/client.js';
    response.setHeader('content-type', isScript ? 'text/javascript' : 'text/html');
    response.end(isScript ? outputFiles[0].text : '<!doctype html><script src="/client.js"></script>');
  });
  await new Promise<void>((resolve) => page.listen(0, '127.0.0.1', resolve));
  return page;
}

function originOf(page: Server): string {
  return `http://127.0.0.1:${(page.address() as AddressInfo).port}`;
}

declare const client: typeof Client & { http: Client.OpenTransport };

test.for(['websocket', 'http'] as const)(
  'a page takes, waits for, watches and releases locks by %s',
  async (transport, { skip }) => {
    if (browser === undefined) return skip('no browser');
    const page = await browser.newPage();
    await page.goto(originOf(pages));
    const seen = await page.evaluate(
      async ([url, apiKey, transport]) => {
        const holdfast = new client.Holdfast({
          url,
          apiKey,
          owner: 'a page',
          transport: transport === 'http' ? client.http : undefined,
        });
        const lock = await holdfast.acquire('browser', { ttlMs: 6_000 });
        const rejection = await holdfast
          .acquire('browser')
          .catch((error: Client.HoldfastError) => error.code);
        const waiting = holdfast.acquire('browser', { waitMs: 60_000 });
        await new Promise((resolve) => setTimeout(resolve, 6_300));
        lock.assertHeld();
        await lock.release();
        const next = await waiting;
        const states: boolean[] = [];
        for await (const { held } of holdfast.watch('browser')) {
          if (states.push(held) === 2) break;
          await next.release();
        }
        await holdfast.close();
        return { rejection, states, rises: next.fencingToken > lock.fencingToken };
      },
      [server.url, key, transport] as const,
    );
    expect(seen).toEqual({ rejection: 'lock_held', states: [true, false], rises: true });
    await page.close();
  },
);

test('a page with a wrong key gets no lock', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const page = await browser.newPage();
  await page.goto(originOf(pages));
  const code = await page.evaluate(
    async ([url, apiKey]) => {
      const holdfast = new client.Holdfast({ url, apiKey, timeoutMs: 1_000 });
      const rejection = await holdfast.acquire('wrong').catch((error: Client.HoldfastError) => error.code);
      await holdfast.close();
      return rejection;
    },
    [server.url, makeKey().key] as const,
  );
  expect(code).toBe('unavailable');
  await page.close();
});
