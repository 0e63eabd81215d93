import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { EffectKind, readEffects } from '../../../src/lock/journal/effects.ts';
import { replayEntry } from '../../../src/lock/journal/replay.ts';
import { UndoLog } from '../../../src/lock/journal/undo.ts';
import { setLimits } from '../../worker/rig.ts';
import { richHistory, runStep } from '../reference/histories.ts';
import { SlotRig } from '../slot-rig.ts';
import { durableState } from '../slot-state.ts';

/** Tokens that have expired are forgotten at any time, so only the others are compared. */
function stateOf({ slot }: SlotRig, now: number): unknown {
  slot.forgetEnded(now);
  return durableState(slot);
}

it('restores the earlier state exactly, or says that it cannot', async () => {
  setLimits({ undoRowsMin: 0 });
  const undoneKinds = new Set<number>();
  await fc.assert(
    fc.property(richHistory(true), fc.integer({ min: 1, max: 12 }), (history, steps) => {
      const [rig, earlier] = [new SlotRig(), new SlotRig()];
      for (const step of history.slice(0, -steps)) for (const one of [rig, earlier]) runStep(one, step);
      rig.seal();
      const from = rig.decided.length;
      for (const step of history.slice(-steps))
        if (step.do !== 'takeOver' && step.do !== 'handOver') runStep(rig, step);
      rig.seal();
      const { counter } = rig.slot;
      const decided = rig.decided.slice(from);
      if (!new UndoLog(decided).undo(rig.slot)) return;
      expect(stateOf(rig, rig.now)).toEqual(stateOf(earlier, rig.now));
      for (const { effects } of decided) {
        readEffects(effects, 0, effects.length, ({ kind }) => undoneKinds.add(kind));
        replayEntry(effects, 0, effects.length, () => rig.slot, rig.now);
      }
      expect(rig.slot.counter).toBe(counter);
    }),
    { numRuns: 1_500 },
  );
  const { granted, ended, queued, promoted, withdrawn, opened, downgraded } = EffectKind;
  for (const kind of [granted, ended, queued, promoted, withdrawn, opened, downgraded])
    expect(undoneKinds).toContain(kind);
});

it('restores the TTL and metadata of a claim, and the order of its waiters', () => {
  setLimits({ undoRowsMin: 0 });
  const rig = new SlotRig();
  rig.run({ kind: 'acquire', name: 'a', token: 't', ttlMs: 9_000, metadata: '{"v":1}' });
  for (const token of ['u', 'v']) rig.run({ kind: 'acquire', name: 'a', token, waitMs: 9_000 });
  rig.seal();
  const before = durableState(rig.slot);
  for (const ttlMs of [2_000, 3_000])
    rig.run({ kind: 'renew', name: 'a', token: 't', ttlMs, metadata: '{}' });
  rig.run({ kind: 'release', name: 'a', token: 't' });
  rig.seal();
  expect(new UndoLog(rig.decided.slice(1)).undo(rig.slot)).toBe(true);
  expect(durableState(rig.slot)).toEqual(before);
});

it.each([{ undoRowsMin: 2 }, { undoRowsMin: 0, undoBytesPerEntryByte: 0.01 }])(
  'cannot undo a release whose row was not saved: %o',
  (limits) => {
    setLimits(limits);
    const rig = new SlotRig();
    for (const kind of ['acquire', 'release'] as const) rig.run({ kind, name: 'a', token: 't' });
    rig.seal();
    expect(new UndoLog(rig.decided).undo(rig.slot)).toBe(false);
  },
);
