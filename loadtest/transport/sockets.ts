/** The WebSockets of a run. */
import type { LoadSettings } from '../settings.ts';
import { Connection, type Subprotocol } from './connection.ts';

/** The limit on concurrent handshakes, because a server's accept queue is short. */
const OPENING_MAX = 128;
/** If no socket opens for this long, the server is considered unreachable. */
const OPEN_MS = 10_000;

export interface SocketHandlers {
  /** Payload of one frame: view[at, end), valid during the call only. */
  onResponses(view: DataView, at: number, end: number): void;
  /** An open socket was lost. Its pending requests will get no response. It reconnects automatically. */
  onCut(socket: number): void;
}

export class Sockets {
  private readonly urls: readonly URL[];
  private readonly handlers: SocketHandlers;
  private readonly subprotocol: Subprotocol;
  private readonly usesSentOnce: boolean;
  private readonly connections: Connection[] = [];
  private touched: Connection[] = [];
  private opened = 0;

  /** The sockets are spread evenly over the comma-separated servers in `settings.url`. */
  constructor(settings: LoadSettings, subprotocol: Subprotocol, handlers: SocketHandlers) {
    this.urls = settings.url.split(',').map((url) => new URL(url));
    this.usesSentOnce = settings.usesSentOnce;
    this.subprotocol = subprotocol;
    this.handlers = handlers;
  }

  get count(): number {
    return this.connections.length;
  }

  /** Resolves when `count` sockets are open. */
  open(count: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const late = (): void => {
        this.end();
        reject(new Error(`cannot connect to ${this.hosts}: ${this.opened} of ${count} sockets are open`));
      };
      let timer = setTimeout(late, OPEN_MS);
      const onOpen = (): void => {
        if (++this.opened > count) return;
        clearTimeout(timer);
        if (this.opened === count) return resolve();
        timer = setTimeout(late, OPEN_MS);
        if (this.connections.length < count) this.connect(onOpen);
      };
      while (this.connections.length < Math.min(count, OPENING_MAX)) this.connect(onOpen);
    });
  }

  /** Whether a release that is sent on this socket now may have the "sent once" option. */
  acceptsSentOnce(socket: number): boolean {
    return this.connections[socket].acceptsSentOnce;
  }

  /** `frame` must not change until its responses have arrived. */
  send(socket: number, frame: Buffer): void {
    const connection = this.connections[socket];
    if (connection.send(frame)) this.touched.push(connection);
  }

  /** Hands everything sent since the last flush to the kernel. */
  flush(): void {
    if (this.touched.length === 0) return;
    for (const connection of this.touched) connection.flush();
    this.touched = [];
  }

  end(): void {
    for (const connection of this.connections) connection.end();
  }

  private connect(onOpen: () => void): void {
    const socket = this.connections.length;
    const { onResponses, onCut } = this.handlers;
    const handlers = { onResponses, onOpen, onCut: () => onCut(socket) };
    const url = this.urls[socket % this.urls.length];
    this.connections.push(new Connection(url, handlers, this.subprotocol, this.usesSentOnce));
  }

  private get hosts(): string {
    return this.urls.map(({ host }) => host).join(', ');
  }
}
