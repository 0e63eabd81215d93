/**
 * Writes Kafka's record batches (format 2) from the bytes of audit events. The library's encoder creates a dozen
 * objects for each record, which costs more than making the event.
 */
import { Buffer } from 'node:buffer';
import { compressionsAlgorithms, crc32c } from '@platformatic/kafka';
import { copyWords, viewOf } from '../../platform/byte-ranges.ts';
import type { KafkaSettings } from '../../platform/config/kafka.ts';
import type { EventBatch } from './event-batch.ts';

/** The offsets of the header's fields. The checksum covers everything after itself. */
const AT = {
  length: 8,
  leaderEpoch: 12,
  format: 16,
  checksum: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  firstTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  firstSequence: 53,
  count: 57,
  records: 61,
} as const;
/** Four varints, the attributes, the timestamp's delta and the number of headers. */
const RECORD_OVERHEAD_BYTES = 4 * 5 + 3;

export interface BatchHeader {
  readonly compression: NonNullable<KafkaSettings['compression']>;
  readonly producerId: bigint;
  readonly producerEpoch: number;
  readonly firstSequence: number;
  readonly wallMs: number;
}

let records = Buffer.alloc(0);

/** @param indexes the messages of `batch` that the record batch gets, in their order */
export function encodeRecordBatch(
  batch: EventBatch,
  indexes: readonly number[],
  header: BatchHeader,
): Buffer {
  const { compressSync, bitmask } = compressionsAlgorithms[header.compression];
  const body = compressSync(writeRecords(batch, indexes));
  const out = Buffer.allocUnsafe(AT.records + body.length).fill(0, 0, AT.records);
  out.writeInt32BE(out.length - AT.leaderEpoch, AT.length);
  out.writeInt32BE(-1, AT.leaderEpoch);
  out.writeInt8(2, AT.format);
  out.writeInt16BE(bitmask, AT.attributes);
  out.writeInt32BE(indexes.length - 1, AT.lastOffsetDelta);
  out.writeBigInt64BE(BigInt(header.wallMs), AT.firstTimestamp);
  out.writeBigInt64BE(BigInt(header.wallMs), AT.maxTimestamp);
  out.writeBigInt64BE(header.producerId, AT.producerId);
  out.writeInt16BE(header.producerEpoch, AT.producerEpoch);
  out.writeInt32BE(header.firstSequence, AT.firstSequence);
  out.writeInt32BE(indexes.length, AT.count);
  out.set(body, AT.records);
  out.writeUInt32BE(crc32c(out.subarray(AT.attributes)), AT.checksum);
  return out;
}

/** The result is valid until the next call. */
function writeRecords({ bytes, offsets }: EventBatch, indexes: readonly number[]): Buffer {
  let size = 0;
  for (const index of indexes) size += offsets[2 * index + 2] - offsets[2 * index] + RECORD_OVERHEAD_BYTES;
  if (records.length < size) records = Buffer.allocUnsafeSlow(2 * size);
  const [from, to] = [viewOf(bytes), viewOf(records)];
  let at = 0;
  for (let delta = 0; delta < indexes.length; delta++) {
    const keyAt = offsets[2 * indexes[delta]];
    const valueAt = offsets[2 * indexes[delta] + 1];
    const keyLength = valueAt - keyAt;
    const valueLength = offsets[2 * indexes[delta] + 2] - valueAt;
    const varints = varintBytes(delta) + varintBytes(keyLength) + varintBytes(valueLength);
    at = writeVarint(to, at, 3 + varints + keyLength + valueLength);
    to.setUint16(at, 0);
    at = writeVarint(to, at + 2, delta);
    at = copyWords(from, keyAt, keyLength, to, writeVarint(to, at, keyLength));
    at = copyWords(from, valueAt, valueLength, to, writeVarint(to, at, valueLength));
    to.setUint8(at++, 0);
  }
  return records.subarray(0, at);
}

/** Kafka's varints are zigzag-encoded, which doubles a number that is not negative. */
function writeVarint(to: DataView, start: number, value: number): number {
  let at = start;
  let rest = value << 1;
  for (; rest >= 0x80; rest >>>= 7) to.setUint8(at++, (rest & 0x7f) | 0x80);
  to.setUint8(at, rest);
  return at + 1;
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value << 1; rest >= 0x80; rest >>>= 7) bytes++;
  return bytes;
}
