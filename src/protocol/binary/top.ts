/** A worker's response to the query for the busiest locks (queries.ts), which travels as JSON. */
import type { Held, Holder } from '../claim-fields.ts';

/** contention: waits and rejections; rate: grants; held: the time since the oldest grant. */
export const TOP_ORDERS = ['contention', 'rate', 'held'] as const;
export type TopOrder = (typeof TOP_ORDERS)[number];

export interface TopQuery {
  readonly by: TopOrder;
  /** Whether to return per-minute counts. */
  readonly isHistory: boolean;
  readonly limit: number;
}

export interface TopState extends Held {
  readonly queueLength: number;
  readonly holders: readonly Holder[];
}

/** One worker's statistics for a lock. */
export interface TopLock {
  /** Namespace and name, one character for each byte. */
  readonly key: string;
  /** Within the last LIMITS.topWindowMs: `waited` counts waits and rejections, `taken` counts grants. */
  readonly waited: number;
  readonly taken: number;
  /** Set only by the worker that serves the lock. */
  readonly state?: TopState | undefined;
  /** Set only for a history: the requested count for each minute, oldest first. */
  readonly counts?: readonly number[];
}

export interface TopResponse {
  /** The minute of the newest counts, in minutes since 1970. */
  readonly minute: number;
  /** The last minute in which the worker took a slot, whose earlier counts may be gone. */
  readonly tookSlotIn: number;
  readonly locks: readonly TopLock[];
  /** The slots that the response covers. */
  readonly slots: readonly number[];
}
