/** Estimates the processes, Kafka partitions, sinks and PostgreSQL cores that the audit trail needs at a given rate. */
import { LIMITS } from '../../platform/limits.ts';

/** Measured with a real broker and a real PostgreSQL. */
export interface AuditRates {
  /** CPU time per event, in µs: for reading it, in each publisher of its shard, and for publishing it, in one of them. */
  readonly readUs: number;
  readonly publishUs: number;
  readonly sinkEventsPerSecond: number;
  readonly postgresUs: number;
}

export interface AuditNeeds {
  /** Owners, if each has a shard of its own. */
  readonly processes: number;
  readonly partitions: number;
  readonly sinks: number;
  readonly postgresCores: number;
}

/** The share of its rate that a stage may use. It needs the rest to catch up after an outage. */
export const AUDIT_SHARE = 0.8;
/** The measurements have this many partitions, which also leaves room for more sinks. */
const PARTITIONS_MIN = 6;

/** The events per second that a cluster publishes if each owner has a core for its audit thread. */
export function publishedPerSecond(
  { readUs, publishUs }: AuditRates,
  owners: number,
  shards: number,
): number {
  const perShard = Math.min(LIMITS.publishersMax, Math.max(1, Math.round(owners / shards)));
  return (1e6 * Math.min(owners, shards * perShard)) / (perShard * readUs + publishUs);
}

/** Each acquire and each release is one event. */
export function auditNeeds(rates: AuditRates, opsPerSecond: number): AuditNeeds {
  const sinks = Math.ceil(opsPerSecond / (AUDIT_SHARE * rates.sinkEventsPerSecond));
  return {
    processes: Math.ceil(opsPerSecond / (AUDIT_SHARE * publishedPerSecond(rates, 1, 1))),
    // A sink reads whole partitions, so all sinks should get the same number.
    partitions: sinks * Math.ceil(PARTITIONS_MIN / sinks),
    sinks,
    postgresCores: Math.ceil((opsPerSecond * rates.postgresUs) / 1e6 / AUDIT_SHARE),
  };
}
