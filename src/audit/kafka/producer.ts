/**
 * Sends events to Kafka. Each event is one message: the key is the lock, the value the
 * text of the event. All events of a slot go to one partition, so each lock's events
 * keep their order.
 *
 * One send is under way at a time. After a failure a new producer begins, and the events
 * are sent again: they may be there twice.
 */
import {
  type BaseOptions,
  Producer,
  type ProducerInfo,
  type ProducerOptions,
  stringSerializers,
} from '@platformatic/kafka';
import {
  DEFAULT_COMPRESSION,
  type KafkaCompression,
  type KafkaSettings,
} from '../../platform/config/kafka.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ChainedEvent } from '../chain.ts';
import { withDeadline } from '../deadline.ts';
import { closeClient, findBroker } from './connection.ts';
import { explained, isTooLarge } from './errors.ts';
import { leadersOf, produce, type TextProducer } from './produce.ts';
import { RecordBatch } from './record-batch.ts';
import { HEADS_TOPIC } from '../signed-heads.ts';
import type { Report } from '../stage.ts';

export const AUDIT_TOPIC = 'holdfast.audit';

/** Sequence numbers have 31 bits. */
const SEQUENCES = 2 ** 31;
/** Of a batch that grows with its events. */
const FIRST_BYTES = 64 * 1024;

/**
 * One producer, as the brokers know it. A send that comes to its end after it was given up must not touch the next
 * one: brokers take a number that they have seen for a repeat, and drop the events.
 */
interface Session {
  readonly producer: TextProducer;
  origin: ProducerInfo | undefined;
  /** Of the next event of each partition. */
  readonly sequences: Map<number, number>;
}

interface Message {
  readonly topic: string;
  readonly key: string;
  readonly value: string;
}

export class KafkaProducer {
  private readonly settings: KafkaSettings;
  private readonly timeoutMs: number;
  private readonly report: Report | undefined;
  private session: Session | undefined;
  /** Uncompressed bytes of one request. Lowered when the topic rejects a batch for its size. */
  private batchBytes: number = LIMITS.kafkaBatchBytes;

  constructor(settings: KafkaSettings, timeoutMs: number = LIMITS.kafkaSendMs, report?: Report) {
    this.settings = settings;
    this.timeoutMs = timeoutMs;
    this.report = report;
  }

  /** Resolves when all in-sync replicas have all events. */
  async send(events: readonly ChainedEvent[]): Promise<void> {
    const { compression = DEFAULT_COMPRESSION } = this.settings;
    for (let at = 0; at < events.length;) {
      const batch = events.slice(at, endOfBatch(events, at, this.batchBytes));
      try {
        await this.run((session) => sendEvents(session, batch, compression));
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
  async sendMessages(messages: Message[]): Promise<void> {
    try {
      await this.run(({ producer }) => producer.send({ messages }));
    } catch (error) {
      throw explained(error, { topic: messages[0].topic });
    }
  }

  private async run(send: (session: Session) => Promise<unknown>): Promise<void> {
    if (this.session === undefined) {
      const producer = new Producer(optionsOf(await findBroker(this.settings), this.settings));
      this.session = { producer, origin: undefined, sequences: new Map() };
    }
    const { session } = this;
    const late = `no response from Kafka within ${this.timeoutMs} ms: check the brokers and their advertised.listeners`;
    try {
      await withDeadline(this.timeoutMs, late, () => send(session));
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    const { session } = this;
    this.session = undefined;
    if (session !== undefined) await closeClient(session.producer);
  }
}

/** Up to where the events fit into one request, in which all may go to one partition. */
function endOfBatch(events: readonly ChainedEvent[], from: number, bytesMax: number): number {
  let bytes = 0;
  for (let end = from; end < events.length; end++) {
    bytes += events[end].to - events[end].from;
    if (bytes > bytesMax && end > from) return end;
  }
  return events.length;
}

async function sendEvents(
  session: Session,
  events: readonly ChainedEvent[],
  compression: KafkaCompression,
): Promise<void> {
  const { producer, sequences } = session;
  const origin = (session.origin ??= await producer.initIdempotentProducer({}));
  const { partitionsCount } = (await leadersOf(producer, AUDIT_TOPIC)).topic;
  const open = new Map<number, RecordBatch>();
  for (const event of events) {
    const partition = event.slot % partitionsCount;
    let batch = open.get(partition);
    if (batch === undefined) open.set(partition, (batch = new RecordBatch(FIRST_BYTES)));
    batch.add(event);
  }
  const now = Date.now();
  const batches = [...open].map(([partition, batch]) => {
    const sequence = sequences.get(partition) ?? 0;
    sequences.set(partition, (sequence + batch.count) % SEQUENCES);
    return [partition, batch.end(now, { ...origin, sequence }, compression)] as const;
  });
  try {
    await produce(producer, AUDIT_TOPIC, batches);
  } catch (error) {
    if (isTooLarge(error)) throw error;
    // The partitions may have other leaders now. Brokers leave out what they have already.
    producer.clearMetadata();
    await produce(producer, AUDIT_TOPIC, batches);
  }
}

function optionsOf(
  connection: BaseOptions,
  { compression = DEFAULT_COMPRESSION }: KafkaSettings,
): ProducerOptions<string, string, string, string> {
  return {
    ...connection,
    serializers: stringSerializers,
    idempotent: true,
    acks: -1,
    compression,
    // This process has its own retries, which watch how much the shards keep.
    retries: 1,
  };
}
