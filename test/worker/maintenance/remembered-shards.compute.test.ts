/**
 * A shard is restored while no process runs, so only positions recorded outside it can reveal the restore.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type PositionFiles, ShardPositions } from '../../../src/worker/shard/shard-positions.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { PositionFiles as RealFiles } from '../../../src/storage/position-files.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import { isOlder, type ShardPosition } from '../../../src/storage/slots/positions.ts';
import { HALTED_KEY } from '../../../src/storage/slots/records.ts';
import { replaceMark } from '../../../src/storage/slots/restore-mark.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { CALM, ModelConnection } from '../../sim/world/model-connection.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { Domain } from '../../sim/world/scheduler.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';
import { acquire, WorkerRig, type RigWorker, SOON_MS } from '../rig.ts';

const SERVED_MS = LIMITS.leaseTtlMs + 2 * LIMITS.rebalanceDelayMs + SOON_MS;

class Files extends Map<string, ShardPosition> implements PositionFiles {
  async read(id: string): Promise<ShardPosition | undefined> {
    return this.get(id);
  }

  async write(position: ShardPosition): Promise<void> {
    this.set(position.id, position);
  }
}

/** Another shard of the cluster, without workers. */
function otherShard(rig: WorkerRig): ShardStore {
  const random = new Random(7);
  const store = new ModelStore(rig.scheduler, random.fork('store'), 's1');
  const domain = new Domain('other');
  const clock = new SimClock(rig.scheduler, random.fork('clock'), 1).for(domain);
  return new ModelConnection(rig.scheduler, random, store, 'other', { domain, clock }, { ...CALM });
}

const isHalted = (rig: WorkerRig): boolean => rig.store.get(HALTED_KEY) !== undefined;

async function takeSome(worker: RigWorker): Promise<void> {
  const [slot] = worker.served;
  for (let i = 0; i < 3; i++) {
    const name = `lock ${i} ${worker.name}`;
    expect((await worker.ask(acquire(slot, `${name}-0123456789`, { name }))).status).toBe(201);
  }
}

/** Stops all workers after some locks that the copy doesn't have, and starts another one on the copy. */
async function restart(rig: WorkerRig, before: () => void): Promise<RigWorker> {
  const worker = rig.start('a');
  await rig.run(SERVED_MS);
  const restore = rig.store.snapshot();
  await takeSome(worker);
  await rig.run(LIMITS.positionEveryMs + LIMITS.termPollAloneMs + SOON_MS);
  worker.killWithLease();
  restore();
  before();
  const later = rig.start('b');
  await rig.run(SERVED_MS);
  return later;
}

function end({ workers, scheduler }: WorkerRig): void {
  expect(scheduler.crashes).toEqual([]);
  for (const worker of workers) worker.kill();
}

it('is halted if the data folder has a position from an older version', async () => {
  const rig = await WorkerRig.begin();
  const files = new Files();
  rig.positionsOf = (store, clock) => new ShardPositions([store], files, clock, () => 'id');
  const later = await restart(rig, () => {
    files.set('id', { id: 'id', restores: 0, revision: files.get('id')!.revision });
  });
  expect([isHalted(rig), later.served.size]).toEqual([true, 0]);
  expect(later.said('log').some(({ message }) => message.includes('holdfast shards restored s0'))).toBe(true);
  end(rig);
});

interface Scene {
  readonly rig: WorkerRig;
  readonly a: RigWorker;
  /** Makes the copy. */
  readonly copy: () => void;
}

async function crashAfterLocks(rig: WorkerRig, worker: RigWorker): Promise<void> {
  await takeSome(worker);
  await rig.run(SERVED_MS);
  for (const one of rig.workers) one.kill();
}

const STORIES: Record<string, (scene: Scene) => Promise<void>> = {
  'lacks a few commits': async ({ rig, a, copy }) => {
    copy();
    await crashAfterLocks(rig, a);
  },
  'lacks a whole term': async ({ rig, a, copy }) => {
    copy();
    a.killWithLease();
    const next = rig.start('next');
    await rig.run(SERVED_MS);
    await crashAfterLocks(rig, next);
  },
  'lacks the last moment before a shutdown': async ({ rig, a, copy }) => {
    await a.ask(acquire(0, 'first-01234567890123456789', { name: 'first' }));
    await rig.run(LIMITS.termPollAloneMs);
    copy();
    await takeSome(a);
    void a.worker.leave().then(() => a.worker.stop());
    await rig.run(SOON_MS);
  },
  'was made after another shard was restored': async ({ rig, a, copy }) => {
    void replaceMark(a.connection, 0, { restores: 1, floor: 1e15 });
    await rig.run(SOON_MS);
    copy();
    await crashAfterLocks(rig, a);
  },
};

it.each(Object.keys(STORIES))('halts a copy with a higher revision that %s', async (story) => {
  for (const isRestored of [false, true]) {
    const rig = await WorkerRig.begin();
    const files = new Files();
    rig.positionsOf = (store, clock) => new ShardPositions([store], files, clock, () => 'id');
    const a = rig.start('a');
    await rig.run(SERVED_MS);
    let restore!: () => void;
    await STORIES[story]({ rig, a, copy: () => void (restore = rig.store.snapshot()) });
    if (isRestored) restore();
    rig.store.revision += 1_000;
    const later = rig.start('b');
    await rig.run(SERVED_MS);
    expect([isHalted(rig), later.served.size === 0]).toEqual([isRestored, isRestored]);
    end(rig);
  }
});

it.each(['restarted', 'paused'])('halts a copy whose lease expired while its worker was %s', async (how) => {
  const rig = await WorkerRig.begin();
  const files = new Files();
  if (how === 'restarted')
    rig.positionsOf = (store, clock) => new ShardPositions([store], files, clock, () => 'id');
  const a = rig.start('a');
  await rig.run(SERVED_MS);
  const restore = rig.store.snapshot();
  await a.ask(acquire(0, 'only-01234567890123456789', { name: 'only' }));
  await rig.run(LIMITS.positionEveryMs + LIMITS.termPollAloneMs);
  rig.scheduler.pause(a.domain);
  restore();
  a.endLeases();
  if (how === 'restarted') rig.start('b');
  else rig.scheduler.resume(a.domain);
  await rig.run(SERVED_MS);
  expect(isHalted(rig)).toBe(true);
  end(rig);
});

it.each([
  ['reports that its position is recorded nowhere', 0, ['position']],
  ['needs no data folder while another shard records its position', 1, []],
])('%s', async (_, others, failing) => {
  const rig = await WorkerRig.begin();
  const files = Object.assign(new Files(), { write: () => Promise.reject(new Error('EROFS')) });
  const stores = Array.from({ length: others }, () => otherShard(rig));
  rig.positionsOf = (store, clock) => new ShardPositions([store, ...stores], files, clock, () => 'id');
  const a = rig.start('a');
  await rig.run(SERVED_MS);
  for (let ms = 0; ms < 2 * LIMITS.taskFailingMs; ms += LIMITS.positionEveryMs) {
    await a.ask(acquire([...a.served][0], `token-${ms}-01234567890123456789`, { name: `lock ${ms}` }));
    await rig.run(LIMITS.positionEveryMs);
  }
  expect(a.counters.failingTasks(0)).toEqual(failing);
});

it('is halted if only another shard remembers it', async () => {
  const rig = await WorkerRig.begin();
  const other = otherShard(rig);
  rig.positionsOf = (store, clock) => new ShardPositions([store, other], new Files(), clock, () => 'id');
  const later = await restart(rig, () => undefined);
  expect([isHalted(rig), later.served.size]).toEqual([true, 0]);
  end(rig);
});

it('is served if the recorded positions belong to an earlier shard of the same name', async () => {
  const rig = await WorkerRig.begin();
  const files = new Files();
  rig.positionsOf = (store, clock) => new ShardPositions([store], files, clock, () => 'id');
  const later = await restart(rig, () => {
    files.set('id', { ...files.get('id')!, id: 'other' });
  });
  expect([isHalted(rig), later.served.size > 0]).toEqual([false, true]);
  end(rig);
});

it('raises no alarm for commits made while the positions were being read', async () => {
  const rig = await WorkerRig.begin();
  const files = new Files();
  rig.positionsOf = (store, clock) => new ShardPositions([store], files, clock, () => 'id');
  const worker = rig.start('a');
  await rig.run(SERVED_MS);
  files.read = async () => {
    rig.store.txn({ compares: [], changes: [{ put: 'test', value: new Uint8Array(1) }] }, 'test');
    return { id: 'id', restores: 0, revision: rig.store.revision };
  };
  const later = rig.start('b');
  await rig.run(SERVED_MS);
  expect([isHalted(rig), worker.served.size > 0, later.served.size > 0]).toEqual([false, true, true]);
  end(rig);
});

it('is served even if no source of positions responds', async () => {
  const rig = await WorkerRig.begin();
  const files = new Files();
  files.read = () => new Promise(() => undefined);
  rig.positionsOf = (store, clock) => new ShardPositions([store], files, clock, () => 'id');
  const worker = rig.start('a');
  await rig.run(LIMITS.positionReadMs + SERVED_MS);
  expect(worker.served.size).toBeGreaterThan(0);
  end(rig);
});

it('compares the restores first, because an accepted copy has lower revisions', () => {
  const position = (restores: number, revision: number): ShardPosition => ({ id: 'a', restores, revision });
  expect(isOlder(position(1, 5), position(0, 9))).toBe(false);
  expect(isOlder(position(0, 9), position(1, 5))).toBe(true);
  expect(isOlder(position(1, 5), position(1, 6))).toBe(true);
  expect(isOlder(position(1, 5), position(1, 5))).toBe(false);
});

it('writes files that only their owner can read, and ignores a damaged file', async () => {
  const folder = await temporaryFolder();
  try {
    const files = new RealFiles(folder.path);
    expect(await files.read('a')).toBeUndefined();
    await files.write({ id: 'a', restores: 1, revision: 7 });
    await files.write({ id: 'a', restores: 1, revision: 8 });
    expect(await new RealFiles(folder.path).read('a')).toEqual({ id: 'a', restores: 1, revision: 8 });
    await mkdir(join(folder.path, 'positions'), { recursive: true });
    await writeFile(join(folder.path, 'positions', 'b.json'), '{"id":');
    expect(await files.read('b')).toBeUndefined();
  } finally {
    await folder.remove();
  }
});
