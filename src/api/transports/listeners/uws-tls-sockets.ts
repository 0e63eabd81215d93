/**
 * Postpones the writes of message handlers under TLS until the end of the event-loop turn.
 *
 * When 512 KiB are waiting in a socket, uWS delivers messages before it has decrypted all that it has read.
 * A write to any TLS socket at that moment discards the rest, which breaks the connection. So an overloaded
 * process would disconnect its clients instead of rejecting their requests.
 */
import { SendResult, type SocketRoute, type WebSocket } from './listener.ts';
import { atEndOfTurn } from './turn.ts';

let isReading = false;

/** Returns a route whose handlers can write at any time. */
export function withPostponedWrites<Data>(route: SocketRoute<Data>): SocketRoute<Data> {
  const sockets = new Map<Data, TlsSocket<Data>>();
  const of = (native: WebSocket<Data>): TlsSocket<Data> => sockets.get(native.getUserData())!;
  return {
    ...route,
    open: (native) => {
      sockets.set(native.getUserData(), new TlsSocket(native, route));
      route.open(of(native));
    },
    message: (native, message, isBinary) => {
      isReading = true;
      try {
        route.message(of(native), message, isBinary);
      } finally {
        isReading = false;
      }
    },
    pong: (native, payload) => route.pong(of(native), payload),
    drain: (native) => route.drain(of(native)),
    close: (data) => {
      sockets.get(data)?.closed();
      sockets.delete(data);
      route.close(data);
    },
  };
}

class TlsSocket<Data> implements WebSocket<Data> {
  private readonly native: WebSocket<Data>;
  private readonly route: SocketRoute<Data>;
  private writes: (() => void)[] = [];
  private postponedBytes = 0;
  private isClosed = false;

  constructor(native: WebSocket<Data>, route: SocketRoute<Data>) {
    this.native = native;
    this.route = route;
  }

  getUserData(): Data {
    return this.native.getUserData();
  }

  getBufferedAmount(): number {
    return this.native.getBufferedAmount() + this.postponedBytes;
  }

  send(message: Uint8Array, isBinary: boolean): number {
    if (this.mayWrite) return this.native.send(message, isBinary);
    if (this.postponedBytes > this.route.unsentBytesMax) {
      this.close();
      return SendResult.dropped;
    }
    const copy = Buffer.from(message);
    this.postponedBytes += copy.length;
    this.postpone(() => {
      if (this.native.send(copy, isBinary) === SendResult.dropped) this.close();
    });
    return SendResult.buffered;
  }

  ping(text: string): void {
    if (this.mayWrite) this.native.ping(text);
    else this.postpone(() => this.native.ping(text));
  }

  cork(send: () => void): void {
    if (this.mayWrite) this.native.cork(send);
    else send();
  }

  end(code: number, reason: Uint8Array): void {
    this.flush();
    if (!this.isClosed) this.native.end(code, reason);
  }

  close(): void {
    if (!this.isClosed) this.native.close();
  }

  closed(): void {
    this.isClosed = true;
  }

  private get mayWrite(): boolean {
    return !isReading && this.writes.length === 0;
  }

  private postpone(write: () => void): void {
    if (this.writes.push(write) === 1) atEndOfTurn(() => this.flush());
  }

  private flush(): void {
    const { writes } = this;
    if (writes.length === 0 || this.isClosed) return;
    this.writes = [];
    this.postponedBytes = 0;
    this.native.cork(() => {
      for (const write of writes) if (!this.isClosed) write();
    });
    if (!this.isClosed) this.route.drain(this);
  }
}
