/**
 * The availability that guarantees.md promises, with the default limits, for each partial fault and its healing.
 * The profile `partial` checks safety. HOLDFAST_SIM_SEEDS sets the number of runs of each fault, and
 * HOLDFAST_SIM_FROM the first seed.
 */
import { env } from 'node:process';
import { describe, expect, it } from 'vitest';
import type { ShardList } from '../../src/cluster/admin/shard-list.ts';
import { obstacles } from '../../src/cluster/admin/shards-report.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { EVICTED_PREFIX, SLOT_PREFIX } from '../../src/storage/slots/records.ts';
import { prefixEnd } from '../../src/storage/store.ts';
import type { Client } from './actors/client.ts';
import type { ClientConnection } from './actors/client-connection.ts';
import { newClient } from './actors/load.ts';
import { History } from './checks/history.ts';
import { beginCalm, type Cluster } from './cluster.ts';
import { beginPartialFault, PARTIAL_FAULT_NAMES, type PartialFaultName } from './partial-faults.ts';
import type { SimProcess } from './process.ts';
import { CALM } from './world/model-connection.ts';
import type { ModelStore } from './world/model-store.ts';
import { Random } from '../../harness/random.ts';

const FIRST_SEED = Number(env.HOLDFAST_SIM_FROM ?? 0);
const SEEDS = Array.from({ length: Number(env.HOLDFAST_SIM_SEEDS ?? 1) }, (_, i) => FIRST_SEED + i);
const NORMAL_AGAIN_MS = 5_000;
const PROMPT_MS = 500;
const EVERY_MS = 100;

/** Chance decides how soon random loss shows, so the manual promises no time for it. */
const LOSSES = PARTIAL_FAULT_NAMES.filter((name) => name.includes('loses packets'));
const CLEAN_FAULTS = PARTIAL_FAULT_NAMES.filter((name) => !LOSSES.includes(name));

const isReady = ({ front }: SimProcess): boolean => front.core.cluster.readiness().ready;
const ownsSlots = ({ front }: SimProcess): boolean => front.core.routing.ownedCount > 0;

/** Keeps acquiring free locks through every ready process, as the clients of a load balancer do. */
class Load {
  readonly cluster: Cluster;
  readonly acquires: { readonly machine: number; readonly sentAt: number; tookMs: number }[] = [];
  /** The processes that were unready or without slots at some time. */
  readonly disturbed = new Set<number>();
  /** How often a process was seen to lose all its slots. */
  emptyings = 0;
  private readonly empty = new Set<number>();
  private readonly client: Client;
  private readonly connections: readonly ClientConnection[];

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.connections = cluster.processes.map(({ front }) => front.connect(() => {}));
    const history = new History(cluster.closedAt, cluster.killedAt, cluster.events);
    this.client = newClient(cluster, cluster.random, history, 'c0');
  }

  static async begin(seed: number): Promise<Load> {
    const cluster = await beginCalm(new Random(seed), 3, 32);
    await cluster.scheduler.run(cluster.random.between(6_000, 7_000), Infinity);
    return new Load(cluster);
  }

  get evictions(): number {
    const changes = this.cluster.stores.flatMap(({ log }) => log.flatMap((write) => write.changes));
    return changes.filter(({ key }) => key.startsWith(EVICTED_PREFIX)).length;
  }

  /** When the last acquire was sent that was slow or failed. */
  get lastSlowAt(): number {
    return this.acquires.findLast(({ tookMs }) => tookMs > PROMPT_MS)?.sentAt ?? -Infinity;
  }

  get areAllServing(): boolean {
    return this.cluster.processes.every((process) => isReady(process) && ownsSlots(process));
  }

  async run(ms: number): Promise<void> {
    const { scheduler, processes, violations } = this.cluster;
    for (let passed = 0; passed < ms; passed += EVERY_MS) {
      for (const process of processes) {
        if (isReady(process)) this.acquire(process);
        if (!isReady(process) || !ownsSlots(process)) this.disturbed.add(process.machine);
        if (ownsSlots(process)) this.empty.delete(process.machine);
        else if (!this.empty.has(process.machine)) {
          this.empty.add(process.machine);
          this.emptyings++;
        }
      }
      await scheduler.run(scheduler.now + EVERY_MS, Infinity);
    }
    expect([...scheduler.crashes, ...violations]).toEqual([]);
  }

  acquire({ machine }: SimProcess, waitMs = 0): void {
    const { client } = this;
    const record = { machine, sentAt: client.now, tookMs: Infinity };
    const name = `free/${this.acquires.push(record)}`;
    this.connections[machine].receive({
      requests: [
        { ...client.request({ op: 'acquire', name, claim: client.newClaim(name), ttlMs: 1_000 }), waitMs },
      ],
      reply: (_, { status }) => {
        if (status === 201) record.tookMs = client.now - record.sentAt;
      },
    });
  }
}

it('the last process stays ready although a shard that is down still lists the others', async () => {
  const load = await Load.begin(0);
  const { cluster } = load;
  cluster.stores[1].down = true;
  for (const machine of [0, 1]) cluster.kill(machine);
  await load.run(15_000);
  expect(load.disturbed).not.toContain(2);
  expect(cluster.machines[2]!.front.core.health.decision.yielded.size).toBe(0);
});

it('an idle process that has lost etcd is evicted before its leases expire', async () => {
  const load = await Load.begin(0);
  const { cluster } = load;
  beginPartialFault(cluster, 'it gets no replies from etcd', 0);
  await cluster.scheduler.run(cluster.scheduler.now + 3_000, Infinity);
  expect([load.evictions, isReady(cluster.processes[0])]).toEqual([cluster.stores.length, false]);
});

it('a process that is cut off ends the waits that it cannot forward', async () => {
  const load = await Load.begin(0);
  const { cluster } = load;
  beginPartialFault(cluster, 'it is cut off from its peers', 0);
  for (let i = 0; i < 10; i++) load.acquire(cluster.processes[0], 60_000);
  await cluster.scheduler.run(cluster.scheduler.now + NORMAL_AGAIN_MS, Infinity);
  expect(cluster.processes[0].front.withoutResponse).toEqual([]);
});

describe.each(SEEDS)('seed %i, a process that has lost an empty shard', (seed) => {
  const slotsIn = (store: ModelStore): number =>
    store.range(SLOT_PREFIX, prefixEnd(SLOT_PREFIX), 100, true).entries.length;

  /** Empties s1, and cuts machine 0 off from it. */
  async function begin(): Promise<Load> {
    const load = await Load.begin(seed);
    const { cluster } = load;
    cluster.reweigh([1, 0], 1_000);
    await cluster.scheduler.run(cluster.scheduler.now + 8_000, Infinity);
    expect(slotsIn(cluster.stores[1])).toBe(0);
    for (const connection of cluster.processes[0].connections)
      connection.partitioned = connection.store === cluster.stores[1];
    return load;
  }

  it('moves no slots there, and says why', async () => {
    const load = await begin();
    const { cluster } = load;
    await load.run(6_000);
    cluster.reweigh([0, 1], 1_000);
    await load.run(8_000);
    expect([slotsIn(cluster.stores[1]), load.disturbed.size]).toEqual([0, 0]);
    const shards = cluster.stores.map(({ name }) => cluster.settingsOf(name, 1));
    const list = { names: shards.map(({ name }) => name), plan: { shards } } as unknown as ShardList;
    for (const { front } of cluster.processes)
      expect(obstacles(shards, list, front.core.routing, new Map())).toEqual([
        expect.stringContaining("can't reach shard s1"),
      ]);
  });

  it('is cut off if slots move there before its term has ended', async () => {
    const load = await begin();
    const { cluster } = load;
    cluster.reweigh([1, 1], 1_000);
    await load.run(LIMITS.leaseTtlMs + NORMAL_AGAIN_MS);
    expect(slotsIn(cluster.stores[1])).toBeGreaterThan(0);
    expect(cluster.processes.map(isReady)).toEqual([false, true, true]);
    const [, one, other] = cluster.processes.map(({ front }) => front.core.routing.ownedCount);
    expect(one + other).toBe(cluster.slots.length);
  });
});

async function expectStaysOut(name: PartialFaultName, seed: number): Promise<void> {
  const load = await Load.begin(seed);
  const heal = beginPartialFault(load.cluster, name, seed % 3);
  await load.run(16_000);
  expect(load.areAllServing).toBe(false);
  heal();
  await load.run(16_000);
  expect([load.emptyings, load.disturbed.size, load.areAllServing]).toEqual([1, 1, true]);
}

it.each([3, 6])('a machine whose few calls to etcd get through by chance stays out, with seed %i', (seed) =>
  expectStaysOut('it loses packets of etcd', seed),
);

it.each(LOSSES)('acquires are usually normal again within 5 s if %s', async (name) => {
  const times: number[] = [];
  for (let seed = FIRST_SEED; times.length < 9; seed++) {
    const load = await Load.begin(seed);
    const faultAt = load.cluster.scheduler.now;
    beginPartialFault(load.cluster, name, seed % 3);
    await load.run(8_000);
    await load.cluster.scheduler.run(load.cluster.scheduler.now + PROMPT_MS, Infinity);
    times.push(load.lastSlowAt - faultAt);
  }
  expect(times.filter((ms) => ms >= NORMAL_AGAIN_MS).length).toBeLessThanOrEqual(3);
});

describe.each(SEEDS)('seed %i', (seed) => {
  it.each(CLEAN_FAULTS)('acquires are normal again within 5 s if a machine half fails: %s', async (name) => {
    const load = await Load.begin(seed);
    const { cluster } = load;
    const faultAt = cluster.scheduler.now;
    const heal = beginPartialFault(cluster, name, seed % 3);
    await load.run(12_000);
    heal();
    await load.run(14_000);
    expect(load.lastSlowAt).toBeGreaterThan(-Infinity);
    expect(load.lastSlowAt - faultAt).toBeLessThan(NORMAL_AGAIN_MS);
    expect([load.disturbed.size, load.areAllServing]).toEqual([1, true]);
    if (name === 'one link is broken') expect(load.evictions).toBe(0);
  });

  it.each(LOSSES)('a machine that has lost its slots stays out for as long as %s', (name) =>
    expectStaysOut(name, seed),
  );

  it.each([400, 1_200])(
    'nobody yields or is evicted if etcd takes up to %i ms for everybody',
    async (lateMsMax) => {
      const load = await Load.begin(seed);
      load.cluster.setStoreFaults({ ...CALM, stall: 1, lateMsMax });
      await load.run(10_000);
      load.cluster.setStoreFaults(CALM);
      await load.run(6_000);
      expect([load.disturbed.size, load.evictions]).toEqual([0, 0]);
    },
  );
});
