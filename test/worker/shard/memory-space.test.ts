/** How workers react when locks fill their memory. */
import { expect, it } from 'vitest';
import { WorkerCounters } from '../../../src/platform/metrics/counters.ts';
import type { TermRecord } from '../../../src/storage/slots/records.ts';
import { MemorySpace } from '../../../src/worker/shard/memory-space.ts';
import { acquire, type RigWorker, type SlotOp, WorkerRig } from '../rig.ts';

const MIB = 2 ** 20;
const HOUR_MS = 3_600_000;
const SETTLE_MS = 15_000;

/** A worker of an owner with the chart's defaults, in a cluster of six slots. */
class Owner {
  residentMib = 0;
  now = 0;
  readonly warnings: string[] = [];
  readonly memory = { limitBytes: 2_048 * MIB, residentBytes: () => this.residentMib * MIB };
  private readonly shard = { slotRecords: { size: 6 }, regions: [] };
  private readonly space: MemorySpace;

  constructor(workers = 1) {
    this.space = new MemorySpace({
      memory: this.memory,
      worker: 0,
      workers,
      process: { id: 'a', address: 'a:1', version: 'test' },
      counters: new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(0)), []),
      emit: (line) => void (line.kind === 'log' && line.level === 'warn' && this.warnings.push(line.message)),
    });
  }

  /** @param owners the process of each worker */
  isFull(clusterMib: number, owners = 'a', slots = 6 / owners.length): boolean {
    const slot = { memoryBytes: (clusterMib * MIB) / 6 };
    const ownedSlots = new Map(Array.from({ length: slots }, (_, i) => [i, { slot }]));
    const living = new Map(
      owners.split('').map((process, i) => [`${i}`, { process, state: 'serving' } as TermRecord]),
    );
    this.space.check([Object.assign(this.shard, { ownedSlots, living })], (this.now += 1_000));
    return this.space.watermark.isFull;
  }
}

it.each([
  ['a', 1_376],
  ['ab', 1_376],
  ['abc', 2_064],
  ['abcdef', 4_128],
])('the owners %s hold %i MiB, so that one can succeed another', (owners, mib) => {
  const owner = new Owner();
  expect([0.99, 1.01, 0.97, 0.94].map((share) => owner.isFull(share * mib, owners))).toEqual([
    false,
    true,
    true,
    false,
  ]);
});

it('what fitted before an owner stopped fits until it is replaced, with a warning', () => {
  const owner = new Owner();
  expect([owner.isFull(2_000, 'abc'), owner.isFull(2_000, 'ab', 4)]).toEqual([false, false]);
  expect(owner.warnings).toEqual([]);
  owner.now += HOUR_MS;
  expect([2_000, 2_000, 2_100].map((mib) => owner.isFull(mib, 'ab'))).toEqual([false, false, true]);
  expect(owner.warnings[0]).toContain('no room for a further takeover');
});

it('keeps room for a takeover again once the locks have long fitted without the stopped owners', () => {
  const owner = new Owner();
  expect([owner.isFull(1_000, 'abc'), owner.isFull(1_000, 'ab')]).toEqual([false, false]);
  owner.now += HOUR_MS;
  expect([1_000, 1_400].map((mib) => owner.isFull(mib, 'ab'))).toEqual([false, true]);
});

it('rejects locks that no longer fit even without room for a takeover', () => {
  const owner = new Owner();
  expect([owner.isFull(2_000, 'abc'), owner.isFull(2_000, 'a')]).toEqual([false, true]);
});

it('a smaller second owner, or one whose workers are still starting, takes no capacity away', () => {
  const owner = new Owner(2);
  expect([owner.isFull(1_300, 'aa'), owner.isFull(1_300, 'aab', 3)]).toEqual([false, false]);
});

it('an owner that stops does not reopen while it hands its slots over', () => {
  const owner = new Owner();
  expect([2, 1, 0].map((slots) => owner.isFull(2_100, 'bc', slots))).toEqual([true, true, false]);
});

it('a resident size that grows with the locks closes the service, but one that only stays high does not', () => {
  const owner = new Owner();
  let mib = 100;
  for (; !owner.isFull(mib); mib += 10) owner.residentMib = 1_300 + mib;
  expect(owner.residentMib).toBeLessThan(2_000);
  expect([owner.isFull(mib / 2), owner.isFull(0.9 * mib)]).toEqual([false, false]);
  owner.residentMib = 3_000;
  expect([owner.isFull(0), owner.isFull(200)]).toEqual([false, false]);
});

it('reopens when the slots of a takeover go back, or the limit is raised, although the resident size stays', () => {
  const [returned, raised] = [new Owner(), new Owner()];
  for (const owner of [returned, raised]) {
    expect(owner.isFull(1_900, 'abc')).toBe(false);
    owner.residentMib = 1_960;
    expect(owner.isFull(1_900, 'ab', 4)).toBe(true);
  }
  raised.memory.limitBytes = 2_300 * MIB;
  expect([returned.isFull(1_900, 'abc'), raised.isFull(1_900, 'ab', 4)]).toEqual([false, false]);
});

/** Locks may use 100 KB. */
const SMALL = {
  hasTrail: true,
  memory: { limitBytes: 800_000, residentBytes: () => 0 },
  standbyMemory: { usedShare: () => 0, free() {} },
};

async function leak(rig: WorkerRig, worker: RigWorker): Promise<SlotOp[]> {
  const [slot] = worker.served;
  const held: SlotOp[] = [];
  for (; held.length < 200; await rig.run(200)) {
    const op = acquire(slot, 'token', {
      name: `leak ${slot} ${held.length}`,
      ttlMs: 60_000,
      metadata: 'x'.repeat(900),
    });
    if ((await worker.ask(op)).status !== 201) return held;
    held.push(op);
  }
  throw new Error('the leak was not stopped');
}

it('rejects only what adds state, until the leak has expired', async () => {
  const rig = await WorkerRig.begin();
  const a = rig.start('a', SMALL);
  await rig.run(SETTLE_MS);
  const session = { slot: 1, name: '', session: 'old', ttlMs: 60_000 };
  await a.ask({ kind: 'sessionOpen', ...session });
  const [first, second] = await leak(rig, a);
  const claim = { slot: first.slot, name: first.name, token: 'token' };
  const adding: SlotOp[] = [
    acquire(1, 'new'),
    { ...first, token: 'waiter', waitMs: 1_000, attempt: 1 },
    { kind: 'sessionOpen', ...session, session: 'new' },
    { kind: 'sessionJoin', ...session },
    { kind: 'renew', ...claim, metadata: 'x'.repeat(1_000) },
  ];
  for (const op of adding)
    expect(await a.ask(op), op.kind).toMatchObject({
      code: 'overloaded',
      detail: expect.stringContaining('memory'),
    });
  const others: SlotOp[] = [
    first,
    { kind: 'renew', ...claim, metadata: 'y'.repeat(910) },
    ...(['renew', 'get', 'verify', 'downgrade', 'release'] as const).map((kind) => ({ kind, ...claim })),
    { kind: 'force', slot: second.slot, name: second.name, metadata: 'leak' },
    ...(['sessionOpen', 'sessionRenew', 'sessionEnd'] as const).map((kind) => ({ kind, ...session })),
  ];
  for (const op of others) expect((await a.ask(op)).status, op.kind).toBeLessThan(300);
  expect(a.counters.memoryUse.isFull).toBe(true);
  await rig.run(61_000);
  expect((await a.ask(acquire(1, 'new'))).status).toBe(201);
  rig.check();
});

it('drops its standby copies first, and takes over although it is full', async () => {
  const rig = await WorkerRig.begin();
  const [a, b] = [rig.start('a', SMALL), rig.start('b', SMALL)];
  await rig.run(SETTLE_MS);
  expect(a.counters.standby(0).slots).toBe(b.served.size);
  await leak(rig, a);
  expect(a.counters.standby(0).slots).toBe(0);
  const [held] = await leak(rig, b);
  b.killWithLease();
  await rig.run(SETTLE_MS);
  expect((await a.ask({ ...held, kind: 'renew' })).status).toBe(200);
  expect(a.counters.memoryUse.ratio).toBeCloseTo(1, 0);
  rig.check();
});
