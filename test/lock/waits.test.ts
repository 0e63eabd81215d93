/** Waits: who gets the lock, in which order, and who leaves the queue. */
import { beforeEach, describe, expect, it } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { EFFECT_BYTES_MAX, EffectWriter, SHORT_EFFECT_BYTES_MAX } from '../../src/lock/journal/effects.ts';
import { apply, Outcome, grantBacklog } from '../../src/lock/machine.ts';
import { opOf, type OpWords } from './op-words.ts';
import { type OpResult, SlotRig } from './slot-rig.ts';
import { rowsOf } from './slot-state.ts';

let rig: SlotRig;
beforeEach(() => {
  rig = new SlotRig();
});

const token = (i: number | string): string => `uuid:${i}`;

function take(i: number | string, more: Partial<OpWords> = {}): OpResult {
  return rig.run({ kind: 'acquire', name: 'n', token: token(i), principal: 'q', ...more });
}
function wait(i: number, more: Partial<OpWords> = {}): OpResult {
  return take(i, { waitMs: 60_000, connection: 1, attempt: i, ...more });
}
function release(i: number | string, more: Partial<OpWords> = {}): OpResult {
  return rig.run({ kind: 'release', name: 'n', token: token(i), ...more });
}
function cancel(i: number, flag: 'silent' | 'disconnected', attempt = i): OpResult {
  return rig.run({ kind: 'cancel', name: 'n', token: token(i), connection: 1, attempt, flags: [flag] });
}
function notifications(): string[] {
  const words = rig.notifications.map(({ what, of, more }) =>
    [what, of, more].filter((word) => word !== undefined).join(' '),
  );
  rig.notifications = [];
  return words;
}
function holders(): string[] {
  return rowsOf(rig.slot)
    .filter(({ kind }) => kind === 'claim')
    .map((row) => row.token.replace(/\0+$/, ''));
}

describe('a wait', () => {
  it('is found by its token, also in a long queue', () => {
    take('h');
    for (let i = 1; i <= 30; i++) wait(i);
    for (let i = 1; i <= 30; i++) wait(i);
    expect(rig.slot.claims.waiting).toBe(30);
  });

  it('is queued with a position, and granted in order of arrival together with the release', () => {
    take('h');
    expect([wait(1), wait(2), wait(3)].map((result) => result.queued)).toEqual([1, 2, 3]);
    expect(rig.slot.counter).toBe(4);
    release('h');
    // A release and a grant: both are in one commit.
    expect(rig.slot.counter).toBe(6);
    expect(notifications()).toEqual(['granted 1 6']);
    release(1);
    expect(notifications()).toEqual(['granted 2 8']);
    expect(rig.slot.claims.waiting).toBe(1);
  });

  it('of a free lock is granted at once', () => {
    expect(wait(1)).toMatchObject({ status: 201, fencingToken: 1, armable: true });
  });

  it('counts its TTL from the grant', () => {
    take('h', { ttlMs: 60_000 });
    wait(1, { ttlMs: 2_000 });
    rig.now += 30_000;
    rig.trip();
    release('h');
    rig.trip();
    expect(rowsOf(rig.slot)[0]).toMatchObject({ promisedUntil: rig.now + 2_000, freeAt: rig.now + 2_011 });
  });

  it('times out, counted from when it was received', () => {
    take('h', { ttlMs: 60_000 });
    wait(1, { waitMs: 1_000, receivedAt: rig.now - 400 });
    rig.now += 599;
    rig.expireAll();
    expect(notifications()).toEqual([]);
    rig.now += 1;
    rig.expireAll();
    expect(notifications()).toEqual(['rejected 1 wait_timeout']);
    // The same token may wait again, because nothing was granted for it.
    expect(wait(1).queued).toBe(1);
  });

  it('is not granted after its timeout, even if its timer has not fired', () => {
    take('h', { ttlMs: 60_000 });
    wait(1, { waitMs: 1_000 });
    wait(2);
    rig.now += 1_000;
    release('h');
    expect(notifications()).toEqual(['rejected 1 wait_timeout', 'granted 2 6']);
  });

  it('is granted when another op finds the holder expired', () => {
    take('h', { ttlMs: 1_000 });
    rig.trip();
    wait(1);
    rig.now += 1_011;
    expect(take(2)).toMatchObject({ code: 'lock_held', fencingToken: 4 });
    expect(notifications()).toEqual(['granted 1 4']);
  });

  it('is never overtaken by a try', () => {
    take('h');
    wait(1);
    expect(take(2)).toMatchObject({ code: 'lock_held', fencingToken: 1, queueLength: 1 });
    rig.run({ kind: 'get', name: 'n' });
    expect(rig.run({ kind: 'get', name: 'n' })).toMatchObject({ holders: 1, queueLength: 1 });
  });

  it('is rejected when the queue is full, and that frees nothing', () => {
    take('h');
    for (let i = 1; i <= LIMITS.waitersMax; i++) expect(wait(i).queued).toBe(i);
    expect(wait(LIMITS.waitersMax + 1)).toMatchObject({
      code: 'queue_full',
      queueLength: LIMITS.waitersMax,
    });
    release(7);
    expect(wait(LIMITS.waitersMax + 2).queued).toBe(LIMITS.waitersMax);
  });

  it('is rejected when the slot is full', () => {
    take('h');
    Object.defineProperty(rig.slot, 'sizeBytes', { value: LIMITS.slotBytesMax });
    expect(wait(1)).toMatchObject({ code: 'overloaded', changed: false });
  });

  it('notifies the holders of each new waiter', () => {
    take('h', { flags: ['events'] });
    wait(1);
    wait(2);
    expect(notifications()).toEqual(['contended 1', 'contended 1']);
    wait(2);
    expect(notifications()).toEqual([]);
  });
});

describe('a retry of a wait', () => {
  beforeEach(() => {
    take('h');
    wait(1);
    wait(2);
    notifications();
  });

  it('keeps its position, and cancels the previous attachment', () => {
    expect(wait(1, { attempt: 7 })).toMatchObject({ queued: 1, changed: false });
    expect(notifications()).toEqual(['rejected 1 cancelled']);
    release('h');
    expect(notifications()).toEqual(['granted 7 5']);
  });

  it('by the same attachment changes nothing', () => {
    expect(wait(2)).toMatchObject({ queued: 2, changed: false });
    expect(notifications()).toEqual([]);
  });

  it('without a wait gets lock_held', () => {
    expect(take(1)).toMatchObject({ code: 'lock_held', fencingToken: 1, queueLength: 2 });
  });

  it('with another mode, limit, session or principal is a mismatch', () => {
    for (const other of [{ mode: 'shared' as const }, { principal: 'p' }, { session: 'uuid:s' }])
      expect(wait(1, other).code).toBe('idempotency_mismatch');
    expect(notifications()).toEqual([]);
  });

  it('that was granted meanwhile returns the claim', () => {
    release('h');
    expect(wait(1)).toMatchObject({ status: 200, fencingToken: 5 });
  });
});

describe('leaving the queue', () => {
  beforeEach(() => {
    take('h');
    wait(1);
    wait(2);
    notifications();
  });

  it('by a cancel from the attached client notifies it, and the next waiter moves up', () => {
    const cancel = { kind: 'cancel', name: 'n', token: token(1), connection: 1 } as const;
    expect(rig.run({ ...cancel, attempt: 5 })).toMatchObject({ code: 'not_held', changed: false });
    expect(rig.run({ ...cancel, attempt: 1 })).toMatchObject({ status: 200, changed: true });
    expect(notifications()).toEqual(['rejected 1 cancelled']);
    release('h');
    expect(notifications()).toEqual(['granted 2 6']);
    // A client that retries the request after a broken connection must not be told that its claim has ended.
    expect(wait(1).queued).toBe(1);
  });

  it('never undoes a grant', () => {
    release('h');
    const cancel = { kind: 'cancel', name: 'n', token: token(1), connection: 1, attempt: 1 } as const;
    expect(rig.run(cancel)).toMatchObject({ code: 'not_held', changed: false });
    expect(holders()).toEqual(['1']);
  });

  it('by a release of its token: 204, and a late copy is rejected', () => {
    expect(release(1)).toMatchObject({ status: 204, changed: true });
    expect(notifications()).toEqual(['rejected 1 cancelled']);
    expect(wait(1).code).toBe('not_held');
  });

  it('is not possible for another client', () => {
    expect(release(1, { principal: 'p' }).code).toBe('not_held');
    const cancel = { kind: 'cancel', name: 'n', token: token(1), connection: 1, attempt: 1 } as const;
    expect(rig.run({ ...cancel, principal: 'p' }).code).toBe('not_held');
  });

  it('grants the waiters that were blocked only by the one that left', () => {
    rig = new SlotRig();
    take('h', { mode: 'shared' });
    wait(1);
    wait(2, { mode: 'shared' });
    expect(notifications()).toEqual([]);
    release(1);
    expect(notifications()).toEqual(['rejected 1 cancelled', 'granted 2 5']);
  });

  it('makes a renewal of its token impossible', () => {
    expect(rig.run({ kind: 'renew', name: 'n', token: token(1) }).code).toBe('not_held');
    expect(rig.run({ kind: 'verify', name: 'n', token: token(1) }).current).toBe(false);
  });
});

describe('a detached waiter', () => {
  beforeEach(() => {
    take('h');
    wait(1);
    wait(2, { connection: 2 });
  });

  it('keeps its position and blocks those behind it, but is granted nothing', () => {
    rig.detach(1);
    release('h');
    expect(notifications()).toEqual([]);
    expect(take(3)).toMatchObject({ code: 'lock_held', fencingToken: 0, queueLength: 2 });
    expect(wait(1, { attempt: 9, flags: ['resumed'] })).toMatchObject({ status: 201, fencingToken: 5 });
    expect(notifications()).toEqual([]);
  });

  it('is withdrawn after the grace period, and the next waiter is granted', () => {
    rig.detach(1);
    release('h');
    rig.now += LIMITS.reattachMs;
    rig.expireAll();
    expect(notifications()).toEqual(['granted 2 6']);
    // It is too late to keep its position, but it may wait again.
    expect(wait(1).queued).toBe(1);
  });

  it('is what a stopping process leaves behind, for the grace period', () => {
    const leave = (n: number, attempt = n) =>
      rig.run({ kind: 'cancel', name: 'n', token: token(n), connection: n, attempt, flags: ['detach'] });
    for (const n of [1, 2, 1]) expect(leave(n)).toMatchObject({ status: 200, changed: false });
    expect(notifications()).toEqual(['rejected 1 cancelled', 'rejected 2 cancelled']);
    expect(wait(2, { connection: 3, attempt: 9 }).queued).toBe(2);
    expect(leave(2).code).toBe('not_held');
    release('h');
    expect(notifications()).toEqual([]);
    rig.now += LIMITS.reattachMs;
    rig.expireAll();
    expect(notifications()).toEqual(['granted 9 6']);
  });

  it('may be cancelled by any client with its token', () => {
    rig.detach(1);
    release('h');
    rig.run({ kind: 'cancel', name: 'n', token: token(1), connection: 5, attempt: 6 });
    expect(notifications()).toEqual(['granted 2 6']);
  });

  it('is what every waiter becomes under a new owner, in the same order', () => {
    rig.takeOver();
    release('h');
    expect(notifications()).toEqual([]);
    expect(wait(2, { attempt: 12 }).queued).toBe(2);
    expect(wait(1, { attempt: 11 }).status).toBe(201);
    release(1);
    expect(notifications()).toEqual(['granted 12 7']);
  });

  it('has the same grace period under a new owner', () => {
    rig.takeOver();
    release('h');
    wait(2, { attempt: 12 });
    rig.now += LIMITS.reattachMs;
    rig.expireAll();
    expect(notifications()).toEqual(['granted 12 6']);
  });

  it('does not live longer than its wait', () => {
    wait(3, { waitMs: 1_000 });
    rig.detach(1);
    rig.now += 1_000;
    rig.expireAll();
    expect(rig.slot.claims.waiting).toBe(2);
  });
});

describe('a waiter whose client disconnects', () => {
  beforeEach(() => {
    take('h');
    wait(1);
    wait(2);
  });

  it('leaves the queue at once', () => {
    cancel(1, 'disconnected');
    expect(rig.slot.claims.waiting).toBe(1);
  });

  // The client has moved from an old connection to a new one while its slot had no owner.
  it.each(['close new', 'new close', 'old close new', 'old new close', 'new old close new'])(
    'keeps its position if a new owner sees: %s',
    (order) => {
      rig.takeOver();
      wait(2);
      for (const step of order.split(' ')) {
        if (step === 'close') cancel(1, 'disconnected');
        else expect(wait(1, { attempt: step === 'old' ? 1 : 9 }).queued).toBe(1);
      }
      release('h');
      expect(notifications().at(-1)).toMatch(/^granted 9 /);
    },
  );

  it('does not prolong the grace period', () => {
    rig.takeOver();
    wait(1);
    wait(2);
    rig.now += LIMITS.reattachMs - 1;
    cancel(1, 'disconnected');
    rig.now += 1;
    rig.expireAll();
    cancel(2, 'disconnected');
    expect(rig.slot.claims.waiting).toBe(0);
  });
});

describe.each<Partial<OpWords>>([{}, { mode: 'semaphore', limit: 1 }])('a silent waiter with %o', (mode) => {
  beforeEach(() => {
    take('h', mode);
    wait(1, mode);
    cancel(1, 'silent');
  });

  it('is passed over, and is next when it returns', () => {
    wait(2, mode);
    wait(3, mode);
    release('h');
    expect(wait(1, mode).queued).toBe(1);
    release(2);
    expect(notifications()).toEqual(['granted 2 6', 'granted 1 8']);
  });

  it('keeps its position under a new owner for as long as it is marked again', () => {
    release('h');
    rig.takeOver();
    for (let i = 0; i < 3; i++) {
      cancel(1, 'silent');
      rig.now += LIMITS.reattachMs - 1;
      rig.expireAll();
    }
    expect([take(2, mode).status, rig.slot.claims.waiting]).toEqual([201, 1]);
    rig.now += 1;
    rig.expireAll();
    expect([rig.slot.claims.waiting, rig.slot.extras.silent.size]).toEqual([0, 0]);
  });

  it('keeps its position if it returns on another connection', () => {
    wait(2, mode);
    cancel(1, 'disconnected');
    expect(wait(1, { ...mode, attempt: 9 }).queued).toBe(1);
    expect(cancel(1, 'silent').code).toBe('not_held');
  });
});

describe('more grants than fit into an entry', () => {
  it('are postponed: a thousand waiters are all granted, over several entries', () => {
    take('h');
    const waiters = LIMITS.waitersMax;
    for (let i = 1; i <= waiters; i++) wait(i, { mode: 'shared' });
    // The distance from a waiter's number to that of its grant then takes the most bytes.
    rig.slot.counter = Number.MAX_SAFE_INTEGER - 5_000;
    const small = new EffectWriter(EFFECT_BYTES_MAX + 10 * SHORT_EFFECT_BYTES_MAX, 0);
    const { slot, observer, now } = rig;
    apply(slot, opOf({ kind: 'release', name: 'n', token: token('h') }), now, small, new Outcome(), observer);
    expect(slot.hasBacklog).toBe(true);
    expect(small.bytesLeft()).toBeGreaterThanOrEqual(0);
    // An acquire in the meantime overtakes nobody, not even a shared one.
    small.reset();
    const out = new Outcome();
    apply(
      slot,
      opOf({ kind: 'acquire', name: 'n', token: token('t'), mode: 'shared' }),
      now,
      small,
      out,
      observer,
    );
    expect(out.status).toBe(409);
    let entries = 0;
    for (let more = true; more; entries++) {
      small.reset();
      more = grantBacklog(slot, now, small, observer, 5);
      expect(small.bytesLeft()).toBeGreaterThanOrEqual(0);
    }
    expect(entries).toBeGreaterThan(1);
    expect(rig.notifications.filter(({ what }) => what === 'granted').map(({ of }) => of)).toEqual(
      Array.from({ length: waiters }, (_, i) => i + 1),
    );
    expect(slot.claims.held).toBe(waiters);
  });
});
