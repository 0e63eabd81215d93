/** What the docs promise about "every process" when an operator changes the cluster, for both roles. */
import { execFile } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { readProcesses } from '../../../src/storage/slots/processes/running.ts';
import { holdfast } from '../../cli/command.ts';
import { Relay } from '../../client/live/relay.ts';
import { until } from '../../../harness/patience.ts';
import { Cluster } from '../../../harness/servers/cluster.ts';
import { shardOn } from '../../../harness/servers/etcd.ts';
import { type HoldfastServer, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { HttpClient } from '../http.ts';

const ROLES = ['owner', 'gateway'];
const POLLED = { interval: 200 };

let cluster: Cluster;
/** The client port and the peer port of shard s0. */
let ports: number[];
let starts = 0;

const at = ({ url }: HoldfastServer): HttpClient => new HttpClient(url);
const get = (server: HoldfastServer, path: string) => at(server).call('GET', path);
const write = (file: string, content: object) =>
  writeFile(join(cluster.folder, file), JSON.stringify(content));
const command = (...args: string[]) => holdfast(args, cluster.folder, { XDG_STATE_HOME: cluster.folder });
const weighted = (...weights: number[]) =>
  weights.map((weight, i) => ({ ...shardOn(cluster.shards[i], `s${i}`), weight }));

async function start(role: string, file: string, more: string[] = []): Promise<HoldfastServer> {
  const args = ['--role', role, '--shards', file, '--workers', '1', '--data', `data-${starts++}`, ...more];
  return cluster.stopLater(await startHoldfast({ folder: cluster.folder, args }));
}

/** Pauses the only process that is left, until the shard has forgotten it. */
async function freeze(server: HoldfastServer): Promise<void> {
  const store = openEtcdStore(shardOn(cluster.shards[0]));
  onTestFinished(() => store.close());
  server.signal('SIGSTOP');
  await until(async () => expect(await readProcesses(store)).toEqual([]), POLLED);
}

async function expectUnready(server: HoldfastServer, reason: RegExp): Promise<void> {
  await until(async () => {
    const { status, body } = await get(server, '/readyz');
    expect([status, JSON.stringify(body)]).toEqual([503, expect.stringMatching(reason)]);
  }, POLLED);
}

/** Converts the cluster while `forgotten` is paused, and checks that it grants no lock twice. */
async function convertWithout(forgotten: HoldfastServer): Promise<HoldfastServer> {
  await freeze(forgotten);
  const owner = await start('owner', 'places.yaml', ['--region', 'here']);
  expect((await at(owner).acquire('@b:job', { ttlMs: 600_000 })).status).toBe(201);
  forgotten.signal('SIGCONT');
  await until(async () =>
    expect((await at(forgotten).acquire('@b:job', {})).body.code).toBe('shard_unavailable'),
  );
  return owner;
}

async function expectConversionRejected({ port }: HoldfastServer): Promise<void> {
  const { code, stderr } = await command(
    'serve',
    '--port',
    '0',
    '--shards',
    'places.yaml',
    '--region',
    'here',
  );
  expect([code, stderr]).toEqual([78, expect.stringContaining(`:${port} serves the cluster without them`)]);
}

async function loadSnapshot(): Promise<void> {
  const [member] = cluster.shards[0].members;
  const [data, peer] = [join(cluster.dataFolder(0), 'm0/data'), `http://127.0.0.1:${ports[1]}`];
  const flags = ['--name=m0', `--initial-cluster=m0=${peer}`, `--initial-advertise-peer-urls=${peer}`];
  const args = ['snapshot', 'restore', join(cluster.folder, 'saved/s0.db'), `--data-dir=${data}`, ...flags];
  await member.kill();
  await rm(data, { recursive: true });
  await promisify(execFile)((await provideTool('etcdutl')).path, args);
  await member.start();
}

describe.skipIf(etcdMissing)('operations', () => {
  beforeEach(async () => {
    cluster = await Cluster.inTemporaryFolder('roles');
    ports = await freePorts(2);
    await cluster.startShards(1, { ports });
    await cluster.startShards(1);
    await write('one.yaml', { shards: weighted(1) });
    await write('two.yaml', { shards: weighted(15, 1) });
    await write('places.yaml', {
      places: ['a', 'b'].map((name) => ({ name, regions: ['here'] })),
      shards: weighted(1, 1).map((shard, i) => ({
        ...shard,
        place: 'ab'[i],
        endpoints: { here: shard.endpoints },
      })),
    });
  });
  afterEach(() => cluster.kill());

  test.each(ROLES)(
    'a running %s prevents a conversion, and a paused one is not ready after it',
    async (role) => {
      const first = await start('owner', 'one.yaml');
      const forgotten = await start(role, 'one.yaml');
      await first.stop();
      await expectConversionRejected(forgotten);
      await convertWithout(forgotten);
      await expectUnready(forgotten, /restart this process/);
    },
  );

  test.each(ROLES)(
    'one %s without a shard holds moves back, and is cut off once the shard has slots',
    async (role) => {
      const relay = await Relay.start(Number(new URL(cluster.endpoints[1][0]).port));
      onTestFinished(() => relay.stop());
      const [s0, s1] = weighted(1, 0);
      await write('direct.yaml', { shards: [s0, s1] });
      await write('relayed.yaml', { shards: [s0, { ...s1, endpoints: [relay.url] }] });
      const owner = await start('owner', 'direct.yaml');
      const other = await start(role, 'relayed.yaml');
      const obstacles = [expect.stringContaining(`:${other.port} can't reach shard s1`)];
      const flags = ['--shards', 'two.yaml', '--url', owner.url];

      relay.isCut = true;
      await until(async () => {
        expect(JSON.parse((await command('shards', 'plan', '--json', ...flags)).stdout)).toMatchObject({
          obstacles,
        });
      });
      const applied = command('shards', 'apply', ...flags);
      await until(() => other.output.includes('the shards were changed'));
      expect((await get(owner, '/v1/shards')).body).toMatchObject({ obstacles, shards: [{}, { slots: 0 }] });
      relay.isCut = false;
      relay.reset();
      expect((await applied).code).toBe(0);

      relay.isCut = true;
      await expectUnready(other, /cannot (reach shard s1|find the owners)/);
      expect((await at(other).acquire('any', {})).status).toBe(503);
      expect((await get(other, '/metrics')).body).toMatch(
        /ops_total\{op="acquire",code="shard_unavailable"\} [1-9]/,
      );
      relay.isCut = false;
      relay.reset();
      await other.serving();
    },
  );

  test('a running gateway prevents a restore, and a paused one finds the slots whose moves it has undone', async () => {
    const first = await start('owner', 'one.yaml');
    const gateway = await start('gateway', 'one.yaml');
    expect((await command('shards', 'backup', 'saved', '--shards', 'one.yaml')).code).toBe(0);
    expect((await command('shards', 'apply', '--shards', 'two.yaml', '--url', gateway.url)).code).toBe(0);
    await first.stop();
    await loadSnapshot();
    const restore = () =>
      command('shards', 'restore', 'saved', '--shards', 'one.yaml', '--longest-ttl', '1s');
    expect((await restore()).stderr).toContain(`gateway 127.0.0.1:${gateway.port} is still running`);
    await freeze(gateway);
    expect(await restore()).toMatchObject({ code: 0 });
    await start('owner', 'one.yaml');
    gateway.signal('SIGCONT');
    const reads = Array.from({ length: 200 }, (_, i) => ({ op: 'get', name: `read-${i}` }));
    await until(async () => {
      expect((await at(gateway).batch(reads)).body.results).toMatchObject(reads.map(() => ({ status: 200 })));
    }, POLLED);
  });
});
