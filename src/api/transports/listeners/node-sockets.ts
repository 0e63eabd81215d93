/** The WebSockets of one route, served by `ws`, with the methods that the front end calls. */
import type { IncomingMessage } from 'node:http';
import { type WebSocket as WsSocket, WebSocketServer } from 'ws';
import { FREED_BYTES_MIN, freeBuffer, freeReadBuffers } from '../../../platform/resources/socket-buffers.ts';
import { SendResult, type SocketRoute, type WebSocket } from './listener.ts';
import { arrayBufferOf } from './node-http.ts';

/** RFC 6455, section 5.5: a control frame has 125 bytes, and the close code takes two. */
const CLOSE_REASON_BYTES_MAX = 123;
/** Idle sockets are found by counting checks, not time, so a pause of this process disconnects nobody. */
const CHECKS_PER_IDLE_LIMIT = 4;
const CHECKS_BEFORE_PING = 2;
/** What a message that waits for the kernel keeps on the heap, which is far more than a pong's two bytes. */
const QUEUED_WRITE_BYTES = 256;
const BINARY = { binary: true } as const;
const TEXT = { binary: false } as const;

export class NodeSockets<Data> {
  readonly route: SocketRoute<Data>;
  private readonly server: WebSocketServer;
  private readonly sockets = new Set<NodeSocket<Data>>();
  private readonly timer: NodeJS.Timeout;

  constructor(route: SocketRoute<Data>) {
    this.route = route;
    this.server = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      autoPong: false,
      maxPayload: route.messageBytesMax,
    });
    const checkAll = (): void => this.sockets.forEach((socket) => socket.checkIdle());
    this.timer = setInterval(checkAll, (route.idleSeconds * 1_000) / CHECKS_PER_IDLE_LIMIT).unref();
  }

  /** Completes a handshake. `head`: the bytes that arrived after the request. */
  accept(request: IncomingMessage, head: Buffer, data: Data, protocol: string, requestId: string): void {
    // ws selects the first protocol in this header, so leave only the chosen protocol in it.
    request.headers['sec-websocket-protocol'] = protocol === '' ? undefined : protocol;
    const addRequestId = (lines: string[]): void => void lines.push(`X-Request-Id: ${requestId}`);
    if (requestId !== '') this.server.on('headers', addRequestId);
    let socket: NodeSocket<Data> | undefined;
    // Without `verifyClient`, ws calls back at once, or never if it rejects the handshake.
    this.server.handleUpgrade(request, request.socket, head, (ws) => {
      socket = new NodeSocket(ws, request, data, this.route, this.sockets);
    });
    this.server.off('headers', addRequestId);
    if (socket === undefined) this.route.close(data);
    else this.route.open(socket);
  }

  close(): void {
    clearInterval(this.timer);
  }
}

class NodeSocket<Data> implements WebSocket<Data> {
  private readonly ws: WsSocket;
  private readonly connection: IncomingMessage['socket'];
  private readonly data: Data;
  private readonly route: SocketRoute<Data>;
  /**
   * The route's open sockets. This socket stays in the set until the route is notified that it has closed.
   */
  private readonly open: Set<NodeSocket<Data>>;
  private idleChecks = 0;
  private queuedWrites = 0;
  /** A `send` has reported buffered bytes, so the route waits for `drain`. */
  private isBuffering = false;

  constructor(
    ws: WsSocket,
    { socket }: IncomingMessage,
    data: Data,
    route: SocketRoute<Data>,
    open: Set<NodeSocket<Data>>,
  ) {
    this.ws = ws;
    this.connection = socket;
    this.data = data;
    this.route = route;
    this.open = open.add(this);
    freeReadBuffers(ws, socket);
    ws.on('message', (message: Buffer<ArrayBuffer>, isBinary) => {
      if (this.heard()) route.message(this, message, isBinary);
    });
    ws.on('pong', (payload) => {
      if (this.heard()) route.pong(this, arrayBufferOf(payload));
    });
    ws.on('ping', (payload) => this.pong(payload));
    // The client broke the protocol or a limit, and ws has sent it a close frame with the code.
    ws.on('error', () => this.closed());
    ws.on('close', () => this.closed());
  }

  getUserData(): Data {
    return this.data;
  }

  send(message: Uint8Array, isBinary: boolean): number {
    if (this.isFull()) return SendResult.dropped;
    this.queuedWrites++;
    const options = isBinary ? BINARY : TEXT;
    if (message.length < FREED_BYTES_MIN) this.ws.send(Buffer.from(message), options, this.written);
    else {
      const copy = Buffer.allocUnsafeSlow(message.length);
      copy.set(message);
      this.ws.send(copy, options, (error) => {
        // A write that has failed may still refer to its buffer.
        if (!error && !this.connection.destroyed) freeBuffer(copy);
        this.written();
      });
    }
    this.isBuffering = this.getBufferedAmount() > 0;
    return this.isBuffering ? SendResult.buffered : SendResult.sent;
  }

  getBufferedAmount(): number {
    return this.connection.writableLength;
  }

  cork(send: () => void): void {
    this.connection.cork();
    try {
      send();
    } finally {
      this.connection.uncork();
    }
  }

  ping(text: string): void {
    this.ws.ping(text);
  }

  end(code: number, reason: Uint8Array): void {
    // As a stream, the decoder holds back a character that was cut in two.
    const text = new TextDecoder().decode(reason.subarray(0, CLOSE_REASON_BYTES_MAX), { stream: true });
    this.ws.close(code, text);
    this.closed();
  }

  close(): void {
    this.ws.terminate();
    this.closed();
  }

  checkIdle(): void {
    this.idleChecks++;
    if (this.idleChecks > CHECKS_PER_IDLE_LIMIT) this.close();
    else if (this.idleChecks === CHECKS_BEFORE_PING) this.ping('');
  }

  /** The responses to pings must not pile up either. */
  private pong(payload: Buffer): void {
    if (!this.heard()) return;
    if (this.isFull()) return this.close();
    this.queuedWrites++;
    this.ws.pong(Buffer.from(payload), false, this.written);
  }

  private readonly written = (): void => {
    this.queuedWrites--;
    if (!this.isBuffering || !this.open.has(this)) return;
    this.isBuffering = this.getBufferedAmount() > 0;
    this.route.drain(this);
  };

  private isFull(): boolean {
    const bytes = this.getBufferedAmount();
    // Writes that the kernel has taken at once are still counted until the current callback has returned.
    return bytes > 0 && bytes + this.queuedWrites * QUEUED_WRITE_BYTES > this.route.unsentBytesMax;
  }

  /**
   * Records activity. Returns false if the socket is closed and ws is only delivering data that it had
   * already read.
   */
  private heard(): boolean {
    this.idleChecks = 0;
    return this.open.has(this);
  }

  private closed(): void {
    if (this.open.delete(this)) this.route.close(this.data);
  }
}
