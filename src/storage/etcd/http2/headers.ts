/**
 * Encodes and decodes headers with HPACK (RFC 7541), without its dynamic table. The client adds nothing
 * to the peer's table, and allows the peer no table (SETTINGS_HEADER_TABLE_SIZE 0). So no header block
 * depends on an earlier one.
 *
 *   block  := (1 index:7 | 01 entry:6 | 001 size:5 | 000n entry:4)*
 *   entry  := index string | 0 string string        string := huffman:1 length:7 bytes
 */
import { ProtocolError } from './frames.ts';
import { decodeHuffman } from './huffman.ts';

/** Names with their values, which may be empty. The first one has the index 1. */
const STATIC_TABLE: readonly (readonly [name: string, value: string])[] = [
  [':authority', ''],
  [':method', 'GET'],
  [':method', 'POST'],
  [':path', '/'],
  [':path', '/index.html'],
  [':scheme', 'http'],
  [':scheme', 'https'],
  ...['200', '204', '206', '304', '400', '404', '500'].map((code) => [':status', code] as const),
  ['accept-charset', ''],
  ['accept-encoding', 'gzip, deflate'],
  ...(
    'accept-language accept-ranges accept access-control-allow-origin age allow authorization ' +
    'cache-control content-disposition content-encoding content-language content-length ' +
    'content-location content-range content-type cookie date etag expect expires from host if-match ' +
    'if-modified-since if-none-match if-range if-unmodified-since last-modified link location ' +
    'max-forwards proxy-authenticate proxy-authorization range referer refresh retry-after server ' +
    'set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate'
  )
    .split(' ')
    .map((name) => [name, ''] as const),
];

/**
 * Starts every block with a table size update. If the peer has reduced its table size, the next block
 * must acknowledge that, and a size of 0 is always valid.
 */
const TABLE_SIZE_0 = 0x20;

/** Encodes the start of a header block. The headers are marked as never indexed. */
export function encodeHeaders(headers: Readonly<Record<string, string>>): Uint8Array {
  const bytes = [TABLE_SIZE_0];
  for (const [name, value] of Object.entries(headers)) pushHeader(bytes, name, value);
  return Uint8Array.from(bytes);
}

/** Encodes one more header of a block. */
export function encodeHeader(name: string, value: string): Uint8Array {
  const bytes: number[] = [];
  pushHeader(bytes, name, value);
  return Uint8Array.from(bytes);
}

function pushHeader(bytes: number[], name: string, value: string): void {
  const index = STATIC_TABLE.findIndex((entry) => entry[0] === name && entry[1] === value);
  if (index >= 0 && value !== '') {
    bytes.push(0x80 | (index + 1));
    return;
  }
  bytes.push(0x10);
  for (const text of [name, value]) {
    pushLength(bytes, text.length);
    for (let i = 0; i < text.length; i++) bytes.push(text.charCodeAt(i));
  }
}

function pushLength(bytes: number[], length: number): void {
  if (length < 127) {
    bytes.push(length);
    return;
  }
  bytes.push(127);
  let rest = length - 127;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 128);
  bytes.push(rest);
}

/**
 * Decodes a complete header block. If a name occurs more than once, the last value wins.
 *
 * @throws ProtocolError
 */
export function decodeHeaders(bytes: Uint8Array, at = 0, end = bytes.length): Map<string, string> {
  const headers = new Map<string, string>();
  const reader = new BlockReader(bytes, at, end);
  while (reader.at < end) {
    const first = bytes[reader.at];
    if (first >= 128) {
      const [name, value] = tableEntry(reader.integer(7));
      headers.set(name, value);
    } else if (first >= 32 && first < 64) {
      if (reader.integer(5) !== 0) throw new ProtocolError('headers with a table that it was not allowed');
    } else {
      const index = reader.integer(first >= 64 ? 6 : 4);
      const name = index === 0 ? reader.string() : tableEntry(index)[0];
      headers.set(name, reader.string());
    }
  }
  return headers;
}

function tableEntry(index: number): readonly [name: string, value: string] {
  if (index < 1 || index > STATIC_TABLE.length) throw new ProtocolError(`a header of unknown index ${index}`);
  return STATIC_TABLE[index - 1];
}

/** Reads integers and strings, neither of them past the end of the block. */
class BlockReader {
  at: number;
  private readonly bytes: Uint8Array;
  private readonly end: number;

  constructor(bytes: Uint8Array, at: number, end: number) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  /** Reads an integer that begins in the last `bits` of a byte. */
  integer(bits: number): number {
    const most = (1 << bits) - 1;
    let value = this.byte() & most;
    if (value < most) return value;
    for (let factor = 1; factor <= 128 ** 3; factor *= 128) {
      const byte = this.byte();
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    throw new ProtocolError('headers with a number of more than 5 bytes');
  }

  string(): string {
    const isHuffman = this.bytes[this.at] >= 128;
    const length = this.integer(7);
    const { at } = this;
    if (length > this.end - at) throw new ProtocolError('truncated headers');
    this.at = at + length;
    if (isHuffman) return decodeHuffman(this.bytes, at, this.at);
    let text = '';
    for (let i = at; i < this.at; i++) text += String.fromCharCode(this.bytes[i]);
    return text;
  }

  private byte(): number {
    if (this.at >= this.end) throw new ProtocolError('truncated headers');
    return this.bytes[this.at++];
  }
}
