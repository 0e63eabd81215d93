/**
 * A client for Holdfast's JSON WebSocket. Frames are prepared, and only the checked fields of a response are
 * parsed, because `JSON.parse` would make the client the bottleneck.
 *
 *   [{"id":1000000,"op":"acquire","name":"…","ttlMs":30000,"lockToken":"xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx"},…]
 *   [{"id":1000000,"status":201,"name":"…","lockToken":"…","fencingToken":7,…},…]
 */
import { randomUUID } from 'node:crypto';
import { maskedHeaderBytes, TEXT, writeMaskedHeader } from '../../../../src/protocol/masked-header.ts';
import { NAME_BYTES, type LockClient, type Shape } from '../../alternative.ts';
import { SocketClient, TTL_MS, type Codec, type OnResponse } from './socket.ts';

/** All ids have seven digits, so that all requests have the same length. */
const FIRST_ID = 1_000_000;
const ID_AT = '{"id":'.length;
const STATUS_AT = '{"id":1000000,"status":'.length;
const FENCE_AT = STATUS_AT + '201,"name":"","lockToken":"","fencingToken":'.length + NAME_BYTES + 36;
const GRANT_BYTES_MIN = FENCE_AT + '1,"mode":"exclusive","ttlMs":30000,"expiresInMs":1,"waitedMs":0'.length;
/** The number of trailing digits of a token that hold a claim counter. The other digits are random. */
const COUNTED = 8;
const AFTER_TOKEN = '"}'.length;
const BETWEEN = ','.length;
const ZERO = 0x30;
const BRACKET = 0x5b;
const BRACE = 0x7d;

class JsonFrames implements Codec {
  readonly subprotocol = 'holdfast.v1.json';
  private readonly acquires: Buffer[] = [];
  private readonly releases: Buffer[] = [];
  private readonly locks: number;
  /** All requests of one kind have the same length. */
  private acquireBytes = 0;
  private releaseBytes = 0;
  private claims = 0;

  constructor({ blocks, locksPerBlock, nameOf }: Shape) {
    this.locks = locksPerBlock;
    for (let block = 0; block < blocks; block++) {
      const acquires: string[] = [];
      const releases: string[] = [];
      for (let i = 0; i < locksPerBlock; i++) {
        const index = block * locksPerBlock + i;
        const id = FIRST_ID + index;
        const name = nameOf(index);
        const lockToken = randomUUID();
        acquires.push(JSON.stringify({ id, op: 'acquire', name, ttlMs: TTL_MS, lockToken }));
        releases.push(JSON.stringify({ id, op: 'release', name, lockToken }));
      }
      this.acquireBytes = acquires[0].length;
      this.releaseBytes = releases[0].length;
      this.acquires.push(frameOf(acquires));
      this.releases.push(frameOf(releases));
    }
  }

  acquire(block: number): Buffer {
    const claim = Buffer.from((++this.claims).toString(16).padStart(COUNTED, '0'));
    count(this.acquires[block], this.locks, this.acquireBytes, claim);
    count(this.releases[block], this.locks, this.releaseBytes, claim);
    return this.acquires[block];
  }

  release(block: number): Buffer {
    return this.releases[block];
  }

  read(view: DataView, from: number, end: number, onResponse: OnResponse): void {
    const bytes = Buffer.from(view.buffer, view.byteOffset, end);
    let at = bytes[from] === BRACKET ? from + 1 : from;
    while (at < end) {
      const id = numberAt(bytes, at + ID_AT) - FIRST_ID;
      const status = numberAt(bytes, at + STATUS_AT);
      const to =
        status < 400
          ? braceAfter(bytes, at + (status === 201 ? GRANT_BYTES_MIN : STATUS_AT))
          : errorEnd(bytes, at);
      const code = status < 400 ? '' : bytes.toString('latin1', at, to);
      onResponse(id, status, status === 201 ? numberAt(bytes, at + FENCE_AT) : 0, code);
      at = to + BETWEEN;
    }
  }
}

/** A request that is alone in its frame is sent without an array, as most programs do. */
function frameOf(requests: readonly string[]): Buffer {
  const text = requests.length === 1 ? requests[0] : `[${requests.join(',')}]`;
  const headerBytes = maskedHeaderBytes(text.length);
  const frame = Buffer.alloc(headerBytes + text.length);
  writeMaskedHeader(frame, text.length, TEXT);
  frame.write(text, headerBytes, 'latin1');
  return frame;
}

/** Writes `claim` to the end of every token, which is the last field of each request. */
function count(frame: Buffer, requests: number, requestBytes: number, claim: Buffer): void {
  const inArray = requests === 1 ? 0 : 1;
  const last = frame.length - inArray - AFTER_TOKEN - COUNTED;
  for (let i = 0, at = last; i < requests; i++, at -= requestBytes + BETWEEN)
    for (let digit = 0; digit < COUNTED; digit++) frame[at + digit] = claim[digit];
}

/** Finds the end of a response that has no nested object. */
function braceAfter(bytes: Uint8Array, from: number): number {
  let at = from;
  while (at < bytes.length && bytes[at++] !== BRACE);
  return at;
}

function errorEnd(bytes: Buffer, at: number): number {
  const next = bytes.indexOf('},{"id":', at, 'latin1');
  return next < 0 ? bytes.length : next + 1;
}

function numberAt(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let digit = bytes[at] - ZERO; digit >= 0 && digit <= 9; digit = bytes[++at] - ZERO)
    value = 10 * value + digit;
  return value;
}

export function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const client = new SocketClient(new JsonFrames(shape), shape.blocks, shape.locksPerBlock);
  return client.connect((target as { wsUrl: string }).wsUrl);
}
