/**
 * An Idempotency-Key identifies one attempt of one client. The same key with another
 * owner label belongs to another client.
 */
import { beforeEach, expect, it } from 'vitest';
import { CHUNK_BYTES_MIN, encodeCheckpoint } from '../../src/lock/journal/checkpoint.ts';
import { rearm, replayEntry } from '../../src/lock/journal/replay.ts';
import { Slot } from '../../src/lock/slot.ts';
import { load } from './journal/checkpoint-rig.ts';
import type { OpWords } from './op-words.ts';
import { ENDED_KEEP_MS, type OpResult, SLOT, SlotRig } from './slot-rig.ts';

let rig: SlotRig;
beforeEach(() => {
  rig = new SlotRig();
});

const take = (owner: string | undefined, more: Partial<OpWords> = {}): OpResult =>
  rig.run({
    kind: 'acquire',
    name: 'n',
    token: 'uuid:key',
    flags: ['keyed'],
    ...(owner !== undefined && { owner }),
    ...more,
  });

function expectOnlyFor(owner: string, more: Partial<OpWords> = {}): void {
  for (const other of ['worker-2', 'worker-10', '', undefined])
    expect(take(other, more).code).toBe('idempotency_mismatch');
  expect(take(owner, more).code).toBe('');
}

it('for a held claim', () => {
  expect(take('worker-1').status).toBe(201);
  expectOnlyFor('worker-1');
  expect(take('worker-1').status).toBe(200);
});

it('for a waiter, which keeps its position', () => {
  rig.run({ kind: 'acquire', name: 'n', token: 'uuid:holder' });
  const waits = { waitMs: 60_000, connection: 1, attempt: 1 };
  expect(take('worker-1', waits).queued).toBe(1);
  expectOnlyFor('worker-1', waits);
  expect(take('worker-2', { ...waits, attempt: 2 }).code).toBe('idempotency_mismatch');
  expect(rig.notifications).toEqual([]);
  rig.run({ kind: 'release', name: 'n', token: 'uuid:holder' });
  expectOnlyFor('worker-1');
});

it('after a takeover, from the journal as from a checkpoint', () => {
  take('worker-1');
  rig.seal();
  const fromJournal = new Slot(SLOT, ENDED_KEEP_MS);
  for (const entry of rig.entries) replayEntry(entry, 0, entry.length, () => fromJournal, rig.now);
  const fromCheckpoint = load(encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN));
  for (const slot of [fromJournal, fromCheckpoint]) {
    rearm(slot, rig.now, () => {});
    rig.slot = slot;
    expectOnlyFor('worker-1');
  }
});

it('but a lock token is enough by itself', () => {
  take('worker-1', { flags: [] });
  expect(take('worker-2', { flags: [] }).status).toBe(200);
});
