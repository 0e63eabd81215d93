/** An adopt replaces the token of a claim, so that a handle that is delivered twice has one holder. */
import { beforeEach, expect, it } from 'vitest';
import type { OpWords } from './op-words.ts';
import { type OpResult, SlotRig } from './slot-rig.ts';
import { rowsOf } from './slot-state.ts';

let rig: SlotRig;
beforeEach(() => {
  rig = new SlotRig();
});

const OLD = 'uuid:old';
/** Needs a larger row than a UUID. */
const LONG = 'x'.repeat(64);

const run = (kind: OpWords['kind'], token: string, more: Partial<OpWords> = {}): OpResult =>
  rig.run({ kind, name: 'n', token, ...more });
const adopt = (newToken: string, more: Partial<OpWords> = {}): OpResult =>
  run('adopt', OLD, { newToken, ...more });

it.each([
  ['uuid:new', 'takeOver'],
  [LONG, 'takeOver'],
  [LONG, 'handOver'],
] as const)('only the first adopter wins (%s), also after a %s', (token, change) => {
  const { fencingToken } = run('acquire', OLD, {
    owner: 'me',
    metadata: '{"a":1}',
    principal: 'p',
    lockDelayMs: 9,
  });
  expect(adopt(token, { ttlMs: 5_000 })).toMatchObject({ status: 200, fencingToken, ttlMs: 5_000 });
  for (let i = 0; i < 2; i++) {
    expect(adopt('uuid:second').code).toBe('not_held');
    for (const kind of ['renew', 'downgrade', 'acquire', 'release'] as const)
      expect(run(kind, OLD).code).toBe('not_held');
    expect(adopt(token, { ttlMs: 1_000 })).toMatchObject({ status: 200, ttlMs: 5_000, changed: false });
    rig[change]();
  }
  expect(run('release', token).status).toBe(204);
});

it('changes nothing but the token, and keeps the order of holders and waiters', () => {
  const ofFive = {
    mode: 'semaphore',
    limit: 5,
    permits: 2,
    owner: 'me',
    metadata: '{}',
    lockDelayMs: 9,
  } as const;
  const rowsAfter = (first: string, change: () => void) => {
    rig = new SlotRig();
    for (const token of [first, 'uuid:b']) run('acquire', token, { ...ofFive, principal: 'p' });
    run('acquire', 'uuid:c', { ...ofFive, waitMs: 60_000, attempt: 1 });
    change();
    rig.handOver();
    return rowsOf(rig.slot);
  };
  expect(rowsAfter(OLD, () => adopt(LONG))).toEqual(rowsAfter(LONG, () => {}));
});

it.each([
  { earlier: 'orders@web-2:4711', adopter: 'jobs@worker-1:9', later: 'jobs@worker-1:9' },
  { earlier: 'orders@web-2:4711', adopter: 'é'.repeat(128), later: 'é'.repeat(128) },
  { earlier: 'orders@web-2:4711', adopter: '', later: '' },
  { earlier: '', adopter: 'jobs@worker-1:9', later: 'jobs@worker-1:9' },
  { earlier: 'export of order 7', adopter: 'jobs@worker-1:9', later: 'export of order 7' },
  { earlier: 'ann@laptop', adopter: '', later: 'ann@laptop' },
])('turns the owner "$earlier" into "$later", also in a replay', ({ earlier, adopter, later }) => {
  run('acquire', OLD, { owner: earlier, metadata: '{"a":1}' });
  adopt('uuid:new', { metadata: adopter });
  const expected = [{ owner: later, metadata: '{"a":1}' }];
  expect(rowsOf(rig.slot)).toMatchObject(expected);
  rig.takeOver();
  expect(rowsOf(rig.slot)).toMatchObject(expected);
});

it('is rejected if the release of its new token came first, and the handle stays valid', () => {
  run('acquire', OLD);
  run('release', 'uuid:gave-up');
  expect([adopt('uuid:gave-up').code, adopt('uuid:next').code]).toEqual(['not_held', '']);
});

it('is rejected for a token in use, another principal, a waiter and a claim of a session', () => {
  for (const token of [OLD, 'uuid:b']) run('acquire', token, { mode: 'shared', principal: 'p' });
  run('acquire', 'uuid:waits', { waitMs: 60_000, attempt: 1 });
  run('acquire', OLD, { name: 'bound', session: 's', flags: ['newStub'] });
  expect([
    adopt('uuid:b').code,
    adopt('uuid:new', { principal: 'q' }).code,
    run('adopt', 'uuid:waits', { newToken: 'uuid:new' }).code,
    adopt('uuid:new', { name: 'bound' }).code,
  ]).toEqual(['idempotency_mismatch', 'not_held', 'not_held', 'session_bound']);
});

it('keeps the claim from expiring until its own commit, whatever earlier rounds return', () => {
  run('acquire', OLD, { ttlMs: 1_000 });
  rig.send();
  adopt('uuid:new');
  rig.land();
  rig.now += 5_000;
  rig.expireAll();
  expect(run('verify', 'uuid:new').current).toBe(true);
  rig.trip();
  rig.now += 5_000;
  expect(run('verify', 'uuid:new').current).toBe(false);
});
