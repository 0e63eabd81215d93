/**
 * Sends to a WebSocket whose reader may be slow. Data that the kernel does not accept
 * waits in the process. The listener limits it for each socket and closes the socket above
 * the limit; this file limits it for all sockets together.
 */
import { UTF8_BYTES_MAX } from '../../platform/text-writer.ts';
import { SendResult, type WebSocket } from '../server/listener.ts';

/** Longer strings get a buffer of their own. */
const SCRATCH_BYTES = 512 * 1024;
const scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES);

/**
 * Encodes `text` into a shared buffer that is valid until the next call, which is enough because the listener
 * copies what it is given. The listener takes no strings, since uWS sends them as Latin-1 on Node 22 and
 * later.
 */
export function utf8(text: string): Uint8Array {
  if (text.length * UTF8_BYTES_MAX > SCRATCH_BYTES) return Buffer.from(text, 'utf8');
  return new Uint8Array(scratch.buffer, 0, scratch.write(text, 0, 'utf8'));
}

/** Limit for the unsent bytes of all sockets. Above it, the socket that has just grown is closed. */
export const BACKLOG_BYTES_MAX = 256 * 1024 * 1024;

/** Unsent bytes of all sockets in the process. */
export class Backlog {
  bytes = 0;
}

export class SocketWriter {
  closed = false;
  private readonly ws: WebSocket<unknown>;
  private readonly backlog: Backlog;
  private waiting = 0;

  constructor(ws: WebSocket<unknown>, backlog: Backlog) {
    this.ws = ws;
    this.backlog = backlog;
  }

  send(message: Uint8Array, isBinary: boolean): void {
    if (this.closed) return;
    const result = this.ws.send(message, isBinary);
    if (result === SendResult.sent && this.waiting === 0) return;
    if (result === SendResult.dropped || this.drained() > BACKLOG_BYTES_MAX) this.cut();
  }

  /** Combines several sends into one write. */
  together(sends: () => void): void {
    if (!this.closed) this.ws.cork(sends);
  }

  /** Updates this socket's count of unsent bytes, and returns the total for the process. */
  drained(): number {
    if (this.closed) return this.backlog.bytes;
    const waiting = this.ws.getBufferedAmount();
    this.backlog.bytes += waiting - this.waiting;
    this.waiting = waiting;
    return this.backlog.bytes;
  }

  /** Sends a ping. The client echoes the payload after it has read everything sent before. */
  ping(text: string): void {
    if (!this.closed) this.ws.ping(text);
  }

  /** Sends a close frame after everything sent before. */
  end(code: number, reason: string): void {
    if (!this.closed) this.ws.end(code, utf8(reason));
  }

  cut(): void {
    if (!this.closed) this.ws.close();
  }

  /** Must be called when the listener reports that the socket is closed: it must not be used after that. */
  gone(): void {
    this.closed = true;
    this.backlog.bytes -= this.waiting;
    this.waiting = 0;
  }
}
