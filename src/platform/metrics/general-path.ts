/**
 * Why an op takes the general path instead of the fast path. The names are label values, so they do
 * not change. docs/operating/monitoring.md explains each.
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
export type Reason = (typeof Reason)[keyof typeof Reason];

export const NO_REASON = 0;
export type MaybeReason = Reason | typeof NO_REASON;
