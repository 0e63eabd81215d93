/** An admin's cancellation of one wait. A waiter's number is that of its effect, so the nth acquire here has n. */
import { beforeEach, expect, it } from 'vitest';
import type { OpWords } from './op-words.ts';
import { SlotRig } from './slot-rig.ts';

let rig: SlotRig;
beforeEach(() => {
  rig = new SlotRig();
});

function take(owner: string, more: Partial<OpWords> = {}) {
  return rig.run({ kind: 'acquire', name: 'n', token: `uuid:${owner}`, owner, ...more });
}
const waits = (attempt: number) => ({ waitMs: 60_000, connection: 1, attempt });
const cancel = (number: number, owner: string, name = 'n') =>
  rig.run({ kind: 'cancelWait', name, fencingToken: number, owner, metadata: 'deadlock' });
const shared = { mode: 'shared' } as const;

it('rejects the waiter, and grants the lock to those that it has held up', () => {
  take('holder', shared);
  take('writer', waits(1));
  take('reader', { ...shared, ...waits(2) });
  expect(cancel(2, 'writer').status).toBe(204);
  expect(rig.notifications).toMatchObject([
    { what: 'rejected', of: 1, more: 'cancelled_by_admin' },
    { what: 'granted', of: 2 },
  ]);
  expect(cancel(2, 'writer').code).toBe('not_held');
});

it('never ends a claim, not even one that was the waiter a moment ago', () => {
  take('holder');
  take('next', waits(1));
  expect(cancel(1, 'holder').code).toBe('not_held');
  rig.run({ kind: 'release', name: 'n', token: 'uuid:holder' });
  for (const number of [2, 4]) expect(cancel(number, 'next').code).toBe('not_held');
  expect(rig.run({ kind: 'verify', name: 'n', fencingToken: 4 }).current).toBe(true);
});

it('spares a waiter of another owner or lock that has the number', () => {
  take('holder');
  take('waiter', waits(1));
  expect([cancel(2, 'other').code, cancel(2, 'waiter', 'm').code]).toEqual(['not_held', 'not_held']);
  expect(rig.run({ kind: 'get', name: 'n' }).queueLength).toBe(1);
});

it('lets a client that has missed the rejection wait again, at the end of the queue', () => {
  take('holder');
  take('away', waits(1));
  take('other', waits(2));
  rig.run({ kind: 'cancel', name: 'n', token: 'uuid:away', connection: 1, attempt: 1, flags: ['detach'] });
  expect(cancel(2, 'away').status).toBe(204);
  expect(take('away', { ...waits(3), flags: ['resumed'] }).queued).toBe(2);
});
