/**
 * Reads the topic in the batches in which Kafka keeps it: one message has the texts of a whole batch, and the offset
 * of the last one. For single messages the library makes a dozen objects each, which cost more than all else that a
 * sink does with them.
 */
import {
  type CallbackWithPromise,
  Consumer,
  type KafkaRecord,
  stringDeserializers,
} from '@platformatic/kafka';
import type { MemberOptions } from './consumer.ts';

export type Texts = readonly string[];

type Fetch = Consumer<string, Texts, string, string>['fetch'];
type FetchOptions = Parameters<Fetch>[0];
type FetchResponse = Awaited<ReturnType<Consumer['fetch']>>;
type Batch = NonNullable<FetchResponse['responses'][number]['partitions'][number]['records']>[number];

export class BatchConsumer extends Consumer<string, Texts, string, string> {
  constructor(options: MemberOptions) {
    // `joined` has made texts of them.
    const value = (texts: unknown): Texts => texts as Texts;
    super({ ...options, deserializers: { ...stringDeserializers, value } });
  }

  /** The stream of messages calls this. */
  override fetch(options: FetchOptions): Promise<FetchResponse>;
  override fetch(options: FetchOptions, callback: CallbackWithPromise<FetchResponse>): void;
  override fetch(
    options: FetchOptions,
    callback?: CallbackWithPromise<FetchResponse>,
  ): Promise<FetchResponse> | undefined {
    const join = (response: FetchResponse): FetchResponse => joinAll(options, response);
    if (callback === undefined) return super.fetch(options).then(join);
    super.fetch(options, (error, response) => callback(error, response && join(response)));
    return undefined;
  }
}

function joinAll({ topics }: FetchOptions, response: FetchResponse): FetchResponse {
  const asked = topics.flatMap(({ topicId, partitions }) =>
    partitions.map(({ partition, fetchOffset }) => [`${topicId} ${partition}`, fetchOffset] as const),
  );
  const from = new Map(asked);
  for (const { topicId, partitions } of response.responses)
    for (const { partitionIndex, records: batches = [] } of partitions)
      for (const batch of batches) batch.records = joined(batch, from.get(`${topicId} ${partitionIndex}`)!);
  return response;
}

/** @param from a batch may begin before the offset that was asked for */
function joined({ firstOffset, records }: Batch, from: bigint): KafkaRecord[] {
  const skipped = Number(from - firstOffset);
  const wanted = records.filter(({ offsetDelta }) => offsetDelta >= skipped);
  if (wanted.length === 0) return [];
  const texts: Texts = wanted.map(({ value }) => value?.toString() ?? '');
  return [{ ...wanted.at(-1)!, value: texts as unknown as Buffer }];
}
