/**
 * Why an op takes the general path instead of the fast path. The names are label values, so they do
 * not change.
 */
export const Reason = {
  contended: 1,
  watched: 2,
  session: 3,
  atomic_batch: 4,
  idempotency_key: 5,
  permits: 6,
  metadata: 7,
  quota: 8,
  low_space: 9,
  retry: 10,
  not_held: 11,
  expired: 12,
  stalled: 13,
  other_op: 14,
} as const;

export const GENERAL_PATH_HELP =
  'Ops that a worker decided on its slower general path instead of its fast path, by reason. ' +
  'contended: the lock has or gets a waiter or a second holder, or a lock delay is running. ' +
  'watched: a client or the read cache watches the lock. ' +
  "session: a session's own ops, and its first lock in a slot. " +
  'atomic_batch, idempotency_key, permits: the op or claim uses that feature. ' +
  'metadata: a renewal replaces it. ' +
  'quota, low_space: a quota of locks is reached, or something is full. ' +
  'retry: an acquire was resent. ' +
  "not_held, expired: the token is not the holder's, or the claim has just expired. " +
  "stalled: the op outlasted its timeout, or the worker's queue was full. " +
  'other_op: an op on a job, a watch, cancellation, downgrade, forced release, or a read that is cached or lists waiters.';

export type Reason = (typeof Reason)[keyof typeof Reason];

export const NO_REASON = 0;
export type MaybeReason = Reason | typeof NO_REASON;
