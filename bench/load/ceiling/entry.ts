/**
 * Builds a journal entry of acquires and releases with Holdfast's own lock code, so that the ceiling commits
 * the same bytes as Holdfast.
 */
import { randomBytes } from 'node:crypto';
import { EffectWriter } from '../../../src/lock/journal/effects.ts';
import { apply, Outcome } from '../../../src/lock/machine.ts';
import type { MachineObserver } from '../../../src/lock/machine-observer.ts';
import { Slot } from '../../../src/lock/slot.ts';
import { Kind, Op } from '../../../src/platform/op.ts';

const LOCKS = 1_024;
const CAPACITY_BYTES = 1024 * 1024;
/** A realistic fencing counter, which takes three bytes to encode. */
const COUNTER = 100_000;
const TTL_MS = 30_000;

/** An observer that ignores all events: a benchmark has no waiters or listeners. */
export const DEAF: MachineObserver = {
  jobRoom: { fullness: () => 0, changed() {}, rejected() {} },
  wallMs: () => 0,
  granted() {},
  rejected() {},
  lost() {},
  expired() {},
  contended() {},
  changed() {},
  needsArming() {},
  stubExpired() {},
  scheduleExpiry() {},
};

export interface EntryTemplate {
  /** One entry with alternating grants and releases. */
  readonly bytes: Uint8Array;
  readonly bytesPerOp: number;
}

export function entryTemplate(): EntryTemplate {
  const effects = new EffectWriter(CAPACITY_BYTES, 0);
  const outcome = new Outcome();
  const op = new Op();
  const start = effects.at;
  for (let i = 0; i < LOCKS; i++) {
    const name = Buffer.from(`load-a1b2c3-0-${String(i).padStart(7, '0')}`);
    const slot = new Slot((i * 37) % 4096, 0);
    slot.counter = COUNTER;
    op.bytes = Buffer.concat([name, randomBytes(16)]);
    op.hash = randomBytes(4).readUInt32LE(0);
    op.keyLength = name.length;
    op.tokenAt = name.length;
    op.tokenLength = 16;
    op.ttlMs = TTL_MS;
    for (const kind of [Kind.acquire, Kind.release]) {
      op.kind = kind;
      apply(slot, op, 0, effects, outcome, DEAF);
      if (!outcome.changed) throw new Error('the state machine rejected an op that it must accept');
    }
  }
  const bytes = effects.bytes.slice(0, effects.at);
  return { bytes, bytesPerOp: (effects.at - start) / (2 * LOCKS) };
}
