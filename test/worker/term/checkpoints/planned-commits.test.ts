/** What a successor relies on in the changes that checkpoints add to a commit. */
import { expect, it } from 'vitest';
import { Slot } from '../../../../src/lock/slot.ts';
import { systemClock } from '../../../../src/platform/clock.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { decodeSlotRecord, NEW_SLOT, slotKey } from '../../../../src/storage/slots/records.ts';
import { Checkpoints } from '../../../../src/worker/term/checkpoints/checkpoints.ts';
import { cleanSlot, type OwnedSlot } from '../../../../src/worker/term/owned-slot.ts';
import { ENDED_KEEP_MS, SlotRig } from '../../../lock/slot-rig.ts';

const TERM = 'here';
const CHUNK_BYTES = LIMITS.commitPartBytesMin;
const NAME_BYTES = 500;

/** With little space, every dirty slot is due at once. */
function newCheckpoints(): Checkpoints {
  const space = { state: 'low' as const, shareBytes: Infinity, slots: 0, unmeasuredBytes: 0 };
  return new Checkpoints(TERM, space, () => undefined, systemClock);
}

function slotOf(number: number, bytes: number): OwnedSlot {
  const rig = new SlotRig(0, new Slot(number, ENDED_KEEP_MS));
  for (let i = 0; i * NAME_BYTES < bytes; i++)
    rig.run({ kind: 'acquire', name: `${i}`.padEnd(NAME_BYTES, `${number}`), token: 'holder' });
  return cleanSlot(rig.slot, { ...NEW_SLOT, owner: TERM }, -1, 0);
}

function putsOf(checkpoints: Checkpoints, seq: number) {
  const changes = checkpoints.plan(seq, 100, CHUNK_BYTES, 0, { left: [], arrived: [] });
  return changes.filter((change) => 'put' in change);
}

function recordIn(checkpoints: Checkpoints, seq: number, slot: number) {
  return decodeSlotRecord(putsOf(checkpoints, seq).find(({ put }) => put === slotKey(slot))!.value);
}

it('a checkpoint has the entry of its own commit, so the journal goes on with the next one', () => {
  const [checkpoints, owned] = [newCheckpoints(), slotOf(7, 1)];
  checkpoints.add(owned, 0);
  checkpoints.markDirty(owned, 3);
  expect(recordIn(checkpoints, 3, 7)).toMatchObject({
    checkpoint: { term: TERM, seq: 3 },
    segments: [{ term: TERM, from: 4, to: null }],
  });
});

it('a slot from another shard needs the entry of the commit that creates its record', () => {
  const checkpoints = newCheckpoints();
  checkpoints.arrive(slotOf(7, 1), []);
  expect(recordIn(checkpoints, 3, 7).segments).toEqual([{ term: TERM, from: 3, to: null }]);
});

it.each([[[2.2]], [[0.5, 0.6]], [[3.2, 3.4, 3.6]]])(
  'with slots of %j chunks, no commit writes a key twice, or changes while it may be in flight',
  (sizes) => {
    const checkpoints = newCheckpoints();
    const slots = sizes.map((chunks, number) => slotOf(number, chunks * CHUNK_BYTES));
    for (const owned of slots) checkpoints.add(owned, 0);
    const commits: { value: Uint8Array; planned: Buffer }[][] = [];
    for (let seq = 1; seq <= 60; seq++) {
      for (const owned of slots) {
        owned.slot.counter++;
        checkpoints.markDirty(owned, seq);
      }
      const puts = putsOf(checkpoints, seq);
      expect(new Set(puts.map(({ put }) => put)).size).toBe(puts.length);
      commits.push(puts.map(({ value }) => ({ value, planned: Buffer.from(value) })));
      const inFlight = commits.slice(-LIMITS.pipelineDepthMax).flat();
      expect(inFlight.filter(({ value, planned }) => !planned.equals(value)).length).toBe(0);
    }
    expect(commits.flat().filter(({ value }) => value.length > CHUNK_BYTES / 3).length).toBeGreaterThan(10);
  },
);
