import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { EffectList } from '../../../src/lock/journal/effect-list.ts';
import {
  COMPACT_VERSION,
  EFFECT_BYTES_MAX,
  EffectKind,
  EffectWriter,
  readEffects,
} from '../../../src/lock/journal/effects.ts';
import { YoungClaims } from '../../../src/lock/journal/young-claims.ts';
import { Slot } from '../../../src/lock/slot.ts';
import { EndReason } from '../../../src/lock/table/row-kinds.ts';
import { history, richHistory, runStep } from '../reference/histories.ts';
import { ENDED_KEEP_MS, SLOT, SlotRig } from '../slot-rig.ts';
import { durableState } from '../slot-state.ts';
import { NOW, replay } from './checkpoint-rig.ts';
import { claim, claimed, readAll, write } from './effect-rig.ts';
import { FirstVersionWriter } from './first-version-writer.ts';

const FLOOR = 1_800_000_000_000_000;

const newWriter = (Writer = EffectWriter): EffectWriter => new Writer(40 * EFFECT_BYTES_MAX, 0);
const entryOf = ({ bytes, at }: EffectWriter): Uint8Array => bytes.slice(0, at);

function copiedOut(entries: readonly Uint8Array[]): Uint8Array[] {
  const list = new EffectList();
  for (const entry of entries) readEffects(entry, 0, entry.length, (effect) => list.add(effect));
  return list.entries();
}

/** A claim whose shared values are often those of its neighbours, or nearly so. */
const similar = fc
  .record({
    made: claim,
    kind: fc.constantFrom(EffectKind.granted, EffectKind.queued),
    number: fc.integer({ min: -3e6, max: 3e6 }).map((offset) => FLOOR + offset),
    ttlMs: fc.constantFrom(30_000, 30_000, 30_001),
    labels: fc.constantFrom(
      { owner: '', principal: '' },
      { owner: 'orders@web-1', principal: 'ci' },
      { owner: 'orders@web-1', principal: 'cd' },
      { owner: 'orders@web-2', principal: 'ci' },
      { owner: 'orders@web-1c', principal: 'i' },
      { owner: 'orders@web-1', principal: '' },
    ),
  })
  .map(({ made, labels, ...values }) => ({ ...made, ...labels, ...values }));

describe('a compact entry', () => {
  it('is read as it was written, also after its effects were copied out among those of version 1', async () => {
    const effects = fc.array(fc.oneof(claim, similar, similar), { maxLength: 12 });
    const property = fc.property(fc.array(fc.tuple(effects, fc.nat(3)), { maxLength: 4 }), (parts) => {
      const [full, compact] = [newWriter(FirstVersionWriter), newWriter()];
      const entries: Uint8Array[] = [];
      const wanted = parts.flatMap(([made, which]) => {
        const writer = which === 0 ? full : compact;
        writer.reset();
        const written = made.map((one) => write(writer, one));
        entries.push(entryOf(writer));
        return written;
      });
      expect(entries.flatMap((entry) => readAll(entry))).toEqual(wanted);
      expect(copiedOut(entries).flatMap((entry) => readAll(entry))).toEqual(wanted);
    });
    await fc.assert(property, { numRuns: 200 });
  });

  it('takes 11 bytes for a grant, plus name and token, and 11 for its release, whatever its labels', () => {
    const writer = newWriter();
    const sizes = [0, 900_000, -900_000].map((offset) => {
      const words = { name: 'order-12345', token: 'uuid:1', owner: 'o'.repeat(30), principal: 'ci' };
      const { slot, row } = claimed(words, FLOOR + offset, 4_095);
      const start = writer.at;
      writer.granted(slot, row);
      const granted = writer.at;
      slot.counter++;
      writer.ended(slot, row, EndReason.released);
      return [granted - start - 11 - 16, writer.at - granted];
    });
    expect(sizes.slice(1).flat()).toEqual([11, 11, 11, 11]);
  });

  it('gives a successor and a standby the state of the owner, also after entries of version 1', async () => {
    const histories = fc.oneof(history, richHistory(true));
    const sizes = fc.tuple(fc.constantFrom(1, 2, 64), fc.constantFrom(150, 600, 20_000));
    const property = fc.property(histories, fc.nat(10), sizes, (steps, upgradeAt, [cells, halfBytes]) => {
      const [full, compact] = [FirstVersionWriter, EffectWriter].map((Writer) => {
        const rig = new SlotRig(undefined, undefined, undefined, Writer);
        rig.slot.awaitFloor(() => FLOOR);
        for (const step of steps.slice(0, upgradeAt)) runStep(rig, step);
        rig.seal();
        const older = [...rig.entries];
        for (const step of steps.slice(upgradeAt)) runStep(rig, step);
        rig.seal();
        return { older, newer: rig.entries.slice(older.length) };
      });
      const mixed = [...full.older, ...compact.newer];
      const [expected, successor, standby] = [1, 2, 3].map(() => new Slot(SLOT, ENDED_KEEP_MS));
      replay(expected, [...full.older, ...full.newer]);
      replay(successor, copiedOut(mixed));
      const young = new YoungClaims(Object.assign([], { [SLOT]: standby }), cells, halfBytes);
      for (const entry of mixed) young.replay(entry, () => standby, NOW);
      young.settle();
      expect(durableState(successor)).toEqual(durableState(expected));
      expect(durableState(standby)).toEqual(durableState(expected));
    });
    await fc.assert(property, { numRuns: 200 });
  });

  const grant = [1, 5, 1, 2, 3, 4, 1, 1, 65, 66];
  const largest = [255, 255, 255, 255, 255, 255, 255, 15];
  it.each([
    ['a claim without common fields', [0x01, ...grant], 'before its common fields'],
    ['an owner in a claim', [0x10, 9, 0x21, ...grant], 'repeats a common field'],
    ['a principal in a claim', [0x10, 9, 0x81, 1, 5, 0x10], 'repeats a common field'],
    ['an unknown shared value', [0x90, 9], 'unknown head'],
    ['a TTL of 0', [0x10, 0], 'ttlMs is 0'],
    ['an owner that ends early', [0x30, 9, 2, 65], 'unexpected end'],
    ['a number above 2^53 − 1', [0xe0, ...largest, 0x13, 18, 1], 'above 2^53'],
    ['a claim before the first', [0xe0, 4, 0x13, 18, 1, 1, 2, 3, 4, 5], 'back is not below'],
  ])('is rejected with %s', (_, bytes, message) => {
    expect(() => readAll(Uint8Array.of(COMPACT_VERSION, ...bytes))).toThrow(message);
  });
});
