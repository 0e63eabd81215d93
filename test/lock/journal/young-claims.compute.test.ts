import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { YoungClaims } from '../../../src/lock/journal/young-claims.ts';
import { Slot } from '../../../src/lock/slot.ts';
import { history, richHistory, runStep } from '../reference/histories.ts';
import { ENDED_KEEP_MS, SLOT, SlotRig } from '../slot-rig.ts';
import { durableState } from '../slot-state.ts';
import { NOW, replay } from './checkpoint-rig.ts';

function newCopy(cells?: number, halfBytes?: number) {
  const slots: (Slot | undefined)[] = [];
  const slot = (slots[SLOT] = new Slot(SLOT, ENDED_KEEP_MS));
  const young = new YoungClaims(slots, cells, halfBytes);
  const follow = (rig: SlotRig): void => {
    rig.seal();
    for (const entry of rig.entries) young.replay(entry, (number) => slots[number], NOW);
  };
  return { slots, slot, young, follow };
}

function rigWithLock(counter = 0): SlotRig {
  const rig = new SlotRig();
  rig.slot.counter = counter;
  rig.run({ kind: 'acquire', name: 'a', token: 'uuid:1' });
  rig.seal();
  return rig;
}

it('gives the state of an ordinary replay, whatever the size of its table and log', async () => {
  const sizes = fc.tuple(fc.constantFrom(1, 2, 64), fc.constantFrom(40, 150, 600, 20_000));
  const property = fc.property(fc.oneof(history, richHistory(true)), sizes, (steps, [cells, halfBytes]) => {
    const rig = new SlotRig();
    for (const step of steps) runStep(rig, step);
    const { slot, young, follow } = newCopy(cells, halfBytes);
    follow(rig);
    young.settle();
    const expected = new Slot(SLOT, ENDED_KEEP_MS);
    replay(expected, rig.entries);
    expect(durableState(slot)).toEqual(durableState(expected));
  });
  await fc.assert(property, { numRuns: 600 });
});

it('adds no row for a claim that is released soon, but remembers its token', () => {
  const rig = rigWithLock();
  rig.run({ kind: 'release', name: 'a', token: 'uuid:1' });
  const { slot, follow } = newCopy();
  const insert = vi.spyOn(slot, 'insert');
  follow(rig);
  expect(insert).not.toHaveBeenCalled();
  expect(durableState(slot)).toEqual(durableState(rig.slot));
});

it('drops the claims of a slot that was removed', () => {
  const { slots, slot, young, follow } = newCopy();
  follow(rigWithLock());
  slots[SLOT] = undefined;
  young.settle();
  expect(slot.count).toBe(0);
});

it('rejects a second holder', () => {
  const { young, follow } = newCopy();
  for (const counter of [0, 1]) follow(rigWithLock(counter));
  expect(() => young.settle()).toThrow(/effect 2 of slot \d+ grants a lock that claim 1 holds/);
});
