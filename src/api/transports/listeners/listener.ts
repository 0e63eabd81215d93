/**
 * The port of the process, and everything that the front end needs from an HTTP and WebSocket
 * server. `uws-listener.ts` implements it with uWebSockets.js, and `node-listener.ts` with
 * `node:http` and `ws`.
 *
 *   created ─► listening ─► closed to new connections ─► closed
 *
 * Requests, responses and sockets have the methods of uWebSockets.js. Its objects are therefore
 * passed on as they are, without a wrapper per request.
 */
import type { Certificate } from '../../../platform/config/certificate.ts';

/** Valid only until the request handler returns. */
export interface HttpRequest {
  getCaseSensitiveMethod(): string;
  /** The path, without the query. */
  getUrl(): string;
  getQuery(): string | undefined;
  /** `name` is in lower case. Returns '' for a header that was not sent. */
  getHeader(name: string): string;
  forEach(visit: (name: string, value: string) => void): void;
}

/** Must not be used after it has ended or was aborted. */
export interface HttpResponse {
  /** `aborted` is called if the connection closes before the response has ended. */
  onAborted(aborted: () => void): void;
  /** Must be called before the request handler returns. A chunk is valid only during the call. */
  onData(receive: (chunk: ArrayBuffer | Buffer<ArrayBuffer>, isLast: boolean) => void): void;
  /** The client's IP address in 4 or 16 bytes, valid until the next call. */
  getRemoteAddress(): ArrayBuffer;
  getRemoteAddressAsText(): ArrayBuffer;
  getRemotePort(): number;
  /** Calls `write` at once, and sends what it writes in one piece. */
  cork(write: () => void): void;
  /** `head`: the status, such as `200 OK`, and the header lines, separated by CRLF, in Latin-1. */
  writeStatus(head: Uint8Array): void;
  /** Adds `Content-Length`. The caller may reuse `body` afterwards. */
  end(body: Uint8Array, closeConnection: boolean): void;
  /**
   * Like `end`, but may take only a part of `body`. Then the response has not ended, and the caller continues in
   * `onWritable`, from `getWriteOffset`.
   */
  tryEnd(body: Uint8Array, totalBytes: number): readonly [isTaken: boolean, hasEnded: boolean];
  getWriteOffset(): number;
  /** `write` returns whether all that it wrote was taken. */
  onWritable(write: (offset: number) => boolean): void;
  endWithoutBody(): void;
  /** Closes the connection without a response. */
  close(): void;
}

export type RequestHandler = (response: HttpResponse, request: HttpRequest) => void;

/** What `WebSocket.send` returns. */
export const SendResult = { buffered: 0, sent: 1, dropped: 2 } as const;

/** Must not be used after its route's `close` was called, except for `getUserData`. */
export interface WebSocket<Data> {
  getUserData(): Data;
  /** Returns a `SendResult`. The caller may reuse `message` afterwards. */
  send(message: Uint8Array, isBinary: boolean): number;
  /** Bytes that were sent, but that the kernel has not accepted yet. */
  getBufferedAmount(): number;
  /** Calls `send` at once, and sends its messages in one piece. */
  cork(send: () => void): void;
  ping(text: string): void;
  /** Sends a close frame after all earlier messages. Calls the route's `close` before it returns. */
  end(code: number, reason: Uint8Array): void;
  /** Closes the connection at once. Calls the route's `close` before it returns. */
  close(): void;
}

/** A request to open a WebSocket. Accept it here, or reject it with its `HttpResponse`. */
export interface Handshake<Data> {
  readonly remoteAddress: string;
  /** SHA-256 of the certificate that this client was shown, or undefined without TLS. */
  readonly certificate: Uint8Array | undefined;
  /** The route's `close` follows exactly once. `protocol` and `requestId` are left out if they are ''. */
  accept(this: void, data: Data, protocol: string, requestId: string): void;
}

/** A message in the form that its listener has, so that neither needs a copy. */
export type Payload = ArrayBuffer | Uint8Array<ArrayBuffer>;

export function bytesOf(payload: Payload): Uint8Array<ArrayBuffer> {
  return ArrayBuffer.isView(payload)
    ? new Uint8Array(payload.buffer, payload.byteOffset, payload.length)
    : new Uint8Array(payload);
}

/** The limits and handlers of the WebSockets at one path. Payloads are valid only during the call. */
export interface SocketRoute<Data> {
  /** A longer message closes the connection. */
  readonly messageBytesMax: number;
  /** A message is dropped, and the connection closed, if more than this is still unsent. */
  readonly unsentBytesMax: number;
  /** A client that sends nothing for this long, not even a response to a ping, is disconnected. */
  readonly idleSeconds: number;
  upgrade(response: HttpResponse, request: HttpRequest, handshake: Handshake<Data>): void;
  open(this: void, socket: WebSocket<Data>): void;
  message(this: void, socket: WebSocket<Data>, message: Payload, isBinary: boolean): void;
  pong(this: void, socket: WebSocket<Data>, payload: ArrayBuffer): void;
  /** The kernel has accepted bytes that were buffered. */
  drain(this: void, socket: WebSocket<Data>): void;
  close(data: Data): void;
}

export interface Listener {
  /** Number of open connections that are not WebSockets. */
  readonly httpSockets: number;
  /** Called with each new connection, after `httpSockets` has counted it. False closes it. */
  admitsConnection: () => boolean;
  /** Replaces the handler of HTTP requests. The first one serves probes while the process starts. */
  setHandler(handler: RequestHandler): void;
  addSocketRoute<Data>(path: string, route: SocketRoute<Data>): void;
  /** Resolves with the port; `port` 0 takes any free one. Rejects with a `listenError`. */
  listen(host: string, port: number): Promise<number>;
  /** New connections get this certificate; open ones keep the old one. Needs a listener with TLS. */
  replaceCertificate(certificate: Certificate): Promise<void>;
  /** Stops accepting new connections. Open connections stay open. */
  rejectConnections(): void;
  /** Closes all connections. Resolves when the process may exit without losing the last responses. */
  close(): Promise<void>;
}

/** For TLS 1.2: only ciphers with forward secrecy and authenticated encryption. TLS 1.3 has no others. */
export const TLS_CIPHERS = 'ECDHE+AESGCM:ECDHE+CHACHA20';

const LISTEN_ERRORS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is in use; choose another one with --port',
  EACCES: 'this user may not open that port; choose one above 1023 with --port',
  EADDRNOTAVAIL: 'this machine does not have that address; choose another one with --host',
};

/** Explains in one line why the port could not be opened. */
export function listenError(host: string, port: number, cause: NodeJS.ErrnoException | undefined): Error {
  const why = cause === undefined ? '' : `: ${LISTEN_ERRORS[cause.code ?? ''] ?? cause.message}`;
  return new Error(`cannot listen on ${host}:${port}${why}`);
}
