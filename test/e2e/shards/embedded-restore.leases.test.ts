/** Follows "Restoring a backup" in docs/operating/backups.md, with a plain copy of the data folder. */
import { execFile } from 'node:child_process';
import { cp, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import {
  type HoldfastServer,
  ROOT,
  spawnHoldfast,
  startHoldfast,
  temporaryFolder,
} from '../../../harness/servers/holdfast.ts';

const NAMES = Array.from({ length: 16 }, (_, i) => `job-${i}`);

/** Acquires some locks. Returns their fencing tokens, or undefined for a failure. */
async function acquireAll({ url }: HoldfastServer): Promise<(number | undefined)[]> {
  const body = JSON.stringify({ ops: NAMES.map((name) => ({ op: 'acquire', name, ttlMs: 60_000 })) });
  const response = await fetch(`${url}/v1/batch`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  });
  const { results } = (await response.json()) as { results: { fencingToken?: number }[] };
  return results.map(({ fencingToken }) => fencingToken);
}

it('a damaged folder stops the start, and its restored backup grants higher fencing tokens', async () => {
  const folder = await temporaryFolder();
  const options = { folder: folder.path, args: ['--workers', '1'] };
  const [data, backup] = [join(folder.path, 'data'), join(folder.path, 'backup')];
  let server = await startHoldfast(options);
  onTestFinished(async () => {
    await server.kill();
    await folder.remove();
  });
  await server.kill();
  await cp(data, backup, { recursive: true });
  server = await startHoldfast(options);
  const before = await acquireAll(server);
  await server.kill();

  await truncate(join(data, 's0', 'data.mdb'), 8_192);
  server = await spawnHoldfast(options);
  expect(await server.ended).toEqual({ code: 78, signal: null });
  expect(server.output).toMatch(/^holdfast: \S+s0.data\.mdb is damaged: .*backup.*\n$/);

  await rm(data, { recursive: true });
  await cp(backup, data, { recursive: true });
  server = await startHoldfast(options);
  const command = ['shards', 'restored', 's0', '--unnoticed', '--accept-two-holders', '--url', server.url];
  await promisify(execFile)(process.execPath, [join(ROOT, 'dist/cli/main.js'), ...command]);
  await server.serving();
  const after = await acquireAll(server);
  for (const [i, token] of after.entries()) expect(token).toBeGreaterThan(before[i]!);
});
