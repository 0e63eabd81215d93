/**
 * Reads the topic one record batch at a time: each message carries the values of a whole batch and the offset
 * of its last record. The library otherwise allocates a dozen objects per message, which costs more than
 * everything else that the sink does with it.
 */
import { type KafkaRecord, stringDeserializers } from '@platformatic/kafka';
import { type FetchOptions, type FetchResponse, Member, type MemberOptions } from './consumer.ts';

export type BatchValues = readonly string[];

type Batch = NonNullable<FetchResponse['responses'][number]['partitions'][number]['records']>[number];

export class BatchConsumer extends Member<BatchValues> {
  constructor(options: MemberOptions) {
    // `joined` has already decoded the values.
    const value = (texts: unknown): BatchValues => texts as BatchValues;
    super({ ...options, deserializers: { ...stringDeserializers, value } });
  }

  protected override fetched(options: FetchOptions, response: FetchResponse): FetchResponse {
    return joinAll(options, response);
  }
}

function joinAll({ topics }: FetchOptions, response: FetchResponse): FetchResponse {
  const requested = topics.flatMap(({ topicId, partitions }) =>
    partitions.map(({ partition, fetchOffset }) => [`${topicId} ${partition}`, fetchOffset] as const),
  );
  const from = new Map(requested);
  for (const { topicId, partitions } of response.responses)
    for (const { partitionIndex, records: batches } of partitions)
      for (const batch of batches ?? [])
        batch.records = joined(batch, from.get(`${topicId} ${partitionIndex}`)!);
  return response;
}

/** Merges a batch into one record, skipping records before the requested offset `from`. */
function joined({ firstOffset, records }: Batch, from: bigint): KafkaRecord[] {
  const skipped = Number(from - firstOffset);
  const wanted = records.filter(({ offsetDelta }) => offsetDelta >= skipped);
  if (wanted.length === 0) return [];
  const texts: BatchValues = wanted.map(({ value }) => value?.toString() ?? '');
  return [{ ...wanted.at(-1)!, value: texts as unknown as Buffer }];
}
