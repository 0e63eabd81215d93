/** Remembers what recurring byte ranges, such as addresses and principals, were decoded to. */
import { Buffer } from 'node:buffer';
import { equalWords } from '../platform/byte-ranges.ts';

/** Addresses, principals and session hashes that the audit thread keeps decoded, of each kind. */
const AUDIT_DECODED_MAX = 8_192;

interface Decoded<T> {
  readonly view: DataView;
  readonly length: number;
  readonly value: T;
}

const FNV_PRIME = 0x0100_0193;

/** A hit allocates nothing. A range replaces an earlier one that hashes to the same cell. */
export class DecodeCache<T> {
  private readonly decode: (bytes: Buffer) => T;
  private readonly cells = Array.from<Decoded<T> | undefined>({ length: AUDIT_DECODED_MAX });

  constructor(decode: (bytes: Buffer) => T) {
    this.decode = decode;
  }

  get(view: DataView, at: number, length: number): T {
    let hash = length;
    for (let i = 0; i < length; i++) hash = Math.imul(hash ^ view.getUint8(at + i), FNV_PRIME);
    const cell = (hash >>> 1) % AUDIT_DECODED_MAX;
    const known = this.cells[cell];
    if (known?.length === length && equalWords(known.view, 0, view, at, length)) return known.value;
    const bytes = Buffer.from(new Uint8Array(view.buffer, view.byteOffset + at, length));
    const value = this.decode(bytes);
    this.cells[cell] = { view: new DataView(bytes.buffer, bytes.byteOffset, length), length, value };
    return value;
  }
}
