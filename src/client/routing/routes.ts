/**
 * What one process has told the client in the event `routes` (docs/reference/protocol.md). The client shares no code
 * with the server, so a test compares `slotOf` with the server's result.
 */
import { NAME_CHARACTERS_MAX } from '../limits.ts';
import { ENCODER } from '../protocol/utf8.ts';

interface RoutesEvent {
  readonly process: string;
  readonly hashKey: readonly [number, number];
  readonly namespace: string;
  readonly places: readonly { readonly name: string; readonly slots: number }[];
  readonly owned: string;
}

export const SLOTS_PER_PLACE = 4_096;
const [AT, COLON, OPEN, CLOSE] = [0x40, 0x3a, 0x7b, 0x7d];

export class Routes {
  readonly process: string;
  readonly #key: RoutesEvent['hashKey'];
  readonly #places: RoutesEvent['places'];
  /** One bit per slot, and one character per byte. */
  readonly #owned: string;
  /** The namespace with its zero byte, followed by the name that is being hashed. */
  readonly #bytes: Uint8Array;
  readonly #nameAt: number;
  readonly #layout: string;

  constructor(json: string) {
    const { process, hashKey, namespace, places, owned } = JSON.parse(json) as RoutesEvent;
    this.process = process;
    this.#key = hashKey;
    this.#places = places;
    this.#owned = atob(owned);
    this.#layout = JSON.stringify([hashKey, namespace, places]);
    this.#bytes = new Uint8Array(3 * (namespace.length + 1 + NAME_CHARACTERS_MAX));
    this.#nameAt = this.#write(namespace && `${namespace}\0`, 0);
  }

  owns(slot: number): boolean {
    return (this.#owned.charCodeAt(slot >> 3) & (1 << (slot & 7))) !== 0;
  }

  /** Whether both give each name the same slot. */
  hashesLike(other: Routes): boolean {
    return this.#layout === other.#layout;
  }

  slotOf(name: string): number {
    return this.#slot(this.#write(name, this.#nameAt));
  }

  slotOfBytes(name: Uint8Array, at: number, length: number): number {
    for (let i = 0; i < length; i++) this.#bytes[this.#nameAt + i] = name[at + i];
    return this.#slot(this.#nameAt + length);
  }

  /** Returns the end of the text. */
  #write(text: string, at: number): number {
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code > 0x7f) return at + ENCODER.encodeInto(text, this.#bytes.subarray(at)).written;
      this.#bytes[at + i] = code;
    }
    return at + text.length;
  }

  #slot(nameEnd: number): number {
    const bytes = this.#bytes;
    const at = this.#nameAt;
    const place = bytes[at] === AT ? this.#placeOf(nameEnd) : 0;
    const tagAt = find(bytes, OPEN, at, nameEnd) + 1;
    const tagEnd = find(bytes, CLOSE, tagAt, nameEnd);
    const hasTag = tagAt < tagEnd && tagEnd < nameEnd;
    if (hasTag) bytes.copyWithin(at, tagAt, tagEnd);
    const hash = halfSipHash(bytes, hasTag ? at + tagEnd - tagAt : nameEnd, this.#key[0], this.#key[1]);
    return place * SLOTS_PER_PLACE + (hash >>> (Math.clz32(this.#places[place].slots) + 1));
  }

  #placeOf(nameEnd: number): number {
    const colon = find(this.#bytes, COLON, this.#nameAt, nameEnd);
    if (colon === nameEnd) return 0;
    let named = '';
    for (let at = this.#nameAt + 1; at < colon; at++) named += String.fromCharCode(this.#bytes[at]);
    const place = this.#places.findIndex(({ name }) => name === named);
    return Math.max(0, place);
  }
}

/** Returns a position of at least `end` if the byte is absent. */
function find(bytes: Uint8Array, byte: number, from: number, end: number): number {
  let at = from;
  while (at < end && bytes[at] !== byte) at++;
  return at;
}

/** HalfSipHash-1-3: one round per word, of which the last ends with the length, and three rounds without input. */
function halfSipHash(bytes: Uint8Array, length: number, k0: number, k1: number): number {
  let v0 = k0 | 0;
  let v1 = k1 | 0;
  let v2 = k0 ^ 0x6c796765;
  let v3 = k1 ^ 0x74656462;
  const last = length & ~3;
  for (let at = 0; at <= last + 3 * 4; at += 4) {
    let word = at === last ? length << 24 : 0;
    for (let i = 0; i < 4 && at + i < length; i++) word |= bytes[at + i] << (8 * i);
    v3 ^= word;
    v0 = (v0 + v1) | 0;
    v2 = (v2 + v3) | 0;
    v1 = rotate(v1, 5) ^ v0;
    v3 = rotate(v3, 8) ^ v2;
    v0 = (rotate(v0, 16) + v3) | 0;
    v2 = (v2 + v1) | 0;
    v3 = rotate(v3, 7) ^ v0;
    v1 = rotate(v1, 13) ^ v2;
    v2 = rotate(v2, 16) ^ (at === last ? 0xff : 0);
    v0 ^= word;
  }
  return v1 ^ v3;
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}
