/**
 * Moves events from Kafka to PostgreSQL. Kafka is told how far that got only when
 * PostgreSQL has them, so a sink that dies leaves nothing out, and the next one repeats a
 * few events, which PostgreSQL knows already.
 *
 *   reading ──Kafka fails──► waiting a moment ──► reading, from what Kafka was told last
 *      └─ PostgreSQL fails: the same events again, until it has them
 */
import type { GenericError, Message } from '@platformatic/kafka';
import type { KafkaSettings } from '../../platform/config/kafka.ts';
import { LIMITS } from '../../platform/limits.ts';
import { AUDIT_TOPIC } from '../kafka/producer.ts';
import { BatchConsumer, type Texts } from './batches.ts';
import { ANY_EPOCH, type Reading, readTopic } from './consumer.ts';
import { type Database, isBadValue } from './postgres/database.ts';
import { type ArchivedEvent, readArchived } from './postgres/rows.ts';
import { reasonOf, type SinkRun, untilDone } from './retries.ts';

/** The events of a batch, and the offset of the last one. */
type Batch = Message<string, Texts, string, string>;

const GROUP = 'holdfast-audit-sink';
const LEFT_OUT = 'a message in Kafka is no event of the audit trail, and is left out';

export class Intake {
  private readonly kafka: KafkaSettings;
  private readonly database: Database;
  private readonly run: SinkRun;
  private reading: Reading<Texts> | undefined;
  /** By partition: the time of the last event that this sink has stored. */
  private readonly lastTimes = new Map<number, string>();
  private wake = (): void => {};
  /** Events that PostgreSQL got, with repeats. */
  count = 0;

  constructor(kafka: KafkaSettings, database: Database, run: SinkRun) {
    this.kafka = kafka;
    this.database = database;
    this.run = run;
    run.stop.addEventListener('abort', () => this.wake());
  }

  /** Resolves after the signal. @throws AbortError: likewise */
  async start(): Promise<void> {
    await readTopic<Texts>(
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

  /** Ends with an error, or after the signal. */
  private async read(reading: Reading<Texts>): Promise<void> {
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
      // Two inserts are under way: this process prepares one while PostgreSQL does the other.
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
   * How many events Kafka has that PostgreSQL doesn't, by partition; only those that this sink reads.
   *
   * @throws Error: Kafka doesn't answer
   */
  async lag(): Promise<Map<number, number>> {
    return ownOf(await this.allLags());
  }

  /**
   * The number of partitions, and up to which time PostgreSQL has the events of those that this sink reads.
   *
   * @throws Error: Kafka doesn't answer
   */
  async progress(): Promise<{ partitions: number; storedUntil: Map<number, string> }> {
    const now = new Date().toISOString();
    const lags = await this.allLags();
    const times = [...ownOf(lags)].map(([partition, lag]) => {
      const last = this.lastTimes.get(partition) ?? '';
      // Others may write to the topic, with any time.
      return [partition, lag === 0 || last > now ? now : last > '1970' ? last : '-infinity'] as const;
    });
    return { partitions: lags.length, storedUntil: new Map(times) };
  }

  private async allLags(): Promise<readonly bigint[]> {
    return (await this.reading?.consumer.getLag({ topics: [AUDIT_TOPIC] }))?.get(AUDIT_TOPIC) ?? [];
  }

  /** @param before the batches before these: Kafka is told in their order, and nothing after one that failed */
  private async store(
    reading: Reading<Texts>,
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

  /** Leaves out what PostgreSQL can never take, such as a text with a NUL. */
  private async insert(events: readonly ArchivedEvent[]): Promise<void> {
    try {
      await this.database.insert(events);
    } catch (error) {
      if (!isBadValue(error)) throw error;
      const half = events.length >> 1;
      if (half === 0) return this.run.report('error', LEFT_OUT, { why: reasonOf(error) });
      await this.insert(events.slice(0, half));
      await this.insert(events.slice(half));
    }
  }

  /** Leaves out what is none of Holdfast's. */
  private eventsIn({ value: texts, partition, offset }: Batch): ArchivedEvent[] {
    const events = texts.map(readArchived).filter((one) => one !== undefined);
    const count = texts.length - events.length;
    if (count > 0)
      this.run.report('error', LEFT_OUT, { topic: AUDIT_TOPIC, partition, upTo: String(offset), count });
    return events;
  }
}

/** The lags of partitions that other sinks read are negative. */
function ownOf(lags: readonly bigint[]): Map<number, number> {
  return new Map(
    lags.map((lag, partition) => [partition, Number(lag)] as const).filter(([, lag]) => lag >= 0),
  );
}

/** Tells Kafka that everything up to the end of these batches is done. */
async function commit({ consumer, stream, works }: Reading<Texts>, batches: readonly Batch[]): Promise<void> {
  const next = new Map(batches.map(({ partition, offset }) => [partition, offset + 1n]));
  const offsets = [...next].map(([partition, offset]) => ({
    topic: AUDIT_TOPIC,
    partition,
    offset,
    leaderEpoch: ANY_EPOCH,
  }));
  try {
    await consumer.commit({ offsets });
    // `getLag` reads this, and the stream itself notes only what is committed through it.
    const { offsetsCommitted } = stream;
    for (const { topic, partition, offset } of offsets) {
      const place = `${topic}:${partition}`;
      if (offsetsCommitted.has(place)) offsetsCommitted.set(place, offset);
    }
    works();
  } catch (error) {
    // The sinks are sharing the partitions anew. Whoever reads these next repeats some events.
    if (!(error as Partial<GenericError>).findBy?.('needsRejoin', true)) throw error;
  }
}
