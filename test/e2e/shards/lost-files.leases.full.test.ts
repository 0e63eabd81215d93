/** Someone deletes or replaces files under a running server. No lock may get a second holder. */
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { until } from '../../../harness/patience.ts';
import {
  type HoldfastServer,
  spawnHoldfast,
  startHoldfast,
  temporaryFolder,
} from '../../../harness/servers/holdfast.ts';
import { tryFlock } from '../../../src/storage/embedded/flock.ts';
import { holdfast } from '../../cli/command.ts';
import { acquireAll, statusesOf } from '../../cli/maintenance/locks.ts';

let folder: string;
let server: HoldfastServer;

const at = (...names: string[]): string => join(folder, 'data', ...names);
const start = async () => (server = await startHoldfast({ folder, args: ['--workers', '2'] }));

async function expectStatus(status: number, ...prefixes: string[]): Promise<void> {
  for (const prefix of prefixes) expect(statusesOf(await acquireAll(server, prefix))).toEqual([status]);
}

/** The copy has the locks `a`, but not `b`. */
beforeEach(async () => {
  ({ path: folder } = await temporaryFolder());
  await start();
  await expectStatus(201, 'a');
  server.signal('SIGSTOP');
  cpSync(at(), join(folder, 'copy'), { recursive: true });
  server.signal('SIGCONT');
  await expectStatus(201, 'b');
});
afterEach(async () => {
  await server.kill();
  rmSync(folder, { recursive: true });
});

it('goes on without its lock files and its log, and keeps other processes out', async () => {
  for (const path of [at('holdfast.lock'), at('s0', 'lock.mdb'), at('s0', 'commits.dat')]) rmSync(path);
  await expectStatus(201, 'c', 'd');
  expect((await (await spawnHoldfast({ folder })).ended).code).toBe(69);
  await until(() => expect(server.output).toContain('holdfast.lock was deleted'));
  expect(tryFlock(at('holdfast.lock'))).toBeUndefined();
  expect(server.output).toContain('commits.dat was deleted');
  const metrics = await (await fetch(`${server.url}/metrics`)).text();
  expect(metrics).toMatch(/^holdfast_commit_log_failures_total\{shard="s0"\} [1-9]/m);
  expect(await holdfast(['shards', 'backup', 'saved'], folder)).toMatchObject({ code: 0 });
  await server.kill();
  await start();
  await expectStatus(409, 'a', 'b', 'c', 'd');
});

it('exits if another process has locked a new lock file', async () => {
  writeFileSync(at('other'), '');
  tryFlock(at('other'));
  renameSync(at('other'), at('holdfast.lock'));
  expect((await server.ended).code).toBe(1);
  expect(server.output).toContain('in use by another process');
});

it.each<[string, () => void]>([
  ['data file is deleted', () => rmSync(at('s0', 'data.mdb'))],
  ['data folder is deleted', () => rmSync(at(), { recursive: true })],
  [
    'shard is replaced by a copy',
    () => {
      rmSync(at('s0'), { recursive: true });
      renameSync(join(folder, 'copy', 's0'), at('s0'));
    },
  ],
])('writes its data back and exits if the %s', async (_, lose) => {
  server.signal('SIGSTOP');
  lose();
  server.signal('SIGCONT');
  expect((await server.ended).code).toBe(1);
  expect(server.output).toContain('has been written back');
  await start();
  await expectStatus(409, 'a', 'b');
});

it.each(['data.mdb', 'lock.mdb'])(
  'does not serve its folder after an older %s was written over it',
  async (file) => {
    // A restart moves the log's commits into the data file.
    await server.stop();
    await start();
    writeFileSync(at('s0', file), readFileSync(join(folder, 'copy', 's0', file)), { flag: 'r+' });
    await acquireAll(server, 'c').catch(() => undefined);
    const ending = JSON.stringify(await server.ended);
    expect(readdirSync(at('s0')), `${server.output}${ending}`).toContain('data.mdb.replaced');
    expect(existsSync(at('s0', 'data.mdb'))).toBe(false);
    server = await spawnHoldfast({ folder });
    expect((await server.ended).code).toBe(78);
  },
);

it.runIf(process.platform === 'linux')('names NFS before flock fails on it', async () => {
  writeFileSync(join(folder, 'nfs.cjs'), "require('fs').statfsSync = () => ({ type: 0x6969 });");
  writeFileSync(join(folder, 'flock'), '#!/bin/sh\necho Bad file descriptor >&2; exit 65', { mode: 0o755 });
  const env = { NODE_OPTIONS: '--require ./nfs.cjs', PATH: `${folder}:${process.env['PATH']}` };
  for (const command of ['serve', 'journal dump'])
    expect(await holdfast([...command.split(' '), '--data', 'copy'], folder, env)).toMatchObject({
      code: 78,
      stderr: expect.stringContaining('copy is on NFS'),
    });
});
