/** A cluster grows from an embedded shard to etcd, and things go wrong on the way. The tests build on each other. */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { holdfast } from '../../cli/command.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { type EtcdCluster, PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { type HoldfastServer, spawnHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { HttpClient } from '../http.ts';
import { until } from '../../../harness/patience.ts';

const EVENTUALLY = { timeout: 100_000, interval: 100 };
const EMBEDDED = { name: 's0', engine: 'embedded', weight: 9 };

describe.skipIf(etcdMissing)('an etcd shard that was added', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let added: object;
  let server: HoldfastServer;
  const servers: HoldfastServer[] = [];

  const write = (...shards: object[]) =>
    writeFile(join(folder.path, 'shards.yaml'), JSON.stringify({ shards }));
  const shards = (...args: string[]) =>
    holdfast(['shards', ...args], folder.path, { HOLDFAST_URL: server.url, XDG_STATE_HOME: folder.path });

  async function spawn(): Promise<HoldfastServer> {
    const args = ['--shards', 'shards.yaml', '--workers', '1'];
    servers.push(await spawnHoldfast({ folder: folder.path, args }));
    return servers.at(-1)!;
  }

  async function start(): Promise<void> {
    server = await spawn();
    await server.listening();
  }

  async function allSlotsServed(): Promise<void> {
    await until(async () => {
      const all: { slots: number }[] = (await new HttpClient(server.url).call('GET', '/v1/cluster')).body
        .shards;
      expect(all.reduce((sum, { slots }) => sum + slots, 0)).toBe(LIMITS.slots);
    }, EVENTUALLY);
  }

  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startEtcd({ dataFolder: join(folder.path, 'etcd') });
    added = { name: 's1', engine: 'etcd', endpoints: etcd.endpoints };
    await write(EMBEDDED);
    await start();
    await write(EMBEDDED, added);
    expect(await shards('apply', '--rate', '10000')).toMatchObject({ code: 0, stderr: '' });
  }, PROVISION_MS);

  afterAll(async () => {
    await Promise.all(servers.map((one) => one.kill()));
    await etcd?.stop();
    await folder?.remove();
  });

  test('needs a restart for new endpoints, and warns the operator', async () => {
    await write(EMBEDDED, {
      ...added,
      endpoints: [...etcd.endpoints, etcd.endpoints[0].replace('127.0.0.1', 'localhost')],
    });
    const note = /shard s1 has new settings \(endpoints\).*restart is required/;
    expect((await shards('plan')).stderr).toMatch(note);
    expect(JSON.parse((await shards('apply', '--json')).stdout).notes).toEqual([expect.stringMatching(note)]);
    await until(() => expect(server.output).toMatch(note), EVENTUALLY);
  });

  test('leads a process to the embedded shard that its file omits, and locks the data folder', async () => {
    await server.stop();
    await write(added);
    await start();
    await allSlotsServed();
    const second = await spawn();
    await until(() => !second.isRunning || second.output.includes('listening'), EVENTUALLY);
    expect(second.isRunning).toBe(false);
    expect((await second.ended).code).toBe(69);
  });

  test('stops the start when it has lost its data, and the advice works', async () => {
    await server.stop();
    const [member] = etcd.members;
    await member.kill();
    await rm(join(folder.path, 'etcd', 'm0', 'data'), { recursive: true });
    await member.start();
    await write(EMBEDDED, added);
    const rejected = await spawn();
    await until(() => !rejected.isRunning || rejected.output.includes('listening'), EVENTUALLY);
    expect(rejected.output).toMatch(/shard s1 .* is empty.*stop that etcd, start Holdfast.*apply --lost s1/);
    expect((await rejected.ended).code).toBe(78);
    await member.kill();
    await start();
    await member.start();
    const lost = await shards('apply', '--lost', 's1', '--yes', 's1', '--longest-ttl', '1s');
    expect(lost, lost.stderr).toMatchObject({ code: 0 });
    await allSlotsServed();
  });
});
