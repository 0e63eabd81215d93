/** Ops on all stubs that a session has in a term, while slots change their owners. */
import { expect, it } from 'vitest';
import { EXPIRED_SESSIONS_MAX } from '../../../src/lock/session-state/session-losses.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { SlotSet } from '../../../src/platform/slot-set.ts';
import { alone, claim, entries } from '../attached-clients-rig.ts';
import {
  allSlots,
  plannedWorker,
  REQUEST_TIMEOUT_MS,
  type RigWorker,
  setLimits,
  SOON_MS,
  WorkerRig,
} from '../rig.ts';
import type { WorkerOp } from '../words.ts';

const ID = 'uuid:session';
const TTL_MS = 5_000;
const UNKNOWN_AGE_MS = 0xffff_ffff;

function bound(slot: number): WorkerOp {
  return claim(`t${slot}`, { slot, name: `lock ${slot}`, session: ID, ttlMs: 0 });
}

function stubOp(kind: WorkerOp['kind'], worker: RigWorker, more: Partial<WorkerOp> = {}): WorkerOp {
  return { kind, slot: [...worker.served][0], name: '', session: ID, ttlMs: TTL_MS, ...more };
}

/** Returns the slots that the renewal has covered. */
async function renew(
  worker: RigWorker,
  ageMs = UNKNOWN_AGE_MS,
  more: Partial<WorkerOp> = {},
): Promise<number[] | 'lost'> {
  const op = stubOp('stubRenew', worker, {
    flags: ['wholeTerm', 'opensPlace'],
    fencingToken: ageMs,
    ...more,
  });
  const bytes = Buffer.from((await worker.ask(op)).detail, 'latin1');
  return bytes[0] === 1 ? 'lost' : [...new SlotSet(bytes.subarray(1))];
}

async function isHeld(worker: RigWorker, slot: number): Promise<boolean> {
  return (await worker.ask({ kind: 'get', slot, name: `lock ${slot}` })).places.length > 0;
}

it('covers exactly the slots of its term, and renews their locks without a commit', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [a] = workers;
  const slots = [...a.served].sort((x, y) => x - y);
  expect(await renew(a)).toEqual(slots);
  for (const slot of slots) expect(await a.ask(bound(slot))).toMatchObject({ status: 201, ttlMs: TTL_MS });
  await rig.run(1_000);
  const before = entries(rig);
  for (let i = 0; i < 3; i++) {
    await renew(a);
    await rig.run(TTL_MS - 1_500);
  }
  for (const slot of slots) expect(await isHeld(a, slot)).toBe(true);
  expect(entries(rig)).toBe(before);
  rig.checkRun();
});

it('remembers that locks have expired, but not for a later session with the same id', async () => {
  const { rig, a } = await alone();
  await renew(a);
  await a.ask(bound(3));
  await rig.run(TTL_MS + 4 * REQUEST_TIMEOUT_MS);
  expect(await renew(a)).toBe('lost');
  expect(await renew(a, 100)).not.toBe('lost');
  expect(await renew(a)).not.toBe('lost');
  rig.checkRun();
});

it("reports locks that have expired under the slot's previous owner", async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [a, b] = workers;
  const [slot] = a.served;
  await renew(a);
  await a.ask(bound(slot));
  await rig.run(TTL_MS + 500);
  a.killWithLease();
  expect(await rig.until(() => b.served.has(slot), LIMITS.termPollMs + SOON_MS)).toBe(true);
  expect(await renew(b)).toBe('lost');
  rig.checkRun();
});

it.each(['the same worker', 'its successor'])(
  'reports an expiry that later ones have pushed out of its slot, on %s',
  async (who) => {
    const { rig, a } = await alone();
    await rig.run(3 * REQUEST_TIMEOUT_MS);
    await renew(a);
    await a.ask(bound(3));
    await rig.run(100);
    for (let i = 0; i < EXPIRED_SESSIONS_MAX; i++) {
      const other = { slot: 3, name: `other ${i}`, session: `other-${i}`, ttlMs: TTL_MS };
      expect((await a.ask(claim(`o${i}`, { ...other, flags: ['newStub'] }))).status).toBe(201);
    }
    await rig.run(TTL_MS + 500);
    expect(await renew(who === 'the same worker' ? a : await replace(rig, a, 'crash'))).toBe('lost');
    rig.checkRun();
  },
);

it('does not remember an expiry that was never committed', async () => {
  const { rig, a } = await alone();
  await renew(a);
  await a.ask(bound(3));
  await rig.run(TTL_MS - 100);
  const { term } = a;
  a.connection.partitioned = true;
  await rig.run(500);
  a.endLeases();
  a.connection.heal();
  await rig.run(3_000);
  expect([a.term === term, a.served.has(3)]).toEqual([false, true]);
  // The new term has restarted the TTL.
  expect(await isHeld(a, 3)).toBe(true);
  expect(await renew(a)).not.toBe('lost');
  rig.check();
});

it("rejects a renewal that the session's end has overtaken, but not one of a later session", async () => {
  const { rig, a } = await alone();
  await renew(a);
  await a.ask(stubOp('stubEnd', a, { flags: ['wholeTerm'] }));
  await rig.run(100);
  expect(await renew(a, UNKNOWN_AGE_MS, { transitMs: 500 })).toBe('lost');
  expect(await renew(a)).not.toBe('lost');
  rig.checkRun();
});

it.each([
  ['it was an ordinary end', { isEnded: true, hasNewStub: false, ageMs: UNKNOWN_AGE_MS }],
  ['the slot has a newer stub', { isEnded: false, hasNewStub: true, ageMs: UNKNOWN_AGE_MS }],
  ['the session was intact within its TTL', { isEnded: false, hasNewStub: false, ageMs: 100 }],
])(
  "ignores an earlier session's stub that a takeover replays, if %s",
  async (_, { isEnded, hasNewStub, ageMs }) => {
    const { rig, a } = await alone();
    await renew(a);
    await a.ask(bound(3));
    if (isEnded) await a.ask(stubOp('stubEnd', a, { flags: ['wholeTerm'] }));
    await rig.run(TTL_MS + 3 * REQUEST_TIMEOUT_MS);
    if (hasNewStub) await a.ask({ ...bound(3), ttlMs: TTL_MS, flags: ['newStub'] });
    // The later session has become wide.
    if (hasNewStub) await renew(a, 100);
    a.killWithLease();
    const b = rig.start('b');
    expect(await rig.until(() => b.served.has(3), 20_000)).toBe(true);
    expect(await renew(b, ageMs)).not.toBe('lost');
    rig.checkRun();
  },
);

it('creates no stub on its own in a slot that has arrived since its last renewal', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [a, b] = workers;
  const [slot] = a.served;
  await renew(b);
  a.killWithLease();
  expect(await rig.until(() => b.served.has(slot), LIMITS.termPollMs + SOON_MS)).toBe(true);
  expect(await b.ask(bound(slot))).toMatchObject({ code: 'session_ended' });
  await renew(b);
  expect(await b.ask(bound(slot))).toMatchObject({ status: 201 });
  rig.checkRun();
});

it("creates no stub on its own after an older version's keep-alive, or for another principal", async () => {
  const { rig, a } = await alone();
  await renew(a, UNKNOWN_AGE_MS, { principal: 'holder' });
  expect(await a.ask({ ...bound(3), principal: 'stranger' })).toMatchObject({ code: 'session_ended' });
  await a.ask(stubOp('stubRenew', a));
  expect(await a.ask(bound(3))).toMatchObject({ code: 'session_ended' });
  rig.checkRun();
});

it('renews the locks in slots that it has kept through the end of its term', async () => {
  setLimits({ ttlRestartRowsMax: 1 });
  const { rig, a } = await alone();
  await renew(a);
  for (const slot of allSlots()) await a.ask(bound(slot));
  const { term } = a;
  a.endLeases();
  const isBack = (): boolean => a.term !== term && a.term !== '' && a.announcements.at(-1)?.term === a.term;
  expect(await rig.until(isBack, 20_000)).toBe(true);
  for (let i = 0; i < 3; i++) {
    await renew(a);
    await rig.run(TTL_MS - 1_500);
  }
  for (const slot of allSlots()) expect(await isHeld(a, slot)).toBe(true);
  rig.checkRun();
});

it('renews all stubs of a session whose requests come with and without a principal', async () => {
  const { rig, a } = await alone();
  await renew(a);
  await a.ask(bound(3));
  await a.ask({ ...bound(4), principal: 'shop' });
  for (const principal of ['shop', '', '', 'shop', 'shop']) {
    await renew(a, 100, { principal });
    await rig.run(TTL_MS - 1_500);
  }
  expect([await isHeld(a, 3), await isHeld(a, 4)]).toEqual([true, true]);
  rig.checkRun();
});

/** Replaces the only worker by one that loads the slots from the journal, or from a handover's checkpoints. */
async function replace(rig: WorkerRig, worker: RigWorker, by: string): Promise<RigWorker> {
  const next = rig.start(`after ${worker.name}`);
  if (by === 'handover') await rig.run(LIMITS.rebalanceDelayMs + 1_000 + SOON_MS);
  worker.killWithLease();
  expect(await rig.until(() => next.served.size === allSlots().length, 20_000)).toBe(true);
  return next;
}

it.each(['crash', 'handover'])('reports an expiry however long ago it was, after a %s', async (by) => {
  const { rig, a } = await alone();
  const slot = plannedSlot(a);
  await renew(a);
  await a.ask(bound(slot));
  await rig.run(TTL_MS + 3 * REQUEST_TIMEOUT_MS);
  const b = await replace(rig, a, by);
  await rig.run(3 * REQUEST_TIMEOUT_MS);
  expect(await renew(b)).toBe('lost');
  // A later session has the same id, and its home moves.
  await rig.run(2 * REQUEST_TIMEOUT_MS);
  expect(await renew(b, 100)).not.toBe('lost');
  const c = await replace(rig, b, 'crash');
  // For a while after a load, an ended stub alone counts as a loss.
  await rig.run(3 * REQUEST_TIMEOUT_MS);
  expect(await renew(c)).not.toBe('lost');
  rig.check();
});

it.each([
  ['crash', ['wholeTerm', 'opensPlace']],
  ['handover', ['wholeTerm', 'opensPlace']],
  ['handover', []],
] as const)('lists a forced claim for a while, also after a %s (%j)', async (by, flags) => {
  const { rig, a } = await alone();
  const [slot, ttlMs] = [plannedSlot(a), 60_000];
  const forcedAt = async (worker: RigWorker) => {
    const op = stubOp('stubRenew', worker, {
      slot,
      ttlMs,
      fencingToken: 100,
      flags: [...flags, 'wantsForced'],
    });
    return (await worker.ask(op)).forced;
  };
  const { fencingToken } = await a.ask({ ...bound(slot), ttlMs, flags: ['newStub'] });
  expect(await forcedAt(a)).toEqual([]);
  await a.ask({ kind: 'force', slot, name: `lock ${slot}`, metadata: 'stuck' });
  // The first response may be lost, and the stub is empty now.
  for (let i = 0; i < 2; i++) expect(await forcedAt(a)).toEqual([fencingToken]);
  const b = await replace(rig, a, by);
  const lists = [];
  for (let i = 0; i < 4; i++) {
    lists.push(await forcedAt(b));
    await rig.run(0.75 * ttlMs);
  }
  expect(lists).toEqual([[fencingToken], [fencingToken], [fencingToken], []]);
  rig.check();
});

/** A slot that the worker hands over to the one that `replace` starts. */
function plannedSlot(worker: RigWorker): number {
  const next = { name: `after ${worker.name}` } as RigWorker;
  return allSlots().find((slot) => plannedWorker(slot, [worker, next]) === next)!;
}
