/**
 * Sends to a WebSocket whose reader may be slow. Data that the kernel does not accept
 * waits in the process. The listener limits it for each socket and closes the socket above
 * the limit; this file limits it for all sockets together.
 */
import { SendResult, type WebSocket } from '../listeners/listener.ts';
import { utf8 } from '../listeners/utf8.ts';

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

  /** What the kernel has not accepted yet. */
  get unsentBytes(): number {
    return this.waiting;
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
