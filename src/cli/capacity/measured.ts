/**
 * The measurements from one machine on which `holdfast capacity` is based. One test compares the costs with
 * the points in bench/scale/reference.json, to which they are fitted. Another compares the event size with
 * real audit events.
 */
import type { Coefficients } from './model.ts';

/** The date of the measurements to which the costs are fitted. */
export const MEASURED_AT = '2026-11-26';

export const COSTS: Coefficients = {
  front: { op: 0.8585, frame: 3.628, round: 152.7, forward: 3.071, second: 38_440 },
  lanes: { op: 2.776, commit: 395.3, second: 65_830 },
  other: { op: 0.2902, second: 19_430 },
  etcd: { op: 0.666, commit: 599.6, second: 14_730 },
  load: { op: 0.07178, frame: 2.551, second: 67_780 },
  roundTrip: { baseMs: 0.6603, perOpMs: 0.00292, perNeighbourMs: 0.8923, queueMs: 0.1881 },
  answering: { overheadMs: 0.1802, queueMs: 0.1124, hopMs: 1.754, p95OfP50: 2.88 },
};

/** Memory use with 100,000 held locks and per additional lock, for names of 21 bytes. */
export const MEMORY = {
  locks: 100_000,
  processBytes: 343e6,
  processBytesPerLock: 166,
  etcdBytes: 188e6,
  etcdBytesPerLock: 122,
} as const;

/** The size of an audit event in Kafka, for names of 21 bytes. Each acquire and each release is one event. */
export const EVENT_BYTES = 245;

/**
 * The events per second that an audit thread handles with a whole core, from the slowest runs of
 * `npm run bench:trail`. One thread follows all shards, so these are limits of a cluster.
 */
export const AUDIT_EVENTS_PER_SECOND = { log: 200_000, kafka: 100_000 } as const;
