/** A release with `sentOnce` skips the ended token only if no server can have a copy of the acquire. */
import { expect, test } from 'vitest';
import { type OpWords, SlotRig } from './slot-rig.ts';

const ACQUIRE: OpWords = { kind: 'acquire', name: 'n', token: 'mine' };
const WAIT: OpWords = { ...ACQUIRE, waitMs: 5_000, attempt: 1 };
const OTHER: OpWords = { ...ACQUIRE, token: 'other' };
const FREE: OpWords = { ...OTHER, kind: 'release' };
const RELEASE: OpWords = { ...ACQUIRE, kind: 'release', flags: ['sentOnce'] };

test.each<[string, boolean, OpWords[]]>([
  ['a grant', false, [ACQUIRE]],
  ['a grant after a wait', false, [OTHER, WAIT, FREE]],
  [
    'one of two shared claims',
    false,
    [
      { ...OTHER, mode: 'shared' },
      { ...ACQUIRE, mode: 'shared' },
    ],
  ],
  ['a waiter', true, [OTHER, WAIT]],
  ['a retried acquire', true, [ACQUIRE, ACQUIRE]],
  ['a wait that a server resent', true, [{ ...WAIT, flags: ['resumed'] }]],
  ['a wait that was reattached', true, [OTHER, WAIT, { ...WAIT, attempt: 2 }, FREE]],
  ['a claim with an Idempotency-Key', true, [{ ...ACQUIRE, flags: ['keyed'] }]],
  ['a claim in a session', true, [{ ...ACQUIRE, session: 's', ttlMs: 9_000, flags: ['newStub'] }]],
  [
    'a claim of an atomic batch',
    true,
    [
      { ...ACQUIRE, batch: 'uuid:b' },
      { kind: 'confirm', name: 'n', batch: 'uuid:b', fencingToken: 1 },
    ],
  ],
])('the token of %s is remembered: %s', (_, isRemembered, ops) => {
  const rig = new SlotRig();
  for (const op of ops) rig.run(op);
  expect(rig.run(RELEASE).status).toBe(204);
  expect(rig.run(RELEASE).code).toBe('not_held');
  expect(rig.run(ACQUIRE).code === 'not_held').toBe(isRemembered);
});

test('the token of a claim from an earlier owner is remembered', () => {
  const rig = new SlotRig();
  rig.run(ACQUIRE);
  rig.slot.servedFrom = rig.slot.counter;
  rig.run(RELEASE);
  expect(rig.run(ACQUIRE).code).toBe('not_held');
});

test.each<[string, (rig: SlotRig) => unknown]>([
  ['a release without the flag', (rig) => rig.run({ ...RELEASE, flags: [] })],
  [
    'an expiry',
    (rig) => {
      rig.now += 2_000;
      rig.expireAll();
    },
  ],
])('after %s, the owner and its successor reject a late copy of the acquire', (_, end) => {
  const rig = new SlotRig();
  rig.run({ ...ACQUIRE, ttlMs: 1_000 });
  rig.trip();
  end(rig);
  expect(rig.run(ACQUIRE).code).toBe('not_held');
  rig.takeOver();
  expect(rig.run(ACQUIRE).code).toBe('not_held');
});
