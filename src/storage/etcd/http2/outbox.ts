/**
 * Buffers outgoing frames, so that frames written together need only one system call. The bytes are
 * copied, so callers need not keep them.
 */
import type { Socket } from 'node:net';
import { LIMITS } from '../../../platform/limits.ts';
import { FRAME_HEAD_BYTES, writeUint32 } from './frames.ts';

/** A commit at 66,667 ops/s has 8 KiB. Larger requests leave in several pieces of this size. */
const BUFFER_BYTES = 64 * 1024;

export class Outbox {
  private readonly socket: Socket;
  /** Buffers that the socket may still read, and buffers that it has finished with. */
  private readonly lent: Uint8Array[] = [];
  private readonly spare: Uint8Array[] = [];
  private bytes: Uint8Array = new Uint8Array(BUFFER_BYTES);
  private at = 0;

  constructor(socket: Socket) {
    this.socket = socket;
  }

  /** Begins a frame, to which exactly `length` bytes must be added. */
  begin(type: number, flags: number, stream: number, length: number): void {
    if (this.at + FRAME_HEAD_BYTES + length > BUFFER_BYTES) this.flush();
    const at = this.at;
    const bytes = this.bytes;
    bytes[at] = length >> 16;
    bytes[at + 1] = length >> 8;
    bytes[at + 2] = length;
    bytes[at + 3] = type;
    bytes[at + 4] = flags;
    writeUint32(bytes, at + 5, stream);
    this.at = at + FRAME_HEAD_BYTES;
  }

  add(bytes: Uint8Array): void {
    this.bytes.set(bytes, this.at);
    this.at += bytes.length;
  }

  addUint32(value: number): void {
    writeUint32(this.bytes, this.at, value);
    this.at += 4;
  }

  addSetting(name: number, value: number): void {
    this.bytes[this.at++] = 0;
    this.bytes[this.at++] = name;
    this.addUint32(value);
  }

  flush(): void {
    if (this.at === 0) return;
    const { socket, lent, spare } = this;
    if (lent.length > 0 && socket.writableLength === 0) spare.push(...lent.splice(0));
    socket.write(this.bytes.subarray(0, this.at));
    this.at = 0;
    if (socket.writableLength === 0) return;
    // The socket still needs this buffer for the bytes that the kernel has not accepted yet.
    if (lent.length < LIMITS.spareBuffersMax) lent.push(this.bytes);
    this.bytes = spare.pop() ?? new Uint8Array(BUFFER_BYTES);
  }
}
