/** A release that finds no claim ends its token, so that the acquire that it has overtaken is rejected. */
import { describe, expect, test } from 'vitest';
import { readTrail, TrailKind } from '../../src/lock/journal/trail.ts';
import { TrailWriter } from '../../src/lock/journal/trail-writer.ts';
import { ENDED_KEEP_MS, type OpWords, SlotRig } from './slot-rig.ts';

const ACQUIRE: OpWords = { kind: 'acquire', name: 'n', token: 'mine' };
const RELEASE: OpWords = { ...ACQUIRE, kind: 'release' };
const OTHER: OpWords = { ...ACQUIRE, token: 'other' };
const GET: OpWords = { kind: 'get', name: 'n' };
const SEMAPHORE = { mode: 'semaphore', limit: 3 } as const;

describe.each<[string, OpWords[], Partial<OpWords>]>([
  ['a free lock', [], {}],
  ['an acquire in a session', [], { session: 's', ttlMs: 9_000, flags: ['newStub'] }],
  ['an atomic batch', [], { batch: 'uuid:b' }],
  ['a held lock', [OTHER], { waitMs: 5_000, attempt: 1 }],
  ['a semaphore', [{ ...OTHER, ...SEMAPHORE }], SEMAPHORE],
])('with %s', (_, before, options) => {
  test.each(['the owner', 'takeOver', 'handOver'] as const)('the late acquire is rejected: %s', (change) => {
    const rig = new SlotRig();
    for (const op of before) rig.run(op);
    const lock = rig.run(GET);
    expect(rig.run(RELEASE).code).toBe('not_held');
    if (change !== 'the owner') rig[change]();
    expect(rig.run({ ...ACQUIRE, ...options }).code).toBe('not_held');
    expect(rig.run(GET)).toEqual(lock);
  });
});

test('each release starts the time again for which the token is rejected', () => {
  const rig = new SlotRig();
  for (let i = 0; i < 2; i++) {
    rig.run(RELEASE);
    rig.now += ENDED_KEEP_MS - 1;
  }
  expect(rig.run(ACQUIRE).code).toBe('not_held');
  rig.now++;
  expect(rig.run(ACQUIRE).status).toBe(201);
});

test('a pending claim ends, its batch fails, and the next waiter gets the lock', () => {
  const rig = new SlotRig();
  rig.run({ ...ACQUIRE, batch: 'uuid:b' });
  rig.run({ ...OTHER, waitMs: 5_000, attempt: 1 });
  expect(rig.run(RELEASE).code).toBe('not_held');
  expect(rig.notifications.at(-1)).toMatchObject({ what: 'granted', of: 1 });
  rig.takeOver();
  expect(rig.run({ kind: 'confirm', name: 'n', batch: 'uuid:b', fencingToken: 1 }).code).toBe('not_held');
  expect(rig.run(ACQUIRE).code).toBe('not_held');
});

test.each<[string, OpWords[], Partial<OpWords>]>([
  ['with sentOnce', [], { flags: ['sentOnce'] }],
  ["of another principal's claim", [{ ...ACQUIRE, principal: 'holder' }], { principal: 'stranger' }],
])('a release %s writes nothing', (_, before, options) => {
  const rig = new SlotRig();
  for (const op of before) rig.run(op);
  expect(rig.run({ ...RELEASE, ...options })).toMatchObject({ code: 'not_held', changed: false });
});

test('watchers, holders and the audit trail see no waiter', () => {
  const trail = new TrailWriter();
  const rig = new SlotRig(1_000, undefined, trail);
  rig.run({ ...OTHER, flags: ['events'] });
  rig.slot.extras.watched.set('n', true);
  rig.run(RELEASE);
  const kinds: TrailKind[] = [];
  readTrail(trail.take(0, rig.now)!, ({ kind }) => void kinds.push(kind));
  expect(kinds).toEqual([TrailKind.granted, TrailKind.none, TrailKind.none]);
  expect(rig.notifications).toEqual([]);
});

describe('a caller that polls with one token, and releases it after each try', () => {
  /** Runs the ops 100 ms apart, and returns the result of the first. */
  function inTurn(rig: SlotRig, ...ops: OpWords[]): string {
    const [first] = ops.map((op) => {
      rig.now += 100;
      return rig.run(op);
    });
    return first.code || (first.queued ? 'queued' : 'granted');
  }

  /** The lock was busy for three tries, and is free now. */
  function polled(cycle = [ACQUIRE, RELEASE]): SlotRig {
    const rig = new SlotRig();
    rig.run(OTHER);
    for (let i = 0; i < 3; i++) expect(inTurn(rig, ...cycle)).toBe('lock_held');
    rig.run({ ...OTHER, kind: 'release' });
    return rig;
  }

  test.each<[string, OpWords[]]>([
    ['a plain acquire', [ACQUIRE, RELEASE]],
    ['two releases per try', [ACQUIRE, RELEASE, RELEASE]],
    ['two acquires per try', [ACQUIRE, ACQUIRE, RELEASE]],
    ['a session', [{ ...ACQUIRE, session: 's', ttlMs: 9_000, flags: ['newStub'] }, RELEASE]],
    ['an atomic batch', [{ ...ACQUIRE, batch: 'uuid:b' }, RELEASE]],
  ])('gets the free lock at once, with %s', (_, cycle) => {
    expect(inTurn(polled(cycle), ...cycle)).toBe('granted');
  });

  test('is queued again after each wait that has ended', () => {
    const rig = new SlotRig();
    rig.run(OTHER);
    const wait = { ...ACQUIRE, waitMs: 5_000, attempt: 1 };
    const results = [1, 2, 3, 4].map(() => inTurn(rig, wait, { ...wait, kind: 'cancel' }, RELEASE));
    expect(results).toEqual(['queued', 'not_held', 'queued', 'queued']);
  });

  test.each(['takeOver', 'handOver'] as const)('loses two tries to a %s', (change) => {
    const rig = polled();
    rig[change]();
    expect([1, 2, 3].map(() => inTurn(rig, ACQUIRE, RELEASE))).toEqual(['not_held', 'not_held', 'granted']);
  });

  test.each<[string, OpWords[], Partial<OpWords>]>([
    ['that its release has overtaken', [RELEASE], {}],
    ['that was read before the last release', [], { receivedAt: 1_550 }],
    ['that was between two servers at the last release', [], { transitMs: 150 }],
    ['that a server has resent', [], { waitMs: 5_000, attempt: 1, flags: ['resumed'] }],
    ['whose claim has ended', [ACQUIRE, RELEASE], {}],
  ])('gets nothing from an acquire %s', (_, before, options) => {
    const rig = polled();
    for (const op of before) inTurn(rig, op);
    expect(inTurn(rig, { ...ACQUIRE, ...options })).toBe('not_held');
  });

  test('is not confused with a client that gives up while copies of its acquire are in the network', () => {
    const rig = new SlotRig();
    inTurn(rig, OTHER, ACQUIRE, RELEASE, RELEASE, { ...OTHER, kind: 'release' });
    expect([1, 2].map(() => inTurn(rig, ACQUIRE))).toEqual(['not_held', 'not_held']);
  });
});
