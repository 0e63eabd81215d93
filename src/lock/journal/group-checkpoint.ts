/**
 * The checkpoints of several small slots in one value (docs/internals/journal.md):
 *
 *   group := version:u8 seq:varint (slot:varint length:varint chunk)* crc32:u32
 */
import { crc32 } from 'node:zlib';
import type { Moment } from './claim-ages.ts';
import type { Slot } from '../slot.ts';
import { CHUNK_BYTES_MIN, encodeCheckpoint } from './checkpoint.ts';
import { CRC_BYTES, verifiedReader } from './checkpoint-reader.ts';
import { ByteWriter } from './codec.ts';
import { SLOT_MAX } from './effects.ts';

const VERSION = 1;
const SLOT_HEAD_BYTES_MAX = 3 + 4;

/** A slot belongs to the group `slot % GROUPS`. This is part of the format. */
export const GROUPS = 64;

export interface GroupCheckpoint {
  /** The journal entry after which the slots had this state. */
  readonly seq: number;
  /** By slot: the only chunk of its checkpoint. */
  readonly chunks: ReadonlyMap<number, Uint8Array>;
}

let writer = new ByteWriter(new Uint8Array(0), 0);

/** Returns bytes that are valid until the next call, or undefined if `bytesMax` is too small. */
export function encodeGroup(
  seq: number,
  slots: Iterable<Slot>,
  bytesMax: number,
  moment?: Moment,
): Uint8Array | undefined {
  if (bytesMax < CHUNK_BYTES_MIN) return undefined;
  if (writer.bytes.length < bytesMax) writer = new ByteWriter(new Uint8Array(bytesMax), 0);
  writer.at = 0;
  writer.u8(VERSION);
  writer.varint(seq);
  for (const slot of slots) {
    const chunks = encodeCheckpoint(slot, bytesMax, undefined, moment, (chunk) => chunk);
    const { length } = chunks[0];
    if (chunks.length > 1 || writer.at + SLOT_HEAD_BYTES_MAX + length + CRC_BYTES > bytesMax)
      return undefined;
    writer.varint(slot.number);
    writer.varint(length);
    writer.bytes.set(chunks[0], writer.at);
    writer.at += length;
  }
  writer.u32(crc32(writer.bytes.subarray(0, writer.at)));
  return writer.bytes.subarray(0, writer.at);
}

/** The chunks are views of `bytes`. @throws JournalError */
export function decodeGroup(bytes: Uint8Array): GroupCheckpoint {
  const reader = verifiedReader(bytes, 'group checkpoint', VERSION);
  const seq = reader.varint('seq', 1, Number.MAX_SAFE_INTEGER);
  const chunks = new Map<number, Uint8Array>();
  while (!reader.done) {
    const slot = reader.varint('slot', 0, SLOT_MAX);
    const at = reader.skip(reader.varint('length', 1, bytes.length));
    chunks.set(slot, bytes.subarray(at, reader.at));
  }
  return { seq, chunks };
}
