/** Clusters whose memory is nearly full, while their owners and shards change. In virtual time. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { acquire, allSlots, type RigWorker, SLOTS, WorkerRig } from '../rig.ts';

const BALANCED_MS = LIMITS.rebalanceDelayMs + 1_500;
/** In a process this small, locks may use an eighth of the limit. */
const LIMIT_PER_WATERMARK = 8;

class Cluster {
  readonly rig: WorkerRig;
  readonly owners: RigWorker[] = [];
  private readonly memory = { limitBytes: 2 ** 30, residentBytes: () => 0 };

  private constructor(rig: WorkerRig) {
    this.rig = rig;
  }

  /** Every slot gets the same lock, and the limit is set so that the locks use `ratio` of the watermark. */
  static async filled(owners: number, ratio: number): Promise<Cluster> {
    const cluster = new Cluster(await WorkerRig.begin(owners, 2));
    await cluster.start(owners);
    for (const owner of cluster.owners)
      owner.send([...owner.served].map((slot) => acquire(slot, 'held', { name: 'held', ttlMs: 3_600_000 })));
    await cluster.rig.run(200);
    const [{ slot }] = cluster.owners.flatMap(({ worker }) => [...worker.shards[0].ownedSlots.values()]);
    cluster.memory.limitBytes = (LIMIT_PER_WATERMARK * 2 * SLOTS * slot.memoryBytes) / owners / ratio;
    await cluster.rig.run(1_500);
    expect(cluster.ratio).toBeCloseTo(ratio);
    return cluster;
  }

  get ratio(): number {
    return Math.max(...this.owners.map(({ counters }) => counters.memoryUse.ratio));
  }

  get isFull(): boolean {
    return this.owners.some(({ counters }) => counters.memoryUse.isFull);
  }

  async start(count = 1): Promise<void> {
    for (let i = 0; i < count; i++)
      this.owners.push(
        this.rig.start(`owner${this.rig.workers.length}`, { hasTrail: false, memory: this.memory }),
      );
    await this.rig.run(BALANCED_MS);
  }

  async stopOldest(): Promise<void> {
    const { worker } = this.owners.shift()!;
    void worker.leave().then(() => worker.stop());
    await this.rig.run(BALANCED_MS);
  }

  /** The first owner that has begun to reject. */
  get closing(): unknown {
    return this.rig.heard.find((line) => line.kind === 'log' && line.message.includes('nearly full'))?.by
      .name;
  }
}

const EVENTS: Record<string, (cluster: Cluster) => Promise<void>> = {
  async restart(cluster) {
    await cluster.stopOldest();
    await cluster.start();
  },
  async 'crash, and a shard move before the replacement'(cluster) {
    cluster.owners.shift()!.killWithLease();
    await cluster.rig.run(BALANCED_MS);
    const shards = [0, 1].map((weight) => ({ name: `s${weight}`, weight }));
    for (const { worker } of cluster.owners) worker.setShardTargets({ shards, movesPerSecond: 100 });
    const isMoved = () => cluster.owners.every(({ worker }) => worker.shards[0].ownedSlots.size === 0);
    expect(await cluster.rig.until(isMoved, 30_000, 200)).toBe(true);
    await cluster.start();
  },
  async surge(cluster) {
    await cluster.start();
    await cluster.stopOldest();
  },
};

it.each([2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12])('%i owners at 95 percent reject nothing', async (owners) => {
  const cluster = await Cluster.filled(owners, 0.95);
  for (const [name, event] of Object.entries(EVENTS)) {
    await event(cluster);
    expect(cluster.closing, name).toBeUndefined();
    expect(new Set(cluster.owners.flatMap(({ served }) => [...served])), name).toEqual(new Set(allSlots()));
  }
  cluster.rig.checkRun();
});

it.each([2, 3, 11])('one more owner reopens %i that are full', async (owners) => {
  const cluster = await Cluster.filled(owners, 1.01);
  expect(cluster.isFull).toBe(true);
  await cluster.start();
  expect(cluster.isFull).toBe(false);
  cluster.rig.checkRun();
});
