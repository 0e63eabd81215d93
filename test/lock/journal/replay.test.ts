import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CHUNK_BYTES_MIN, encodeCheckpoint, loadCheckpoint } from '../../../src/lock/journal/checkpoint.ts';
import { JournalError } from '../../../src/lock/journal/codec.ts';
import { EffectList } from '../../../src/lock/journal/effect-list.ts';
import { readEffects } from '../../../src/lock/journal/effects.ts';
import { rearm } from '../../../src/lock/journal/replay.ts';
import { Slot } from '../../../src/lock/slot.ts';
import { history, runStep } from '../reference/histories.ts';
import { ENDED_KEEP_MS, SLOT, SlotRig } from '../slot-rig.ts';
import { claimsOf, durableState } from '../slot-state.ts';
import { NOW, playAndRestore, replay } from './checkpoint-rig.ts';
import { FirstVersionWriter } from './first-version-writer.ts';

/**
 * Remembers all tokens, because a replay may remember them longer than the owner
 * did. That difference is allowed.
 */
const KEEP_ALL_MS = 1e12;

describe('replay', () => {
  it('of all entries restores the state, and a second replay changes nothing', async () => {
    await fc.assert(
      fc.property(history, (steps) => {
        const rig = new SlotRig(1_000, new Slot(SLOT, KEEP_ALL_MS));
        for (const step of steps) runStep(rig, step);
        rig.seal();
        const copy = new Slot(SLOT, KEEP_ALL_MS);
        expect(replay(copy, rig.entries)).toEqual({ applied: rig.slot.counter, early: 0 });
        expect(durableState(copy)).toEqual(durableState(rig.slot));
        expect(replay(copy, rig.entries)).toEqual({ applied: 0, early: 0 });
        expect(durableState(copy)).toEqual(durableState(rig.slot));
      }),
      { numRuns: 400 },
    );
  });

  it('from any checkpoint restores the state, with entries from any earlier point and duplicates', async () => {
    const cuts = fc.tuple(
      fc.double({ min: 0, max: 1, noNaN: true }),
      fc.double({ min: 0, max: 1, noNaN: true }),
    );
    await fc.assert(
      fc.property(history, cuts, fc.array(fc.nat(), { maxLength: 10 }), (steps, [cut, from], twice) => {
        const rig = new SlotRig(1_000, new Slot(SLOT, KEEP_ALL_MS));
        const copy = new Slot(SLOT, KEEP_ALL_MS);
        playAndRestore(rig, steps, copy, { cut, from, twice });
        expect(durableState(copy)).toEqual(durableState(rig.slot));
        // The next op must have the same result as in the original.
        const successor = new SlotRig(NOW, copy);
        expect(successor.run({ kind: 'acquire', name: 'fresh', token: 'uuid:9' })).toMatchObject({
          status: 201,
          fencingToken: rig.slot.counter + 1,
        });
      }),
      { numRuns: 400 },
    );
  });

  it('skips and counts effects that come too early', () => {
    const rig = new SlotRig();
    for (let i = 0; i < 6; i++) {
      rig.run({ kind: 'acquire', name: `n${i}`, token: `uuid:${i}` });
      rig.seal();
    }
    const copy = new Slot(SLOT, ENDED_KEEP_MS);
    const [first, second, ...rest] = rig.entries;
    expect(replay(copy, [first, ...rest])).toEqual({ applied: 1, early: 4 });
    expect(copy.counter).toBe(1);
    expect(replay(copy, [second, ...rest])).toEqual({ applied: 5, early: 0 });
    expect(durableState(copy)).toEqual(durableState(rig.slot));
  });

  it('rejects a journal that contradicts the state', () => {
    const granted = (name: string, counter: number) => {
      const rig = new SlotRig();
      rig.slot.counter = counter;
      rig.run({ kind: 'acquire', name, token: 'uuid:1' });
      rig.seal();
      return rig.entries[0];
    };
    const released = () => {
      const rig = new SlotRig();
      rig.run({ kind: 'acquire', name: 'n', token: 'uuid:1' });
      rig.seal();
      rig.run({ kind: 'release', name: 'n', token: 'uuid:1' });
      rig.seal();
      return rig.entries[1];
    };
    const slot = new Slot(SLOT, ENDED_KEEP_MS);
    replay(slot, [granted('n', 0)]);
    expect(() => replay(slot, [granted('n', 1)])).toThrow(JournalError);
    const other = new Slot(SLOT, ENDED_KEEP_MS);
    replay(other, [granted('m', 0)]);
    expect(() => replay(other, [released()])).toThrow(/claim 1, which does not exist/);
  });
});

describe('rearm', () => {
  it('restarts the full TTL of every claim and visits it once', () => {
    const rig = new SlotRig();
    rig.run({ kind: 'acquire', name: 'a', token: 'uuid:1', ttlMs: 1_000 });
    rig.run({ kind: 'acquire', name: 'b', token: 'uuid:2', ttlMs: 60_000 });
    rig.run({ kind: 'renew', name: 'b', token: 'uuid:2', ttlMs: 2_000 });
    rig.seal();
    const copy = new Slot(SLOT, ENDED_KEEP_MS);
    replay(copy, rig.entries);
    expect([...claimsOf(copy).values()].every(({ freeAt }) => freeAt === Infinity)).toBe(true);
    const shown: number[] = [];
    rearm(copy, 9_000, (row) => shown.push(copy.claims.freeAt(row)));
    expect(shown.sort()).toEqual([10_010.5, 11_011]);
    expect(claimsOf(copy).get('a')).toMatchObject({ promisedUntil: 10_000, freeAt: 10_010.5 });
    expect(claimsOf(copy).get('b')).toMatchObject({ promisedUntil: 11_000, freeAt: 11_011 });
  });

  it('keeps the times of claims that were handed over, and visits them too', () => {
    const rig = new SlotRig();
    rig.run({ kind: 'acquire', name: 'timed', token: 'uuid:1', ttlMs: 60_000 });
    rig.trip();
    rig.now += 50_000;
    const copy = new Slot(SLOT, ENDED_KEEP_MS);
    loadCheckpoint(copy, encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN, rig.now), NOW, true);
    rig.run({ kind: 'acquire', name: 'journaled', token: 'uuid:2', ttlMs: 2_000 });
    rig.seal();
    replay(copy, rig.entries);
    const shown: number[] = [];
    rearm(copy, NOW + 1_000, (row) => shown.push(copy.claims.freeAt(row)));
    expect(shown.sort((a, b) => a - b)).toEqual([NOW + 1_000 + 2_011, NOW + 10_040]);
    expect(claimsOf(copy).get('timed')).toMatchObject({ promisedUntil: NOW + 10_000, freeAt: NOW + 10_040 });
  });
});

it('effects copied out of entries restore the same state, however the list splits them', async () => {
  const property = fc.property(history, fc.integer({ min: 1, max: 60 }), (steps, times) => {
    // Only effects of this version keep their bytes. compact-entries.compute.test.ts copies the others.
    const rig = new SlotRig(1_000, new Slot(SLOT, KEEP_ALL_MS), undefined, FirstVersionWriter);
    for (const step of steps) runStep(rig, step);
    rig.seal();
    const list = new EffectList();
    for (let i = 0; i < times; i++)
      for (const entry of rig.entries) readEffects(entry, 0, entry.length, (effect) => list.add(effect));
    const withoutVersions = (entries: readonly Uint8Array[]) =>
      Buffer.concat(entries.map((entry) => entry.subarray(1)));
    const all = Buffer.concat(Array.from({ length: times }, () => withoutVersions(rig.entries)));
    expect([list.bytes, withoutVersions(list.entries()).equals(all)]).toEqual([all.length, true]);
    const copy = new Slot(SLOT, KEEP_ALL_MS);
    expect(replay(copy, list.entries())).toEqual({ applied: rig.slot.counter, early: 0 });
    expect(durableState(copy)).toEqual(durableState(rig.slot));
  });
  await fc.assert(property, { numRuns: 100 });
});
