/** Tests that this version restores a backup of the latest release, and that each serves the other's restore. */
import { execFile } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { holdfast } from '../../cli/command.ts';
import { acquireAll, expectRestored, WITHOUT_EVIDENCE } from '../../cli/maintenance/locks.ts';
import { PROVISION_MS, shardOn } from '../../../harness/servers/etcd.ts';
import { type HoldfastServer, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { holdfastOf, LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';

it.skipIf(etcdMissing || releaseMissing)(
  'restores a backup of the latest release with an etcd shard and an embedded one',
  async () => {
    const [{ path: program }, { path: etcdutl }] = await Promise.all([
      provideRelease(LATEST_RELEASE),
      provideTool('etcdutl'),
    ]);
    const { path: folder, remove } = await temporaryFolder();
    const run = (file: string, ...args: string[]) => promisify(execFile)(file, args, { cwd: folder });
    const ports = await freePorts(2);
    const etcd = await startEtcd({ dataFolder: join(folder, 'etcd'), ports });
    let server: HoldfastServer | undefined;
    onTestFinished(async () => {
      await server?.kill();
      await etcd.stop();
      await remove();
    });
    const shards = [shardOn(etcd), { name: 's1', engine: 'embedded' }];
    await writeFile(join(folder, 'mixed.yaml'), JSON.stringify({ shards }));
    const settings = ['--shards', 'mixed.yaml'];
    const options = { folder, args: ['--workers', '1', ...settings] };
    server = await startHoldfast({ ...options, program });
    await acquireAll(server, 'kept');
    await holdfastOf(program, ['shards', 'backup', 'saved', ...settings], folder);
    let lost = await acquireAll(server, 'lost');

    const restore = [
      'shards',
      'restore',
      'saved',
      ...settings,
      '--longest-ttl',
      '1s',
      '--accept-two-holders',
    ];
    const byThisVersion = async () =>
      expect(await holdfast(restore, folder)).toMatchObject({
        code: 0,
        stderr: WITHOUT_EVIDENCE,
      });
    const rounds = [
      { restores: byThisVersion, serves: { program } },
      { restores: byThisVersion, serves: {} },
      { restores: () => holdfastOf(program, restore, folder), serves: {} },
    ];
    for (const { restores, serves } of rounds) {
      await server.kill();
      await etcd.members[0].kill();
      for (const name of ['data', 'etcd/m0/data']) await rm(join(folder, name), { recursive: true });
      const peer = `http://127.0.0.1:${ports[1]}`;
      const member = ['--name=m0', `--initial-cluster=m0=${peer}`, `--initial-advertise-peer-urls=${peer}`];
      await run(etcdutl, 'snapshot', 'restore', 'saved/s0.db', '--data-dir=etcd/m0/data', ...member);
      await etcd.members[0].start();
      await restores();
      server = await startHoldfast({ ...options, ...serves });
      lost = await expectRestored(server, lost);
    }
  },
  PROVISION_MS,
);
