/** Kafka's Produce request for record batches that are already encoded. The library parses the response. */
import type { Buffer } from 'node:buffer';
import { type Connection, createAPI, ResponseError, Writer } from '@platformatic/kafka';
import { produceV7, produceV8, produceV9, produceV10, produceV11 } from '@platformatic/kafka/apis';
import { LIMITS } from '../../platform/limits.ts';

const PRODUCE = 0;
const ALL_REPLICAS = -1;
/** From this version on, lengths are varints and structures end with tagged fields. */
const COMPACT_FROM = 9;
/** Newest first. Add a version only together with a test of its error responses. */
const VERSIONS = [produceV11, produceV10, produceV9, produceV8, produceV7];

export interface PartitionRecords {
  readonly partition: number;
  readonly records: Buffer;
}

export interface ProduceResult {
  /** The partitions whose in-sync replicas all have the records. */
  readonly stored: readonly number[];
  /** How long the broker wants no further request, because a quota is exceeded. */
  readonly throttleMs: number;
  /** Why the other partitions have failed. */
  readonly error: Error | undefined;
}

/** Rejects only if there is no response. The broker must lead all of the partitions. */
export type Produce = (
  broker: Connection,
  topic: string,
  partitions: readonly PartitionRecords[],
) => Promise<ProduceResult>;

type Response = produceV11.ProduceResponse;

interface ApiRange {
  readonly apiKey: number;
  readonly minVersion: number;
  readonly maxVersion: number;
}

/** Returns the newest version of the request that the brokers support. */
export function produceFor(apis: readonly ApiRange[]): Produce {
  const { minVersion = 0, maxVersion = 0 } = apis.find(({ apiKey }) => apiKey === PRODUCE) ?? {};
  const found = VERSIONS.find(({ api }) => api.version >= minVersion && api.version <= maxVersion);
  if (found === undefined)
    throw new Error(
      `the brokers support Produce ${minVersion} to ${maxVersion}, and Holdfast needs one of 7 to 11`,
    );
  const { version } = found.api;
  const isCompact = version >= COMPACT_FROM;
  const write = (topic: string, partitions: PartitionRecords[]): Writer => {
    const writePartition = (to: Writer, { partition, records }: PartitionRecords): void =>
      void to.appendInt32(partition).appendBytes(records, isCompact);
    const writeTopic = (to: Writer): void =>
      void to.appendString(topic, isCompact).appendArray(partitions, writePartition, isCompact, isCompact);
    const writer = Writer.create()
      .appendString(null, isCompact)
      .appendInt16(ALL_REPLICAS)
      .appendInt32(LIMITS.kafkaTimeoutMs)
      .appendArray([topic], writeTopic, isCompact, isCompact);
    return isCompact ? writer.appendTaggedFields() : writer;
  };
  type Arguments = [string, readonly PartitionRecords[]];
  const api = createAPI<Arguments, Response>(
    PRODUCE,
    version,
    write,
    found.parseResponse,
    isCompact,
    isCompact,
  );
  return (broker, topic, partitions) =>
    api.async(broker, topic, partitions).then(resultOf, (error: unknown) => {
      if (error instanceof ResponseError) return resultOf(error['response'] as Response, error);
      throw error;
    });
}

function resultOf({ responses, throttleTimeMs }: Response, error?: Error): ProduceResult {
  const partitions = responses.flatMap(({ partitionResponses }) => partitionResponses);
  const stored = partitions.filter(({ errorCode }) => errorCode === 0).map(({ index }) => index);
  return { stored, throttleMs: throttleTimeMs, error };
}
