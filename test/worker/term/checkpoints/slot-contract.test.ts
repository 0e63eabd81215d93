import { beforeEach, expect, it } from 'vitest';
import { Slot } from '../../../../src/lock/slot.ts';
import { systemClock } from '../../../../src/platform/clock.ts';
import { NEW_SLOT } from '../../../../src/storage/slots/records.ts';
import { Checkpoints, type Leaving } from '../../../../src/worker/term/checkpoints/checkpoints.ts';
import { cleanSlot, type OwnedSlot } from '../../../../src/worker/term/owned-slot.ts';

const TERM = 'here';
let checkpoints: Checkpoints;
let leaving: Leaving[];
let seq: number;

beforeEach(() => {
  leaving = [];
  seq = 0;
  const space = { state: 'low' as const, shareBytes: Infinity, slots: 0, unmeasuredBytes: 0 };
  checkpoints = new Checkpoints(TERM, space, () => leaving.shift(), systemClock);
});

const violation = () => checkpoints.contract.violation?.message;
const commit = () => checkpoints.plan(++seq, 100, 1_000_000, 0, { left: [], arrived: [] });

function serve({ counter = 10, epoch = 3, owner = TERM } = {}): OwnedSlot {
  const owned = cleanSlot(new Slot(7, 1_000), { ...NEW_SLOT, epoch, owner }, -1, 0);
  owned.slot.counter = counter;
  checkpoints.add(owned, 0);
  return owned;
}

function decide(owned: OwnedSlot): void {
  owned.slot.counter++;
  checkpoints.markDirty(owned, seq + 1);
}

function handOver(owned: OwnedSlot): void {
  leaving.push({ owned, next: 'there' });
  commit();
}

it('a slot may leave, and come back unchanged or further on', () => {
  const owned = serve();
  decide(owned);
  commit();
  handOver(owned);
  handOver(serve({ counter: 11 }));
  decide(serve({ counter: 1e15, epoch: 5 }));
  commit();
  expect(violation()).toBeUndefined();
});

it.each([
  [{ counter: 11 }, 'has its counter fall from 12 to 11'],
  [{ counter: 12, epoch: 2 }, 'has its epoch fall from 3 to 2'],
  [{ counter: 12, owner: 'there' }, 'is served, but its owner is there'],
])('a slot that comes back with %o is a violation', (state, message) => {
  const owned = serve();
  decide(owned);
  decide(owned);
  handOver(owned);
  serve(state);
  expect(violation()).toBe(`slot 7 of term here ${message}`);
});

it('a slot that has left is not decided, even if a later state of it has come back', () => {
  const owned = serve();
  handOver(owned);
  serve();
  decide(owned);
  expect(violation()).toBe('slot 7 of term here is decided, but not owned');
});

it('a slot that has left is not checkpointed', () => {
  const owned = serve();
  handOver(owned);
  handOver(owned);
  expect(violation()).toBe('slot 7 of term here is checkpointed, but not owned');
});
