/** Starts a real etcd on an older copy of its data, under load, while processes use it. */
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { openStore } from '../../../src/storage/open.ts';
import { holdfast, type Ran } from '../../cli/command.ts';
import { HttpClient } from '../http.ts';
import { PROVISION_MS, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { Processes } from '../../../harness/servers/processes.ts';
import { until } from '../../../harness/patience.ts';

const LOCKS = 12;
const TTL = { ttlMs: 600_000 };

describe.skipIf(etcdMissing)('an etcd that went back in time', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let processes: Processes;
  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startEtcd({ dataFolder: folder.path });
    const shards = { etcd: [etcd.endpoints], folder: folder.path };
    processes = await Processes.start({ count: 2, ...shards, args: ['--workers', '1'] });
  }, PROVISION_MS);
  afterAll(async () => {
    await processes?.kill();
    await etcd?.stop();
    await folder?.remove();
  });

  /** The highest fencing token that the copy lacks. */
  let highest = 0;

  it('is not served until an operator accepts it, and grants no lock that is held', async () => {
    const [member] = etcd.members;
    const clients = processes.places.map(({ url }) => new HttpClient(url));
    const data = join(folder.path, 'm0', 'data');
    const copy = join(folder.path, 'copy');
    expect((await clients[0].acquire('in-the-copy', TTL)).status).toBe(201);
    await member.stop();
    await cp(data, copy, { recursive: true });
    await member.start();
    for (let i = 0; i < LOCKS; i++) {
      let reply = await clients[i % 2].acquire(`held-${i}`, TTL);
      while (reply.status !== 201) reply = await clients[i % 2].acquire(`held-${i}`, TTL);
      highest = Math.max(highest, reply.body.fencingToken);
    }

    await member.stop();
    await rm(data, { recursive: true });
    await cp(copy, data, { recursive: true });
    let isOver = false;
    const statuses = new Set<number>();
    const traffic = clients.map(async (client) => {
      for (let i = 0; !isOver; i++) statuses.add((await client.acquire(`held-${i % LOCKS}`)).status);
    });
    await member.start();
    for (const { server } of processes.places)
      await until(() => /ERROR.*halted: .*operating\/recovery\.md/.test(server.output));
    isOver = true;
    await Promise.all(traffic);
    expect(statuses).not.toContain(201);
    expect(await processes.places[0].slotsOwned()).toBe(0);

    const command = (...args: readonly string[]): Promise<Ran> =>
      holdfast(['shards', ...args], folder.path, { HOLDFAST_URL: clients[1].url });
    expect((await command('status')).stdout).toMatch(/^s0\t.*\thalted: /m);
    expect((await command('restored', 's1')).stderr).toContain('there is no shard s1');
    const accepted = await command('restored', 's0', '--longest-ttl', '1s');
    expect(accepted, accepted.stderr).toMatchObject({ code: 0 });
    expect(accepted.stdout).toContain('accepted with 4096 slots');
    await processes.settled();
    expect((await command('restored', 's0')).stderr).toContain('s0 is not halted');
    expect((await clients[1].acquire('in-the-copy')).status).toBe(409);
    for (let i = 0; i < LOCKS; i++) {
      const { status, body } = await clients[i % 2].acquire(`held-${i}`);
      expect([status, body.fencingToken > highest]).toEqual([201, true]);
    }
  });

  it('can be accepted even if the rollback went unnoticed, and at once on request', async () => {
    const [member] = etcd.members;
    const [place, other] = processes.places;
    await Promise.all([place.stop(), other.stop()]);
    await member.stop();
    await rm(join(folder.path, 'm0', 'data'), { recursive: true });
    await cp(join(folder.path, 'copy'), join(folder.path, 'm0', 'data'), { recursive: true });
    await member.start();
    // Remove the last record of the revision that the shard had reached.
    await rm(join(place.folder, 'data'), { recursive: true });
    await place.start();
    const client = new HttpClient(place.url);
    const before = await client.acquire('held-0', TTL);
    expect([before.status, before.body.fencingToken > highest]).toEqual([201, true]);

    const flags = ['--unnoticed', '--accept-two-holders'];
    const accepted = await holdfast(['shards', 'restored', 's0', ...flags], folder.path, {
      HOLDFAST_URL: place.url,
    });
    expect(accepted, accepted.stderr).toMatchObject({ code: 0 });
    expect(accepted.stdout).toContain('served again immediately');
    // An idle worker checks its term once per second. If the command was faster, this commit is how it learns
    // that the term ended.
    const first = await client.acquire('held-1');
    const after = first.body.code === 'shard_unavailable' ? await client.acquire('held-1') : first;
    expect([after.status, after.body.fencingToken > highest]).toEqual([201, true]);
  });

  it('is halted after a restart if it lacks one commit, although its revision is higher', async () => {
    const [member] = etcd.members;
    const [place] = processes.places;
    const [data, copy] = [join(folder.path, 'm0', 'data'), join(folder.path, 'recent')];
    await member.stop();
    await cp(data, copy, { recursive: true });
    await member.start();
    const client = new HttpClient(place.url);
    await until(async () => (await client.acquire('not-in-the-copy', TTL)).status < 500);
    await place.stop();
    await member.stop();
    await rm(data, { recursive: true });
    await cp(copy, data, { recursive: true });
    await member.start();
    const store = openStore({ name: 's0', engine: 'etcd', endpoints: etcd.endpoints, weight: 1 }, '');
    const write = { compares: [], changes: [{ put: 'other', value: new Uint8Array(0) }] };
    await Promise.all(Array.from({ length: 500 }, () => store.txn(write)));
    await store.close();
    // The process does not get ready while its only shard is halted.
    const started = place.start();
    await until(() => /halted: the (journal|record) of .* has lost/.test(place.server.output));
    const args = ['shards', 'restored', 's0', '--accept-two-holders'];
    const accepted = await holdfast(args, folder.path, { HOLDFAST_URL: place.url });
    expect(accepted, accepted.stderr).toMatchObject({ code: 0 });
    await started;
  });

  it('is not accepted without any data', async () => {
    const [member] = etcd.members;
    await member.stop();
    await rm(join(folder.path, 'm0', 'data'), { recursive: true });
    await member.start();
    const environment = { HOLDFAST_URL: processes.places[0].url };
    const status = await holdfast(['shards', 'status'], folder.path, environment);
    expect(status.stdout).toMatch(/^s0\t.*\tempty: it has lost its data$/m);
    const restored = await holdfast(['shards', 'restored', 's0'], folder.path, environment);
    expect(restored.stderr).toContain('restore a backup first');
  });
});
