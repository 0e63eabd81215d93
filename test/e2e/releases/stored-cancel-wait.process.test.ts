/** Reads an admin's cancellation of a wait, which released versions left in a shard's trail and in their audit log. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { until } from '../../../harness/patience.ts';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { useFolder } from '../../folder.ts';
import { HttpClient, lockPath } from '../http.ts';
import { releasesWith, unpack } from './stored/archives.ts';

const FILE = 'cancel-wait.tar.gz';
const NAME = 'order/42';
const REASON = 'deadlock with "orders" ü';

async function start(folder: string, log: string, program?: string) {
  const { key, id, hash } = makeKey();
  const keys = [{ id, hash, principal: 'oncall', rights: ['admin'] }];
  await writeFile(join(folder, 'keys.yaml'), JSON.stringify({ keys }));
  // No broker listens there, so the trail stays in the shard.
  const kafka = `127.0.0.1:${(await freePorts(1))[0]}`;
  const args = ['--workers', '1', '--keys', 'keys.yaml', '--audit', log, '--kafka', kafka];
  const server = await startHoldfast({ folder, args, apiKey: key, ...(program && { program }) });
  return { server, http: new HttpClient(server.url, key) };
}

async function historyAt(http: HttpClient): Promise<object[]> {
  const { events } = (await http.call('GET', `${lockPath(NAME)}/history`)).body;
  return events.filter(({ lock }: { lock?: string }) => lock === NAME);
}

/** Leaves data/, audit/, and the release's own history of the lock in events.json. */
async function make(program: string, folder: string): Promise<void> {
  const { server, http } = await start(folder, 'audit', program);
  try {
    await http.acquire(NAME, { owner: 'orders', ttlMs: 86_400_000 });
    const wait = http.acquire(NAME, { owner: 'stock', waitMs: 60_000 });
    await until(async () => (await http.get(NAME)).body.queueLength === 1);
    await http.call('POST', `${lockPath(NAME)}/cancel-wait`, { body: { owner: 'stock', reason: REASON } });
    expect((await wait).body.code).toBe('cancelled_by_admin');
    await writeFile(join(folder, 'events.json'), JSON.stringify(await historyAt(http)));
  } finally {
    await server.kill();
  }
}

describe.each(releasesWith(FILE))('a wait that was cancelled in %s', (release) => {
  const folder = useFolder();
  beforeAll(() => unpack({ release, file: FILE }, folder, make));

  it.each([
    ["from that release's log", 'audit'],
    ['from the trail, into a new log', 'new-audit'],
  ])('has the same events and hashes %s', async (_, log) => {
    const stored = JSON.parse(await readFile(join(folder, 'events.json'), 'utf8')) as object[];
    expect(stored[0]).toMatchObject({ event: 'withdrawn', owner: 'stock', by: 'oncall', why: REASON });
    const { server, http } = await start(folder, log);
    onTestFinished(() => server.kill());
    expect(await historyAt(http)).toEqual(stored);
    expect((await http.get(NAME)).body).toMatchObject({ holders: [{ owner: 'orders' }], queueLength: 0 });
  });
});
