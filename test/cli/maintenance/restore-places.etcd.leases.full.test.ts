/** `holdfast shards restore` in a cluster with two places. */
import { execFile } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { PROVISION_MS, shardOn } from '../../../harness/servers/etcd.ts';
import { startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { holdfast } from '../command.ts';
import { acquireAll, expectRestored } from './locks.ts';

const PLACES = ['global', 'west'];
/** The first place has none. */
const PREFIXES = ['', '@west:'];

/** Starts the etcd of a place, whose only shard has the place's name. */
async function startPlace(
  folder: string,
  name: string,
): Promise<{ shard: object; loadBackup(): Promise<void> }> {
  const ports = await freePorts(2);
  const etcd = await startEtcd({ dataFolder: join(folder, name), ports });
  onTestFinished(() => etcd.stop());
  const loadBackup = async (): Promise<void> => {
    const data = join(folder, name, 'm0/data');
    const peer = `http://127.0.0.1:${ports[1]}`;
    const flags = [
      `--data-dir=${data}`,
      '--name=m0',
      `--initial-cluster=m0=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
    ];
    await etcd.members[0].kill();
    await rm(data, { recursive: true });
    const { path } = await provideTool('etcdutl');
    await promisify(execFile)(path, ['snapshot', 'restore', join(folder, `saved/${name}.db`), ...flags]);
    await etcd.members[0].start();
  };
  return {
    shard: { name, place: name, engine: 'etcd', endpoints: { here: shardOn(etcd).endpoints } },
    loadBackup,
  };
}

it.skipIf(etcdMissing)(
  'restores every place from the backup alone, with its locks and with higher tokens',
  async () => {
    const { path: folder, remove } = await temporaryFolder();
    onTestFinished(remove);
    await provideTool('etcdutl');
    const etcds = await Promise.all(PLACES.map((name) => startPlace(folder, name)));
    const places = PLACES.map((name) => ({ name, regions: ['here'] }));
    await writeFile(
      join(folder, 'places.yaml'),
      JSON.stringify({ places, shards: etcds.map(({ shard }) => shard) }),
    );
    const run = (words: string) => holdfast(`shards ${words} --shards places.yaml --json`.split(' '), folder);
    const options = { folder, args: ['--workers', '1', '--shards', 'places.yaml', '--region', 'here'] };
    let server = await startHoldfast(options);
    onTestFinished(async () => void (await server.kill()));
    const acquire = (prefix: string) =>
      Promise.all(PREFIXES.map((ofPlace) => acquireAll(server, ofPlace + prefix)));
    await acquire('kept');
    expect(await run('backup saved')).toMatchObject({ code: 0 });
    const lost = await acquire('lost');

    await server.kill();
    await rm(join(folder, 'data'), { recursive: true });
    await Promise.all(etcds.map((etcd) => etcd.loadBackup()));
    const ran = await run('restore saved --longest-ttl 1s --accept-two-holders');
    expect(ran).toMatchObject({ code: 0, stderr: '' });
    expect(JSON.parse(ran.stdout)).toMatchObject({
      shards: PLACES.map((name) => ({ name, restored: true, slots: 4_096 })),
    });
    server = await startHoldfast(options);
    for (const [i, prefix] of PREFIXES.entries()) await expectRestored(server, lost[i], prefix);
  },
  PROVISION_MS,
);
