/**
 * Moves events from Kafka to PostgreSQL. Offsets are committed to Kafka only after PostgreSQL has stored the
 * events, so a sink that dies loses nothing. Its successor rereads a few events, which PostgreSQL ignores as
 * duplicates.
 *
 *   reading ──Kafka fails──► backoff ──► reading from the last committed offset
 *      └─ PostgreSQL fails: retry the same events until they are stored
 */
import type { GenericError, Message } from '@platformatic/kafka';
import type { KafkaSettings } from '../../platform/config/kafka.ts';
import { LIMITS } from '../../platform/limits.ts';
import { AUDIT_TOPIC } from '../kafka/producer.ts';
import { BatchConsumer, type BatchValues } from './batches.ts';
import { ANY_EPOCH, type Reading, readTopic } from './consumer.ts';
import { type Database, daysOf, isBadValue } from './postgres/database.ts';
import type { Retention } from './postgres/retention.ts';
import { type ArchivedEvent, readArchived } from './postgres/rows.ts';
import { type SinkProgress, storedUntil } from './progress.ts';
import { reasonOf, type SinkRun, untilDone } from './retries.ts';

/** The events of a batch, and the offset of the last one. */
type Batch = Message<string, BatchValues, string, string>;

export const GROUP = 'holdfast-audit-sink';
const LEFT_OUT = 'a message in Kafka is not an audit event and was skipped';

export class Intake {
  private readonly kafka: KafkaSettings;
  private readonly database: Database;
  private readonly retention: Retention;
  private readonly run: SinkRun;
  private reading: Reading<BatchValues> | undefined;
  /** The time of the last event that this sink has stored, by partition. */
  private readonly lastTimes = new Map<number, string>();
  private wake = (): void => {};
  /** Events sent to PostgreSQL, including duplicates. */
  count = 0;

  constructor(kafka: KafkaSettings, database: Database, retention: Retention, run: SinkRun) {
    this.kafka = kafka;
    this.database = database;
    this.retention = retention;
    this.run = run;
    run.stop.addEventListener('abort', () => this.wake());
  }

  /** Runs until the sink stops, and then resolves or throws an AbortError. */
  async start(): Promise<void> {
    await readTopic<BatchValues>(
      this.kafka,
      {
        stage: 'Kafka',
        topic: AUDIT_TOPIC,
        group: GROUP,
        newConsumer: (options) => new BatchConsumer(options),
        read: (reading) => this.read(reading),
      },
      this.run,
    );
  }

  /** Runs until an error occurs or the sink stops. */
  private async read(reading: Reading<BatchValues>): Promise<void> {
    const { stream } = reading;
    const failures: Error[] = [];
    const fail = (error: Error): void => {
      failures.push(error);
      this.wake();
    };
    try {
      this.reading = reading;
      let waiting: Batch[] = [];
      let events = 0;
      stream.on('error', fail).on('data', (batch) => {
        waiting.push(batch);
        events += batch.value.length;
        if (events >= LIMITS.sinkEventsMax) stream.pause();
        this.wake();
      });
      this.run.report('info', 'reading the audit trail', { topic: AUDIT_TOPIC, group: GROUP });
      // Two inserts are in flight, so that this process prepares one while PostgreSQL executes the other.
      let [older, newer] = [Promise.resolve(), Promise.resolve()];
      while (failures.length === 0 && !this.run.stop.aborted) {
        if (waiting.length === 0) await new Promise<void>((resolve) => (this.wake = resolve));
        const batches = waiting;
        waiting = [];
        events = 0;
        stream.resume();
        if (batches.length === 0) continue;
        await older;
        [older, newer] = [newer, this.store(reading, batches, newer)];
        newer.catch(fail);
      }
      await newer;
      if (failures.length > 0) throw failures[0];
    } finally {
      this.reading = undefined;
    }
  }

  /**
   * Returns how many events in Kafka are not yet in PostgreSQL, for each partition that this sink reads.
   *
   * @throws Error if Kafka doesn't respond
   */
  async lag(): Promise<Map<number, number>> {
    return ownOf(await this.allLags());
  }

  /** @throws Error if Kafka doesn't respond */
  async progress(): Promise<SinkProgress> {
    const now = Date.now();
    const lags = await this.allLags();
    const times = [...ownOf(lags)].map(
      ([partition, lag]) => [partition, storedUntil(lag, this.lastTimes.get(partition), now)] as const,
    );
    return { partitions: lags.length, storedUntil: new Map(times) };
  }

  private async allLags(): Promise<readonly bigint[]> {
    return (await this.reading?.consumer.getLag({ topics: [AUDIT_TOPIC] }))?.get(AUDIT_TOPIC) ?? [];
  }

  /**
   * @param before the store of the preceding batches. Offsets are committed in order, and never past a failed
   *   batch
   */
  private async store(
    reading: Reading<BatchValues>,
    batches: readonly Batch[],
    before: Promise<void>,
  ): Promise<void> {
    const byBatch = batches.map((batch) => this.eventsIn(batch));
    const events = byBatch.flat();
    await untilDone('PostgreSQL', this.run, () => this.insert(events));
    await before;
    this.count += events.length;
    for (const [i, some] of byBatch.entries())
      if (some.length > 0) this.lastTimes.set(batches[i].partition, some.at(-1)!.time);
    await commit(reading, batches);
  }

  /**
   * Inserts the events, bisecting to skip any that PostgreSQL can never store, such as a string with a NUL.
   */
  private async insert(events: readonly ArchivedEvent[]): Promise<void> {
    try {
      await this.retention.keep(daysOf(events));
      await this.database.insert(events);
    } catch (error) {
      if (!isBadValue(error)) throw error;
      const half = events.length >> 1;
      if (half === 0) return this.run.report('error', LEFT_OUT, { why: reasonOf(error) });
      await this.insert(events.slice(0, half));
      await this.insert(events.slice(half));
    }
  }

  /** Skips and reports messages that are not audit events. */
  private eventsIn({ value: texts, partition, offset }: Batch): ArchivedEvent[] {
    const events = texts.map(readArchived).filter((one) => one !== undefined);
    const count = texts.length - events.length;
    if (count > 0)
      this.run.report('error', LEFT_OUT, { topic: AUDIT_TOPIC, partition, upTo: String(offset), count });
    return events;
  }
}

/** Keeps this sink's partitions. The library reports a negative lag for the others. */
function ownOf(lags: readonly bigint[]): Map<number, number> {
  return new Map(
    lags.map((lag, partition) => [partition, Number(lag)] as const).filter(([, lag]) => lag >= 0),
  );
}

/** Commits the offsets that follow these batches. */
async function commit(
  { consumer, stream, onProgress }: Reading<BatchValues>,
  batches: readonly Batch[],
): Promise<void> {
  const next = new Map(batches.map(({ partition, offset }) => [partition, offset + 1n]));
  const offsets = [...next].map(([partition, offset]) => ({
    topic: AUDIT_TOPIC,
    partition,
    offset,
    leaderEpoch: ANY_EPOCH,
  }));
  try {
    await consumer.commit({ offsets });
    // `getLag` reads this map, which the stream updates only for commits made through the stream.
    const { offsetsCommitted } = stream;
    for (const { topic, partition, offset } of offsets) {
      const key = `${topic}:${partition}`;
      if (offsetsCommitted.has(key)) offsetsCommitted.set(key, offset);
    }
    onProgress();
  } catch (error) {
    // The group is rebalancing. The next reader of these partitions will reread some events.
    if (!(error as Partial<GenericError>).findBy?.('needsRejoin', true)) throw error;
  }
}
