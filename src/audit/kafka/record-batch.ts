/**
 * Messages in the form in which Kafka stores them, a record batch of version 2. Kafka's client library would make
 * them too, but takes several times as long, because it makes objects for every number.
 *
 *   batch  := offset:i64 length:i32 epoch:i32 magic:i8 crc:u32 attributes:i16 last:i32 time:i64 time:i64
 *             producer:i64 producerEpoch:i16 sequence:i32 count:i32 compressed(record*)      crc: of all behind it
 *   record := length:varint attributes:i8 time:varint place:varint keyLength:varint key valueLength:varint value
 *             headers:varint                                                                 varints have a sign
 */
import { Buffer } from 'node:buffer';
import { compressionsAlgorithms, crc32c } from '@platformatic/kafka';
import { DEFAULT_COMPRESSION, type KafkaCompression } from '../../platform/config/kafka.ts';
import type { ChainedEvent } from '../chain.ts';

const HEAD_BYTES = 61;
const LENGTH_AT = 8;
const MAGIC_AT = 16;
const CRC_AT = 17;
const ATTRIBUTES_AT = 21;
const VERSION = 2;
const VARINT_BYTES_MAX = 5;
/** Attributes, time and headers of a record. */
const FIXED_BYTES = 3;
const SLASH = 0x2f;

/** Whoever writes to a partition numbers the messages, so that the broker notices repeats and what is missing. */
export interface BatchOrigin {
  readonly producerId: bigint;
  readonly producerEpoch: number;
  /** Of the first message. */
  readonly sequence: number;
}

export class RecordBatch {
  count = 0;
  private bytes: Buffer;
  private at = 0;

  /** @param size about how many bytes will be added; more are possible */
  constructor(size: number) {
    this.bytes = Buffer.allocUnsafe(size);
  }

  /** The message of an event. Its key is the lock, or the slot if there is none. */
  add({ slot, bytes, from, to, entry, keyAt, keyLength }: ChainedEvent): void {
    const other = keyLength === 0 ? `slot ${slot}` : '';
    const keyBytes = keyLength + other.length;
    const valueBytes = to - from;
    const lengths = varintBytes(this.count) + varintBytes(keyBytes) + varintBytes(valueBytes);
    this.ensureCapacity(VARINT_BYTES_MAX + FIXED_BYTES + lengths + keyBytes + valueBytes);
    this.varint(FIXED_BYTES + lengths + keyBytes + valueBytes);
    this.bytes[this.at++] = 0;
    this.bytes[this.at++] = 0;
    this.varint(this.count++);
    this.varint(keyBytes);
    if (other !== '') this.at += this.bytes.write(other, this.at);
    // NUL is between namespace and name.
    for (let i = 0; i < keyLength; i++) this.bytes[this.at++] = entry[keyAt + i] || SLASH;
    this.varint(valueBytes);
    this.at += bytes.copy(this.bytes, this.at, from, to);
    this.bytes[this.at++] = 0;
  }

  /** @param wallMs time of all messages */
  end(
    wallMs: number,
    { producerId, producerEpoch, sequence }: BatchOrigin,
    compression: KafkaCompression = DEFAULT_COMPRESSION,
  ): Buffer {
    const { bitmask, compressSync } = compressionsAlgorithms[compression];
    const records = compressSync(this.bytes.subarray(0, this.at));
    const batch = Buffer.alloc(HEAD_BYTES + records.length);
    batch.writeInt32BE(batch.length - LENGTH_AT - 4, LENGTH_AT);
    batch[MAGIC_AT] = VERSION;
    let at = batch.writeInt16BE(bitmask, ATTRIBUTES_AT);
    at = batch.writeInt32BE(this.count - 1, at);
    at = batch.writeBigInt64BE(BigInt(wallMs), at);
    at = batch.writeBigInt64BE(BigInt(wallMs), at);
    at = batch.writeBigInt64BE(producerId, at);
    at = batch.writeInt16BE(producerEpoch, at);
    at = batch.writeInt32BE(sequence, at);
    at = batch.writeInt32BE(this.count, at);
    batch.set(records, at);
    batch.writeUInt32BE(crc32c(batch.subarray(ATTRIBUTES_AT)), CRC_AT);
    return batch;
  }

  /** Writes a positive integer of 31 bits, doubled: the last bit is the sign. */
  private varint(value: number): void {
    let rest = value * 2;
    for (; rest > 0x7f; rest >>>= 7) this.bytes[this.at++] = rest | 0x80;
    this.bytes[this.at++] = rest;
  }

  private ensureCapacity(needed: number): void {
    if (this.at + needed <= this.bytes.length) return;
    const larger = Buffer.allocUnsafe(Math.max(this.at + needed, 2 * this.bytes.length));
    this.bytes.copy(larger, 0, 0, this.at);
    this.bytes = larger;
  }
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value * 2; rest > 0x7f; rest >>>= 7) bytes++;
  return bytes;
}
