/** A simulated cluster of any size without faults, and who owns its slots. */
import { LIMITS } from '../../../src/platform/limits.ts';
import { CALM_CLIENTS, Cluster } from '../cluster.ts';
import { CALM } from '../world/model-connection.ts';
import { CALM_PEERS } from '../world/peer-network.ts';
import { Random } from '../../../harness/random.ts';
import { Scheduler } from '../world/scheduler.ts';

export interface Shape {
  readonly owners: number;
  /** Per owner. */
  readonly workers: number;
  readonly shards: number;
  readonly slots: number;
}

/** Long enough for idle workers to notice a change, and to hand their slots over. */
export const SETTLE_MS = LIMITS.rebalanceDelayMs + 4_000;
/** One way, so a commit takes about as long as in an etcd of three members. */
const STORE_DELAY_MS = 2;

/** Its processes start when the cluster first runs. */
export async function beginCluster({ owners, ...shape }: Shape): Promise<Cluster> {
  const random = new Random(1);
  const cluster = new Cluster(new Scheduler(random.fork('scheduler')), random, {
    ...shape,
    machines: owners,
    machinesAtFirst: owners,
    requestTimeoutMs: LIMITS.requestTimeoutMsDefault,
    storeFaults: { ...CALM, delayMs: STORE_DELAY_MS },
    clientNetwork: CALM_CLIENTS,
    peerFaults: CALM_PEERS,
    slowHop: 0,
    honestClocks: true,
    places: undefined,
    recordsPositions: true,
  });
  await cluster.begin();
  return cluster;
}

/** @throws Error if the simulated code has thrown, or broken a rule */
export async function runFor({ scheduler, violations }: Cluster, ms: number): Promise<void> {
  await scheduler.run(scheduler.now + ms);
  if (scheduler.crashes.length > 0) throw scheduler.crashes[0].error;
  if (violations.length > 0) throw new Error(violations[0].text);
}

/** A worker and a shard on which it has slots. */
export interface Writer {
  readonly machine: number;
  readonly shard: string;
  readonly slots: ReadonlySet<number>;
}

/** Leaves out workers that have not noticed the end of their terms. */
export function writersOf({ processes, stores }: Cluster): Writer[] {
  return processes.flatMap(({ machine, workers }) =>
    workers
      .flatMap(({ worker }) => worker.shards)
      .filter(
        ({ ownedSlots, currentTerm }) =>
          ownedSlots.size > 0 && stores.some((one) => one.get(currentTerm!.key)),
      )
      .map(({ store, ownedSlots }) => ({ machine, shard: store.name, slots: new Set(ownedSlots.keys()) })),
  );
}
