/**
 * What the stories are played on: three processes of the production code with one shard, in virtual time and
 * with the default limits. Nothing goes wrong unless a story says so.
 */
import { env } from 'node:process';
import { test } from 'vitest';
import { Random } from '../../../harness/random.ts';
import { describeEntry, type EffectDescription } from '../../../src/lock/journal/dump.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Op } from '../../../src/platform/op.ts';
import {
  decodeSlotRecord,
  decodeTermRecord,
  evictedKey,
  journalPrefix,
  slotKey,
  termKey,
} from '../../../src/storage/slots/records.ts';
import { fillOp } from '../actors/request.ts';
import { CALM_CLIENTS, Cluster } from '../cluster.ts';
import { regionOf } from '../features/layout.ts';
import { runFor, SETTLE_MS } from '../growth/calm-cluster.ts';
import type { SimProcess } from '../process.ts';
import { CALM } from '../world/model-connection.ts';
import type { ModelStore } from '../world/model-store.ts';
import { CALM_PEERS } from '../world/peer-network.ts';
import { Scheduler } from '../world/scheduler.ts';
import { requestOf, StoryClient } from './story-client.ts';

const MACHINES = [0, 1, 2];
const JOURNALS = journalPrefix('').slice(0, -1);
/** A seed only varies the latencies and the clocks' drift, so a story must hold with every one. */
const SEEDS = Array.from({ length: Number(env.HOLDFAST_SIM_SEEDS ?? 1) }, (_, i) => i);

interface Setting {
  /** Each process is in its own region, and the shard spans all three. The home region is that of `a`. */
  readonly hasRegions?: boolean;
}

export function story(title: string, play: (stage: Stage) => Promise<void>, setting: Setting = {}): void {
  test.each(SEEDS)(`${title} (seed %i)`, async (seed) => play(await Stage.open(seed, setting)));
}

export class Stage {
  readonly cluster: Cluster;
  readonly a: SimProcess;
  readonly b: SimProcess;
  readonly c: SimProcess;
  readonly shard: ModelStore;

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
    [this.a, this.b, this.c] = cluster.processes;
    [this.shard] = cluster.stores;
  }

  static async open(seed: number, { hasRegions }: Setting): Promise<Stage> {
    const random = new Random(seed);
    const place = { name: 'global', regions: MACHINES.map(regionOf) };
    const cluster = new Cluster(new Scheduler(random.fork('scheduler')), random, {
      shards: 1,
      machines: MACHINES.length,
      machinesAtFirst: 1,
      workers: 1,
      slots: 32,
      requestTimeoutMs: LIMITS.requestTimeoutMsDefault,
      storeFaults: CALM,
      clientNetwork: CALM_CLIENTS,
      peerFaults: CALM_PEERS,
      slowHop: 0,
      honestClocks: true,
      places: hasRegions ? new Map([['s0', place]]) : undefined,
    });
    await cluster.begin();
    // Another region that started first would serve the slots for a minute.
    await runFor(cluster, 1_000);
    for (const machine of MACHINES.slice(1)) cluster.start(machine);
    await runFor(cluster, SETTLE_MS);
    return new Stage(cluster);
  }

  /** Time passes only here. @throws Error if the production code has thrown, or broken a rule of the simulation */
  pass(ms: number): Promise<void> {
    return runFor(this.cluster, ms);
  }

  client(name: string, process: SimProcess): StoryClient {
    return new StoryClient(this.cluster.scheduler, name, process);
  }

  /** Returns the name of a lock in one of the process's slots. */
  lockOwnedBy(process: SimProcess): string {
    const names = Array.from({ length: 100 }, (_, i) => `lock-${i}`);
    const name = names.find((one) => this.ownerOf(one) === process.id);
    if (name === undefined) throw new Error(`${process.id} has no slots`);
    return name;
  }

  /** Nothing passes between the process and its peers or the shard, until `cluster.heal`. */
  cutOff({ machine, connections }: SimProcess): void {
    for (const connection of connections) connection.partitioned = true;
    for (const other of MACHINES.filter((one) => one !== machine)) {
      this.cluster.network.cut(machine, other);
      this.cluster.network.cut(other, machine);
    }
  }

  // ---- what the shard sees

  /** The id of the process whose living term the record of the lock's slot names. */
  ownerOf(lock: string): string | undefined {
    const op = fillOp(new Op(), requestOf('get', lock, ''));
    this.a.front.core.routing.locator.locate(op);
    const { owner } = decodeSlotRecord(this.shard.get(slotKey(op.slot))!.value);
    const term = owner === null ? undefined : this.shard.get(termKey(owner));
    return term && decodeTermRecord(term.value).process;
  }

  wasEvicted({ id }: SimProcess): boolean {
    return this.writes.some(({ key }) => key === evictedKey(id));
  }

  /** Every effect that any term has ever committed, in order. */
  get journal(): string[] {
    return this.writes
      .flatMap(({ key, value }) => (key.startsWith(JOURNALS) && value ? describeEntry(value) : []))
      .filter(({ effect }) => effect !== 'raised')
      .map(inWords);
  }

  private get writes() {
    return this.shard.log.flatMap(({ changes }) => changes);
  }
}

function inWords(effect: EffectDescription): string {
  if (effect.effect === 'granted') return `granted to ${effect.owner}`;
  if (effect.effect === 'queued') return `${effect.owner ?? 'a token'} queued`;
  return 'reason' in effect ? `${effect.effect}: ${effect.reason}` : effect.effect;
}
