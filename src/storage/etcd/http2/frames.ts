/**
 * The frames of HTTP/2 (RFC 9113):
 *
 *   frame := length:u24 type:u8 flags:u8 stream:u31 payload
 */

export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const Flag = { ack: 0x1, endStream: 0x1, endHeaders: 0x4, padded: 0x8, priority: 0x20 } as const;

export const ErrorCode = { none: 0, refusedStream: 7, cancel: 8 } as const;

export const FRAME_HEAD_BYTES = 9;
/**
 * The largest payload in either direction. Every peer must accept this size, so the client can ignore
 * larger limits.
 */
export const PAYLOAD_BYTES_MAX = 16_384;

/** The peer has broken the protocol, so the connection can't go on. */
export class ProtocolError extends Error {
  constructor(detail: string) {
    super(`Protocol error: the peer sent ${detail}`);
    this.name = 'ProtocolError';
  }
}

const NOTHING = new Uint8Array(0);

/**
 * Extracts frames from the incoming bytes, however they are split into chunks. The fields describe the
 * current frame.
 */
export class FrameReader {
  type = 0;
  flags = 0;
  stream = 0;
  /** The payload is `bytes[at, end)`. It is valid until the next call of `next`. */
  bytes: Uint8Array = NOTHING;
  at = 0;
  end = 0;
  /**
   * Joins a partial frame with the next chunk. The buffer is reused, because most chunks of a large
   * response continue a frame.
   */
  private joined = NOTHING;
  private offset = 0;
  private isFirst = true;

  /** Only call this after `next` has returned false. */
  add(chunk: Uint8Array): void {
    this.bytes = this.bytes.length === 0 ? chunk : this.join(this.bytes, chunk);
  }

  private join(rest: Uint8Array, chunk: Uint8Array): Uint8Array {
    const length = rest.length + chunk.length;
    if (length > this.joined.length) this.joined = new Uint8Array(2 * length);
    this.joined.set(rest);
    this.joined.set(chunk, rest.length);
    return this.joined.subarray(0, length);
  }

  /**
   * Moves to the next frame. Returns false if that frame is incomplete. The partial frame is then copied,
   * so the caller may reuse the chunk.
   *
   * @throws ProtocolError as soon as the header of a frame shows that it is invalid
   */
  next(): boolean {
    const { bytes } = this;
    const at = this.offset;
    if (bytes.length - at >= FRAME_HEAD_BYTES) {
      const length = (bytes[at] << 16) | (bytes[at + 1] << 8) | bytes[at + 2];
      this.type = bytes[at + 3];
      this.flags = bytes[at + 4];
      this.stream = readUint32(bytes, at + 5) & 0x7fffffff;
      if (this.isFirst && this.type !== FrameType.settings) throw new ProtocolError('no HTTP/2');
      if (length > PAYLOAD_BYTES_MAX) throw new ProtocolError(`a frame of ${length} bytes`);
      if (bytes.length - at - FRAME_HEAD_BYTES >= length) {
        this.isFirst = false;
        this.at = at + FRAME_HEAD_BYTES;
        this.end = this.offset = this.at + length;
        return true;
      }
    }
    this.bytes = at === bytes.length ? NOTHING : this.join(bytes.subarray(at), NOTHING);
    this.offset = 0;
    return false;
  }

  /**
   * @throws ProtocolError if the payload has another length, or the frame's stream id contradicts
   * `hasStream`
   */
  expect(length: number, hasStream: boolean): void {
    if (this.end - this.at === length && this.stream > 0 === hasStream) return;
    throw new ProtocolError(`a malformed frame of type ${this.type}`);
  }

  /** Skips bytes at the beginning of the payload. @throws ProtocolError */
  skip(bytes: number, bytesAtEnd = 0): void {
    this.at += bytes;
    this.end -= bytesAtEnd;
    if (this.at > this.end) throw new ProtocolError('a frame without its payload');
  }

  /** Returns a copy of the payload, which outlasts the next frames. */
  payload(): Buffer {
    return Buffer.from(this.bytes.subarray(this.at, this.end));
  }

  removePadding(): void {
    if (this.flags & Flag.padded) this.skip(1, this.bytes[this.at]);
  }
}

export function readUint32(bytes: Uint8Array, at: number): number {
  return ((bytes[at] << 24) | (bytes[at + 1] << 16) | (bytes[at + 2] << 8) | bytes[at + 3]) >>> 0;
}

export function writeUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}
