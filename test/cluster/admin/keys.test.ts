/** The cluster's API keys on simulated shards, in virtual time. */
import { describe, expect, it } from 'vitest';
import { Random } from '../../../harness/random.ts';
import { TEST_SEED } from '../../../harness/seed.ts';
import { KeyFollower, POLL_MS } from '../../../src/cluster/admin/keys/follower.ts';
import { KeyOperator } from '../../../src/cluster/admin/keys/operator.ts';
import { sleep } from '../../../src/platform/clock.ts';
import { decodeKeyRecord, type StoredKey } from '../../../src/platform/config/access/key-record.ts';
import { entryOf } from '../../../src/platform/config/access/keys.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import { KEYS_KEY } from '../../../src/storage/slots/key-copy.ts';
import { encodeGateway, GATEWAY_PREFIX } from '../../../src/storage/slots/processes/running.ts';
import { CLUSTER_KEY, encodeRecord, HALTED_KEY } from '../../../src/storage/slots/records.ts';
import type { Change } from '../../../src/storage/store.ts';
import { CALM, ModelConnection, type NetworkFaults } from '../../sim/world/model-connection.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Domain, Scheduler } from '../../sim/world/scheduler.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';

const NAMES = ['s0', 's1', 's2'];
const SHARDS = NAMES.map((name) => ({ name, engine: 'etcd', endpoints: [], weight: 1 }) as const);
const ADMIN = { principal: 'me', key: 'admin' };
const COMPLETE = { missingShards: [], missingProcesses: [] };
const SETTLED_MS = 3 * POLL_MS;

function keyOf(id: string, createdBy = ADMIN): StoredKey {
  return {
    id,
    hash: `sha256:${'0'.repeat(64)}`,
    principal: 'shop',
    namespace: 'default',
    rights: ['lock'],
    createdBy,
  };
}

class World {
  readonly random: Random;
  readonly scheduler: Scheduler;
  readonly stores: ModelStore[];
  /** By shard. Each connection to it reads them at every call. */
  readonly faults = NAMES.map((): { -readonly [Name in keyof NetworkFaults]: number } => ({ ...CALM }));
  private cluster = '';

  private constructor(seed: number) {
    this.random = new Random(seed);
    this.scheduler = new Scheduler(this.random.fork('scheduler'));
    this.stores = NAMES.map((name) => new ModelStore(this.scheduler, this.random.fork(name), name));
  }

  static async create(seed = TEST_SEED): Promise<World> {
    const world = new World(seed);
    const opening = openCluster(world.hostOf('first').connections, { slots: 3, shards: SHARDS }, (bytes) =>
      world.random.hex(bytes),
    );
    world.cluster = (await world.finish(opening)).id;
    return world;
  }

  /** Starts a process, without waiting for it. @param file the ids in its keys file */
  spawn(name: string, { file = [] as string[] } = {}) {
    const { clock, connections } = this.hostOf(name);
    const logged: string[] = [];
    const write = (fields: object, message: string): void =>
      void logged.push(`${message} ${JSON.stringify(fields)}`);
    const follower = new KeyFollower({
      cluster: this.cluster,
      process: name,
      shards: { current: SHARDS, names: NAMES },
      openStore: (shard) => connections[NAMES.indexOf(shard.name)],
      isInFile: (id) => file.includes(id),
      clock,
      log: { info: write, warn: write },
    });
    const operator = new KeyOperator({
      follower,
      address: `${name}:1`,
      fileKey: (id) => (file.includes(id) ? entryOf(keyOf(id)) : undefined),
      randomHex: (bytes) => this.random.hex(bytes),
    });
    this.register(name);
    return { follower, operator, clock, logged, started: follower.start() };
  }

  async start(...args: Parameters<World['spawn']>): Promise<ReturnType<World['spawn']>> {
    const process = this.spawn(...args);
    await this.finish(process.started);
    return process;
  }

  register(id: string): void {
    const value = encodeGateway({ id, address: `${id}:1`, version: 'test' }, 0);
    for (const shard of NAMES.keys()) this.write(shard, { put: GATEWAY_PREFIX + id, value });
  }

  write(shard: number, change: Change): void {
    this.stores[shard].txn({ compares: [], changes: [change] }, 'test');
  }

  setDown(...shards: number[]): void {
    for (const [shard, faults] of this.faults.entries()) faults.reject = Number(shards.includes(shard));
  }

  get copies(): unknown[] {
    return this.stores.map((store) => store.get(KEYS_KEY)).map((copy) => copy && decodeKeyRecord(copy.value));
  }

  async run(ms: number): Promise<void> {
    await this.scheduler.run(this.scheduler.now + ms);
  }

  async finish<Result>(work: Promise<Result>): Promise<Result> {
    while (!(await this.isDone(work, 50)));
    return work;
  }

  async isDone(work: Promise<unknown>, withinMs: number): Promise<boolean> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => (isDone = true));
    await this.run(withinMs);
    return isDone;
  }

  private hostOf(name: string) {
    const [domain, random] = [new Domain(name), this.random.fork(name)];
    const host = { domain, clock: new SimClock(this.scheduler, random, 1).for(domain) };
    const connect = (store: ModelStore, i: number) =>
      new ModelConnection(this.scheduler, random, store, name, host, this.faults[i]);
    return { ...host, connections: this.stores.map(connect) };
  }
}

describe('a change', () => {
  it('is in every shard and process when it is reported as complete, and is logged', async () => {
    const world = await World.create();
    const [a, b] = [await world.start('a'), await world.start('b', { file: ['filed'] })];
    const seen: string[][] = [];
    b.follower.subscribe(({ keys }) => seen.push(keys.map(({ id }) => id)));
    const child = keyOf('child', { principal: 'old', key: 'filed' });
    expect(await world.finish(a.operator.create(child))).toEqual({ id: 'child', ...COMPLETE });
    expect(seen).toEqual([[], ['child']]);
    expect(await world.finish(a.operator.revoke('filed', ADMIN))).toEqual({
      id: 'filed',
      ...COMPLETE,
      known: true,
      inFiles: ['b:1'],
      created: [{ id: 'child', principal: 'shop' }],
    });
    expect(b.follower.record.revoked).toEqual(['filed']);
    expect(world.copies).toEqual(NAMES.map(() => a.follower.record));
    expect(a.logged.join('\n')).toMatch(/was created .*"child".*"filed"[^]*was revoked .*"filed".*"admin"/);
    expect(await world.finish(a.operator.revoke('typo', ADMIN))).toMatchObject({ known: false });
  });

  it('names the shard and the process that lack it, and the shard is repaired', async () => {
    const world = await World.create();
    const a = await world.start('a');
    world.register('silent');
    world.setDown(0);
    expect(await world.finish(a.operator.create(keyOf('shop')))).toMatchObject({
      missingShards: [{ name: 's0' }],
      missingProcesses: [{ address: 'silent:1', role: 'gateway' }],
    });
    expect(a.follower.errors).toBeGreaterThan(1);
    expect(a.logged.filter((line) => line.includes("can't be read or repaired in shard s0"))).toHaveLength(1);
    await a.follower.stop();
    world.setDown();
    const b = await world.start('b');
    await world.run(SETTLED_MS);
    expect(b.follower.record.keys).toHaveLength(1);
    expect(world.copies).toEqual(NAMES.map(() => b.follower.record));
  });

  it('never reuses an id', async () => {
    const world = await World.create();
    const { operator } = await world.start('a', { file: ['filed'] });
    await world.finish(operator.revoke('gone', ADMIN));
    for (let i = 0; i < 2; i++)
      expect(await world.finish(operator.create(keyOf('shop')))).toMatchObject(COMPLETE);
    for (const key of [keyOf('gone'), keyOf('filed'), { ...keyOf('shop'), hash: `sha256:${'1'.repeat(64)}` }])
      expect(await world.finish(operator.create(key))).toMatchObject({ code: 'idempotency_mismatch' });
  });

  it.each([0, 1, 2, 3, 4])(
    'is never lost among concurrent ones, on a faulty network (%i)',
    async (offset) => {
      const world = await World.create(TEST_SEED + offset);
      const processes = [await world.start('a'), await world.start('b'), await world.start('c')];
      for (const faults of world.faults)
        Object.assign(faults, {
          reject: 0.02,
          loseRequest: 0.01,
          loseReply: 0.01,
          late: 0.02,
          duplicate: 0.05,
          lateMsMax: 4_000,
        });
      const ids = Array.from({ length: 12 }, (_, i) => `key${i + 10}`);
      const changes = ids.map(async (id, i) => {
        const [creator, revoker] = [world.random.pick(processes), world.random.pick(processes)];
        await sleep(creator.clock, world.random.between(0, 2_000));
        await creator.operator.create(keyOf(id));
        if (i % 2 === 0) return;
        const result = await revoker.operator.revoke(id, ADMIN);
        if ('code' in result || result.missingShards.length + result.missingProcesses.length > 0) return;
        for (const { follower } of processes) expect(follower.record.revoked).toContain(id);
      });
      await world.finish(Promise.all(changes));
      for (const faults of world.faults) Object.assign(faults, CALM);
      await world.run(15_000);
      const { record } = processes[0].follower;
      expect(record.keys.map(({ id }) => id)).toEqual(ids.filter((_, i) => i % 2 === 0));
      expect(record.revoked).toEqual(ids.filter((_, i) => i % 2 === 1));
      expect([...world.copies, ...processes.map(({ follower }) => follower.record)]).toEqual(
        Array(6).fill(record),
      );
    },
  );
});

describe('a starting process', () => {
  async function worldWithRevocation(): Promise<World> {
    const world = await World.create();
    const { operator, follower } = await world.start('a');
    await world.finish(operator.revoke('leaked', ADMIN));
    await follower.stop();
    return world;
  }

  it("waits for a copy, and takes a halted shard's but not an empty or a damaged one", async () => {
    const world = await worldWithRevocation();
    for (const key of [CLUSTER_KEY, KEYS_KEY]) world.write(0, { delete: key });
    world.write(1, { put: KEYS_KEY, value: Buffer.from('{') });
    world.write(2, { put: HALTED_KEY, value: encodeRecord({ reason: 'a test' }) });
    world.setDown(2);
    const { started, follower, logged } = world.spawn('b');
    expect(await world.isDone(started, 10_000)).toBe(false);
    expect(logged.join()).toContain('holdfast/keys is damaged');
    world.setDown();
    await world.finish(started);
    expect(follower.record.revoked).toEqual(['leaked']);
    await world.run(SETTLED_MS);
    expect(world.copies).toEqual([undefined, follower.record, follower.record]);
  });

  it('does not trust the fastest shard alone', async () => {
    const world = await worldWithRevocation();
    world.write(0, { delete: KEYS_KEY });
    for (const faults of world.faults.slice(1)) faults.delayMs = 40;
    const { started, follower } = world.spawn('b');
    expect(await world.finish(started.then(() => follower.record.revoked))).toEqual(['leaked']);
  });

  it('warns of a restored shard, unless another shard has stayed current', async () => {
    const world = await worldWithRevocation();
    const halt = (shard: number): void =>
      world.write(shard, { put: HALTED_KEY, value: encodeRecord({ reason: 'old' }) });
    halt(0);
    const { operator } = await world.start('b');
    const warningOf = (isUnnoticed: boolean) => world.finish(operator.repairRestored('s0', isUnnoticed));
    expect(await warningOf(false)).toBeUndefined();
    expect(await warningOf(true)).toContain('revocations are lost');
    halt(1);
    halt(2);
    expect(await warningOf(false)).toContain('revocations are lost');
  });
});
