/** Adopts the handles that the clients of released versions made, on the data that their servers left. */
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../../src/client/index.ts';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { Relay } from '../../client/live/relay.ts';
import { useFolder } from '../../folder.ts';
import { releasesWith, unpack } from './stored/archives.ts';

const FILE = 'handles.tar.gz';
const LONG_MS = 3_600_000;
const PENDING_MS = 600_000;

const root = useFolder();

async function make(program: string, folder: string): Promise<void> {
  const released: typeof current = await import(pathToFileURL(join(program, 'dist/client/index.js')).href);
  const server = await startHoldfast({ folder, program, args: ['--workers', '1'] });
  const relay = await Relay.start(server.port);
  const client = new released.Holdfast({ url: relay.url });
  try {
    const plain = await client.acquire('plain', { ttlMs: LONG_MS });
    const pending = await client.acquire('pending', { ttlMs: LONG_MS });
    // This renewal gets no response, so it could still arrive at any time and shorten the TTL.
    relay.isCut = true;
    client.renew('pending', pending.lockToken, { ttlMs: PENDING_MS }).catch(() => undefined);
    await writeFile(join(folder, 'handles.json'), JSON.stringify([plain.detach(), pending.detach()]));
  } finally {
    await client.close({ graceMs: 0 });
    relay.stop();
    await server.stop();
  }
  await rm(join(folder, 'data', 'audit'), { recursive: true, force: true });
}

it.each(releasesWith(FILE))('adopts the handles of %s', async (release) => {
  const folder = join(root, release);
  await unpack({ release, file: FILE }, folder, make);
  const handles = JSON.parse(await readFile(join(folder, 'handles.json'), 'utf8')) as current.LockHandle[];
  const server = await startHoldfast({ folder, args: ['--workers', '1'] });
  const client = new current.Holdfast({ url: server.url });
  onTestFinished(() => client.close({ releaseLocks: true }).finally(() => server.kill()));

  const [plain, pending] = await Promise.all(handles.map((handle) => client.adopt(handle)));
  expect([plain.fencingToken, pending.fencingToken]).toEqual(handles.map((one) => one.fencingToken));
  expect(pending.detach().lockToken).not.toBe(handles[1].lockToken);
  await plain.release();
  expect(await client.get('plain')).toMatchObject({ held: false });
});
