/** The two runs of a restore on etcd. The tests share one backup, and build on each other. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type EtcdCluster, PROVISION_MS, shardOn } from '../../../harness/servers/etcd.ts';
import { type HoldfastServer, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { EVIDENCE_FILE, prepareRestore } from '../../../src/cli/maintenance/admin.ts';
import { useFolder } from '../../folder.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { holdfast, type Ran } from '../command.ts';
import { acquireAll, WITHOUT_EVIDENCE } from './locks.ts';

const HOUR_MS = 3_600_000;
const TOO_SHORT = {
  code: 65,
  stderr: expect.stringMatching(/replaced in shard s0 .* --longest-ttl 3600s or more/),
};

describe.skipIf(etcdMissing)('a restore on etcd', () => {
  const folder = useFolder();
  /** The operator's folder. As with the manual's command, it has no data folder at first. */
  const desk = join(folder, 'desk');
  let etcd: EtcdCluster;
  let ports: number[];
  let server: HoldfastServer;
  let highestToken: number;
  const run = (words: string): Promise<Ran> =>
    holdfast(`shards ${words} --shards ../shards.yaml`.split(' '), desk);
  const prepare = (data: string, longestTtl: number) =>
    prepareRestore(
      join(desk, 'saved'),
      { shards: [shardOn(etcd)], data: join(desk, data), clusterId: undefined },
      { longestTtl },
    );

  beforeAll(async () => {
    mkdirSync(desk);
    ports = await freePorts(2);
    etcd = await startEtcd({ dataFolder: join(folder, 'etcd'), ports });
    const options = { folder, etcd: [etcd.endpoints], args: ['--workers', '1'] };
    await (await startHoldfast(options)).stop();
    expect(await run('backup saved')).toMatchObject({ code: 0 });
    server = await startHoldfast(options);
    highestToken = Math.max(...(await acquireAll(server, 'later', HOUR_MS)).map((one) => one.fencingToken!));
    await server.stop();
  }, PROVISION_MS);
  afterAll(async () => {
    await server?.kill();
    await etcd?.stop();
  });

  it('checks the TTL in the first run, and says where it has recorded the highest token', async () => {
    expect(await run('restore saved --longest-ttl 2s')).toMatchObject(TOO_SHORT);
    const { code, stderr } = await run('restore saved --longest-ttl 1h');
    expect([code, stderr]).toEqual([65, expect.stringContaining('etcdutl snapshot restore')]);
    const file = join(desk, 'data', EVIDENCE_FILE);
    expect(stderr).toContain(`${file} now has`);
    expect(JSON.parse(readFileSync(file, 'utf8')).highestToken).toBeGreaterThanOrEqual(highestToken);
  });

  it('prepares alone, and prints no steps if the evidence is lost', async () => {
    await expect(prepare('other', 2_000)).rejects.toThrow('too short');
    expect(await prepare('other', HOUR_MS)).toMatchObject({
      shards: [{ name: 's0', state: 'replaced' }],
      evidence: join(desk, 'other', EVIDENCE_FILE),
      warnings: [],
    });
    writeFileSync(join(desk, 'file'), '');
    const { code, stderr } = await run('restore saved --longest-ttl 1h --data file/data');
    expect([code, stderr]).toEqual([69, expect.stringContaining("can't be recorded")]);
    expect(stderr).not.toContain('etcdutl');
  });

  it('checks the TTL in the second run, and in any later one', { timeout: PROVISION_MS }, async () => {
    const data = join(folder, 'etcd/m0/data');
    const peer = `http://127.0.0.1:${ports[1]}`;
    const flags = ['--name=m0', `--initial-cluster=m0=${peer}`, `--initial-advertise-peer-urls=${peer}`];
    await etcd.members[0].kill();
    rmSync(data, { recursive: true });
    const load = ['snapshot', 'restore', join(desk, 'saved/s0.db'), `--data-dir=${data}`, ...flags];
    await promisify(execFile)((await provideTool('etcdutl')).path, load);
    await etcd.members[0].start();

    expect(await run('restore saved --longest-ttl 2s')).toMatchObject(TOO_SHORT);
    expect(await run('restore saved --longest-ttl 1h')).toMatchObject({ code: 0, stderr: '' });
    expect(await run('restore saved --longest-ttl 2s')).toMatchObject(TOO_SHORT);
  });

  it('warns without evidence, and does not count that of an old or a finished restore', async () => {
    cpSync(join(desk, 'other'), join(desk, 'old'), { recursive: true });
    const file = join(desk, 'old', EVIDENCE_FILE);
    const recorded = JSON.parse(readFileSync(file, 'utf8'));
    const then = Date.now() - 25 * HOUR_MS;
    writeFileSync(
      file,
      JSON.stringify({ ...recorded, claim: { ...recorded.claim, seenAt: then }, readAt: { s0: then } }),
    );
    for (const flags of ['--data none --longest-ttl 2s', '--data old --longest-ttl 2s', '--longest-ttl 1h'])
      expect(await run(`restore saved ${flags}`)).toMatchObject({ code: 0, stderr: WITHOUT_EVIDENCE });
    expect(existsSync(join(desk, 'none'))).toBe(false);
  });
});
