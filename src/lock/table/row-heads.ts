/**
 * The fields of a row's head (row-layout.ts) by name, for code that has the row's position but no Slot.
 *
 * Every method takes `at`, the position of a row that exists, as its first argument; the checks in tests
 * rely on that. Position 0 means "no row" and reads as zeros.
 */
import { RowIndex } from './row-index.ts';
import { GRANTED_UNIT_MS, RowBits, RowField } from './row-layout.ts';

const { PROMISED, FREE, HASH, TTL, METADATA, LENGTHS, MORE, GRANTED } = RowField;
const { TOKEN_LENGTH, PRINCIPAL_LENGTH, HEAD_BYTES } = RowField;
const { KEY_LENGTH_MASK, OWNER_SHIFT } = RowBits;

/** A base class of Arena, because V8 calls its methods without the load that an imported function needs. */
export abstract class RowHeads extends RowIndex {
  abstract view: DataView;
  abstract u32: Uint32Array;
  abstract f64: Float64Array;

  fencingToken(at: number): number {
    return this.f64[at];
  }
  setFencingToken(at: number, fencingToken: number): void {
    this.f64[at] = fencingToken;
  }
  /** The row's own time, even if it is bound to a stub. */
  promisedUntil(at: number): number {
    return this.f64[at + PROMISED];
  }
  /** The row's own time, even if it is bound to a stub. */
  freeAt(at: number): number {
    return this.f64[at + FREE];
  }
  setFreeAt(at: number, freeAt: number): void {
    this.f64[at + FREE] = freeAt;
  }
  grantedAt(at: number): number {
    return this.u32[2 * at + GRANTED] * GRANTED_UNIT_MS;
  }
  /** `grantedAt` in units of GRANTED_UNIT_MS. */
  grantedUnits(at: number): number {
    return this.u32[2 * at + GRANTED];
  }
  /** The hash is signed, because V8 allocates an object for each number above 2^31 that is passed on. */
  hash(at: number): number {
    return this.u32[2 * at + HASH] | 0;
  }
  ttlMs(at: number): number {
    return this.u32[2 * at + TTL];
  }
  setTtlMs(at: number, ttlMs: number): void {
    this.u32[2 * at + TTL] = ttlMs;
  }
  flags(at: number): number {
    return this.u32[2 * at + MORE] >>> 16;
  }

  /** The offset of the key in `view`. Token, owner and principal follow it without gaps. */
  keyAt(at: number): number {
    return 8 * at + HEAD_BYTES;
  }
  keyLength(at: number): number {
    return this.u32[2 * at + LENGTHS] & KEY_LENGTH_MASK;
  }
  tokenLength(at: number): number {
    return this.view.getUint8(8 * at + TOKEN_LENGTH);
  }
  ownerLength(at: number): number {
    return this.u32[2 * at + LENGTHS] >>> OWNER_SHIFT;
  }
  principalLength(at: number): number {
    return this.view.getUint8(8 * at + PRINCIPAL_LENGTH);
  }
  /** The offset of the metadata in `view`. Call only if the row has metadata. */
  metadataAt(at: number): number {
    return 8 * this.u32[2 * at + METADATA];
  }
  metadataLength(at: number): number {
    return this.u32[2 * at + MORE] & 0xffff;
  }
}
