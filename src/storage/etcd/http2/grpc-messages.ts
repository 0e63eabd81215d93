/**
 * Extracts the gRPC messages from the data of an HTTP/2 stream, however that is split into chunks. On the
 * wire, a message is `0:u8 length:u32 (big-endian) message`.
 */
import { readUint32 } from './frames.ts';
import { GRPC_PREFIX_BYTES } from '../grpc/messages.ts';
import { WireError } from '../grpc/wire.ts';

/**
 * Most responses have a few hundred bytes, and a page of the journal has up to 2 MB. This limit fits a
 * page with a few entries of the maximum size.
 */
const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

const NOTHING = new Uint8Array(0);

export class GrpcMessages {
  private bytes: Uint8Array = NOTHING;
  /** How much of `bytes` is filled. The rest is reserved for the remainder of the current message. */
  private length = 0;

  /** Copies the chunk. */
  add(chunk: Uint8Array): void {
    if (this.length === 0) {
      this.bytes = Buffer.from(chunk);
      this.length = chunk.length;
      return;
    }
    const length = this.length + chunk.length;
    if (length > this.bytes.length) {
      const bytes = Buffer.allocUnsafe(Math.max(length, this.messageEnd()));
      bytes.set(this.bytes.subarray(0, this.length));
      this.bytes = bytes;
    }
    this.bytes.set(chunk, this.length);
    this.length = length;
  }

  /**
   * Returns the next message, or undefined if it hasn't arrived completely.
   *
   * @throws WireError as soon as its prefix is invalid
   */
  next(): Uint8Array | undefined {
    const end = this.messageEnd();
    if (end === 0 || end > this.length) return undefined;
    const message = this.bytes.subarray(GRPC_PREFIX_BYTES, end);
    this.bytes = end === this.length ? NOTHING : this.bytes.subarray(end, this.length);
    this.length -= end;
    return message;
  }

  /** Returns the end of the first message in `bytes`, or 0 if its length isn't known yet. */
  private messageEnd(): number {
    if (this.length < GRPC_PREFIX_BYTES) return 0;
    const length = readUint32(this.bytes, 1);
    if (this.bytes[0] !== 0) throw new WireError('a compressed message');
    if (length > MESSAGE_BYTES_MAX) throw new WireError(`a message of ${length} bytes`);
    return GRPC_PREFIX_BYTES + length;
  }
}
