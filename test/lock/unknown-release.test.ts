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
    expect(rig.run(ACQUIRE).code).toBe('not_held');
  }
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
  ["of another principal's claim", [ACQUIRE], { principal: 'stranger' }],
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
