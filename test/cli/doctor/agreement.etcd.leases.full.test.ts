/** The reasons for which `holdfast serve` does not serve. `holdfast doctor` must name each of them. */
import { spawn, spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AlarmAction, AlarmType, Etcd3 } from 'etcd3';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type EtcdCluster, type EtcdOptions, startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { PositionFiles } from '../../../src/storage/position-files.ts';
import { changeRecord } from '../../../src/storage/slots/bootstrap.ts';
import { haltShard } from '../../../src/storage/slots/halt.ts';
import { shardId } from '../../../src/storage/slots/positions.ts';
import {
  CHECKPOINT_PREFIX,
  CLUSTER_KEY,
  JOURNAL_PREFIX,
  PLAN_KEY,
  SLOT_PREFIX,
} from '../../../src/storage/slots/records.ts';
import { replaceMark } from '../../../src/storage/slots/restore-mark.ts';
import { prefixEnd, type ShardStore } from '../../../src/storage/store.ts';
import { HttpClient } from '../../e2e/http.ts';
import { until } from '../../../harness/patience.ts';
import { HoldfastServer, ROOT, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { TEST_FRONT } from '../../../harness/servers/front.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { doctor, matching } from './report.ts';
import { prepareTwoShards } from '../../two-shards.ts';

/** Node itself just starts with it. The 512 MiB that V8 reserves for code count as data. */
const LOW_DATA_KIB = 800_000;

/** Changes a copy of a stopped server's data folder, and may return flags. */
type Fault = (data: string) => string[] | void | Promise<string[] | void>;

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let running: HoldfastServer;
/** Serves the etcd `SERVED`, with the cluster key in the file `key`. */
let peer: HoldfastServer;
let etcds: EtcdCluster[] = [];
let deadPort: number;

/** The indexes of `etcds`. */
const [PLAIN, FEW_OPS, SMALL_REQUESTS, SERVED, WITH_USERS, FULL, NO_QUORUM] = [0, 1, 2, 3, 4, 5, 6];

const at = (...names: string[]): string => join(folder.path, ...names);
const flags =
  (text: string): Fault =>
  () =>
    text.split(' ');
const without =
  (...names: string[]): Fault =>
  (data) =>
    names.forEach((name) => rmSync(join(data, name), { recursive: true }));

const inShard =
  (change: (store: ShardStore, data: string) => Promise<unknown>): Fault =>
  async (data) => {
    const store = openEmbeddedStore({ name: 's1', folder: join(data, 's1') });
    await change(store, data).finally(() => store.close());
  };
const recordWith = (fields: object): Fault =>
  inShard((store) => changeRecord(store, (record) => ({ ...record, ...fields })));

const shardsFile =
  (content: () => object): Fault =>
  (data) => {
    writeFileSync(`${data}.yaml`, JSON.stringify(content()));
    return ['--shards', `${data}.yaml`];
  };
const embedded = (...names: string[]): object[] => names.map((name) => ({ name, engine: 'embedded' }));
const onEtcd = (urls: () => string[]): Fault =>
  shardsFile(() => ({
    shards: urls().map((url, i) => ({ name: `e${i}`, engine: 'etcd', endpoints: [url] })),
  }));
const urlOf = (etcd: number): string => etcds[etcd].endpoints[0];
const onShard = (etcd: number, fields: object = {}): Fault =>
  shardsFile(() => ({ shards: [{ name: 's0', engine: 'etcd', endpoints: [urlOf(etcd)], ...fields }] }));
const as = (username: string, passwordFile: string): Fault =>
  onShard(WITH_USERS, { auth: { username, passwordFile } });
const both =
  (...faults: Fault[]): Fault =>
  async (data) => {
    const args: string[] = [];
    for (const fault of faults) args.push(...((await fault(data)) ?? []));
    return args;
  };
/** A new process, whose data folder has not recorded another cluster. */
const joining = (more: () => string): Fault => both(without(''), onShard(SERVED), () => more().split(' '));
const withPlaces = both(
  without(''),
  flags('--region a'),
  shardsFile(() => ({
    places: [{ name: 'a', regions: ['a'] }],
    shards: [{ name: 's0', engine: 'etcd', place: 'a', endpoints: { a: [urlOf(SERVED)] } }],
  })),
);
const damaged =
  (name: string): Fault =>
  (data) =>
    writeFileSync(join(data, name, 'data.mdb'), 'x'.repeat(9_000));
const auditIn =
  (name: string): Fault =>
  (data) => ['--audit', join(data, name)];
const damagedRecord = inShard((store) =>
  store.txn({ compares: [], changes: [{ put: CLUSTER_KEY, value: Buffer.from('{') }] }),
);
const missedRestore = inShard(async (store) => {
  await replaceMark(store, 0, { restores: 1, floor: 1 });
  const value = Buffer.from(JSON.stringify({ version: 1, shards: embedded('s1') }));
  await store.txn({ compares: [], changes: [{ put: PLAN_KEY, value }] });
});

const olderCopy = inShard(async (store, data) =>
  new PositionFiles(data).write({ id: await shardId(store, ''), restores: 0, revision: 1e9 }),
);
const lostSlots = inShard((store) =>
  store.txn({ compares: [], changes: [{ delete: SLOT_PREFIX, upTo: prefixEnd(SLOT_PREFIX) }] }),
);
const damagedLocks = inShard(async (store) => {
  for (const prefix of [JOURNAL_PREFIX, CHECKPOINT_PREFIX]) {
    const { entries } = await store.range(prefix, prefixEnd(prefix), { limit: 100 });
    await store.txn({
      compares: [],
      changes: entries.map(({ key, value }) => ({ put: key, value: value.map(() => 255) })),
    });
  }
});

const foreignHost: Fault = (data) => {
  const { id, hash } = makeKey();
  writeFileSync(`${data}.keys`, JSON.stringify({ keys: [{ id, hash, principal: 'a', rights: ['lock'] }] }));
  // Reserved for documentation, and only bound.
  return ['--host', '192.0.2.1', '--keys', `${data}.keys`];
};

/** A command that begins with `mount` runs in a mount namespace of its own. */
const UNSHARE = ['unshare', '--map-root-user', '--mount'];
const canMount = spawnSync(UNSHARE[0], [...UNSHARE.slice(1), 'true']).status === 0;
const FULL_DISK =
  'mount -t tmpfs -o size=16m none "$DATA" && cp -r stopped/. "$DATA" && ! cp /dev/zero "$DATA" 2>&-';
/** Shows the process a limit in the files of cgroup v2 and v1, without enforcing it. */
const cgroupWith = (controller: string, v1File: string, limit: number): string =>
  `mount -t tmpfs none /sys/fs/cgroup && mkdir /sys/fs/cgroup/${controller} && ` +
  `echo ${limit} | tee /sys/fs/cgroup/${controller}{.max,/${controller}.${v1File}}`;

/**
 * The reason, the fault or a shell command that sets it up, the check that fails, and what it says. The last column is
 * what `serve` says, if that differs.
 */
const REASONS: readonly (readonly [string, Fault | string, string, RegExp, RegExp?])[] = [
  ['an invalid setting', flags('--host 0.0.0.0'), 'settings', /--host is/],
  ['a missing shards file', flags('--shards none'), 'files.shards', /cannot be read/],
  ['a missing configuration file', flags('--config none'), 'settings', /cannot be read/],
  ['a missing cluster key', flags('--cluster-key none'), 'settings', /file that exists/],
  ['a region without places', flags('--region a'), 'files.shards', /has no places/],
  [
    'an invalid CA for etcd',
    (data) => onShard(PLAIN, { endpoints: `https://127.0.0.1:${deadPort}`, tls: { ca: 'key' } })(data),
    'files.shards',
    /no certificate/,
  ],
  ['a missing keys file', flags('--keys none'), 'files.keys', /cannot be read/],
  ['a missing certificate', flags('--tls-cert none --tls-key none'), 'files.certificate', /cannot be read/],
  ["another program's port", () => ['--port', new URL(urlOf(PLAIN)).port], 'machine.port', /port is in use/],
  ["another server's port", () => ['--port', String(running.port)], 'machine.port', /port is in use/],
  ["another machine's address", foreignHost, 'machine.port', /does not have that address/],
  [
    'a front that does not load',
    'export HOLDFAST_FRONT=uws NODE_OPTIONS="-r $WITHOUT_UWS"',
    'machine.front',
    /does not load.*GLIBC/,
  ],
  ['a full disk', FULL_DISK, 'machine.folder', /is full/],
  ["another server's folder", flags('--data data'), 'machine.folder-lock', /in use by process/],
  ['an unusable folder', flags('--data data/holdfast.lock/a'), 'machine.folder', /ENOTDIR/],
  ['an unusable audit folder', flags('--audit key/a'), 'machine.folder', /ENOTDIR/],

  ['little address space', 'ulimit -v 2097152', 'machine.limits', /address space/],
  ['slightly too little address space', 'ulimit -v 3500000', 'machine.limits', /address space/],
  ['a low data size limit', `ulimit -d ${LOW_DATA_KIB}`, 'machine.limits', /data size/],
  ['a low file size limit', 'ulimit -f 64', 'machine.limits', /file size/],
  ['few open files', 'ulimit -n 48', 'machine.limits', /open files/],
  ['few threads', cgroupWith('pids', 'max', 12), 'machine.limits', /limit on threads is 12/],
  [
    'little memory',
    cgroupWith('memory', 'limit_in_bytes', 80 * 2 ** 20),
    'machine.limits',
    /limit on memory is 80/,
  ],

  ['a damaged data file', damaged('s1'), 'machine.data-file', /damaged/],
  ['a damaged audit log', both(damaged('foreign'), auditIn('foreign')), 'machine.data-file', /damaged/],
  ['a damaged cluster record', damagedRecord, 'embedded.data', /JSON/],
  ['an empty shard', without('s1'), 'embedded.data', /empty/],
  ['an unlisted shard', shardsFile(() => ({ shards: embedded('s0') })), 'embedded.data', /shards file/],
  ["another shard's data", recordWith({ shard: 's0' }), 'embedded.data', /data of shard s0/],
  [
    "another cluster's data",
    recordWith({ id: 'a'.repeat(16) }),
    'embedded.data',
    /another cluster/,
    /different clusters|data of cluster/,
  ],
  ['a halted shard', inShard((store) => haltShard(store, 'a test')), 'embedded.data', /a test/],
  ['only empty shards', without('s0', 's1'), 'start.cluster', /shards are empty/],
  ['an unexpected cluster', flags(`--cluster-id ${'a'.repeat(16)}`), 'start.cluster', /expect cluster/],
  ['a newer format', recordWith({ format: 99 }), 'start.cluster', /format 99/],
  ['another slot count', recordWith({ slots: 64 }), 'start.cluster', /disagree on slots/],
  ['missing slot records', lostSlots, 'start.cluster', /in no shard/, /no owner|without an owner/],
  ["another cluster's audit log", auditIn('foreign'), 'start.cluster', /log of another cluster/],
  [
    'places that the file lacks',
    recordWith({ format: 3, place: 'a', places: [{ name: 'a', birth: [] }] }),
    'start.cluster',
    /places/,
  ],
  ['new places while a process runs', withPlaces, 'start.cluster', /stop all processes/],
  ['a shard that missed a restore', missedRestore, 'start.cluster', /restored without it/],
  ['an older copy', olderCopy, 'start.shard', /was at 1000000000/],
  ['unreadable locks', damagedLocks, 'start.shard', /journal|checkpoint|entry/],

  ['an etcd that is down', onEtcd(() => [`http://127.0.0.1:${deadPort}`]), 'etcd.reachable', /refused/i],
  [
    'one etcd twice',
    onEtcd(() => [urlOf(PLAIN), urlOf(PLAIN).replace('127.0.0.1', 'localhost')]),
    'start.cluster',
    /same etcd/,
  ],
  ['few operations per transaction', onEtcd(() => [urlOf(FEW_OPS)]), 'etcd.limits', /max-txn-ops/],
  ['a low request size', onEtcd(() => [urlOf(SMALL_REQUESTS)]), 'etcd.limits', /max-request-bytes/],
  [
    'TLS to a plain etcd',
    onEtcd(() => [urlOf(PLAIN).replace('http', 'https')]),
    'etcd.reachable',
    /its scheme/,
    /e0 can't be used: https/,
  ],
  ['no login', onShard(WITH_USERS), 'etcd.', /user name|login/],
  ['a wrong password', as('root', 'other-key'), 'etcd.reachable', /password/],
  ['a user without rights', as('guest', 'key'), 'etcd.permissions', /permission/],
  ['a full etcd', onShard(FULL), 'etcd.alarms', /NOSPACE/, /out of space/],
  ['no quorum', onShard(NO_QUORUM), 'etcd.leader', /no leader/, /no quorum|no response/],

  ['another cluster key', joining(() => '--cluster-key other-key'), 'cluster.link', /cluster keys differ/],
  ['no cluster key', joining(() => '--host 127.0.0.1'), 'cluster.link', /cluster keys differ/],
  [
    'a dead advertised address',
    joining(() => `--cluster-key key --advertise 127.0.0.1:${deadPort}`),
    'cluster.advertise',
    /does not lead to this process.*REFUSED/,
  ],
  [
    "another process's advertised address",
    joining(() => `--cluster-key key --advertise 127.0.0.1:${peer.port}`),
    'cluster.advertise',
    /does not lead to this process.*another process/,
  ],
];

async function startEtcds(): Promise<void> {
  const options: Record<number, Partial<EtcdOptions>> = {
    [FEW_OPS]: { settings: [['max-txn-ops', String(LIMITS.txnOpsMax / 2)]] },
    [SMALL_REQUESTS]: { settings: [['max-request-bytes', '8192']] },
    [WITH_USERS]: { settings: [['bcrypt-cost', '4']] },
    [NO_QUORUM]: { members: 3 },
  };
  etcds = await Promise.all(
    Array.from({ length: NO_QUORUM + 1 }, (_, i) => startEtcd({ dataFolder: at(`etcd${i}`), ...options[i] })),
  );
  await Promise.all(etcds[NO_QUORUM].members.slice(1).map((member) => member.kill()));
  const clients = [WITH_USERS, FULL, NO_QUORUM].map((i) => new Etcd3({ hosts: urlOf(i) }));
  const [users, full, alone] = clients;
  for (const name of ['root', 'guest']) {
    await users.role(name).create();
    await (await users.user(name).create('key'.repeat(8))).addRole(name);
  }
  await users.auth.authEnable();
  const memberID = (await full.maintenance.status()).header.member_id;
  await full.maintenance.alarm({ action: AlarmAction.Activate, memberID, alarm: AlarmType.Nospace });
  await until(async () => expect((await alone.maintenance.status()).leader).toBe('0'));
  for (const client of clients) client.close();
}

describe.skipIf(etcdMissing)('doctor and serve', () => {
  beforeAll(async () => {
    folder = await temporaryFolder();
    [deadPort] = await freePorts(1);
    for (const name of ['key', 'other-key']) writeFileSync(at(name), name.repeat(8));
    await startEtcds();
    peer = await startHoldfast({
      folder: at(`etcd${SERVED}`),
      etcd: [[urlOf(SERVED)]],
      args: ['--cluster-key', at('key')],
    });
    prepareTwoShards(at('stopped'));
    const stopped = await startHoldfast({ folder: folder.path, args: ['--data', 'stopped'] });
    await Promise.all(
      Array.from({ length: 40 }, (_, i) =>
        new HttpClient(stopped.url).acquire(`lock${i}`, { ttlMs: 600_000 }),
      ),
    );
    await stopped.stop();
    const audited = await startHoldfast({ folder: folder.path, args: ['--audit', 'stopped/foreign'] });
    await new HttpClient(audited.url).acquire('a');
    await audited.stop();
    running = await startHoldfast({ folder: folder.path });
  });
  afterAll(async () => {
    await Promise.all([running?.kill(), peer?.kill(), ...etcds.map((etcd) => etcd.stop())]);
    await folder.remove();
  });

  it('passes a running server and a stopped one, and leaves their data alone', async () => {
    expect((await doctor(['--port', String(running.port)], folder.path)).failures).toEqual([]);
    rmSync(at('stopped/s1/lock.mdb'));
    const contents = (): unknown => [
      readdirSync(at('stopped'), { recursive: true }),
      readFileSync(at('stopped/s1/data.mdb'), 'hex'),
    ];
    const before = contents();
    const report = await doctor(['--data', 'stopped'], folder.path);
    expect([report.failures, report.lines('start').length]).toEqual([[], 3]);
    expect(contents()).toEqual(before);
  });

  it('passes the links of a running process, and of one that would join it', async () => {
    const [free] = await freePorts(1);
    const links = async (port: number): Promise<string[]> => {
      const own = `--cluster-key key --data new --port ${port} --advertise 127.0.0.1:${port}`.split(' ');
      return (await doctor([...(await onShard(SERVED)(at('new')))!, ...own], folder.path)).lines('cluster');
    };
    const [final, itself] = [/^ok .*upgrade is final/, /^ok .*leads to this process/];
    expect(await links(peer.port)).toEqual(matching(final, itself));
    expect(await links(free)).toEqual(matching(final, /^ok .*accepts links/, itself));
  });

  it.concurrent('probes each shard once, also after waiting for one', async ({ onTestFinished }) => {
    const [early, late] = await Promise.all(
      ['early', 'late'].map((name) =>
        startEtcd({ dataFolder: at(name), settings: [['max-request-bytes', '900000']] }),
      ),
    );
    etcds.push(early, late);
    await late.members[0].kill();
    const shards = await onEtcd(() => [...early.endpoints, ...late.endpoints])(at('waiting'));
    const args = [
      join(ROOT, 'dist/cli/main.js'),
      'serve',
      '--port',
      '0',
      '--data',
      at('waiting'),
      ...shards!,
    ];
    const server = new HoldfastServer(
      spawn(process.execPath, args, { env: { HOLDFAST_FRONT: TEST_FRONT } }),
      0,
    );
    onTestFinished(() => server.kill());
    const warningsOf = ({ endpoints }: EtcdCluster): number =>
      server.output.split(`${endpoints[0]} rejects requests`).length - 1;
    await until(() => warningsOf(early) > 0);
    await late.members[0].start();
    await until(() => warningsOf(late) > 0 && server.output.includes('listening on'));
    expect([early, late].map(warningsOf)).toEqual([1, 1]);
  });

  it.concurrent.for(REASONS)(
    'both name %s',
    async ([reason, fault, check, cause, logged = cause], { skip, onTestFinished }) => {
      const isCommand = typeof fault === 'string';
      const mounts = isCommand && fault.startsWith('mount');
      if ((isCommand && process.platform !== 'linux') || (mounts && !canMount)) skip();
      const data = at(`case${REASONS.findIndex(([name]) => name === reason)}`);
      cpSync(at('stopped'), data, { recursive: true });
      const args = ['--port', '0', '--workers', '1', '--data', data];
      if (!isCommand) args.push(...((await fault(data)) ?? []));
      const script = `ulimit -c 0 && ${isCommand ? fault : ':'} && exec "$@"`;
      const [program, ...shell] = [...(mounts ? UNSHARE : []), 'bash', '--norc', '-c', script, '-'];
      const env = {
        PATH: process.env['PATH'],
        DATA: data,
        HOLDFAST_FRONT: TEST_FRONT,
        WITHOUT_UWS: JSON.stringify(join(ROOT, 'test/cli/without-uws.cjs')),
      };
      const run = (command: string): HoldfastServer => {
        const words = [...shell, process.execPath, join(ROOT, 'dist/cli/main.js'), command, ...args];
        const child = new HoldfastServer(spawn(program, words, { cwd: folder.path, env }), 0);
        onTestFinished(() => child.kill());
        return child;
      };
      const examined = run('doctor');
      expect((await examined.ended).code, examined.output).toBe(1);
      expect(
        examined.output.split('\n').find((line) => line.startsWith(`fail  ${check}`)) ?? '',
        examined.output,
      ).toMatch(cause);
      const server = run('serve');
      await until(() => expect(server.output).toMatch(logged));
    },
  );
});
