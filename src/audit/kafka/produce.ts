/** Kafka's request "Produce", for batches that are ready (record-batch.ts). In version 7, which Kafka 2.1 to 4 have. */
import {
  type BrokerWithRack,
  type ClusterTopicMetadata,
  createAPI,
  type Producer,
  produceV7,
  Writer,
} from '@platformatic/kafka';
import { LIMITS } from '../../platform/limits.ts';

export type TextProducer = Producer<string, string, string, string>;
type PartitionBatch = readonly [partition: number, batch: Buffer];

const PRODUCE = 0;
const VERSION = 7;
/** All in-sync replicas have to answer. */
const ACKS_ALL = -1;

const api = createAPI<[string, PartitionBatch[]], produceV7.ProduceResponse>(
  PRODUCE,
  VERSION,
  (topic: string, batches: PartitionBatch[]) =>
    Writer.create()
      .appendString(null, false)
      .appendInt16(ACKS_ALL)
      .appendInt32(LIMITS.kafkaTimeoutMs)
      .appendInt32(1)
      .appendString(topic, false)
      .appendArray(
        batches,
        (out, [partition, batch]) => out.appendInt32(partition).appendInt32(batch.length).append(batch),
        false,
        false,
      ),
  produceV7.parseResponse,
  false,
  false,
);

/** The library remembers them for a while. */
export async function leadersOf(
  producer: TextProducer,
  name: string,
): Promise<{ readonly topic: ClusterTopicMetadata; readonly brokers: ReadonlyMap<number, BrokerWithRack> }> {
  const { brokers, topics } = await producer.metadata({ topics: [name], autocreateTopics: true });
  return { topic: topics.get(name)!, brokers };
}

/** Resolves when all in-sync replicas have the batches. @throws Error: some partitions may not have theirs */
export async function produce(
  producer: TextProducer,
  name: string,
  batches: readonly PartitionBatch[],
): Promise<void> {
  const { topic, brokers } = await leadersOf(producer, name);
  const byLeader = new Map<number, PartitionBatch[]>();
  for (const one of batches) {
    const { leader } = topic.partitions[one[0]];
    byLeader.set(leader, [...(byLeader.get(leader) ?? []), one]);
  }
  const sent = [...byLeader].map(async ([leader, theirs]) => {
    const connection = await producer.connections.get(brokers.get(leader)!);
    await api.async(connection, name, theirs);
  });
  await Promise.all(sent);
}
