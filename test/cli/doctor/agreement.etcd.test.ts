/** The reasons for which `holdfast serve` does not serve. `holdfast doctor` must name each of them. */
import { spawn } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { type EtcdCluster, startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { PositionFiles } from '../../../src/storage/position-files.ts';
import { changeRecord } from '../../../src/storage/slots/bootstrap.ts';
import { haltShard } from '../../../src/storage/slots/halt.ts';
import { shardId } from '../../../src/storage/slots/positions.ts';
import { CHECKPOINT_PREFIX, JOURNAL_PREFIX, SLOT_PREFIX } from '../../../src/storage/slots/records.ts';
import { prefixEnd, type ShardStore } from '../../../src/storage/store.ts';
import { HttpClient } from '../../e2e/http.ts';
import { HoldfastServer, ROOT, startHoldfast, temporaryFolder } from '../../servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { doctor } from './report.ts';

/** Changes a copy of a stopped server's data folder, and may return flags. */
type Fault = (data: string) => string[] | void | Promise<void>;

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let running: HoldfastServer;
let etcds: EtcdCluster[] = [];
let deadPort: number;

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

/**
 * The reason, the fault or the flags of `ulimit`, the check that fails, and what it says. The last column is
 * what `serve` says, if that differs.
 */
const REASONS: readonly (readonly [string, Fault | string, string, RegExp, RegExp?])[] = [
  ['an invalid setting', flags('--host 0.0.0.0'), 'settings', /--host is/],
  ['a missing shards file', flags('--shards none'), 'files.shards', /cannot be read/],
  ['a missing keys file', flags('--keys none'), 'files.keys', /cannot be read/],
  ['a missing certificate', flags('--tls-cert none --tls-key none'), 'files.certificate', /cannot be read/],
  ["another program's port", () => ['--port', new URL(urlOf(0)).port], 'machine.port', /port is in use/],
  ["another server's port", () => ['--port', String(running.port)], 'machine.port', /port is in use/],
  ["another server's folder", flags('--data data'), 'machine.folder-lock', /in use by process/],
  ['an unusable folder', flags('--data data/holdfast.lock/a'), 'machine.folder', /ENOTDIR/],

  ['little address space', '-v 2097152', 'machine.limits', /address space/],
  ['slightly too little address space', '-v 3500000', 'machine.limits', /address space/],
  ['a low file size limit', '-f 64', 'machine.limits', /file size/],
  ['few open files', '-n 48', 'machine.limits', /open files/],

  [
    'a damaged data file',
    (data) => writeFileSync(join(data, 's1/data.mdb'), 'x'.repeat(9_000)),
    'machine.data-file',
    /damaged/,
  ],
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
  [
    "another cluster's audit log",
    (data) => ['--audit', join(data, 'foreign')],
    'start.cluster',
    /log of another cluster/,
  ],
  ['an older copy', olderCopy, 'start.shard', /was at 1000000000/],
  ['unreadable locks', damagedLocks, 'start.shard', /journal|checkpoint|entry/],

  ['an etcd that is down', onEtcd(() => [`http://127.0.0.1:${deadPort}`]), 'etcd.reachable', /refused/i],
  [
    'one etcd twice',
    onEtcd(() => [urlOf(0), urlOf(0).replace('127.0.0.1', 'localhost')]),
    'start.cluster',
    /same etcd/,
  ],
  [
    'few operations per transaction',
    onEtcd(() => [urlOf(1)]),
    'etcd.limits',
    /max-txn-ops/,
    /too many operations/,
  ],
  ['a low request size', onEtcd(() => [urlOf(2)]), 'etcd.limits', /too large/],
];

describe.skipIf(etcdMissing)('doctor and serve', () => {
  beforeAll(async () => {
    folder = await temporaryFolder();
    [deadPort] = await freePorts(1);
    const limits = [
      [],
      [['max-txn-ops', String(LIMITS.txnOpsMax / 2)]],
      [['max-request-bytes', '8192']],
    ] as const;
    etcds = await Promise.all(
      limits.map((settings, i) => startEtcd({ dataFolder: at(`etcd${i}`), settings })),
    );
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
    await Promise.all([running?.kill(), ...etcds.map((etcd) => etcd.stop())]);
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

  it.concurrent.for(REASONS)(
    'both name %s',
    async ([reason, fault, check, cause, logged = cause], { skip, onTestFinished }) => {
      const isLimit = typeof fault === 'string';
      if (isLimit && process.platform !== 'linux') skip();
      const data = at(`case${REASONS.findIndex(([name]) => name === reason)}`);
      cpSync(at('stopped'), data, { recursive: true });
      const args = [
        '--port',
        '0',
        '--workers',
        '1',
        '--data',
        data,
        ...(isLimit ? [] : ((await fault(data)) ?? [])),
      ];
      const run = (command: string): HoldfastServer => {
        const script = `ulimit -c 0 ${isLimit ? fault : ''} && exec "$@"`;
        const words = [
          '--norc',
          '-c',
          script,
          '-',
          process.execPath,
          join(ROOT, 'dist/cli/main.js'),
          command,
          ...args,
        ];
        const child = new HoldfastServer(
          spawn('bash', words, { cwd: folder.path, env: { PATH: process.env['PATH'] } }),
          0,
        );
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
      await vi.waitFor(() => expect(server.output).toMatch(logged));
    },
  );
});
