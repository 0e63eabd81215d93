/** The previous release and this version take turns on one data folder. Their commit logs have different names. */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { type HoldfastServer, spawnHoldfast, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { holdfast } from '../../cli/command.ts';
import { acquireAll, statusesOf } from '../../cli/maintenance/locks.ts';
import { useFolder } from '../../folder.ts';
import { releaseMissing } from '../../servers/missing/release.ts';

const folder = useFolder();
let release: string;

beforeAll(async () => {
  if (!releaseMissing) ({ path: release } = await provideRelease(LATEST_RELEASE));
}, PROVISION_MS);

it.skipIf(releaseMissing)('no version opens the folder without its last commits', async () => {
  const held: string[] = [];
  /** Checks the earlier locks, and acquires more. A worker's first commit bypasses the log, so it takes two. */
  const serve = async (program?: string): Promise<HoldfastServer> => {
    const server = await startHoldfast({
      folder,
      ...(program ? { program } : { args: ['--allow-rollback'] }),
    });
    onTestFinished(() => server.kill());
    for (const prefix of held) expect(statusesOf(await acquireAll(server, prefix))).toEqual([409]);
    for (const prefix of [`a${held.length}`, `b${held.length}`]) {
      expect(statusesOf(await acquireAll(server, prefix))).toEqual([201]);
      held.push(prefix);
    }
    return server;
  };
  const exitOfRelease = async () => (await (await spawnHoldfast({ folder, program: release })).ended).code;

  await (await serve(release)).kill();
  expect(await holdfast(['shards', 'backup', 'saved'], folder)).toMatchObject({ code: 0 });
  const upgraded = await serve();
  expect(readdirSync(join(folder, 'data', 's0')).sort()).toEqual(['commits.dat', 'data.mdb', 'lock.mdb']);
  rmSync(join(folder, 'data', 'holdfast.lock'));
  expect(await exitOfRelease()).toBe(69);
  await upgraded.kill();
  expect(await exitOfRelease()).toBe(78);
  expect((await (await serve()).stop()).code).toBe(0);
  // The folder now has the logs of both versions.
  await (await serve(release)).kill();
  await serve();
});
