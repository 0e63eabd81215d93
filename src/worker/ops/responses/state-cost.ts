/**
 * What the states of locks cost, in ms of the worker and the main thread together. The cost is computed from the
 * size instead of being measured: most of it arises on the main thread, which renders the JSON, and a pause of
 * the process must not cause rejections.
 */
import type { Slot } from '../../../lock/slot.ts';

/** As on a slow machine, where reading a lock with 9,000 holders over HTTP takes over 20 ms. */
const HOLDER_MS = 0.003;
/** Per byte of a holder's owner and metadata. */
const BYTE_MS = 0.000_003;
/** A state up to this cost, such as one with 30 holders, is an ordinary response. */
const ORDINARY_MS = 0.1;

export function costMsOf(holders: number, bytes: number): number {
  return holders * HOLDER_MS + bytes * BYTE_MS;
}

/** Whether the state of the lock of `row` costs more than an ordinary response. It visits only a few holders. */
export function isLargeState(slot: Slot, row: number): boolean {
  return stateCostMs(slot, row, ORDINARY_MS) > ORDINARY_MS;
}

/** Stops counting above `enoughMs`. */
export function stateCostMs(slot: Slot, row: number, enoughMs = Infinity): number {
  const contendedLock = slot.contendedLockOf(row);
  if (contendedLock === undefined) return 0;
  let costMs = 0;
  for (const holder of contendedLock.holders.values()) {
    costMs += costMsOf(1, slot.ownerLength(holder) + slot.metadataLength(holder));
    if (costMs > enoughMs) break;
  }
  return costMs;
}

/** The cost of recent work, which is paid off with a share of the time that passes. */
export class Debt {
  private readonly share: number;
  /** Monotonic ms. */
  private paidAt = -Infinity;

  constructor(share: number) {
    this.share = share;
  }

  msAt(now: number): number {
    return Math.max(0, this.paidAt - now) * this.share;
  }

  add(costMs: number, now: number): void {
    this.paidAt = Math.max(this.paidAt, now) + costMs / this.share;
  }
}
