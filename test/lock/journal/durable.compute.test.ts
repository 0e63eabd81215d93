/**
 * Waits, modes, sessions, batches and delays in the journal, in checkpoints and in
 * handovers: the state that is read must equal the state that was written.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LIMITS, ttlPadMs } from '../../../src/platform/limits.ts';
import { CHUNK_BYTES_MIN, encodeCheckpoint, loadCheckpoint } from '../../../src/lock/journal/checkpoint.ts';
import { JournalError } from '../../../src/lock/journal/codec.ts';
import { rearm } from '../../../src/lock/journal/replay.ts';
import { Slot } from '../../../src/lock/slot.ts';
import { sealed, NOW, playAndRestore, replay } from './checkpoint-rig.ts';
import { richHistory, runStep, type Step } from '../reference/histories.ts';
import { ENDED_KEEP_MS, SLOT, SlotRig } from '../slot-rig.ts';
import { durableState, rowsOf } from '../slot-state.ts';

const TAKEN_AT = 7e8;
const share = fc.double({ min: 0, max: 1, noNaN: true });
const chunkSizes = fc.integer({ min: CHUNK_BYTES_MIN, max: 20_000 });

interface State {
  readonly ended: string[];
  readonly keyed: string[];
}

/** Compares two slots. Ignores ended tokens that the original has forgotten by now. */
function expectSame(copy: Slot, original: Slot): void {
  const [read, was] = [durableState(copy) as State, durableState(original) as State];
  const latest = (of: 'ended' | 'keyed') => read[of].slice(read[of].length - was[of].length);
  expect({ ...read, ended: latest('ended'), keyed: latest('keyed') }).toEqual(was);
}

function played(steps: readonly Step[]): SlotRig {
  const rig = new SlotRig();
  for (const step of steps) runStep(rig, step);
  return rig;
}

describe('a state that uses every lock feature', () => {
  it('is restored by its journal, and a second replay changes nothing', async () => {
    await fc.assert(
      fc.property(richHistory(false), (steps) => {
        const rig = played(steps);
        rig.seal();
        const copy = new Slot(SLOT, ENDED_KEEP_MS);
        expect(replay(copy, rig.entries)).toEqual({ applied: rig.slot.counter, early: 0 });
        expectSame(copy, rig.slot);
        expect(replay(copy, rig.entries)).toEqual({ applied: 0, early: 0 });
        expectSame(copy, rig.slot);
      }),
      { numRuns: 250 },
    );
  });

  it('is restored by any checkpoint plus entries from any earlier point, even with duplicates', async () => {
    await fc.assert(
      fc.property(
        richHistory(false),
        share,
        share,
        fc.array(fc.nat(), { maxLength: 10 }),
        (steps, cut, from, twice) => {
          const rig = new SlotRig();
          const copy = new Slot(SLOT, ENDED_KEEP_MS);
          playAndRestore(rig, steps, copy, { cut, from, twice });
          expectSame(copy, rig.slot);
        },
      ),
      { numRuns: 250 },
    );
  });

  it('is restored from a checkpoint with chunks of any size', async () => {
    await fc.assert(
      fc.property(richHistory(false), chunkSizes, fc.boolean(), (steps, chunkBytes, handedOver) => {
        const rig = played(steps);
        const made = encodeCheckpoint(rig.slot, chunkBytes, handedOver ? rig.now : undefined);
        for (const chunk of made) expect(chunk.length).toBeLessThanOrEqual(chunkBytes);
        const copy = new Slot(SLOT, ENDED_KEEP_MS);
        loadCheckpoint(copy, made, NOW);
        expect(durableState(copy)).toEqual(durableState(rig.slot));
        expect(rowsOf(copy).every(({ freeAt }) => freeAt === Infinity)).toBe(true);
      }),
      { numRuns: 250 },
    );
  });

  it('keeps its remaining times in a handover, never shorter and never above the TTL', async () => {
    await fc.assert(
      fc.property(richHistory(false), (steps) => {
        const rig = played(steps);
        const next = new Slot(SLOT, ENDED_KEEP_MS);
        loadCheckpoint(next, encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN, rig.now), TAKEN_AT, true);
        expect(durableState(next)).toEqual(durableState(rig.slot));
        const before = new Map(rowsOf(rig.slot).map((row) => [row.fencingToken, row.freeAt - rig.now]));
        for (const { kind, fencingToken, ttlMs, session, batch, freeAt } of rowsOf(next)) {
          if (kind === 'waiter' || session !== 0 || batch !== 0) continue;
          const whole = kind === 'delay' ? ttlMs : ttlMs + ttlPadMs(ttlMs);
          const had = Math.min(whole, Math.max(0, before.get(fencingToken)!));
          expect(freeAt - TAKEN_AT).toBeGreaterThanOrEqual(had - 1e-5);
          expect(freeAt - TAKEN_AT).toBeLessThanOrEqual(Math.min(whole, had + 1) + 1e-5);
        }
      }),
      { numRuns: 250 },
    );
  });

  it('restarts its times after a takeover, and schedules each timed row once', async () => {
    await fc.assert(
      fc.property(richHistory(false), (steps) => {
        const rig = played(steps);
        rig.seal();
        const successor = new Slot(SLOT, ENDED_KEEP_MS);
        replay(successor, rig.entries);
        const shown: number[] = [];
        rearm(successor, NOW, (row) => shown.push(successor.claims.fencingToken(row)));
        const wanted: number[] = [];
        for (const { kind, fencingToken, ttlMs, session, batch, freeAt } of rowsOf(successor)) {
          if (kind === 'waiter') expect(freeAt).toBe(NOW + LIMITS.reattachMs);
          else if (kind === 'delay') expect(freeAt).toBe(NOW + ttlMs);
          else if (session === 0 && batch === 0) expect(freeAt).toBe(NOW + ttlMs + ttlPadMs(ttlMs));
          else continue;
          wanted.push(fencingToken);
        }
        expect(shown.sort((a, b) => a - b)).toEqual(wanted);
      }),
      { numRuns: 150 },
    );
  });
});

describe('a checkpoint with a queue', () => {
  const acquire = { kind: 'acquire', name: 'n' } as const;

  function queued(): SlotRig {
    const rig = new SlotRig();
    rig.run({ ...acquire, token: 'uuid:h', lockDelayMs: 1_000 });
    for (const i of [1, 2, 3]) rig.run({ ...acquire, token: `uuid:${i}`, waitMs: 60_000, attempt: i });
    return rig;
  }

  function load(chunk: Uint8Array): void {
    loadCheckpoint(new Slot(SLOT, ENDED_KEEP_MS), [chunk], NOW);
  }

  /**
   * Splits a chunk into the record of the holder and those of the waiters. The
   * holder's record is 3 bytes longer, because of its flags and its lock delay.
   */
  function records(chunk: Uint8Array): Uint8Array[] {
    const body = chunk.subarray(5, -4 - 3);
    const length = (body.length - 3) / 4;
    expect(Number.isInteger(length)).toBe(true);
    const starts = [0, length + 3, 2 * length + 3, 3 * length + 3, body.length];
    return starts.slice(0, -1).map((start, i) => body.subarray(start, starts[i + 1]));
  }

  it('keeps the order of the queue, and is rejected if that order is wrong', () => {
    const rig = queued();
    const [chunk] = encodeCheckpoint(rig.slot, 9_000);
    const [holder, ...waiters] = records(chunk);
    expect(waiters.map((bytes) => bytes[0] & 15)).toEqual([5, 5, 5]);
    const inOrder = (order: Uint8Array[]) =>
      sealed(chunk, (bytes) =>
        Uint8Array.from([
          ...bytes.subarray(0, 5),
          ...order.flatMap((part) => [...part]),
          ...bytes.subarray(-3),
        ]),
      );
    expect(() => load(inOrder([holder, ...waiters]))).not.toThrow();
    expect(() => load(inOrder([holder, waiters[1], waiters[0], waiters[2]]))).toThrow(/after a later one/);
    expect(() => load(inOrder([waiters[0], waiters[1], waiters[2], holder]))).not.toThrow();
  });

  it('is rejected with a second holder, a second delay, or a row bound to a missing stub', () => {
    const rig = queued();
    rig.run({ kind: 'force', name: 'n' });
    const [chunk] = encodeCheckpoint(rig.slot, 9_000);
    const twice = sealed(chunk, (bytes) => {
      const records = bytes.subarray(5, -6);
      expect(records.length).toBeGreaterThan(100);
      return Uint8Array.from([...bytes.subarray(0, 5), ...records, ...records, ...bytes.subarray(-6)]);
    });
    expect(() => load(twice)).toThrow(JournalError);
    const session = new SlotRig();
    session.run({ ...acquire, token: 'uuid:1', session: 'uuid:s', flags: ['newStub'] });
    const [withStub] = encodeCheckpoint(session.slot, 9_000);
    const stubBytes = 1 + 1 + 4 + 3 + 1 + 17;
    const without = sealed(withStub, (bytes) =>
      Uint8Array.from([...bytes.subarray(0, 5), ...bytes.subarray(5 + stubBytes)]),
    );
    expect(() => load(withStub)).not.toThrow();
    expect(() => load(without)).toThrow(/bound to a session or batch that does not exist/);
  });
});
