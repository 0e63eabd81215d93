/**
 * Sends events to Kafka. Each event is one message, with the lock as its key and the event's JSON as its
 * value. All events of a slot go to one partition, and each partition has one batch in flight, so each lock's
 * events stay in order.
 *
 * The library connects, logs in and finds the leaders. A request is retried with the same sequence numbers for a
 * while. After that the events are resent by a new producer, so Kafka may receive duplicates.
 */
import { Buffer } from 'node:buffer';
import { setTimeout as pause } from 'node:timers/promises';
import { type BaseOptions, Producer, type ProducerOptions } from '@platformatic/kafka';
import { DEFAULT_COMPRESSION, type KafkaSettings } from '../../platform/config/kafka.ts';
import { LIMITS } from '../../platform/limits.ts';
import { withDeadline } from '../../platform/deadline.ts';
import { closeClient, findBroker, rememberBrokers } from './connection.ts';
import { explained, isTemporary, isTooLarge, noResponseWithin } from './errors.ts';
import { AUDIT_TOPIC, type EventBatch, type EventSender, TopicUnavailable } from './event-batch.ts';
import { type PartitionRecords, type Produce, produceFor } from './produce.ts';
import { encodeRecordBatch } from './record-batch.ts';
import { REJECTIONS_TOPIC } from './rejections.ts';
import { ensureTopic, TopicPending } from './topics.ts';
import { HEADS_TOPIC } from '../signed-heads.ts';
import type { Report } from '../stage.ts';

/** The longest throttle time of a broker that is obeyed. */
const KAFKA_THROTTLE_MS_MAX = 60_000;

export { AUDIT_TOPIC };

/** Sequence numbers have 31 bits and are not wrapped here, so a producer is replaced well before. */
const MESSAGES_PER_PRODUCER_MAX = 2 ** 30;
const RETRY_DELAY_MS = 1_000;
/** Retries end before `kafkaSendMs`, so that the error names the cause. The follower then retries. */
const RETRY_FOR_MS = LIMITS.kafkaSendMs - LIMITS.kafkaTimeoutMs;

interface StringMessage {
  readonly topic: string;
  readonly key: string;
  readonly value: string;
}

/** One idempotent producer. */
interface Session {
  readonly producer: Producer;
  readonly connection: BaseOptions;
  /** The topics that are known to exist. */
  readonly topics: Set<string>;
  /** The next sequence number of each partition of the audit topic. */
  readonly sequences: Map<number, number>;
  produce: Produce | undefined;
  sent: number;
}

interface Part extends PartitionRecords {
  /** Its messages in the EventBatch. */
  readonly indexes: readonly number[];
}

export class KafkaProducer implements EventSender {
  private readonly settings: KafkaSettings;
  private readonly timeoutMs: number;
  private readonly report: Report | undefined;
  private session: Session | undefined;
  /** Uncompressed bytes of one record batch. Lowered when the topic rejects a batch for its size. */
  private batchBytes: number = LIMITS.kafkaBatchBytes;
  /** The largest record batch of the last request. */
  private largest = { bytes: 0, count: 0 };
  /** The `performance.now()` time before which the brokers want no request. */
  private throttledUntil = -Infinity;
  private isClosed = false;

  constructor(settings: KafkaSettings, timeoutMs: number = LIMITS.kafkaSendMs, report?: Report) {
    this.settings = settings;
    this.timeoutMs = timeoutMs;
    this.report = report;
  }

  /** Resolves when all in-sync replicas have all events. */
  async send(batch: EventBatch): Promise<void> {
    while (batch.count > 0 && batch.isSent.lastIndexOf(false, batch.count - 1) >= 0) {
      // Outside the deadline: a broker doesn't read from a throttled connection, so the request would time out.
      while (this.throttleMs > 0) await pause(this.throttleMs, undefined, { ref: false });
      try {
        await this.withSession(AUDIT_TOPIC, (session, signal) => this.sendSome(session, batch, signal));
      } catch (error) {
        if (!isTooLarge(error) || this.largest.count <= 1) throw explained(error, { topic: AUDIT_TOPIC });
        this.batchBytes = this.largest.bytes >> 1;
        this.report?.('info', 'a batch exceeded max.message.bytes of the topic; sending smaller ones', {
          topic: AUDIT_TOPIC,
          bytes: this.batchBytes,
        });
      }
    }
  }

  async sendHeads(cluster: string, text: string): Promise<void> {
    await this.sendMessages([{ topic: HEADS_TOPIC, key: cluster, value: text }]);
  }

  /** Waits for a new topic: nobody retries this message, so the stage would look stuck until the next one. */
  async sendRejections(key: string, value: string): Promise<void> {
    const messages = [{ topic: REJECTIONS_TOPIC, key, value }];
    try {
      await this.sendMessages(messages);
    } catch (error) {
      if (!(error instanceof TopicPending)) throw error;
      await error.ended;
      await this.sendMessages(messages);
    }
  }

  /** @param texts all for the same topic, which is not the audit topic */
  async sendMessages(texts: StringMessage[]): Promise<void> {
    const messages = texts.map(({ topic, key, value }) => ({
      topic,
      key: Buffer.from(key),
      value: Buffer.from(value),
    }));
    try {
      await this.withSession(texts[0].topic, async (session) => {
        session.sent += messages.length;
        await session.producer.send({ messages });
      });
    } catch (error) {
      throw explained(error, { topic: texts[0].topic });
    }
  }

  /** Later calls fail. */
  close(): Promise<void> {
    this.isClosed = true;
    return this.endSession();
  }

  private get throttleMs(): number {
    return Math.max(0, Math.ceil(this.throttledUntil - performance.now()));
  }

  private throttle(ms: number): void {
    const now = performance.now();
    if (now - this.throttledUntil > KAFKA_THROTTLE_MS_MAX)
      this.report?.('warn', 'Kafka throttles the audit trail: raise the quota of this client', {
        throttleMs: ms,
      });
    this.throttledUntil = Math.max(this.throttledUntil, now + Math.min(ms, KAFKA_THROTTLE_MS_MAX));
  }

  private async beginSession(): Promise<Session> {
    const connection = await findBroker(this.settings);
    if (this.isClosed) throw new Error('the Kafka producer was closed');
    const producer = new Producer(optionsOf(connection, this.settings));
    producer.on('client:metadata', (metadata) => rememberBrokers(this.settings, metadata));
    return { producer, connection, topics: new Set(), sequences: new Map(), produce: undefined, sent: 0 };
  }

  private async endSession(): Promise<void> {
    const { session } = this;
    this.session = undefined;
    if (session !== undefined) await closeClient(session.producer);
  }

  private async withSession(
    topic: string,
    work: (session: Session, signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    if ((this.session?.sent ?? 0) >= MESSAGES_PER_PRODUCER_MAX) await this.endSession();
    const session = (this.session ??= await this.beginSession());
    try {
      await withDeadline(this.timeoutMs, noResponseWithin(this.timeoutMs), async (signal) => {
        const { settings, report } = this;
        if (!session.topics.has(topic))
          await ensureTopic({ settings, connection: session.connection, topic, report });
        session.topics.add(topic);
        signal.throwIfAborted();
        await work(session, signal);
      });
    } catch (error) {
      // The failed send may still reach a broker. If this producer reused its sequence numbers for other
      // events, the broker would drop them as duplicates.
      await this.endSession();
      throw error;
    }
  }

  /** Sends one record batch to each partition that has unsent events. */
  private async sendSome(session: Session, batch: EventBatch, signal: AbortSignal): Promise<void> {
    const { producer } = session;
    const retryUntil = performance.now() + RETRY_FOR_MS;
    if (producer.producerId === undefined) await producer.initIdempotentProducer({});
    session.produce ??= produceFor(await producer.listApis());
    const { topics } = await producer.metadata({ topics: [AUDIT_TOPIC] });
    signal.throwIfAborted();
    let parts = this.encode(session, batch, topics.get(AUDIT_TOPIC)!.partitionsCount);
    for (let retries = 0; ; retries++) {
      try {
        return await this.sendParts(session, parts, batch, signal);
      } catch (error) {
        if (performance.now() >= retryUntil || !isTemporary(error)) throw error;
      }
      // The first retry is immediate, because it usually just needs to find a new leader.
      await pause(Math.max(retries === 0 ? 0 : RETRY_DELAY_MS, this.throttleMs), undefined, { signal });
      await producer.metadata({ topics: [AUDIT_TOPIC], forceUpdate: true });
      parts = parts.filter(({ indexes }) => !batch.isSent[indexes[0]]);
    }
  }

  private encode(session: Session, batch: EventBatch, partitions: number): Part[] {
    const { producer, sequences } = session;
    const { count, slots, offsets, isSent } = batch;
    const groups = Array.from({ length: partitions }, () => ({
      indexes: [] as number[],
      bytes: 0,
      isFull: false,
    }));
    for (let i = 0; i < count; i++) {
      const group = groups[slots[i] % partitions];
      if (isSent[i] || group.isFull) continue;
      const bytes = group.bytes + offsets[2 * i + 2] - offsets[2 * i];
      group.isFull = bytes > this.batchBytes && group.bytes > 0;
      if (group.isFull) continue;
      group.indexes.push(i);
      group.bytes = bytes;
    }
    this.largest = { bytes: 0, count: 0 };
    const { compression = DEFAULT_COMPRESSION } = this.settings;
    const header = { compression, producerId: producer.producerId!, producerEpoch: producer.producerEpoch! };
    return groups.flatMap(({ indexes, bytes }, partition) => {
      if (indexes.length === 0) return [];
      if (bytes > this.largest.bytes && indexes.length > 1) this.largest = { bytes, count: indexes.length };
      const firstSequence = sequences.get(partition) ?? 0;
      sequences.set(partition, firstSequence + indexes.length);
      session.sent += indexes.length;
      const records = encodeRecordBatch(batch, indexes, { ...header, firstSequence, wallMs: Date.now() });
      return { partition, records, indexes };
    });
  }

  /** Sends one request to each leader, and marks the events of the partitions that succeed. */
  private async sendParts(
    { producer, produce }: Session,
    parts: readonly Part[],
    batch: EventBatch,
    signal: AbortSignal,
  ): Promise<void> {
    const { topics, brokers } = await producer.metadata({ topics: [AUDIT_TOPIC] });
    const leaderOf = ({ partition }: Part): number => topics.get(AUDIT_TOPIC)!.partitions[partition].leader;
    const requests = [...new Set(parts.map(leaderOf))].map(async (leader) => {
      const own = parts.filter((part) => leaderOf(part) === leader);
      const broker = brokers.get(leader);
      if (broker === undefined)
        throw new TopicUnavailable(`partition ${own[0].partition} of ${AUDIT_TOPIC} has no leader`);
      const { stored, throttleMs, error } = await produce!(
        await producer.connections.get(broker),
        AUDIT_TOPIC,
        own,
      );
      if (throttleMs > 0) this.throttle(throttleMs);
      // After the deadline, the batch may hold other events.
      signal.throwIfAborted();
      for (const { partition, indexes } of own)
        if (stored.includes(partition)) for (const index of indexes) batch.isSent[index] = true;
      if (error !== undefined) throw error;
    });
    for (const result of await Promise.allSettled(requests))
      if (result.status === 'rejected') throw result.reason;
  }
}

function optionsOf(
  connection: BaseOptions,
  { compression = DEFAULT_COMPRESSION }: KafkaSettings,
): ProducerOptions<Buffer, Buffer, Buffer, Buffer> {
  return {
    ...connection,
    idempotent: true,
    acks: -1,
    compression,
    // For an idempotent producer, the library treats 0 or 1 as unlimited.
    retries: Math.floor(RETRY_FOR_MS / RETRY_DELAY_MS),
    retryDelay: RETRY_DELAY_MS,
  };
}
