/** Restores the backups that released versions made of an etcd shard and an embedded one. */
import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { type EtcdCluster, shardOn, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { holdfastOf } from '../../../harness/servers/release.ts';
import { holdfast } from '../../cli/command.ts';
import { acquireAll, expectRestored, WITHOUT_EVIDENCE } from '../../cli/maintenance/locks.ts';
import { useFolder } from '../../folder.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releasesWith, unpack } from './stored/archives.ts';

const FILE = 'backup.tar.gz';
const SETTINGS = ['--shards', 'mixed.yaml'];
const SERVE = ['--workers', '1', ...SETTINGS];

const root = useFolder();

function writeShards(folder: string, etcd: EtcdCluster): Promise<void> {
  const shards = [shardOn(etcd), { name: 's1', engine: 'embedded' }];
  return writeFile(join(folder, 'mixed.yaml'), JSON.stringify({ shards }));
}

/** Leaves the backup in saved/, and the locks that were granted after it in lost.json. */
async function make(program: string, folder: string): Promise<void> {
  const etcd = await startTestEtcd();
  onTestFinished(() => etcd.stop());
  await writeShards(folder, etcd);
  const server = await startHoldfast({ folder, program, args: SERVE });
  try {
    await acquireAll(server, 'kept');
    await holdfastOf(program, ['shards', 'backup', 'saved', ...SETTINGS], folder);
    await writeFile(join(folder, 'lost.json'), JSON.stringify(await acquireAll(server, 'lost')));
  } finally {
    await server.kill();
  }
  for (const name of ['data', 'mixed.yaml']) await rm(join(folder, name), { recursive: true });
}

it.skipIf(etcdMissing).each(releasesWith(FILE))('restores a backup of %s', async (release) => {
  const folder = join(root, release);
  await unpack({ release, file: FILE }, folder, make);
  const ports = await freePorts(2);
  const peer = `http://127.0.0.1:${ports[1]}`;
  const member = ['--name=m0', `--initial-cluster=m0=${peer}`, `--initial-advertise-peer-urls=${peer}`];
  const snapshot = ['snapshot', 'restore', 'saved/s0.db', '--data-dir=etcd/m0/data', ...member];
  await promisify(execFile)((await provideTool('etcdutl')).path, snapshot, { cwd: folder });
  const etcd = await startEtcd({ dataFolder: join(folder, 'etcd'), ports });
  onTestFinished(() => etcd.stop());
  await writeShards(folder, etcd);

  const restore = ['shards', 'restore', 'saved', ...SETTINGS, '--accept-two-holders'];
  expect(await holdfast(restore, folder)).toMatchObject({ code: 0, stderr: WITHOUT_EVIDENCE });
  const server = await startHoldfast({ folder, args: SERVE });
  onTestFinished(() => server.kill());
  await expectRestored(server, JSON.parse(await readFile(join(folder, 'lost.json'), 'utf8')));
});
