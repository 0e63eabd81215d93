/** Several publishers in virtual time. HOLDFAST_AUDIT_SEEDS sets the number of runs with faults. */
import { describe, expect, it } from 'vitest';
import { TopicUnavailable } from '../../src/audit/kafka/event-batch.ts';
import { hashOfEvent } from '../../src/audit/event.ts';
import { readSignedHeads } from '../../src/audit/signed-heads.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { PUBLISHING_KEY, RESTORES_KEY, SUMMARY_KEY, TRAIL_PREFIX } from '../../src/storage/slots/records.ts';
import type { ModelStore } from '../sim/world/model-store.ts';
import { bySlot, TrailCluster } from './trail-cluster.ts';
import { runWithFaults, SLOTS } from './trail-faults.ts';

const SEEDS = Array.from({ length: Number(process.env.HOLDFAST_AUDIT_SEEDS ?? 8) }, (_, i) => i + 1);

/** Starts processes whose slots are all in s1, so that they share it. */
async function startCluster(count: number): Promise<TrailCluster> {
  const cluster = new TrailCluster(1);
  for (let i = 0; i < count; i++) cluster.start().owns = ['s1'];
  await cluster.pass(8_000);
  return cluster;
}

/** Starts one process for each shard. */
async function startAligned(count: number): Promise<TrailCluster> {
  const names = Array.from({ length: count }, (_, i) => `s${i}`);
  const cluster = new TrailCluster(1, names);
  for (const name of names) cluster.start().owns = [name];
  await cluster.pass(15_000);
  return cluster;
}

function generationsOf({ shards }: TrailCluster): string[] {
  return shards.map(
    (shard) => JSON.parse(Buffer.from(shard.get(PUBLISHING_KEY)!.value).toString()).generation,
  );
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
      cluster.start().owns = ['s1'];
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
      crashing.owns = ['s1'];
      await cluster.pass(600);
      cluster.kill(crashing);
      await load(cluster, cluster.shards[1], 5);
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
      const connection = cluster.processes
        .find((one) => one.domain === domain)!
        .connections.find(({ name }) => name === 's1')!;
      connection.faults = { ...connection.faults, delayMs: 400 };
      cluster.scheduler.resume(domain);
      await load(cluster, cluster.shards[1], 4);
      cluster.setFaults(cluster.faults);
    }
    await expectAllPublished(cluster);
  });

  it('continue an effect whose writer stalled in its middle, while another share lags', async () => {
    const cluster = await startCluster(2);
    const [, shard] = cluster.shards;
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
    expect([old, kept].map((shard) => shard.get(SUMMARY_KEY) !== undefined)).toEqual([false, true]);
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

describe('the work of publishers', () => {
  /** Returns the bytes read from one shard's trail per byte written, and the requests for all of its keys. */
  async function countReads(shards: number): Promise<{ ratio: number; requests: number }> {
    const cluster = await startAligned(shards);
    const [, shard] = cluster.shards;
    const range = shard.range.bind(shard);
    const written = new Map<string, number>();
    let read = 0;
    shard.range = (...args) => {
      const page = range(...args);
      for (const { key, value } of page.entries.filter((entry) => entry.key.startsWith(TRAIL_PREFIX))) {
        read += key.length + value.length;
        if (value.length > 0) written.set(key, key.length + value.length);
      }
      return page;
    };
    shard.reads.requests = 0;
    for (let i = 0; i < 4_000; i++) {
      cluster.commit(shard, [SLOTS[i % SLOTS.length]]);
      await cluster.pass(2);
    }
    await expectAllPublished(cluster);
    const { requests } = shard.reads;
    expect(new Set(cluster.sent.map(({ by }) => by))).toEqual(new Set([cluster.processes[1].id]));
    return { ratio: read / [...written.values()].reduce((sum, bytes) => sum + bytes), requests };
  }

  it('is to read each entry once, however large the cluster is, even for unbatched ops', async () => {
    const [small, large] = [await countReads(3), await countReads(9)];
    for (const { ratio } of [small, large]) expect(ratio).toBeLessThan(1.3);
    expect(large.requests / small.requests).toBeLessThan(1.15);
  });

  it('goes to only a few of the owners of one shard', async () => {
    const cluster = await startCluster(LIMITS.publishersMax + 2);
    await load(cluster, cluster.shards[1], 3);
    expect(new Set(cluster.sent.map(({ by }) => by)).size).toBe(LIMITS.publishersMax);
  });

  it.each(['reach', 'write to'])('leaves a process that cannot %s Kafka, and comes back', async (verb) => {
    const cluster = await startAligned(2);
    for (const [i, process] of cluster.processes.entries()) {
      const { send } = process;
      process.send = (texts) =>
        verb === 'reach' || texts.length > 0 ? Promise.reject(new Error('denied')) : send(texts);
      await load(cluster, cluster.shards[i], 10);
      await expectAllPublished(cluster);
      await cluster.pass(LIMITS.headsSignMs);
      const { heads } = readSignedHeads(cluster.signatures.at(-1)!);
      expect(heads.get(0)!.hash).toBe(hashOfEvent(cluster.received.get(0)!.at(-1)!));
      process.send = send;
      await load(cluster, cluster.shards[i], 10);
      expect(cluster.sent.at(-1)!.by).toBe(process.id);
    }
  });

  it.each(['Kafka', 'the topic'])('stays where it is while %s is down', async (what) => {
    const cluster = await startAligned(3);
    const generations = generationsOf(cluster);
    const sends = cluster.processes.map(({ send }) => send);
    const error = what === 'Kafka' ? new Error('no response') : new TopicUnavailable('too few replicas');
    for (const [i, process] of cluster.processes.entries())
      process.send = (texts) =>
        what === 'Kafka' || texts.length > 0 ? Promise.reject(error) : sends[i](texts);
    await load(cluster, cluster.shards[1], 45);
    for (const [i, process] of cluster.processes.entries()) process.send = sends[i];
    await expectAllPublished(cluster);
    expect(generationsOf(cluster)).toEqual(generations);
  });
});

describe('while the shard with the summary is down', () => {
  it('new processes publish and trim the others, including quiet slots that came from it', async () => {
    const cluster = await startAligned(2);
    const [home, other] = cluster.shards;
    await load(cluster, home, 1);
    for (const slot of SLOTS) cluster.move(slot, other);
    await cluster.pass(3 * LIMITS.summaryMs);
    home.down = true;
    for (const process of cluster.processes) cluster.kill(process);
    cluster.start();
    await load(cluster, other, 20);
    await cluster.pass(LIMITS.summaryStallMs);
    await expectAllPublished(cluster);
  });

  it('only the slots with unpublished events in it wait, and show as lag', async () => {
    const cluster = await startAligned(2);
    const [home, other] = cluster.shards;
    cluster.commit(home, [0]);
    cluster.move(0, other);
    home.down = true;
    await load(cluster, other, 20);
    expect([...cluster.received.keys()]).toEqual(SLOTS.slice(1));
    expect(cluster.clock.wallMs() - cluster.reached.get(cluster.processes[1].id)!).toBeGreaterThan(19_000);
    home.down = false;
    await expectAllPublished(cluster);
    expect(cluster.sent).toHaveLength(cluster.expected.length);
  });
});
