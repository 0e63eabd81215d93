/** Kafka's Produce request for record batches that are already encoded. The library parses the response. */
import type { Buffer } from 'node:buffer';
import {
  type Connection,
  createAPI,
  produceV7,
  produceV8,
  produceV9,
  produceV10,
  produceV11,
  Writer,
} from '@platformatic/kafka';
import { LIMITS } from '../../platform/limits.ts';

const PRODUCE = 0;
const ALL_REPLICAS = -1;
/** From this version on, lengths are varints and structures end with tagged fields. */
const COMPACT_FROM = 9;
/** Newest first. */
const VERSIONS = [produceV11, produceV10, produceV9, produceV8, produceV7];

export interface PartitionRecords {
  readonly partition: number;
  readonly records: Buffer;
}

/** Resolves when all in-sync replicas have the records. The broker must lead all of the partitions. */
export type Produce = (
  broker: Connection,
  topic: string,
  partitions: readonly PartitionRecords[],
) => Promise<unknown>;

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
  return createAPI<Arguments, unknown>(PRODUCE, version, write, found.parseResponse, isCompact, isCompact)
    .async;
}
