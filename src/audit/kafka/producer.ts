/**
 * Sends events to Kafka. Each event is one message, with the lock as its key and the event's JSON as its
 * value. All events of a slot go to one partition, so each lock's events stay in order.
 *
 * Only one send is in flight at a time. After a failure the events are resent by a new producer, so Kafka may
 * receive duplicates.
 */
import { Buffer } from 'node:buffer';
import { type BaseOptions, Producer, type ProducerOptions } from '@platformatic/kafka';
import { DEFAULT_COMPRESSION, type KafkaSettings } from '../../platform/config/kafka.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ChainedEvent } from '../chain.ts';
import { withDeadline } from '../../platform/deadline.ts';
import { closeClient, findBroker } from './connection.ts';
import { explained, isTooLarge } from './errors.ts';
import { AUDIT_TOPIC, type Message, messageOf } from './message.ts';
import { HEADS_TOPIC } from '../signed-heads.ts';
import type { Report } from '../stage.ts';

export { AUDIT_TOPIC };

/** Sequence numbers have 31 bits and the library does not wrap them, so a producer is replaced well before. */
const MESSAGES_PER_PRODUCER_MAX = 2 ** 30;
const RETRY_DELAY_MS = 1_000;

interface StringMessage {
  readonly topic: string;
  readonly key: string;
  readonly value: string;
}

export class KafkaProducer {
  private readonly settings: KafkaSettings;
  private readonly timeoutMs: number;
  private readonly report: Report | undefined;
  private producer: Producer | undefined;
  /** Messages sent by the current producer. */
  private sent = 0;
  /** Uncompressed bytes of one request. Lowered when the topic rejects a batch for its size. */
  private batchBytes: number = LIMITS.kafkaBatchBytes;

  constructor(settings: KafkaSettings, timeoutMs: number = LIMITS.kafkaSendMs, report?: Report) {
    this.settings = settings;
    this.timeoutMs = timeoutMs;
    this.report = report;
  }

  /** Resolves when all in-sync replicas have all events. */
  async send(events: readonly ChainedEvent[]): Promise<void> {
    for (let at = 0; at < events.length;) {
      const batch = events.slice(at, endOfBatch(events, at, this.batchBytes));
      try {
        await this.produce(batch.map(messageOf));
        at += batch.length;
      } catch (error) {
        if (!isTooLarge(error) || batch.length === 1) throw explained(error, { topic: AUDIT_TOPIC });
        this.batchBytes = batch.reduce((sum, { from, to }) => sum + to - from, 0) >> 1;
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

  /** @param messages all for the same topic */
  async sendMessages(messages: StringMessage[]): Promise<void> {
    try {
      await this.produce(
        messages.map(({ topic, key, value }) => ({
          topic,
          key: Buffer.from(key),
          value: Buffer.from(value),
        })),
      );
    } catch (error) {
      throw explained(error, { topic: messages[0].topic });
    }
  }

  private async produce(messages: Message[]): Promise<void> {
    if (this.sent >= MESSAGES_PER_PRODUCER_MAX) await this.close();
    this.producer ??= new Producer(optionsOf(await findBroker(this.settings), this.settings));
    const { producer } = this;
    this.sent += messages.length;
    const late = `no response from Kafka within ${this.timeoutMs} ms: check the brokers and their advertised.listeners`;
    try {
      await withDeadline(this.timeoutMs, late, () => producer.send({ messages }));
    } catch (error) {
      // The failed send may still reach a broker. If this producer reused its sequence numbers for other
      // events, the broker would drop them as duplicates.
      await this.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    const { producer } = this;
    this.producer = undefined;
    this.sent = 0;
    if (producer !== undefined) await closeClient(producer);
  }
}

/** Returns the end index of the events that fit in one request, even if all go to the same partition. */
function endOfBatch(events: readonly ChainedEvent[], from: number, bytesMax: number): number {
  let bytes = 0;
  for (let end = from; end < events.length; end++) {
    bytes += events[end].to - events[end].from;
    if (bytes > bytesMax && end > from) return end;
  }
  return events.length;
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
    // Give up before `kafkaSendMs`, so that the error names the cause. The follower then retries. For an
    // idempotent producer, the library treats 0 or 1 as unlimited.
    retries: Math.floor((LIMITS.kafkaSendMs - LIMITS.kafkaTimeoutMs) / RETRY_DELAY_MS),
    retryDelay: RETRY_DELAY_MS,
  };
}
