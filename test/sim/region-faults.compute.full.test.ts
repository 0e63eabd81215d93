/**
 * What guarantees.md promises when the home region is lost, and what brief faults between regions must not cause.
 * The limits are the defaults. The profile `regions` checks safety. HOLDFAST_SIM_SEEDS sets the number of runs.
 */
import { env } from 'node:process';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { decodeEvicted, EVICTED_PREFIX } from '../../src/storage/slots/records.ts';
import { Random } from '../../harness/random.ts';
import { setLimits } from '../worker/rig.ts';
import type { Client } from './actors/client.ts';
import { newClient } from './actors/load.ts';
import type { Request } from './actors/request.ts';
import { History } from './checks/history.ts';
import { CALM_CLIENTS, Cluster } from './cluster.ts';
import { CALM } from './world/model-connection.ts';
import { CALM_PEERS } from './world/peer-network.ts';
import { Scheduler } from './world/scheduler.ts';

const SEEDS = Array.from({ length: Number(env.HOLDFAST_SIM_SEEDS ?? 1) }, (_, i) => i);
const [HOME, NEXT, THIRD] = [0, 1, 2];
const SLOTS = 32;
const LOCKS = 20;
const TTL_MS = 10_000;
/** With the flags that regions.md recommends. */
const ELECTION_TIMEOUT_MS = 1_500;
const ELECTED_MS = 2_200;

/** Three regions with one process each, whose clients outside the home keep locks renewed. */
class Regions {
  readonly cluster: Cluster;
  private readonly client: Client;
  /** By lock: its client's deadline. */
  private readonly deadlines = new Map<string, number>();

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
    const history = new History(cluster.closedAt, cluster.killedAt, cluster.events);
    this.client = newClient(cluster, cluster.random, history, 'c0');
  }

  static async begin(seed: number): Promise<Regions> {
    // The model delays a few messages up to twentyfold, which at this distance is an outage.
    const delay = vi.spyOn(Random.prototype, 'delay').mockImplementation(function (this: Random, typicalMs) {
      return typicalMs * this.between(0.8, 1.2);
    });
    onTestFinished(() => delay.mockRestore());
    const random = new Random(seed);
    const cluster = new Cluster(new Scheduler(random.fork('scheduler')), random, {
      shards: 1,
      machines: 3,
      machinesAtFirst: 1,
      workers: 2,
      slots: SLOTS,
      requestTimeoutMs: LIMITS.requestTimeoutMsDefault,
      storeFaults: { ...CALM, delayMs: 70 },
      clientNetwork: CALM_CLIENTS,
      peerFaults: { ...CALM_PEERS, delayMs: 40 },
      slowHop: 0,
      honestClocks: true,
      places: new Map([['s0', { name: 'global', regions: ['r0', 'r1', 'r2'] }]]),
    });
    await cluster.begin();
    const regions = new Regions(cluster);
    await regions.run(3_000);
    for (const machine of [NEXT, THIRD]) cluster.start(machine);
    await regions.run(4_000);
    for (let i = 0; i < LOCKS; i++, await regions.run(TTL_MS / 3 / LOCKS))
      regions.hold(`lock/${i}`, i % 2 === 0 ? NEXT : THIRD);
    await regions.run(random.between(500, 1_500));
    expect([regions.owner, regions.deadlines.size]).toEqual([HOME, LOCKS]);
    return regions;
  }

  /** The machine that serves all slots. A cut-off process may believe so too, so the last one counts. */
  get owner(): number {
    return this.cluster.machines.findLastIndex((process) => process?.front.core.routing.ownedCount === SLOTS);
  }

  get lostLocks(): number {
    return [...this.deadlines.values()].filter((deadline) => deadline < this.client.now).length;
  }

  /** The machines whose processes were evicted. */
  get evicted(): number[] {
    const changes = this.cluster.stores[0].log.flatMap((write) => write.changes);
    return changes.flatMap(({ key, value }) =>
      key.startsWith(EVICTED_PREFIX) && value !== undefined && decodeEvicted(value).terms.length > 0
        ? Number(/\d/.exec(key.slice(EVICTED_PREFIX.length))![0])
        : [],
    );
  }

  async run(ms: number): Promise<void> {
    const { scheduler, violations } = this.cluster;
    await scheduler.run(scheduler.now + ms, Infinity);
    expect([...scheduler.crashes, ...violations]).toEqual([]);
  }

  /** Drops the packets between the home and `others`, and between the home and etcd if those are all regions. */
  cut(others: readonly number[], direction: 'both' | 'outgoing' | 'incoming' = 'both'): void {
    const { network, machines } = this.cluster;
    for (const other of others) {
      if (direction !== 'incoming') network.cut(HOME, other);
      if (direction !== 'outgoing') network.cut(other, HOME);
    }
    for (const connection of others.length > 1 ? machines[HOME]!.connections : [])
      connection[direction === 'incoming' ? 'deaf' : 'partitioned'] = true;
  }

  losePackets(share: number): void {
    for (const other of [NEXT, THIRD]) this.cluster.network.losePackets(HOME, other, share);
    for (const connection of this.cluster.machines[HOME]!.connections) connection.loss = share;
  }

  heal(): void {
    const { network, machines } = this.cluster;
    for (const other of [NEXT, THIRD]) {
      network.reconnect(HOME, other);
      network.reconnect(other, HOME);
    }
    for (const connection of machines[HOME]!.connections) connection.heal();
  }

  /** Calls wait for the new leader, which restarts all leases and adds an election timeout to them. */
  elect(): void {
    const { scheduler, machines, stores } = this.cluster;
    const waiting = machines.flatMap((process) => process!.connections).filter(({ deaf }) => !deaf);
    for (const connection of waiting) Object.assign(connection, { keepsReplies: 1, deaf: true });
    scheduler.after(ELECTED_MS, 'a leader is elected', () => {
      for (const connection of waiting) connection.deaf = false;
    });
    for (const ms of [0, ELECTED_MS + ELECTION_TIMEOUT_MS])
      scheduler.after(ms, 'leases restart', () => stores[0].leases.forEach((id) => stores[0].keepAlive(id)));
  }

  private hold(name: string, machine: number): void {
    const { client, deadlines } = this;
    const connection = this.cluster.machines[machine]!.front.connect(() => {});
    const acquire = {
      ...client.request({ op: 'acquire', name, claim: client.newClaim(name), ttlMs: TTL_MS }),
      flags: 0,
    };
    const send = (request: Request): void => {
      const sentAt = client.now;
      const reply = (_: number, { code }: { code: string }): void => {
        if (client.now > (deadlines.get(name) ?? Infinity)) return;
        if (code !== '') return client.after(50, () => send(request));
        deadlines.set(name, sentAt + TTL_MS);
        client.after(Math.max(0, sentAt + TTL_MS / 3 - client.now), () => send({ ...acquire, op: 'renew' }));
      };
      connection.receive({ requests: [request], reply });
    };
    send(acquire);
  }
}

const ALL = [NEXT, THIRD];
type Fault = (regions: Regions) => void;

const LOSSES: Record<string, Fault> = {
  'is cut off': (regions) => {
    regions.cut(ALL);
    regions.elect();
  },
  "is cut off without etcd's leader": (regions) => regions.cut(ALL),
  'sends nothing': (regions) => {
    regions.cut(ALL, 'outgoing');
    regions.elect();
  },
  "freezes with etcd's leader": (regions) => {
    const home = regions.cluster.machines[HOME]!;
    home.pause(home.process);
    regions.elect();
  },
};

/** The fault, and how long it lasts. */
const BRIEF_FAULTS: readonly (readonly [string, number, Fault])[] = [
  ...[500, 3_000, 15_000].map(
    (ms) => ['one link fails', ms, (regions: Regions) => regions.cut([NEXT])] as const,
  ),
  ...[500, 1_500].map((ms) => ['all links pause', ms, (regions: Regions) => regions.cut(ALL)] as const),
  ...[2_300, 3_000].map((ms) => ['all links pause, and etcd elects', ms, LOSSES['is cut off']] as const),
  ['the home sends nothing', 3_000, LOSSES['sends nothing']],
  ['the home receives nothing', 3_000, (regions) => regions.cut(ALL, 'incoming')],
  ['the home loses packets', 15_000, (regions) => regions.losePackets(0.2)],
  ['etcd elects', ELECTED_MS, (regions) => regions.elect()],
];

describe.each(SEEDS)('seed %i', (seed) => {
  it.each(Object.keys(LOSSES))('no lock is lost if the home region %s', async (name) => {
    const regions = await Regions.begin(seed);
    LOSSES[name](regions);
    await regions.run(5_500);
    expect(regions.owner).toBe(NEXT);
    await regions.run(TTL_MS);
    expect(regions.lostLocks).toBe(0);
  });

  it.each([4_500, 7_000])('a home that returns after %i ms evicts nobody', async (ms) => {
    const regions = await Regions.begin(seed);
    LOSSES['is cut off'](regions);
    await regions.run(ms);
    regions.heal();
    await regions.run(12_000);
    expect([regions.evicted, regions.owner, regions.lostLocks]).toEqual([[HOME], NEXT, 0]);
  });

  it.each(BRIEF_FAULTS)('evictions do no harm if %s for %i ms', async (_, ms, fault) => {
    const harm = async () => {
      const regions = await Regions.begin(seed);
      fault(regions);
      await regions.run(ms);
      regions.heal();
      await regions.run(TTL_MS);
      return {
        evicted: regions.evicted,
        hasMoved: regions.owner !== HOME,
        hasLostLocks: regions.lostLocks > 0,
      };
    };
    const withEvictions = await harm();
    setLimits({ evictionMsMax: 0 });
    expect(withEvictions).toEqual(await harm());
  });
});
