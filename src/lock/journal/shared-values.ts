/**
 * The values that an entry stores once for all effects that follow, until it stores another of the same kind.
 *
 *   time   := 0xf0 ms:u48                    when the effects were committed
 *   base   := 0xe0 number:varint             is added to their numbers
 *   common := head:u8 ttlMs:varint [ownerLength:varint] [principalLength:varint] owner principal
 *                                            these fields of their claims
 *
 * Their heads have the kind 0, which no effect has. Only compact entries have a base and common fields.
 */
import { copyWords, equalWords } from '../../platform/byte-ranges.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type ByteReader, type ByteWriter, putVarint } from './codec.ts';
import { type CommonFields, readPrincipalLength, readTtl } from './records.ts';

export const TIME_HEAD = 0xf0;
export const BASE_HEAD = 0xe0;
const COMMON_HEAD = 0x10;
const HAS_OWNER = 0x20;
const HAS_PRINCIPAL = 0x40;

export const TIME_BYTES = 1 + 6;
export const BASE_BYTES_MAX = 1 + 8;
export const COMMON_BYTES_MAX = 1 + 5 + 2 + 1 + LIMITS.ownerBytesMax + LIMITS.principalBytesMax;

/** Returns the end of what it has written, like `putBase`. */
export function putTime(view: DataView, at: number, timeMs: number): number {
  view.setUint8(at, TIME_HEAD);
  view.setUint32(at + 1, timeMs, true);
  view.setUint16(at + 5, timeMs / 2 ** 32, true);
  return at + TIME_BYTES;
}

export function putBase(view: DataView, at: number, base: number): number {
  view.setUint8(at, BASE_HEAD);
  return putVarint(view, at + 1, base);
}

/** The common fields that apply at some position of an entry, as offsets into its bytes. */
export class Common implements CommonFields {
  /** Where they are stored. An entry begins with its version, so `at` is 0 only while there are none. */
  at = 0;
  ttlMs = 0;
  /** The principal follows the owner. */
  ownerAt = 0;
  ownerLength = 0;
  principalLength = 0;

  read(reader: ByteReader): void {
    this.at = reader.at;
    const head = reader.u8();
    if ((head & ~(HAS_OWNER | HAS_PRINCIPAL)) !== COMMON_HEAD) reader.fail(`unknown head ${head}`, this.at);
    this.ttlMs = readTtl(reader);
    this.ownerLength = head & HAS_OWNER ? reader.varint('ownerLength', 1, LIMITS.ownerBytesMax) : 0;
    this.principalLength = head & HAS_PRINCIPAL ? readPrincipalLength(reader) : 0;
    this.ownerAt = reader.skip(this.ownerLength + this.principalLength);
  }

  /** Appends these fields, unless they apply already. The owner and then the principal are at `fromAt` in `from`. */
  write(
    writer: ByteWriter,
    ttlMs: number,
    from: DataView,
    fromAt: number,
    ownerLength: number,
    principalLength: number,
  ): void {
    const length = ownerLength + principalLength;
    const isSame =
      this.at !== 0 &&
      ttlMs === this.ttlMs &&
      ownerLength === this.ownerLength &&
      principalLength === this.principalLength &&
      (length === 0 || equalWords(from, fromAt, writer.view, this.ownerAt, length));
    if (isSame) return;
    this.at = writer.at;
    writer.u8(COMMON_HEAD | (ownerLength > 0 ? HAS_OWNER : 0) | (principalLength > 0 ? HAS_PRINCIPAL : 0));
    writer.varint(ttlMs);
    if (ownerLength > 0) writer.varint(ownerLength);
    if (principalLength > 0) writer.varint(principalLength);
    this.ttlMs = ttlMs;
    this.ownerAt = writer.at;
    this.ownerLength = ownerLength;
    this.principalLength = principalLength;
    writer.at = copyWords(from, fromAt, length, writer.view, writer.at);
  }
}
