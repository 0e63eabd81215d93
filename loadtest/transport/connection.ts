/**
 * A minimal WebSocket client on a plain socket, for a driver that must be cheap. Prepared frames are written
 * unchanged (one writev per turn), and responses are parsed in the read buffer.
 *
 *   connecting ─► open ─► closed ─► connecting … (until end())
 *
 * Frames that are sent before the connection is open are queued until it is.
 */
import { createHash, randomBytes } from 'node:crypto';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectWithTls } from 'node:tls';
import { causeText } from '../../src/cli/client/service.ts';
import { BINARY, TEXT } from '../../src/protocol/masked-header.ts';
import { openTunnel, proxyFor } from '../../src/client/transport/node/forward-proxy.ts';
import { headersOf, rejectionText, type Server, tlsOptions } from './target.ts';
import { ROUTED_SUBPROTOCOL } from '../../src/protocol/subprotocols.ts';
import type { LoadSettings } from '../settings.ts';

const READ_BYTES = 256 * 1024;
/**
 * The read buffer. All connections share it, because each read is handled before the next one begins, so ten
 * thousand sockets need no buffers of their own.
 */
const CHUNK = Buffer.allocUnsafeSlow(READ_BYTES);
const CHUNK_VIEW = viewOf(CHUNK);
const NOTHING = Buffer.alloc(0);
const RECONNECT_MS = 100;
const TUNNEL_MS = 5_000;
const KEY_SUFFIX = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';

export interface ConnectionHandlers {
  /** One frame's payload: view[at, end), binary or text. Valid during the call only. */
  onResponses(view: DataView, at: number, end: number): void;
  onOpen(): void;
  /** An open connection was lost. Its pending requests will get no response. */
  onCut(): void;
  /** An attempt to connect failed, and another one follows. `status` is that of a rejected handshake. */
  onFailure(cause: string, status?: number): void;
}

export type Subprotocol = 'holdfast.v1.bin' | 'holdfast.v1.json';

/** The versions that add the "sent once" option of a release. */
const WITH_SENT_ONCE: Readonly<Record<Subprotocol, string>> = {
  'holdfast.v1.bin': 'holdfast.v1.1.bin',
  'holdfast.v1.json': 'holdfast.v1.1.json',
};

/** A status that ends the attempts to connect. */
const UPGRADE_REQUIRED = 426;

export class Connection {
  /** Whether the server agreed to send its routes. */
  isRouted = false;
  private readonly usesSentOnce: boolean;
  private readonly offered: string;
  private readonly url: URL;
  private readonly server: Server;
  private readonly subprotocol: Subprotocol;
  private readonly handlers: ConnectionHandlers;
  /** The start of a frame that has not been received completely. */
  private rest = NOTHING;
  private restView = viewOf(this.rest);
  private restEnd = 0;
  private socket: Socket | undefined;
  private open = false;
  private ended = false;
  private corked = false;
  private backlog: Buffer[] = [];
  private accept = '';
  private readonly opcode: number;

  constructor(
    server: Server,
    handlers: ConnectionHandlers,
    subprotocol: Subprotocol,
    { usesSentOnce, isRouted }: Pick<LoadSettings, 'usesSentOnce' | 'isRouted'>,
  ) {
    this.offered = [isRouted && ROUTED_SUBPROTOCOL, usesSentOnce && WITH_SENT_ONCE[subprotocol], subprotocol]
      .filter(Boolean)
      .join(', ');
    this.usesSentOnce = usesSentOnce;
    this.server = server;
    this.url = new URL(`${server.url}/v1/ws`);
    this.subprotocol = subprotocol;
    this.opcode = subprotocol === 'holdfast.v1.bin' ? BINARY : TEXT;
    this.handlers = handlers;
    this.connect();
  }

  /**
   * `frame` must not change until its responses have arrived. Returns whether it is the first frame since the
   * last flush.
   */
  send(frame: Buffer): boolean {
    if (!this.open || this.socket === undefined) {
      this.backlog.push(frame);
      return false;
    }
    const isFirst = !this.corked;
    if (isFirst) {
      this.socket.cork();
      this.corked = true;
    }
    this.socket.write(frame);
    return isFirst;
  }

  /** Hands everything sent since the last flush to the kernel in one call. */
  flush(): void {
    if (!this.corked) return;
    this.corked = false;
    this.socket!.uncork();
  }

  /** Drops all pending requests and reconnects, without calling `onCut`. */
  reset(): void {
    this.open = false;
    this.backlog = [];
    this.socket?.destroy();
  }

  end(): void {
    this.ended = true;
    this.socket?.destroy();
  }

  private connect(): void {
    if (this.ended) return;
    const key = randomBytes(16).toString('base64');
    this.accept = createHash('sha1')
      .update(key + KEY_SUFFIX)
      .digest('base64');
    this.restEnd = 0;
    const request = handshake(this.url, key, this.offered, headersOf(this.server));
    const proxy = proxyFor(this.url);
    if (proxy === undefined) return this.use(this.dial(), request);
    openTunnel(proxy, this.url, AbortSignal.timeout(TUNNEL_MS), tlsOptions()).then(
      (socket) =>
        this.use(
          socket.on('data', (chunk: Buffer) => this.readCopy(chunk)),
          request,
        ),
      (error: Error) => {
        this.handlers.onFailure(causeText(error));
        this.closed();
      },
    );
  }

  private dial(): Socket {
    const { hostname, port, protocol } = this.url;
    const host = hostname.replaceAll(/[[\]]/g, '');
    const onread = { buffer: CHUNK, callback: (length: number) => this.read(length) };
    if (protocol === 'http:') return connect({ host, port: Number(port || 80), onread });
    const options = { host, port: Number(port || 443), onread, servername: isIP(host) ? '' : host };
    return connectWithTls({ ...options, ...tlsOptions() });
  }

  private use(socket: Socket, request: string): void {
    // tls.connect ignores the option `noDelay`.
    this.socket = socket.setNoDelay(true);
    socket.on('error', (error) => this.handlers.onFailure(causeText(error)));
    socket.on('close', () => this.closed());
    if (this.ended) socket.destroy();
    else socket.write(request);
  }

  private closed(): void {
    const wasOpen = this.open;
    this.open = false;
    this.corked = false;
    this.socket = undefined;
    if (this.ended) return;
    if (wasOpen) this.handlers.onCut();
    setTimeout(() => this.connect(), RECONNECT_MS);
  }

  /** A tunnel reads into buffers of its own. */
  private readCopy(chunk: Buffer): void {
    for (let at = 0; at < chunk.length; at += READ_BYTES) this.read(chunk.copy(CHUNK, 0, at));
  }

  private read(length: number): boolean {
    if (this.restEnd === 0) {
      const done = this.consume(CHUNK, CHUNK_VIEW, length);
      if (done < length) this.keep(done, length);
      return true;
    }
    this.keep(0, length);
    const done = this.consume(this.rest, this.restView, this.restEnd);
    this.rest.copyWithin(0, done, this.restEnd);
    this.restEnd -= done;
    return true;
  }

  private keep(from: number, to: number): void {
    const needed = this.restEnd + to - from;
    if (needed > this.rest.length) {
      const larger = Buffer.allocUnsafeSlow(needed * 2);
      this.rest.copy(larger, 0, 0, this.restEnd);
      this.rest = larger;
      this.restView = viewOf(larger);
    }
    CHUNK.copy(this.rest, this.restEnd, from, to);
    this.restEnd = needed;
  }

  /** Returns the number of bytes consumed as complete frames. */
  private consume(bytes: Buffer, view: DataView, end: number): number {
    let at = 0;
    if (!this.open) {
      at = this.finishHandshake(bytes, end);
      if (at === 0) return 0;
    }
    while (end - at >= 2) {
      const short = bytes[at + 1] & 0x7f;
      const headBytes = short < 126 ? 2 : short === 126 ? 4 : 10;
      if (end - at < headBytes) break;
      const length =
        short < 126 ? short : short === 126 ? view.getUint16(at + 2) : Number(view.getBigUint64(at + 2));
      const from = at + headBytes;
      if (end - from < length) break;
      at = from + length;
      this.frame(bytes[from - headBytes], bytes, view, from, at);
    }
    this.flush();
    return at;
  }

  private frame(first: number, bytes: Buffer, view: DataView, from: number, to: number): void {
    const opcode = first & 0x0f;
    if (opcode === this.opcode && (first & 0x80) !== 0) this.handlers.onResponses(view, from, to);
    else if (opcode === 9) this.socket?.write(pong(bytes.subarray(from, to)));
    else if (opcode === 8) this.socket?.destroy();
    else if (opcode !== 10)
      throw new Error(`a frame with first byte ${first} is not part of ${this.subprotocol}`);
  }

  private finishHandshake(bytes: Buffer, end: number): number {
    const headEnd = bytes.subarray(0, end).indexOf('\r\n\r\n');
    if (headEnd < 0) return 0;
    const head = bytes.subarray(0, headEnd).toString('latin1');
    if (!head.startsWith('HTTP/1.1 101') || !head.includes(this.accept)) {
      const bodyBytes = Number(/^content-length: *(\d+)/im.exec(head)?.[1] ?? 0);
      if (end < headEnd + 4 + Math.min(bodyBytes, READ_BYTES)) return 0;
      const status = Number(head.split(' ')[1]);
      const rejection = rejectionText(status, bytes.toString('utf8', headEnd + 4, end));
      this.handlers.onFailure(`the server rejected the WebSocket upgrade with ${rejection}`, status);
      this.socket?.destroy();
      return 0;
    }
    const selected = /^sec-websocket-protocol: *(\S+)/im.exec(head)?.[1];
    if (this.usesSentOnce && selected === this.subprotocol) {
      this.handlers.onFailure('the server is too old for this load driver: upgrade it', UPGRADE_REQUIRED);
      this.socket?.destroy();
      return 0;
    }
    this.isRouted = selected === ROUTED_SUBPROTOCOL;
    this.open = true;
    this.handlers.onOpen();
    const waiting = this.backlog;
    this.backlog = [];
    for (const frame of waiting) this.send(frame);
    return headEnd + 4;
  }
}

function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

function handshake(url: URL, key: string, subprotocols: string, headers: Record<string, string>): string {
  return [
    `GET ${url.pathname} HTTP/1.1`,
    `Host: ${url.host}`,
    'Upgrade: websocket',
    'Connection: Upgrade',
    `Sec-WebSocket-Key: ${key}`,
    'Sec-WebSocket-Version: 13',
    `Sec-WebSocket-Protocol: ${subprotocols}`,
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
    '\r\n',
  ].join('\r\n');
}

function pong(payload: Buffer): Buffer {
  const frame = Buffer.alloc(6 + payload.length);
  frame[0] = 0x8a;
  frame[1] = 0x80 | payload.length;
  payload.copy(frame, 6);
  return frame;
}
