/**
 * Reads the topic one record batch at a time: each message carries the values of a whole batch and the offset
 * of its last record. The library otherwise allocates a dozen objects per message, which costs more than
 * everything else that the sink does with it.
 */
import {
  type CallbackWithPromise,
  Consumer,
  type KafkaRecord,
  stringDeserializers,
} from '@platformatic/kafka';
import type { MemberOptions } from './consumer.ts';

export type BatchValues = readonly string[];

type Fetch = Consumer<string, BatchValues, string, string>['fetch'];
type FetchOptions = Parameters<Fetch>[0];
type FetchResponse = Awaited<ReturnType<Consumer['fetch']>>;
type Batch = NonNullable<FetchResponse['responses'][number]['partitions'][number]['records']>[number];

export class BatchConsumer extends Consumer<string, BatchValues, string, string> {
  constructor(options: MemberOptions) {
    // `joined` has already decoded the values.
    const value = (texts: unknown): BatchValues => texts as BatchValues;
    super({ ...options, deserializers: { ...stringDeserializers, value } });
  }

  /** Called by the library's message stream. */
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
