/** The WebSockets of a run. */
import type { LoadSettings } from '../settings.ts';
import { Connection, type ConnectionHandlers, type Subprotocol } from './connection.ts';
import { addressesText, type Server } from './target.ts';
import { say } from '../report/terminal.ts';
import { Router } from './router.ts';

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
  private readonly servers: readonly Server[];
  private readonly handlers: SocketHandlers;
  private readonly subprotocol: Subprotocol;
  private readonly settings: LoadSettings;
  private readonly router: Router | undefined;
  private readonly connections: Connection[] = [];
  private touched: Connection[] = [];
  private opened = 0;

  /** The sockets are spread evenly over the servers. */
  constructor(settings: LoadSettings, subprotocol: Subprotocol, handlers: SocketHandlers) {
    this.servers = settings.servers;
    this.settings = settings;
    this.router = settings.isRouted ? new Router(this.servers.length) : undefined;
    this.subprotocol = subprotocol;
    this.handlers = handlers;
  }

  get usesSentOnce(): boolean {
    return this.settings.usesSentOnce;
  }

  get count(): number {
    return this.connections.length;
  }

  /** Resolves when `count` sockets are open. */
  async open(count: number): Promise<void> {
    await this.openAll(count);
    if (this.router === undefined || this.settings.process > 0) return;
    if (this.servers.length === 1 || this.connections.some(({ isRouted }) => !isRouted))
      say(
        'Ops may be forwarded: direct routing needs the address of each owner, --direct-routing there, and the right "route".',
      );
  }

  private openAll(count: number): Promise<void> {
    return new Promise((resolve, reject) => {
      let lastCause = 'no response';
      const late = (): void => {
        clearTimeout(timer);
        this.end();
        const open = `${this.opened} of ${count} sockets are open`;
        reject(new Error(`cannot connect to ${addressesText(this.servers)}: ${lastCause} (${open})`));
      };
      const onFailure = (cause: string, status = 500): void => {
        const isRunning = this.opened >= count;
        if (isRunning && cause !== lastCause) say(`reconnecting: ${cause}`);
        lastCause = cause;
        // The sockets of the previous run may still count towards a quota.
        if (!isRunning && status < 500 && status !== 429) late();
      };
      let timer = setTimeout(late, OPEN_MS);
      const onOpen = (): void => {
        if (++this.opened > count) return;
        clearTimeout(timer);
        if (this.opened === count) return resolve();
        timer = setTimeout(late, OPEN_MS);
        if (this.connections.length < count) this.connect({ onOpen, onFailure });
      };
      while (this.connections.length < Math.min(count, OPENING_MAX)) this.connect({ onOpen, onFailure });
    });
  }

  /** `frame` must not change until its responses have arrived. */
  send(socket: number, frame: Buffer): void {
    if (this.router === undefined) this.write(socket, frame);
    else this.router.split(socket, frame, this.write);
  }

  private readonly write = (socket: number, frame: Buffer): void => {
    const connection = this.connections[socket];
    if (connection.send(frame)) this.touched.push(connection);
  };

  /** Hands everything sent since the last flush to the kernel. */
  flush(): void {
    if (this.touched.length === 0) return;
    for (const connection of this.touched) connection.flush();
    this.touched = [];
  }

  end(): void {
    for (const connection of this.connections) connection.end();
  }

  /** The engines don't know where a routed request went, so a client loses all its sockets together. */
  private cut(socket: number): void {
    const group = this.router?.groupOf(socket) ?? [socket];
    for (const member of group) {
      this.router?.forget(member);
      this.connections[member]?.reset();
    }
    for (const member of group) this.handlers.onCut(member);
  }

  private connect(opening: Pick<ConnectionHandlers, 'onOpen' | 'onFailure'>): void {
    const socket = this.connections.length;
    const onResponses = (view: DataView, at: number, end: number): void => {
      this.router?.read(socket, view, at, end);
      this.handlers.onResponses(view, at, end);
      // The ops that follow these responses may have gone to other sockets.
      if (this.router !== undefined) this.flush();
    };
    const handlers = { ...opening, onResponses, onCut: () => this.cut(socket) };
    const server = this.servers[socket % this.servers.length];
    this.connections.push(new Connection(server, handlers, this.subprotocol, this.settings));
  }
}
