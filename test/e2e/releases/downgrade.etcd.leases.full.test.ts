/** Data folders and backups pass between this version and the previous release, until the upgrade is final. */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { PROVISION_MS, shardOn, startTestEtcd } from '../../../harness/servers/etcd.ts';
import {
  type HoldfastServer,
  ROOT,
  startHoldfast,
  temporaryFolder,
} from '../../../harness/servers/holdfast.ts';
import { holdfastOf, LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { holdfast } from '../../cli/command.ts';
import { acquireAll, expectRestored, statusesOf } from '../../cli/maintenance/locks.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';

describe.skipIf(etcdMissing || releaseMissing)('embedded shards and the previous release', () => {
  let release: string;
  let folder: string;
  let server: HoldfastServer;
  let held: string[];

  beforeAll(async () => void ({ path: release } = await provideRelease(LATEST_RELEASE)), PROVISION_MS);
  beforeEach(async () => {
    ({ path: folder } = await temporaryFolder());
    held = [];
  });
  afterEach(async () => {
    await server.kill();
    await rm(folder, { recursive: true });
  });

  const start = async (program: string, ...args: string[]) =>
    (server = await startHoldfast({ folder, program, args, env: { HOLDFAST_ALLOW_ROLLBACK: 'on' } }));

  /** Checks the earlier locks, and acquires more. A worker's first commit bypasses the log, so it takes two. */
  async function goOn(): Promise<void> {
    for (const prefix of held) expect(statusesOf(await acquireAll(server, prefix))).toEqual([409]);
    for (const prefix of [`a${held.length}`, `b${held.length}`]) {
      expect(statusesOf(await acquireAll(server, prefix))).toEqual([201]);
      held.push(prefix);
    }
  }

  it('each version serves the folder after a crash of the other', async () => {
    const serve = (program: string) => start(program, '--workers', '2', '--audit', 'audit').then(goOn);
    await serve(ROOT);
    await server.kill();
    await serve(release);
    await server.kill();
    await serve(ROOT);
  });

  it.each(['the previous release', 'this version'])(
    'a backup of %s is restored by the other on a new machine',
    async (maker) => {
      const [first, second] = maker !== 'this version' ? [release, ROOT] : [ROOT, release];
      await start(first);
      for (const prefix of ['first', 'kept']) await acquireAll(server, prefix);
      await holdfastOf(first, ['shards', 'backup', 'saved'], folder);
      const lost = await acquireAll(server, 'lost');
      await server.kill();
      await rm(join(folder, 'data'), { recursive: true });
      const wait = ['--longest-ttl', '1s', '--accept-two-holders'];
      await holdfastOf(second, ['shards', 'restore', 'saved', ...wait], folder);
      await expectRestored(await start(second), lost);
    },
  );

  it('shards files that name s0 and s1 work on a new folder, and move it to etcd', async ({
    onTestFinished,
  }) => {
    const etcd = await startTestEtcd();
    onTestFinished(() => etcd.stop());
    const embedded = (weight: number) => ['s0', 's1'].map((name) => ({ name, engine: 'embedded', weight }));
    const write = (shards: object[]) => writeFile(join(folder, 'shards.yaml'), JSON.stringify({ shards }));
    await start(ROOT);
    await goOn();
    for (const shards of [[...embedded(0), shardOn(etcd, 'e0')], [shardOn(etcd, 'e0')]]) {
      await write(shards);
      const ran = await holdfast(['shards', 'apply', '--rate', '10000', '--url', server.url], folder);
      expect(ran, ran.stderr).toMatchObject({ code: 0 });
      await goOn();
    }
    await server.kill();

    await rm(join(folder, 'data'), { recursive: true });
    held = [];
    await write(embedded(1));
    for (const args of [[], ['--shards', 'shards.yaml']]) {
      await start(ROOT, ...args);
      await goOn();
      await server.kill();
    }
    expect(await holdfast(['journal', 'dump', '--shard', 's1'], folder)).toMatchObject({ code: 0 });
  });
});
