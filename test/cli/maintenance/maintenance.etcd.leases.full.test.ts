/**
 * `holdfast doctor`, `shards backup`, `restore` and `defrag` against real etcd. The tests of a group share
 * their servers, and build on each other.
 */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { AlarmAction, AlarmType, Etcd3 } from 'etcd3';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { selfSigned } from '../../../harness/servers/self-signed.ts';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { saveSnapshot } from '../../../src/storage/etcd/maintenance/snapshot.ts';
import { readSnapshot } from '../../../src/storage/etcd/maintenance/snapshot-file.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { readShardsFile } from '../../../src/platform/config/shards.ts';
import { openStore } from '../../../src/storage/open.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import {
  type EtcdCluster,
  leaderOf,
  PROVISION_MS,
  shardOn,
  startTestEtcd,
} from '../../../harness/servers/etcd.ts';
import {
  type HoldfastServer,
  ROOT,
  spawnHoldfast,
  startHoldfast,
  temporaryFolder,
} from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { holdfast, type Ran } from '../command.ts';
import { doctor, matching } from '../doctor/report.ts';
import {
  acquireAll,
  expectRestored,
  statusesOf,
  underLoad,
  verifiedFiles,
  WITHOUT_EVIDENCE,
} from './locks.ts';
import { until } from '../../../harness/patience.ts';

const MIB = 1024 ** 2;
const QUOTA_BYTES = 32 * MIB;

interface Defragmented {
  readonly members: readonly { address: string; leader: boolean; bytesBefore: number; bytesAfter: number }[];
  readonly alarmCleared: boolean;
  readonly error?: string;
}

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeAll(async () => void (folder = await temporaryFolder()));
afterAll(() => folder.remove());

const at = (...parts: string[]): string => join(folder.path, ...parts);
const shards = (words: string, env = {}): Promise<Ran> =>
  holdfast(['shards', ...words.split(' ')], folder.path, env);
const resultsOf = ({ stdout }: Ran): Defragmented[] =>
  (JSON.parse(stdout) as { shards: Defragmented[] }).shards;

/** Writes a shards file and returns its name. */
function shardsFile(name: string, ...entries: readonly object[]): string {
  const lines = entries.map((entry, i) => ({ name: `s${i}`, engine: 'etcd', ...entry }));
  writeFileSync(at(name), JSON.stringify({ shards: lines }));
  return name;
}

describe.skipIf(etcdMissing)('a shard of three members and a small one', () => {
  let three: EtcdCluster;
  let small: EtcdCluster;
  let server: HoldfastServer;
  let ports: number[];
  const options = () => ({ folder: folder.path, args: ['--workers', '1', '--shards', 'both.yaml'] });
  const examine = (file = 'both.yaml') => doctor(['--shards', file, '--workers', '1'], folder.path);

  beforeAll(async () => {
    ports = await freePorts(8);
    const settings = [['quota-backend-bytes', String(QUOTA_BYTES)]] as const;
    await Promise.all([
      startEtcd({ members: 3, dataFolder: at('s0'), ports: ports.slice(0, 6) }).then((one) => (three = one)),
      startEtcd({ dataFolder: at('s1'), ports: ports.slice(6), settings }).then((one) => (small = one)),
    ]);
    shardsFile(
      'both.yaml',
      { endpoints: three.endpoints },
      { endpoints: small.endpoints, quotaBytes: QUOTA_BYTES },
    );
  }, PROVISION_MS);
  afterAll(async () => {
    await server?.kill();
    await Promise.all([three?.stop(), small?.stop()]);
  });

  it('doctor checks every member, and writes nothing', async () => {
    const report = await examine();
    expect(report.failures).toEqual([]);
    for (const check of ['reachable', 'version', 'leader', 'quota', 'fragmentation', 'round-trip'])
      expect(report.lines(`etcd.${check}`)).toHaveLength(4);
    expect(report.lines('etcd.leader').filter((line) => line.includes('is the leader'))).toHaveLength(2);
    expect(report.lines('etcd.data')).toEqual(matching(/^ok s0: empty/, /^ok s1: empty/));
    const client = new Etcd3({ hosts: [...three.endpoints] });
    const { header } = await client
      .getAll()
      .exec()
      .finally(() => client.close());
    expect(header.revision).toBe('1');
    expect(await shards('backup empty --shards both.yaml')).toMatchObject({ code: 66 });
  });

  it('defrag reaches every member under load, the leader last, and loses no lock', async () => {
    server = await startHoldfast(options());
    expect(statusesOf(await acquireAll(server, 'kept'))).toEqual([201]);
    const leader = (await leaderOf(three)).url;
    // The other two members are found through etcd's member list.
    const file = shardsFile('partial.yaml', { endpoints: [leader] });
    const [ran, granted] = await underLoad(server, 'load', () => shards(`defrag --shards ${file} --json`));
    expect(ran).toMatchObject({ code: 0, stderr: '' });
    const [{ members }] = resultsOf(ran);
    expect(members.map(({ address }) => address).sort()).toEqual(three.endpoints.toSorted());
    expect(members.map((member) => member.leader)).toEqual([false, false, true]);
    expect(granted.length).toBeGreaterThan(0);
    for (const prefix of granted) expect(statusesOf(await acquireAll(server, prefix))).toEqual([409]);
  });

  it('doctor and backup notice swapped and missing shards', async () => {
    const swapped = shardsFile(
      'swapped.yaml',
      { endpoints: small.endpoints },
      { endpoints: three.endpoints },
    );
    const [wrong, partial, ran] = await Promise.all([
      examine(swapped),
      examine('partial.yaml'),
      shards(`backup swapped --shards ${swapped}`),
    ]);
    expect(wrong.lines('etcd.data')).toEqual(matching(/^fail s0: has the data of shard s1/, /^fail s1/));
    expect(partial.lines('etcd.data')).toEqual(matching(/^ok s0/, /^fail s1: belongs to the cluster/));
    expect(partial.lines('etcd.members')).toEqual(matching(/^warn s0: .*no endpoint led to m\d, m\d/));
    expect(ran).toMatchObject({ code: 65, stderr: expect.stringContaining('has the data of shard s1') });
    expect(existsSync(at('swapped'))).toBe(false);
  });

  it('defrag is the way out of a full quota, and says when it is not enough', async () => {
    // After a few errors, a client's circuit breaker hides etcd's responses.
    const withClient = async (work: (client: Etcd3) => PromiseLike<unknown>): Promise<void> => {
      const client = new Etcd3({ hosts: [...small.endpoints] });
      await Promise.resolve(work(client)).finally(() => client.close());
    };
    const fill = (): Promise<void> =>
      withClient(async (client) => {
        for (let i = 0; ; i++) await client.put(`other/${i}`).value(Buffer.alloc(MIB));
      });
    await expect(fill()).rejects.toThrow('space exceeded');
    expect((await examine()).lines('etcd.alarms')).toEqual(
      matching(/^ok s0/, /^fail s1: NOSPACE.*shards defrag/),
    );
    const early = await shards('defrag --shard s1', { HOLDFAST_SHARDS: 'both.yaml' });
    expect(early.stdout + early.stderr).toMatch(/still in use.*larger --quota-backend-bytes/);

    // Fills it again, in case the first run has freed just enough to clear the alarm.
    await expect(fill()).rejects.toThrow('space exceeded');
    await withClient((client) => client.delete().prefix('other/').exec());
    expect(statusesOf(await acquireAll(server, 'full'))).not.toEqual([201]);
    const [{ members, alarmCleared }] = resultsOf(
      await shards('defrag --shards both.yaml --shard s1 --json'),
    );
    expect(alarmCleared).toBe(true);
    expect(members[0].bytesAfter).toBeLessThan(members[0].bytesBefore / 4);
    let attempt = 0;
    await until(async () =>
      expect(await statusesOf(await acquireAll(server, `free-${attempt++}`))).toEqual([201]),
    );
    expect(statusesOf(await acquireAll(server, 'kept'))).toEqual([409]);
  });

  it('while a member is down, doctor names it, defrag stops, and backup works', async () => {
    const leader = await leaderOf(three);
    const down = three.members.find((member) => member !== leader)!;
    await down.kill();
    const [report, ran] = await Promise.all([
      examine(),
      shards('defrag --shards both.yaml --shard s0 --json'),
    ]);
    expect(report.failures).toMatchObject([{ check: 'etcd.reachable', subject: `s0 ${down.url}` }]);
    expect(ran.code).toBe(69);
    expect(resultsOf(ran)).toMatchObject([
      { members: [], error: expect.stringContaining("can't be reached") },
    ]);
    await server.serving();
    const [saved] = await underLoad(server, 'more', () => shards('backup saved --shards both.yaml'));
    expect(saved).toMatchObject({ code: 0, stderr: '' });
    expect(verifiedFiles(at('saved'))).toEqual(['s0.db', 's1.db', 'manifest.json']);
  });

  it(
    'restores that backup as documented, and no fencing token falls',
    { timeout: PROVISION_MS },
    async () => {
      const { path: etcdutl } = await provideTool('etcdutl');
      await server.serving();
      const lost = await acquireAll(server, 'lost');
      expect(statusesOf(lost)).toEqual([201]);
      const restore = (): Promise<Ran> =>
        shards('restore saved --shards both.yaml --longest-ttl 1s --accept-two-holders');
      const running = { code: 69, stderr: expect.stringContaining('is still running') };
      expect((await underLoad(server, 'busy', restore))[0]).toMatchObject(running);
      await server.stop();
      const { code, stderr } = await restore();
      expect([code, stderr]).toEqual([65, expect.stringContaining('s1 has older or newer data')]);
      const unit = readFileSync(join(ROOT, 'deploy/systemd/holdfast-etcd.service'), 'utf8');
      const unitFlags = unit.replaceAll(/"|\$(?=\$)/g, '').match(/--(name|data-dir|initial-[\w-]+)=\S+/g)!;
      const [, defaultMembers] = /MEMBERS:=(\S+)"/.exec(unit.replaceAll(/\$(?=\$)/g, ''))!;
      unitFlags.push(`--initial-cluster=\${MEMBERS:-${defaultMembers}`);
      for (const flag of unitFlags) expect(stderr.replaceAll('"', '')).toContain(flag.replace('=', ' '));
      const members = [...three.members, ...small.members];
      await Promise.all(members.map((member) => member.kill()));
      // Nothing is left that could reveal the restore.
      rmSync(at('data'), { recursive: true, force: true });
      for (const [shard, peers] of Object.entries({ s0: [ports[1], ports[3], ports[5]], s1: [ports[7]] })) {
        const urls = peers.map((port) => `http://127.0.0.1:${port}`);
        const cluster = urls.map((url, i) => `m${i}=${url}`).join(',');
        for (const [i, url] of urls.entries()) {
          const data = at(shard, `m${i}`, 'data');
          rmSync(data, { recursive: true });
          const flags = [
            `--name=m${i}`,
            `--initial-cluster=${cluster}`,
            `--initial-advertise-peer-urls=${url}`,
          ];
          await promisify(execFile)(etcdutl, [
            'snapshot',
            'restore',
            at('saved', `${shard}.db`),
            `--data-dir=${data}`,
            ...flags,
          ]);
        }
      }
      await Promise.all(members.map((member) => member.start()));
      expect(await shards('restore saved --shards both.yaml --longest-ttl 1h')).toMatchObject({ code: 0 });
      // A process that waits for the old locks to expire has no term.
      server = await spawnHoldfast(options());
      await until(() => expect(server.output).toContain('will be served in'));
      expect(await restore()).toMatchObject(running);
      await server.kill();
      expect(await restore()).toMatchObject({ code: 0, stderr: WITHOUT_EVIDENCE });
      server = await startHoldfast(options());
      await expectRestored(server, lost);
    },
  );
});

describe.skipIf(etcdMissing)('a snapshot', () => {
  let etcd: EtcdCluster;
  let client: Etcd3;
  const warnings: string[] = [];
  const save = (revision: number): Promise<void> =>
    saveSnapshot(shardOn(etcd), at('one.db'), revision, (warning) => warnings.push(warning));
  beforeAll(async () => {
    etcd = await startTestEtcd();
    client = new Etcd3({ hosts: [...etcd.endpoints] });
  }, PROVISION_MS);
  afterAll(async () => {
    client?.close();
    await etcd?.stop();
  });

  it('has the keys and the revision that etcd reports, and is rejected if it is behind', async () => {
    const change = fc.tuple(fc.nat(40), fc.constantFrom(undefined, 0, 100, 20_000));
    for (const numRuns of [1, 5, 200, 20]) {
      for (const [key, bytes] of await fc.sample(change, { seed: numRuns, numRuns }))
        await (bytes === undefined
          ? client.delete().key(`k${key}`)
          : client.put(`k${key}`).value(Buffer.alloc(bytes)));
      const { header, kvs } = await client.getAll().exec();
      const revision = Number(header.revision);
      if (numRuns === 20) await client.kv.compact({ revision, physical: true });
      await save(revision);
      const keys = new Map(kvs.map((one) => [one.key.toString(), Number(one.mod_revision)]));
      expect(readSnapshot(at('one.db'))).toEqual({ revision, keys });
      await expect(save(revision + 1)).rejects.toThrow(`ends at revision ${revision},`);
    }
    writeFileSync(at('cut.db'), readFileSync(at('one.db')).subarray(0, 40_000));
    expect(() => readSnapshot(at('cut.db'))).toThrow('is truncated');
  });

  it('comes with a warning from a full member, and is rejected from a corrupt one', async () => {
    const memberID = (await client.maintenance.status()).header.member_id;
    await client.maintenance.alarm({ action: AlarmAction.Activate, memberID, alarm: AlarmType.Nospace });
    await save(1);
    expect(warnings).toEqual([expect.stringContaining('NOSPACE')]);
    await client.maintenance.alarm({ action: AlarmAction.Activate, memberID, alarm: AlarmType.Corrupt });
    await expect(save(1)).rejects.toThrow(/corrupt/i);
  });
});

describe.skipIf(etcdMissing)('a shard with TLS and users', () => {
  let etcd: EtcdCluster;
  const tls = { ca: 'cert.pem', cert: 'cert.pem', key: 'key.pem' };
  const as = (username: string, password = 'sesame'): string => {
    writeFileSync(at(password), password);
    const auth = { username, passwordFile: password };
    return shardsFile(`${username}-${password.length}.yaml`, { endpoints: etcd.endpoints, tls, auth });
  };

  beforeAll(async () => {
    const { cert, key } = await selfSigned('nobody', { hosts: ['localhost', '127.0.0.1'] });
    writeFileSync(at(tls.cert), cert);
    writeFileSync(at(tls.key), key);
    const files = { ca: at(tls.ca), cert: at(tls.cert), key: at(tls.key) };
    etcd = await startTestEtcd({ tls: files, settings: [['bcrypt-cost', '4']] });
    const [certChain, privateKey] = [readFileSync(files.cert), readFileSync(files.key)];
    const client = new Etcd3({
      hosts: [...etcd.endpoints],
      credentials: { rootCertificate: certChain, certChain, privateKey },
      grpcOptions: { 'grpc.ssl_target_name_override': 'localhost' },
    });
    const file = readShardsFile(at(shardsFile('open.yaml', { endpoints: etcd.endpoints, tls })));
    const store = openStore(file.shards[0], folder.path);
    await openCluster([store], file, (bytes) => 'ab'.repeat(bytes)).finally(() => store.close());
    for (const [name, permission] of [['root'], ['writer', 'Readwrite'], ['reader', 'Read']] as const) {
      const role = await client.role(name).create();
      if (permission !== undefined)
        await role.grant({ permission, range: client.range({ prefix: 'holdfast/' }) });
      await (await client.user(name).create('sesame')).addRole(name);
    }
    await client.auth.authEnable();
    client.close();
  }, PROVISION_MS);
  afterAll(() => etcd?.stop());

  it('doctor names what each user lacks', async () => {
    const files = [as('root'), as('writer'), as('reader'), as('root', 'sesame2')];
    const [root, writer, reader, wrong] = await Promise.all(
      files.map((file) => doctor(['--shards', file], folder.path)),
    );
    expect([...root.failures, ...writer.failures]).toEqual([]);
    expect([root, writer, reader].flatMap((report) => report.lines('etcd.permissions'))).toEqual(
      matching(
        /^ok /,
        /^warn .*may not compact.*--auto-compaction/,
        /^fail .*may not write.*readwrite holdfast\//,
      ),
    );
    expect(wrong.lines('etcd')).toEqual(matching(/^fail .*wrong user name or password/));
    expect(wrong.output).not.toContain('sesame');
  });

  it('backup and defrag log in, ignore proxies, and say that they need the role root', async () => {
    const proxy = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const env = { https_proxy: proxy, grpc_proxy: proxy, no_proxy: '' };
    for (const command of ['backup secured', 'defrag']) {
      const denied = await shards(`${command} --shards ${as('writer')}`, env);
      expect(denied).toMatchObject({ code: 69, stderr: expect.stringContaining('role root') });
      expect(await shards(`${command} --shards ${as('root')}`, env)).toMatchObject({ code: 0, stderr: '' });
    }
    expect(verifiedFiles(at('secured'))).toContain('s0.db');
  });
});
