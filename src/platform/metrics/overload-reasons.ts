/** Why a request got `overloaded`. The names are label values, which docs/operating/overload.md explains. */
export const OVERLOAD_REASONS = [
  'queue_full',
  'queue_timeout',
  'worker_busy',
  'before_renewal',
  'closing',
  'stall',
  'open_requests',
  'sockets',
  'expensive_read',
  'access_token',
  'unfinished_bodies',
  'routing_full',
  'worker_full',
  'memory_full',
  'store_full',
  'watches_full',
  'slot_full',
] as const;
export type OverloadReason = (typeof OVERLOAD_REASONS)[number];
