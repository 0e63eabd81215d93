import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CHUNK_BYTES_MIN, encodeCheckpoint, loadCheckpoint } from '../../src/lock/journal/checkpoint.ts';
import { describeCheckpoint } from '../../src/lock/journal/dump.ts';
import { Slot } from '../../src/lock/slot.ts';
import { ttlPadMs } from '../../src/platform/limits.ts';
import { full, load, sealed } from './journal/checkpoint-rig.ts';
import { history, runStep } from './reference/histories.ts';
import { ENDED_KEEP_MS, SLOT, SlotRig } from './slot-rig.ts';
import { claimsOf, durableState } from './slot-state.ts';

/** Far from the time of the old owner, because the clocks of two processes are not related. */
const TAKEN_AT = 7e8;

/** Loads the checkpoint like the term that the slot was handed to. */
function loadDirect(chunks: readonly Uint8Array[]): Slot {
  const slot = new Slot(SLOT, ENDED_KEEP_MS);
  loadCheckpoint(slot, chunks, TAKEN_AT, true);
  return slot;
}

/** By name: how long each claim is kept and how long it is promised, counted from `now`. */
function times(slot: Slot, now: number): Map<string, { keptMs: number; promisedMs: number }> {
  const found = new Map<string, { keptMs: number; promisedMs: number }>();
  for (const [name, { freeAt, promisedUntil }] of claimsOf(slot))
    found.set(name, { keptMs: freeAt - now, promisedMs: promisedUntil - now });
  return found;
}

describe('a checkpoint of a handover', () => {
  it("restores the state and each claim's remaining time, never shorter and never above its TTL", async () => {
    await fc.assert(
      fc.property(history, fc.integer({ min: CHUNK_BYTES_MIN, max: 20_000 }), (steps, chunkBytes) => {
        const rig = new SlotRig();
        for (const step of steps) runStep(rig, step);
        const made = encodeCheckpoint(rig.slot, chunkBytes, rig.now);
        for (const chunk of made) expect(chunk.length).toBeLessThanOrEqual(chunkBytes);
        const taken = loadDirect(made);
        expect(durableState(taken)).toEqual(durableState(rig.slot));
        const before = times(rig.slot, rig.now);
        for (const [name, { keptMs, promisedMs }] of times(taken, TAKEN_AT)) {
          const { ttlMs } = claimsOf(taken).get(name)!;
          const padMs = ttlPadMs(ttlMs);
          const had = before.get(name)!.keptMs;
          if (had === Infinity) expect(keptMs).toBeCloseTo(ttlMs + padMs, 5);
          else expect(keptMs).toBeGreaterThanOrEqual(Math.min(Math.max(0, had), ttlMs + padMs) - 1e-5);
          expect(keptMs).toBeLessThanOrEqual(Math.min(Math.max(0, had) + 1, ttlMs + padMs) + 1e-5);
          expect(promisedMs).toBeCloseTo(Math.max(0, keptMs - padMs), 5);
        }
      }),
      { numRuns: 300 },
    );
  });

  it('stores the remaining TTL, rounded up', () => {
    const rig = new SlotRig();
    rig.run({ kind: 'acquire', name: 'a', token: 'uuid:1', ttlMs: 30_000 });
    rig.trip();
    rig.now += 20_000.25;
    const taken = times(loadDirect(encodeCheckpoint(rig.slot, 9_000, rig.now)), TAKEN_AT);
    // The TTL of 30 s and the safety margin of 25 ms, minus the time that has passed.
    expect(taken.get('a')).toEqual({ keptMs: 10_025, promisedMs: 10_000 });
  });

  it('keeps a claim with a grant or a renewal in flight for its whole TTL', () => {
    const rig = new SlotRig();
    rig.run({ kind: 'acquire', name: 'renewed', token: 'uuid:1', ttlMs: 2_000 });
    rig.trip();
    rig.now += 1_500;
    rig.run({ kind: 'renew', name: 'renewed', token: 'uuid:1' });
    rig.run({ kind: 'acquire', name: 'granted', token: 'uuid:2', ttlMs: 4_000 });
    rig.send();
    rig.now += 100;
    const taken = times(loadDirect(encodeCheckpoint(rig.slot, 9_000, rig.now)), TAKEN_AT);
    expect(taken.get('renewed')).toEqual({ keptMs: 2_011, promisedMs: 2_000 });
    expect(taken.get('granted')).toEqual({ keptMs: 4_012, promisedMs: 4_000 });
    // The second of two renewals of one claim is not committed yet.
    rig.land();
    rig.now += 300;
    rig.run({ kind: 'renew', name: 'granted', token: 'uuid:2' });
    const later = times(loadDirect(encodeCheckpoint(rig.slot, 9_000, rig.now)), TAKEN_AT);
    expect(later.get('granted')!.keptMs).toBe(4_012);
    expect(later.get('renewed')!.keptMs).toBe(1_711);
  });

  it('gives no time to a claim that has expired but not yet ended', () => {
    const rig = new SlotRig();
    rig.run({ kind: 'acquire', name: 'a', token: 'uuid:1', ttlMs: 1_000 });
    rig.trip();
    rig.now += 5_000;
    const taken = loadDirect(encodeCheckpoint(rig.slot, 9_000, rig.now));
    expect(times(taken, TAKEN_AT).get('a')).toEqual({ keptMs: 0, promisedMs: 0 });
    const next = new SlotRig(TAKEN_AT, taken);
    expect(next.run({ kind: 'acquire', name: 'a', token: 'uuid:2' })).toMatchObject({ status: 201 });
  });

  it('applies remaining times only for the term that the slot was handed to', () => {
    const rig = full();
    rig.trip();
    const made = encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN, rig.now);
    const others = load(made);
    expect(durableState(others)).toEqual(durableState(rig.slot));
    expect([...claimsOf(others).values()].every(({ freeAt }) => freeAt === Infinity)).toBe(true);
    expect([...claimsOf(loadDirect(made)).values()].some(({ freeAt }) => freeAt === Infinity)).toBe(false);
  });

  it('without times gives every claim its full TTL', () => {
    const chunks = encodeCheckpoint(full().slot, CHUNK_BYTES_MIN);
    expect([...claimsOf(loadDirect(chunks)).values()].every(({ freeAt }) => freeAt === Infinity)).toBe(true);
  });

  it('never keeps a claim longer than its TTL, whatever the record says', () => {
    const rig = new SlotRig();
    rig.run({ kind: 'acquire', name: 'a', token: 'uuid:1', ttlMs: 2_000 });
    const [chunk] = encodeCheckpoint(rig.slot, 9_000, rig.now);
    const longer = sealed(chunk, (bytes) => {
      const sumAt = bytes.length - 3;
      // The byte 04 and two bytes for 2,011 ms come before the sum.
      expect([...bytes.subarray(sumAt - 3, sumAt)]).toEqual([4, 0xdb, 0x0f]);
      return Uint8Array.from([
        ...bytes.subarray(0, sumAt - 2),
        0xff,
        0xff,
        0xff,
        0x7f,
        ...bytes.subarray(sumAt),
      ]);
    });
    expect(times(loadDirect([longer]), TAKEN_AT).get('a')).toEqual({ keptMs: 2_011, promisedMs: 2_000 });
  });

  it('holds the largest claims and times in the smallest chunks', () => {
    const rig = new SlotRig();
    rig.slot.counter = Number.MAX_SAFE_INTEGER - 10;
    for (let i = 0; i < 3; i++) {
      const name = String(i).padEnd(1_024, 'n');
      const [owner, metadata] = ['o'.repeat(256), 'm'.repeat(1_024)];
      rig.run({ kind: 'acquire', name, token: 't'.repeat(64), ttlMs: 86_400_000, owner, metadata });
    }
    const made = encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN, rig.now);
    expect(made.length).toBeGreaterThan(1);
    for (const chunk of made) expect(chunk.length).toBeLessThanOrEqual(CHUNK_BYTES_MIN);
    expect(durableState(loadDirect(made))).toEqual(durableState(rig.slot));
  });

  it('has the bytes that docs/internals/journal.md shows, and can be dumped', () => {
    const rig = new SlotRig();
    rig.run({ kind: 'acquire', name: 'a', token: 'uuid:ABCDEFGHIJKLMNOP', ttlMs: 30_000 });
    rig.trip();
    rig.now += 20_000;
    const made = encodeCheckpoint(rig.slot, 9_000, rig.now);
    expect(Buffer.from(made[0]).toString('hex')).toMatchInlineSnapshot(
      `"01010701001101610000f0b0ea0101614142434445464748494a4b4c4d4e4f5004a94e030100ac12fe45"`,
    );
    expect(describeCheckpoint(made)).toMatchObject([
      { record: 'state', slot: 7, counter: 1 },
      { record: 'claim', fencingToken: 1, name: 'a', ttlMs: 30_000 },
      { record: 'left', leftMs: 10_025 },
    ]);
  });
});
