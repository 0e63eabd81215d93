/**
 * The layout of a slot's summary: the counters and flags that a plain op needs, in 64
 * bytes. While a worker serves the slot, the summary is part of one buffer for all its
 * slots (worker/ops/slots/served-slots.ts). Before and after that, the slot has a
 * buffer of its own. Values are little-endian; the constants are byte offsets.
 */

export const SummaryField = {
  // f64
  COUNTER: 0,
  CHANGED_IN: 8,
  SERVED_FROM: 16,
  TEXT_BYTES: 24,
  // i32
  COUNT: 32,
  HELD: 36,
  FLAGS: 40,
  TABLE: 44,
  // i32, set by the worker
  SHARD: 48,
  ANNOUNCEMENT: 52,
  // f64: rows up to this number do not count toward the quotas yet
  UNCOUNTED_UP_TO: 56,
  SUMMARY_BYTES: 64,
} as const;

/** Reasons why a plain op has to consult the slot's objects. A busy slot usually has none. */
export const SummaryFlag = {
  /** A key may be watched or a token may have ended as a keyed one. */
  EXTRAS: 1,
  /** No effect since the last checkpoint, so the next effect has to queue the slot for another. */
  CLEAN: 2,
  /** The counter has not been raised to its floor since the slot was loaded. */
  AWAITS_FLOOR: 4,
} as const;
