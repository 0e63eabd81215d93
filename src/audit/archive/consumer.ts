/**
 * Reads a topic as a member of a consumer group, and covers what the library leaves undone:
 *
 *   partitions are added, or the topic is re-created   a new consumer joins, so they are assigned
 *   an offset is no longer in the partition            the group continues at the oldest message
 *   a heartbeat fails, or fetching stalls              an error, where the library would stay silent
 */
import {
  type BaseOptions,
  type CallbackWithPromise,
  Consumer,
  type GroupOptions,
  ListOffsetTimestamps,
  type MessagesStream,
  MessagesStreamFallbackModes,
  MessagesStreamModes,
} from '@platformatic/kafka';
import type { KafkaSettings } from '../../platform/config/kafka.ts';
import { LIMITS } from '../../platform/limits.ts';
import { withDeadline } from '../../platform/deadline.ts';
import { closeClient, findBroker, rememberBrokers } from '../kafka/connection.ts';
import { errorsIn, explained } from '../kafka/errors.ts';
import { ensureTopic } from '../kafka/topics.ts';
import { type SinkRun, type SinkStage, untilDone } from './retries.ts';

/** A consumer that has neither joined its group nor fetched for this long is replaced. Empty fetches take 5 s. */
const KAFKA_STALL_MS = 30_000;
/** How often a sink checks its topics for added partitions. */
const KAFKA_TOPIC_CHECK_MS = 3_000;
/**
 * Kafka reassigns the partitions of a sink that has been silent for this long. Brokers allow no shorter
 * timeout by default.
 */
const SINK_SESSION_MS = 6_000;

export type MemberOptions = BaseOptions & GroupOptions & { readonly groupId: string };
export type FetchOptions = Parameters<Consumer['fetch']>[0];
export type FetchResponse = Awaited<ReturnType<Consumer['fetch']>>;

/** Reports an offset that is out of range as an error. The library's stream would skip the lost messages silently. */
export class Member<Value> extends Consumer<string, Value, string, string> {
  /** Called by the library's message stream. */
  override fetch(options: FetchOptions): Promise<FetchResponse>;
  override fetch(options: FetchOptions, callback: CallbackWithPromise<FetchResponse>): void;
  override fetch(
    options: FetchOptions,
    callback?: CallbackWithPromise<FetchResponse>,
  ): Promise<FetchResponse> | undefined {
    if (callback === undefined) return super.fetch(options);
    super.fetch(options, (error, response) => {
      if (error && partitionsOutOfRange(error).length > 0) this.emit('error', error);
      callback(error, response && this.fetched(options, response));
    });
    return undefined;
  }

  /** Returns what the stream gets instead of the response. */
  protected fetched(_options: FetchOptions, response: FetchResponse): FetchResponse {
    return response;
  }
}

export interface Reading<Value> {
  readonly consumer: Member<Value>;
  readonly stream: MessagesStream<string, Value, string, string>;
  /** Call when messages have been stored and committed. */
  readonly onProgress: () => void;
}

export interface TopicReader<Value> {
  readonly stage: SinkStage;
  readonly topic: string;
  readonly group: string;
  newConsumer(options: MemberOptions): Member<Value>;
  /** Rejects with the stream's error, or resolves once the sink is stopping. */
  read(reading: Reading<Value>): Promise<void>;
}

export const ANY_EPOCH = -1;
const OFFSET_OUT_OF_RANGE = 1;

class TopicChanged extends Error {}

/** Runs until the sink stops, and then resolves or throws an AbortError. */
export async function readTopic<Value>(
  kafka: KafkaSettings,
  reader: TopicReader<Value>,
  run: SinkRun,
): Promise<void> {
  run.health.lost.set(reader.topic, 0);
  await untilDone(reader.stage, run, async (onProgress) => {
    while (!run.stop.aborted) {
      const connection = await findBroker(kafka);
      const request = { settings: kafka, connection, topic: reader.topic, report: run.report };
      await ensureTopic(request).catch((error: unknown) => {
        throw explained(error, reader);
      });
      const consumer = reader.newConsumer({
        ...connection,
        groupId: reader.group,
        sessionTimeout: SINK_SESSION_MS,
        rebalanceTimeout: SINK_SESSION_MS,
        heartbeatInterval: SINK_SESSION_MS / 3,
        retries: 1,
      });
      consumer.on('client:metadata', (metadata) => rememberBrokers(kafka, metadata));
      try {
        await readAsMember(consumer, reader, run, onProgress).catch((error: unknown) =>
          recover(error, consumer, reader, run),
        );
      } catch (error) {
        throw explained(error, reader);
      } finally {
        await closeClient(consumer);
      }
    }
  });
}

async function readAsMember<Value>(
  consumer: Member<Value>,
  reader: TopicReader<Value>,
  { stop }: SinkRun,
  onProgress: () => void,
): Promise<void> {
  const { topic } = reader;
  // Until the stream exists, errors also reject the call that joins the group.
  consumer.on('error', () => {});
  const join = async (): Promise<[string, Reading<Value>['stream']]> => [
    // Read the layout first, so that a change during the join is noticed.
    await layoutOf(consumer, topic),
    await consumer.consume({
      topics: [topic],
      mode: MessagesStreamModes.COMMITTED,
      fallbackMode: MessagesStreamFallbackModes.EARLIEST,
      autocommit: false,
      // Don't fetch more while a message is waiting for the reader.
      highWaterMark: 1,
      // The default of 10 MB holds so many compressed events that they outlive several garbage collections.
      maxBytes: LIMITS.kafkaBatchBytes,
    }),
  ];
  const late = `joining the consumer group ${reader.group} took more than ${KAFKA_STALL_MS} ms`;
  const [layout, stream] = await withDeadline(KAFKA_STALL_MS, late, join, stop);
  const reading = { consumer, stream, onProgress };
  const timer = watch(reading, topic, layout);
  try {
    await reader.read(reading);
  } finally {
    clearInterval(timer);
  }
}

/** Destroys the stream when the consumer has to be replaced. */
function watch<Value>(
  { consumer, stream, onProgress }: Reading<Value>,
  topic: string,
  layout: string,
): NodeJS.Timeout {
  const fail = (error: Error): void => void stream.destroy(error);
  // The reader may have stopped listening by then.
  stream.on('error', () => {});
  consumer.on('error', fail);
  consumer.on('consumer:heartbeat:error', ({ error }) => fail(error));
  let activeAt = performance.now();
  stream.on('fetch', () => (activeAt = performance.now()));
  const check = async (): Promise<void> => {
    const hasPartitions = consumer.assignments?.some(({ partitions }) => partitions.length > 0);
    // No fetch is due while messages wait for the reader.
    if (!hasPartitions || stream.isPaused() || stream.readableLength > 0) activeAt = performance.now();
    if (performance.now() - activeAt > KAFKA_STALL_MS)
      throw new Error(`nothing was fetched from ${topic} for ${KAFKA_STALL_MS} ms`);
    if ((await layoutOf(consumer, topic)) !== layout) throw new TopicChanged();
    // With nothing to read there is no progress that could show a recovery.
    const lags = (await consumer.getLag({ topics: [topic] })).get(topic) ?? [];
    const knowsOffsets = stream.offsetsCommitted.size > 0 || !hasPartitions;
    if (knowsOffsets && lags.every((lag) => lag <= 0n)) onProgress();
  };
  return setInterval(() => void check().catch(fail), KAFKA_TOPIC_CHECK_MS);
}

/** The result changes when partitions are added or the topic is re-created. */
async function layoutOf<Value>(consumer: Member<Value>, topic: string): Promise<string> {
  const { topics } = await consumer.metadata({ topics: [topic], forceUpdate: true });
  const { id, partitionsCount } = topics.get(topic)!;
  return `${id} ${partitionsCount}`;
}

/** Resolves if a new consumer can continue at once. Otherwise it throws `error`. */
async function recover<Value>(
  error: unknown,
  consumer: Member<Value>,
  { topic, group }: TopicReader<Value>,
  { report, health }: SinkRun,
): Promise<void> {
  if (error instanceof TopicChanged)
    return report('info', 'the partitions of the topic have changed', { topic });
  const partitions = partitionsOutOfRange(error);
  if (partitions.length === 0) throw error;
  const oldest = await consumer.listOffsets({ topics: [topic], timestamp: ListOffsetTimestamps.EARLIEST });
  const committed = await consumer.listCommittedOffsets({ topics: [{ topic, partitions }] });
  const offsets = partitions.map((partition) => {
    return { topic, partition, offset: oldest.get(topic)![partition], leaderEpoch: ANY_EPOCH };
  });
  await consumer.commit({ offsets });
  for (const { partition, offset } of offsets) {
    const before = committed.get(topic)![partition];
    const lost = before < 0n ? 0 : Number(offset - before);
    const fields = { topic, group, partition };
    if (lost > 0) {
      health.lost.set(topic, health.lost.get(topic)! + lost);
      report('error', 'Kafka deleted messages before the sink had read them', {
        ...fields,
        lost,
        why: 'they exceeded retention.ms or retention.bytes of the topic, or were deleted by hand',
      });
    } else report('warn', 'the offset is not in the partition; reading it from the start', fields);
  }
}

function partitionsOutOfRange(error: unknown): number[] {
  const partitions = errorsIn(error)
    .flatMap(({ response }) => (response as FetchResponse | undefined)?.responses ?? [])
    .flatMap((topic) => topic.partitions)
    .filter(({ errorCode }) => errorCode === OFFSET_OUT_OF_RANGE);
  return [...new Set(partitions.map(({ partitionIndex }) => partitionIndex))];
}
