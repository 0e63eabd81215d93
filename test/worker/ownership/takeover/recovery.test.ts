/** The order and the steps in which slots are read from journals. */
import { expect, it } from 'vitest';
import {
  RecoveryError,
  recoverInSteps,
  SLOTS_PER_GROUP,
} from '../../../../src/worker/ownership/takeover/recovery.ts';
import type { TakenSlot } from '../../../../src/worker/ownership/takeover/takeover.ts';
import { EFFECT_BYTES_MAX, EffectWriter } from '../../../../src/lock/journal/effects.ts';
import { Arenas } from '../../../../src/lock/table/arena.ts';
import type { Page, Reader } from '../../../../src/storage/store.ts';
import { journalKey, NEW_SLOT } from '../../../../src/storage/slots/records.ts';
import { claimed } from '../../../lock/journal/effect-rig.ts';
import { setLimits } from '../../rig.ts';

const ME = { term: 'me', endedKeepMs: 1_000, now: () => 1, wallMs: () => 1 };

/** An entry of `term` that grants a lock, as the effect `number` of its slot. */
type Grant = readonly [term: string, slot: number, number: number];

function journalsOf(grants: readonly Grant[]): Reader {
  const entries = grants.map(([term, slotNumber, number], i) => {
    const writer = new EffectWriter(EFFECT_BYTES_MAX, 0);
    const { slot, row } = claimed({ name: `lock ${i}`, token: 't'.repeat(22) }, number, slotNumber, i);
    writer.granted(slot, row);
    return { key: journalKey(term, i + 1), value: writer.bytes.subarray(0, writer.at) };
  });
  const range = async (from: string, to: string) =>
    ({ entries: entries.filter(({ key }) => key >= from && key < to), more: false }) as unknown as Page;
  return { range, getMany: async () => [] };
}

function takenSlot(slot: number, ...terms: string[]): TakenSlot {
  return {
    slot,
    direct: false,
    record: { ...NEW_SLOT, segments: terms.map((term) => ({ term, from: 1, to: null })) },
  };
}

it('a slot that becomes wanted meanwhile comes after the step that is being read', async () => {
  setLimits({ takeoverStepBytes: 1 });
  const slots = [...Array(5 * SLOTS_PER_GROUP).keys()];
  const store = journalsOf(slots.map((slot) => ['a', slot, 1]));
  const taken = slots.map((slot) => takenSlot(slot, 'a'));
  const groups: number[] = [];
  const isWanted = (slot: number): number => Number(groups.length > 0 && slot === slots.at(-1));
  for await (const step of recoverInSteps(store, taken, { ...ME, arenas: new Arenas() }, isWanted)) {
    expect(step.map(({ slot }) => slot.claims.held)).toEqual(Array(SLOTS_PER_GROUP).fill(1));
    groups.push(step[0].slot.number / SLOTS_PER_GROUP);
  }
  expect(groups).toEqual([0, 1, 4, 2, 3]);
});

it('a failed recovery frees the slots that it has not yielded, and only those', async () => {
  setLimits({ takeoverStepBytes: 1 });
  const slots = [...Array(SLOTS_PER_GROUP + 2).keys()];
  const store = journalsOf(slots.map((slot) => ['a', slot, slot === slots.at(-1) ? 2 : 1]));
  const arenas = new Arenas();
  const steps = recoverInSteps(
    store,
    slots.map((slot) => takenSlot(slot, 'a')),
    { ...ME, arenas },
    () => 0,
  );
  await steps.next();
  await expect(steps.next()).rejects.toThrow(RecoveryError);
  const tables = slots.filter((table) => arenas.next().rowsOf(table).length > 0);
  expect(tables).toEqual(slots.slice(0, SLOTS_PER_GROUP));
});

async function recover(store: Reader, taken: TakenSlot[], me: typeof ME & { pause?(): Promise<void> }) {
  const recovered = [];
  for await (const step of recoverInSteps(store, taken, { ...me, arenas: new Arenas() }, () => 0))
    recovered.push(...step);
  return recovered;
}

it('the many effects of one slot are replayed with pauses', async () => {
  setLimits({ takeoverStepBytes: 1_000 });
  const store = journalsOf(Array.from({ length: 500 }, (_, i) => ['a', 7, i + 1]));
  let pauses = 0;
  const [{ slot }] = await recover(store, [takenSlot(7, 'a')], { ...ME, pause: async () => void pauses++ });
  expect(slot.claims.held).toBe(500);
  expect(pauses).toBeGreaterThan(2);
});

it('effects are applied in their order, whichever journal is read first', async () => {
  const store = journalsOf([
    ['a', 7, 1],
    ['b', 7, 2],
    ['a', 7, 3],
  ]);
  const [{ slot }] = await recover(store, [takenSlot(7, 'b', 'a')], ME);
  expect([slot.counter, slot.claims.held]).toEqual([3, 3]);
  await expect(recover(store, [takenSlot(7, 'a', 'me')], ME)).rejects.toThrow(
    new RecoveryError('entries are missing in the journals of the terms a'),
  );
});
