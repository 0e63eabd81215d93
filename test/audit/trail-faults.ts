/** A seeded run of commits and faults, after which Kafka must have exactly the events that were committed. */
import { expect } from 'vitest';
import { CALM } from '../sim/world/model-connection.ts';
import { bySlot, TrailCluster, type TrailProcess } from './trail-cluster.ts';

/** Two slots in each of twelve keys of heads. */
export const SLOTS = Array.from({ length: 24 }, (_, i) => 32 * i);
const STEPS = 30;
const FAULTS = { ...CALM, reject: 0.01, loseRequest: 0.01, loseReply: 0.02, late: 0.01, lateMsMax: 8_000 };

/** Runs the publisher of the previous release in a process. */
type RunRelease = (process: TrailProcess, cluster: TrailCluster) => void;

/** @param release runs in some of the processes */
export async function runWithFaults(seed: number, release?: RunRelease): Promise<void> {
  const cluster = new TrailCluster(seed, ['s0', 's1', 's2']);
  const { random, scheduler, shards } = cluster;
  const homes = new Map(SLOTS.map((slot) => [slot, random.pick(shards)]));
  const place = (process: TrailProcess): unknown =>
    (process.owns = shards.filter(() => random.chance(0.4)).map(({ name }) => name));
  const start = (): unknown =>
    place(cluster.start(release && random.chance(0.4) ? (process) => release(process, cluster) : undefined));
  const write = (): void => {
    const shard = random.pick(shards);
    const slots = SLOTS.filter((slot) => homes.get(slot) === shard && random.chance(0.3));
    const term = random.pick(['a', 'b']);
    if (slots.length === 0) return;
    if (random.chance(0.1)) cluster.skipRecord(random.pick(slots));
    cluster.commit(shard, slots, { term });
    if (random.chance(0.2)) homes.set(random.pick(slots), random.pick(shards));
  };
  const forAWhile = (begin: () => void, end: () => void): void => {
    begin();
    scheduler.after(random.between(500, 12_000), 'recover', end);
  };
  const faults: ((process: TrailProcess) => void)[] = [
    (process) => (cluster.kill(process), start()),
    (process) => (cluster.stop(process), start()),
    (process) => (cluster.processes.length > 2 ? cluster.stop(process) : start()),
    ({ domain }) =>
      forAWhile(
        () => scheduler.pause(domain),
        () => scheduler.resume(domain),
      ),
    ({ connections: [one] }) =>
      forAWhile(
        () => (one.partitioned = true),
        () => one.heal(),
      ),
    () =>
      forAWhile(
        () => (cluster.isKafkaDown = true),
        () => (cluster.isKafkaDown = false),
      ),
    (process) =>
      forAWhile(
        () => (process.isCutOffFromKafka = true),
        () => (process.isCutOffFromKafka = false),
      ),
    place,
    () => cluster.setShards(shards, [random.pick(shards).name]),
    () => cluster.clock.jumpWall(random.pick([-40, -0.01, 0.01, 40]) * 86_400_000),
  ];
  cluster.setFaults(FAULTS);
  for (let i = 0; i < 3; i++) start();
  for (let step = 0; step < STEPS; step++) {
    // One effect of this slot has its records in several commits, and other slots' records come between them.
    const long = random.pick(SLOTS);
    cluster.commit(homes.get(long)!, [long], { isUnfinished: true });
    await cluster.pass(random.between(0, 1_500));
    cluster.commit(homes.get(long)!, [long]);
    for (let i = random.below(12); i > 0; i--) {
      write();
      await cluster.pass(random.between(0, 600));
    }
    random.pick(faults)(random.pick(cluster.processes));
  }
  await expectRecovery(cluster);
}

async function expectRecovery(cluster: TrailCluster): Promise<void> {
  cluster.setFaults(CALM);
  await cluster.pass(45_000);
  expect(cluster.received).toEqual(bySlot(cluster.expected));
  await cluster.pass(5_000);
  expect(cluster.shards.flatMap((shard) => cluster.entriesIn(shard))).toEqual([]);
}
