/** One request on its stream, and how much of it the peer's flow control has allowed to be sent. */
import type { Receiver } from '../grpc/transport.ts';
import { ErrorCode, Flag, FrameType, PAYLOAD_BYTES_MAX } from './frames.ts';
import type { Outbox } from './outbox.ts';

export class RequestStream {
  readonly receiver: Receiver;
  /** 0 until the stream is opened. */
  id = 0;
  /** How many more bytes the peer accepts. It can be negative after the peer has reduced its window size. */
  window = 0;
  /** Response bytes received since the last WINDOW_UPDATE for this stream. */
  received = 0;
  private readonly head: readonly Uint8Array[];
  private readonly pieces: readonly Uint8Array[];
  /** If true, END_STREAM is not sent until `finish` is called. */
  private staysOpen: boolean;
  private piece = 0;
  /** Position in the current piece. */
  private at = 0;
  private left = 0;

  /** @param head the header block, in pieces */
  constructor(
    receiver: Receiver,
    head: readonly Uint8Array[],
    pieces: readonly Uint8Array[],
    staysOpen = false,
  ) {
    this.receiver = receiver;
    this.staysOpen = staysOpen;
    this.head = head;
    this.pieces = pieces;
    for (const piece of pieces) this.left += piece.length;
  }

  get isSent(): boolean {
    return this.left === 0;
  }

  open(id: number, window: number, out: Outbox): void {
    this.id = id;
    this.window = window;
    const length = this.head.reduce((bytes, part) => bytes + part.length, 0);
    out.begin(FrameType.headers, Flag.endHeaders, id, length);
    for (const part of this.head) out.add(part);
  }

  /** Sends as much as both windows allow. Returns the number of bytes sent. */
  send(connectionWindow: number, out: Outbox): number {
    let sent = 0;
    while (this.left > 0) {
      const length = Math.min(this.left, this.window, connectionWindow - sent, PAYLOAD_BYTES_MAX);
      if (length <= 0) break;
      this.left -= length;
      this.window -= length;
      sent += length;
      out.begin(FrameType.data, this.left === 0 && !this.staysOpen ? Flag.endStream : 0, this.id, length);
      this.copy(length, out);
    }
    return sent;
  }

  /** Closes this side of a stream that was kept open after its request. */
  finish(out: Outbox): void {
    if (!this.staysOpen || !this.isSent) return;
    this.staysOpen = false;
    out.begin(FrameType.data, Flag.endStream, this.id, 0);
  }

  /** Resets the stream: the response is no longer needed, and the rest of the request won't be sent. */
  cancel(out: Outbox): void {
    this.left = 0;
    out.begin(FrameType.reset, 0, this.id, 4);
    out.addUint32(ErrorCode.cancel);
  }

  private copy(length: number, out: Outbox): void {
    while (length > 0) {
      const piece = this.pieces[this.piece];
      const part = piece.subarray(this.at, this.at + length);
      out.add(part);
      length -= part.length;
      this.at += part.length;
      if (this.at < piece.length) continue;
      this.piece++;
      this.at = 0;
    }
  }
}
