/**
 * Compresses the lines of one slot as they arrive, into a DEFLATE block with fixed codes (RFC 1951, 3.2.6) that
 * zlib inflates. Compressing with zlib would need a stream for each of thousands of slots, or all lines kept
 * until the group is written.
 *
 * It searches for nothing. A line comes divided into fields, and each field is compared with its last
 * occurrence in this slot: their common prefix becomes a match, and the rest becomes literals.
 *
 *   memory := cell* output          one cell per field
 *   cell   := position:i32 length:i32 bytes      where the last occurrence is in the text, and its first bytes
 */
import { Buffer } from 'node:buffer';
import { type CurrentEvent, Field } from '../event-writer.ts';

/**
 * Compression dictionary of common strings, which makes short values several times smaller. It is part of the
 * stored format and must never change.
 */
export const DICTIONARY = Buffer.from(
  '"why":"before","from":1"why":"cancelled""why":"timeout""why":"ended""why":"expired""why":"waited""why":"session"' +
    '"mode":"shared""mode":"semaphore","limit":"by":"session":""address":"127.0.0.1"' +
    '"event":"gap""event":"moved""event":"session_ended""event":"session_opened""event":"withdrawn""event":"queued"' +
    '"event":"forced""event":"renewed""event":"expired""event":"granted","ttlMs":30000,"principal":","owner":"' +
    '\n{"version":1,"id":"","time":"2026-12-18T12:00:00.000Z","event":"released","slot":1,"number":1,"place":0,' +
    '"lock":"","fencingToken":1,"heldMs":0,"previous":""}',
);

/** For each field: how many of its bytes are compared, and the string of the dictionary that it starts from. */
const FIELDS: Readonly<Record<Field, readonly [bytes: number, first: string]>> = {
  [Field.time]: [32, '"time":"2026-12-18T12:00:00.000'],
  [Field.kind]: [56, 'Z","event":"'],
  [Field.kindOfEnd]: [56, 'Z","event":"released","slot":'],
  [Field.fencingToken]: [32, '","fencingToken":'],
  [Field.ttl]: [16, ',"ttlMs":30000'],
  [Field.held]: [16, ',"heldMs":0'],
  [Field.address]: [56, ''],
  [Field.lock]: [248, ',"place":0,"lock":"'],
  [Field.principal]: [80, ',"principal":"'],
  [Field.owner]: [120, ',"owner":"'],
  [Field.mode]: [48, ''],
  [Field.session]: [32, ''],
  [Field.why]: [32, ''],
};

const CELL_HEAD_BYTES = 8;
const CELLS = Object.values(FIELDS).map(([bytes, first]) => {
  const cell = Buffer.alloc(CELL_HEAD_BYTES + bytes);
  // The dictionary precedes the text.
  cell.writeInt32LE(DICTIONARY.indexOf(first) - DICTIONARY.length, 0);
  cell.writeInt32LE(cell.write(first, CELL_HEAD_BYTES), 4);
  return cell;
});
const FIRST_CELLS = Buffer.concat(CELLS);
/** By field. The last item is the end of the cells. */
const CELL_AT = Int32Array.from(
  { length: CELLS.length + 1 },
  (_, i) => Buffer.concat(CELLS.slice(0, i)).length,
);
const FIRST_BYTES = 4_096;

const MATCH_MIN = 3;
const DISTANCE_MAX = 32_768;
const END_OF_BLOCK = 256;
const NEWLINE = 0x0a;

/** Packs bits, first bit lowest, and their count into one integer. */
function packed(bits: number, count: number): number {
  return (bits << 5) | count;
}

/** A Huffman code, which is stored with its highest bit first. */
function huffman(code: number, count: number): number {
  let bits = 0;
  for (let i = 0; i < count; i++) bits = (bits << 1) | ((code >> i) & 1);
  return packed(bits, count);
}

/** Appends the lowest `count` bits of `value` to a code. */
function withExtra(code: number, value: number, count: number): number {
  return code + packed((value & ((1 << count) - 1)) << (code & 31), count);
}

/** The header of a final block with fixed codes. */
const HEADER = packed(0b011, 3);
const SYMBOLS = Int32Array.from({ length: 288 }, (_, symbol) => {
  if (symbol < 144) return huffman(0x30 + symbol, 8);
  if (symbol < 256) return huffman(0x190 + symbol - 144, 9);
  return symbol < 280 ? huffman(symbol - 256, 7) : huffman(0xc0 + symbol - 280, 8);
});
/** By length − MATCH_MIN. */
const LENGTHS = Int32Array.from({ length: 255 }, (_, value) => {
  const extra = Math.max(0, 29 - Math.clz32(value));
  return withExtra(SYMBOLS[257 + 4 * extra + (value >> extra)], value, extra);
});
/** By distance − 1. */
const DISTANCES = Int32Array.from({ length: DISTANCE_MAX }, (_, value) => {
  const extra = Math.max(0, 30 - Math.clz32(value));
  return withExtra(huffman(2 * extra + (value >> extra), 5), value, extra);
});

export type Line = Pick<CurrentEvent, 'view' | 'fieldCount' | 'fields' | 'fieldStarts'>;

export class Deflater {
  /** The bytes of memory that are in use, and those that are allocated. */
  used = 0;
  capacity = FIRST_BYTES;
  private memory = new DataView(new ArrayBuffer(FIRST_BYTES));
  /** The length of the uncompressed text. */
  private position = 0;
  /** The incomplete last byte of the output. */
  private bits = 0;
  private bitCount = 0;

  /** Starts a new block. @param firstLine short, and ASCII */
  begin(firstLine: string): void {
    new Uint8Array(this.memory.buffer).set(FIRST_CELLS);
    this.used = FIRST_CELLS.length;
    this.position = firstLine.length;
    this.bits = 0;
    this.bitCount = 0;
    this.put(HEADER);
    for (let i = 0; i < firstLine.length; i++) this.put(SYMBOLS[firstLine.charCodeAt(i)]);
  }

  /** Adds a newline and the line. */
  add({ view, fieldCount, fields, fieldStarts }: Line): void {
    // No byte takes more than 9 bits. The margin is for the newline, the end of the block and `put`.
    const needed = this.used + 2 * (fieldStarts[fieldCount] - fieldStarts[0]) + 16;
    if (needed > this.capacity) this.grow(2 * needed);
    this.put(SYMBOLS[NEWLINE]);
    this.position++;
    for (let i = 0; i < fieldCount; i++)
      this.addField(fields[i], view, fieldStarts[i], fieldStarts[i + 1] - fieldStarts[i]);
  }

  /** Ends the block, and returns a copy of it. */
  end(): Buffer {
    this.put(SYMBOLS[END_OF_BLOCK]);
    const length = this.used - FIRST_CELLS.length + Math.sign(this.bitCount);
    return Buffer.from(new Uint8Array(this.memory.buffer, FIRST_CELLS.length, length));
  }

  private addField(field: number, view: DataView, at: number, length: number): void {
    const { memory, position } = this;
    const cell = CELL_AT[field];
    const lastAt = cell + CELL_HEAD_BYTES;
    const kept = Math.min(length, CELL_AT[field + 1] - lastAt);
    const distance = position - memory.getInt32(cell, true);
    const comparable = distance > DISTANCE_MAX ? 0 : Math.min(length, memory.getInt32(cell + 4, true));
    let same = 0;
    while (same + 4 <= comparable && view.getInt32(at + same, true) === memory.getInt32(lastAt + same, true))
      same += 4;
    while (same < comparable && view.getUint8(at + same) === memory.getUint8(lastAt + same)) same++;
    if (same < MATCH_MIN) same = 0;
    else {
      this.put(LENGTHS[same - MATCH_MIN]);
      this.put(DISTANCES[distance - 1]);
    }
    for (let i = same; i < length; i++) {
      const byte = view.getUint8(at + i);
      this.put(SYMBOLS[byte]);
      if (i < kept) memory.setUint8(lastAt + i, byte);
    }
    memory.setInt32(cell, position, true);
    memory.setInt32(cell + 4, kept, true);
    this.position = position + length;
  }

  /** Always stores four bytes, of which the next call overwrites those that are not complete. */
  private put(code: number): void {
    const bits = this.bits | ((code >> 5) << this.bitCount);
    const count = this.bitCount + (code & 31);
    this.memory.setInt32(this.used, bits, true);
    this.used += count >> 3;
    this.bits = bits >> (count & ~7);
    this.bitCount = count & 7;
  }

  private grow(capacity: number): void {
    const larger = new Uint8Array(capacity);
    larger.set(new Uint8Array(this.memory.buffer));
    this.memory = new DataView(larger.buffer);
    this.capacity = capacity;
  }
}
