/** Measures how far the audit trail is behind when a run's load has ended. */
import { setTimeout as pause } from 'node:timers/promises';
import { AUDIT_TOPIC } from '../../src/audit/kafka/event-batch.ts';
import { BROKERS_DEFAULTS } from '../../src/audit/kafka/topics.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import { TestKafka } from '../../harness/servers/kafka.ts';
import { sum } from '../../loadtest/results/statistics.ts';
import { valuesOf } from './scrape.ts';
import { getWhenReady, type Target } from './security.ts';
import type { RunningSystem } from './system.ts';

const PARTITIONS = BROKERS_DEFAULTS.partitions;
const LATEST_OFFSET = -1n;
/** A topic that lacks events after this time fails the run. */
const PATIENCE_MS = 60_000;
const POLL_MS = 100;
/** Each of these ops has one event. */
const EVENTS = ['acquire', 'release'].map((op) => `{op="${op}",code="ok"}`);

/** Starts a broker that has the audit topic. */
export async function startKafka(cluster: Cluster): Promise<TestKafka> {
  return cluster.stopLater(await TestKafka.start());
}

/** Call before the load. The returned function measures the lag after it, if the system has an audit trail. */
export async function auditLagFromNow({
  setup: { audit, kafka },
  targets,
}: RunningSystem): Promise<(endedAtMs: number) => Promise<number | undefined>> {
  const before = kafka ? await eventsInTopic(kafka) : 0;
  return async (endedAtMs) => {
    const lags = audit ? targets.map((target) => logLagMs(target, endedAtMs)) : [];
    if (kafka) lags.push(kafkaLagMs(kafka, targets, before, endedAtMs));
    return lags.length === 0 ? undefined : Math.max(...(await Promise.all(lags)));
  };
}

/** The sum of the partitions' end offsets. */
async function eventsInTopic(kafka: TestKafka): Promise<number> {
  const partitions = Array.from({ length: PARTITIONS }, (_, partitionIndex) => ({
    partitionIndex,
    timestamp: LATEST_OFFSET,
  }));
  const [topic] = await kafka.administer((admin) =>
    admin.listOffsets({ topics: [{ name: AUDIT_TOPIC, partitions }] }),
  );
  return sum(topic.partitions.map(({ offset }) => Number(offset)));
}

/**
 * Returns the time from the end of the load until the broker has an event for each op.
 *
 * @param before the events that earlier runs have left in the topic
 */
async function kafkaLagMs(
  kafka: TestKafka,
  targets: readonly Target[],
  before: number,
  endedAtMs: number,
): Promise<number> {
  const ops = await Promise.all(targets.map((target) => metricOf(target, 'holdfast_ops_total')));
  const expected = sum(ops.flatMap((values) => EVENTS.map((labels) => values.get(labels) ?? 0)));
  if (expected === 0) throw new Error('the workload has no acquires or releases to audit');
  for (;;) {
    const arrived = (await eventsInTopic(kafka)) - before;
    const lagMs = Date.now() - endedAtMs;
    if (arrived >= expected) return lagMs;
    if (lagMs > PATIENCE_MS) throw new Error(`Kafka has ${arrived} of ${expected} events after ${lagMs} ms`);
    await pause(POLL_MS);
  }
}

/**
 * Returns the lag that the log reports, or the time from the end of the load until a history query has caught up,
 * whichever is longer.
 */
async function logLagMs(target: Target, endedAtMs: number): Promise<number> {
  const reportedMs = 1_000 * (await metricOf(target, 'holdfast_audit_lag_seconds')).get('{stage="log"}')!;
  await getWhenReady(target, '/v1/locks/any/history');
  return Math.max(reportedMs, Date.now() - endedAtMs);
}

async function metricOf(target: Target, name: string): Promise<Map<string, number>> {
  return valuesOf(await target.get('/metrics'), name);
}
