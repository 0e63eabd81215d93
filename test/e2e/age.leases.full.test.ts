/** What the simulation of age can't see: a real server's files, its metric series, and an embedded shard's keys. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { type HoldfastServer, ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { BinarySocket } from '../../harness/sockets.ts';

async function trickle({ wsUrl }: HoldfastServer, ops: number): Promise<void> {
  const socket = await BinarySocket.open(wsUrl);
  for (let done = 0; done < ops; done += 2) {
    const token = randomBytes(16);
    const name = `job/${token.toString('hex')}`;
    expect((await socket.ask({ op: 'acquire', name, token })).status).toBe(201);
    expect((await socket.ask({ op: 'release', name, token })).status).toBe(204);
  }
  socket.close();
}

async function seriesOf({ url }: HoldfastServer): Promise<string[]> {
  const text = await (await fetch(`${url}/metrics`)).text();
  return text.match(/^holdfast_\w+(\{.*\})?/gm)!;
}

/** Leaves out the temporary file of a position that is being replaced. */
async function filesIn(folder: string): Promise<string[]> {
  return (await readdir(folder, { recursive: true })).filter((name) => !/\.json\.[\d-]+$/.test(name)).sort();
}

test('files, metric series and journal entries do not grow with ops, names or restarts', async () => {
  const { path: folder, remove } = await temporaryFolder();
  const shards = ['--shards', join(folder, 'shards.yaml')];
  await writeFile(shards[1], 'shards: [{ name: s0, engine: embedded }]');
  const start = () =>
    startHoldfast({ folder, args: [...shards, '--workers', '1', '--audit', join(folder, 'audit')] });
  let server = await start();
  onTestFinished(() => server.kill().then(remove));
  await trickle(server, 100);
  await server.stop();
  const files = await filesIn(folder);
  for (const end of ['kill', 'stop', 'kill'] as const) {
    server = await start();
    await trickle(server, 100);
    await server[end]();
  }
  server = await start();
  await trickle(server, LIMITS.journalEntriesMax / 2);
  const series = await seriesOf(server);
  await trickle(server, LIMITS.journalEntriesMax);
  expect(await seriesOf(server)).toEqual(series);
  await server.stop();
  expect(await filesIn(folder)).toEqual(files);
  const dump = [
    join(ROOT, 'dist/cli/main.js'),
    'journal',
    'dump',
    '--json',
    ...shards,
    '--data',
    join(folder, 'data'),
  ];
  const entries = execFileSync(process.execPath, dump, { encoding: 'utf8', maxBuffer: Infinity }).match(
    /holdfast\/journal\//g,
  )!;
  expect(entries.length).toBeLessThan(1.1 * LIMITS.journalEntriesMax);
});
