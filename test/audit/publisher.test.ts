/** Several publishers in virtual time. HOLDFAST_AUDIT_SEEDS sets the number of runs with faults. */
import { describe, expect, it } from 'vitest';
import { hashOfEvent } from '../../src/audit/event.ts';
import { readSignedHeads } from '../../src/audit/signed-heads.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { PUBLISHER_KEY, RESTORES_KEY } from '../../src/storage/slots/records.ts';
import type { ModelStore } from '../sim/world/model-store.ts';
import { bySlot, TrailCluster } from './trail-cluster.ts';
import { runWithFaults, SLOTS } from './trail-faults.ts';

const SEEDS = Array.from({ length: Number(process.env.HOLDFAST_AUDIT_SEEDS ?? 8) }, (_, i) => i + 1);

async function startCluster(count: number): Promise<TrailCluster> {
  const cluster = new TrailCluster(1);
  for (let i = 0; i < count; i++) cluster.start();
  await cluster.pass(8_000);
  return cluster;
}

async function load(cluster: TrailCluster, shard: ModelStore, seconds: number): Promise<void> {
  for (let i = 0; i < 4 * seconds; i++) {
    cluster.commit(shard, SLOTS);
    await cluster.pass(250);
  }
}

async function expectAllPublished(cluster: TrailCluster): Promise<void> {
  await cluster.pass(20_000);
  expect(cluster.received).toEqual(bySlot(cluster.expected));
  expect(cluster.shards.flatMap((shard) => cluster.entriesIn(shard))).toEqual([]);
}

describe('publishers', () => {
  it.each(SEEDS)('lose no event and break no chain through failovers and moves (seed %i)', (seed) =>
    runWithFaults(seed),
  );

  it('divide the events evenly, and send none twice while processes come and go', async () => {
    const cluster = await startCluster(3);
    await load(cluster, cluster.shards[1], 3);
    await expectAllPublished(cluster);
    for (const { id } of cluster.processes)
      expect(cluster.sent.filter(({ by }) => by === id)).toHaveLength(cluster.expected.length / 3);
    for (const process of cluster.processes.slice()) {
      cluster.stop(process);
      await load(cluster, cluster.shards[1], 4);
      cluster.start();
      await load(cluster, cluster.shards[1], 6);
    }
    await expectAllPublished(cluster);
    expect(cluster.sent).toHaveLength(cluster.expected.length);
    expect(cluster.logged.filter((line) => !line.startsWith('info'))).toEqual([]);
  });

  it('sign the heads of all shares together, before the first event and after the last', async () => {
    const cluster = await startCluster(3);
    await load(cluster, cluster.shards[0], 1);
    await cluster.pass(LIMITS.headsSignMs);
    const [first, last] = [0, -1].map((at) => readSignedHeads(cluster.signatures.at(at)!).heads);
    expect(first.size).toBe(0);
    for (const [slot, texts] of cluster.received)
      expect(last.get(slot)!.hash).toBe(hashOfEvent(texts.at(-1)!));
  });

  it('record the heads of more slots than one transaction holds', async () => {
    const cluster = await startCluster(1);
    const slots = Array.from({ length: 3 * LIMITS.txnOpsMax }, (_, i) => 64 * i);
    cluster.commit(cluster.shards[0], slots);
    await expectAllPublished(cluster);
    cluster.kill(cluster.processes[0]);
    cluster.start();
    cluster.commit(cluster.shards[0], slots);
    await expectAllPublished(cluster);
  });

  it('publish the share of a process that keeps crashing', async () => {
    const cluster = await startCluster(1);
    for (let i = 0; i < 12; i++) {
      const crashing = cluster.start();
      await cluster.pass(100);
      cluster.kill(crashing);
      await load(cluster, cluster.shards[0], 5);
    }
    for (const slot of SLOTS) expect(cluster.received.get(slot)!.length).toBeGreaterThan(4 * 45);
  });

  it('invent no gap after a pause in which others published and deleted their entries', async () => {
    const cluster = await startCluster(3);
    for (const { domain } of cluster.processes) {
      await load(cluster, cluster.shards[1], 5);
      cluster.scheduler.pause(domain);
      await load(cluster, cluster.shards[1], 15);
      // Its follower resumes before it learns of the new generation.
      const home = cluster.processes
        .find((one) => one.domain === domain)!
        .connections.find(({ name }) => name === 's0')!;
      home.faults = { ...home.faults, delayMs: 400 };
      cluster.scheduler.resume(domain);
      await load(cluster, cluster.shards[1], 4);
      cluster.setFaults(cluster.faults);
    }
    await expectAllPublished(cluster);
  });

  it('continue an effect whose writer stalled in its middle, while another share lags', async () => {
    const cluster = await startCluster(2);
    const [shard] = cluster.shards;
    const [, slow] = cluster.processes;
    const { send } = slow;
    slow.send = () => Promise.reject(new Error('no response from Kafka'));
    cluster.commit(shard, SLOTS, { isUnfinished: true });
    await cluster.pass(2 * LIMITS.publisherMs);
    slow.send = send;
    cluster.kill(slow);
    await cluster.pass(2 * LIMITS.publisherMs);
    cluster.commit(shard, SLOTS);
    await expectAllPublished(cluster);
  });

  it('leave a shard that is drained, and read a new shard with its name from the start', async () => {
    const cluster = await startCluster(2);
    const [old, kept] = cluster.shards;
    await load(cluster, old, 2);
    cluster.setShards(cluster.shards, [old.name]);
    await load(cluster, kept, 8);
    expect([old, kept].map((shard) => shard.get(PUBLISHER_KEY) !== undefined)).toEqual([false, true]);
    for (const process of cluster.processes.slice()) cluster.kill(process);
    const next = cluster.newShard(old.name);
    cluster.setShards([next, kept]);
    while (next.revision <= old.revision) cluster.commit(next, SLOTS.slice(0, 2));
    cluster.start();
    await expectAllPublished(cluster);
  });

  it('notice a restore after the revision has passed their position again', async () => {
    const cluster = await startCluster(2);
    const [, shard] = cluster.shards;
    const restore = shard.snapshot();
    await load(cluster, shard, 2);
    await expectAllPublished(cluster);
    const { revision } = shard;
    restore();
    cluster.put(shard, RESTORES_KEY, '1');
    while (shard.revision <= revision) cluster.commit(shard, SLOTS, { term: 'b' });
    await expectAllPublished(cluster);
  });

  it('report the time of the oldest event that Kafka lacks, also after a restart', async () => {
    const cluster = await startCluster(1);
    const lagMs = (): number => cluster.clock.wallMs() - cluster.reached.get(cluster.processes[0].id)!;
    expect(lagMs()).toBeLessThan(2 * LIMITS.trailPollMs);
    cluster.isKafkaDown = true;
    await load(cluster, cluster.shards[0], 20);
    cluster.kill(cluster.processes[0]);
    cluster.start();
    await cluster.pass(10_000);
    expect(lagMs()).toBeCloseTo(30_000, -1);
    cluster.isKafkaDown = false;
    await expectAllPublished(cluster);
    expect(lagMs()).toBeLessThan(2 * LIMITS.trailPollMs);
  });
});
