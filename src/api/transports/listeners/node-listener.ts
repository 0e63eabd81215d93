/** The listener on `node:http` and `ws`, for systems where uWebSockets.js does not load. */
import { createHash } from 'node:crypto';
import http, { IncomingMessage, ServerResponse } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { type SecureContextOptions, TLSSocket } from 'node:tls';
import type { Certificate } from '../../../platform/config/certificate.ts';
import { LIMITS } from '../../../platform/limits.ts';
import {
  type Listener,
  listenError,
  type RequestHandler,
  type SocketRoute,
  TLS_CIPHERS,
} from './listener.ts';
import { Acceptors } from './node-acceptors.ts';
import { NodeRequest, NodeResponse, pathOf } from './node-http.ts';
import { rejectUnparsed } from './node-parse-errors.ts';
import { NodeSockets } from './node-sockets.ts';
import { within } from '../../../platform/clock.ts';

type Routes = Map<string, NodeSockets<unknown>>;

/** How often Node looks for requests that arrive too slowly. */
const TIMEOUT_CHECK_MS = 2_000;
/** Node would keep any number of responses for a client that pipelines requests and reads nothing. */
const QUEUED_RESPONSES_MAX = 8;

export class NodeListener implements Listener {
  admitsConnection: () => boolean = () => true;
  private readonly server: http.Server | https.Server;
  private readonly acceptors: Acceptors;
  private readonly routes: Routes = new Map();
  /** All TCP connections, including those that are still in their TLS handshake. */
  private readonly connections = new Set<Socket>();
  /** The latest response of each connection that has sent a request. With TLS, the keys are TLS sockets. */
  private readonly responses = new Map<Socket, NodeResponse>();
  private webSockets = 0;
  private handler: RequestHandler;

  /** @param certificate undefined without TLS */
  constructor(handler: RequestHandler, certificate?: Certificate) {
    this.handler = handler;
    const options: http.ServerOptions = {
      IncomingMessage: upgradingOnlyAt(this.routes),
      maxHeaderSize: LIMITS.headerBytesMax,
      headersTimeout: LIMITS.httpIdleMsMax,
      keepAliveTimeout: LIMITS.httpIdleMsMax,
      requestTimeout: LIMITS.httpRequestReadMsMax,
      connectionsCheckingInterval: TIMEOUT_CHECK_MS,
    };
    this.server =
      certificate === undefined
        ? http.createServer(options)
        : https.createServer({
            ...options,
            ...tlsOptions(certificate),
            handshakeTimeout: LIMITS.httpIdleMsMax,
          });
    this.acceptors = new Acceptors(this.server);
    this.server.on('connection', (socket: Socket) => this.connected(socket));
    this.server.setTimeout(LIMITS.httpIdleMsMax, (socket: Socket) => {
      if (!this.responses.get(socket)?.isAwaited) socket.destroy();
    });
    this.server.on('clientError', rejectUnparsed);
    this.server.on('request', (request: IncomingMessage, response: ServerResponse) => {
      const opened = this.openResponse(request.socket, response);
      if (opened !== undefined) this.handler(opened, new NodeRequest(request));
    });
    this.server.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) =>
      this.upgrade(request, socket, head),
    );
  }

  get httpSockets(): number {
    return this.connections.size - this.webSockets;
  }

  setHandler(handler: RequestHandler): void {
    this.handler = handler;
  }

  addSocketRoute<Data>(path: string, route: SocketRoute<Data>): void {
    this.routes.set(path, new NodeSockets(route));
  }

  async listen(host: string, port: number): Promise<number> {
    try {
      return await this.acceptors.listen(host, port);
    } catch (error) {
      throw listenError(host, port, error as NodeJS.ErrnoException);
    }
  }

  async replaceCertificate(certificate: Certificate): Promise<void> {
    (this.server as https.Server).setSecureContext(tlsOptions(certificate));
  }

  rejectConnections(): void {
    this.acceptors.close();
  }

  async close(): Promise<void> {
    this.rejectConnections();
    for (const sockets of this.routes.values()) sockets.close();
    // Node may still hold the last responses and close frames in its buffers.
    const flushed = [...this.responses.keys()].map(
      (socket) => new Promise((done) => socket.end(() => done(0))),
    );
    await within(LIMITS.closeGraceMs, Promise.all(flushed));
    for (const socket of this.connections) socket.destroy();
    this.server.close();
  }

  private connected(socket: Socket): void {
    this.connections.add(socket);
    socket.once('close', () => this.connections.delete(socket));
    if (!this.admitsConnection()) socket.destroy();
  }

  /**
   * Returns undefined if the client is gone. As with uWebSockets.js, a connection has one open
   * request: one that is pipelined behind it closes the connection.
   */
  private openResponse(socket: Socket, response: ServerResponse): NodeResponse | undefined {
    const previous = this.responses.get(socket);
    const queued = previous?.isQueued ? previous.queuedBefore + 1 : 0;
    const isPipelined = previous?.isOpen || queued > QUEUED_RESPONSES_MAX;
    if (socket.destroyed || socket.remoteAddress === undefined || isPipelined) {
      socket.destroy();
      return undefined;
    }
    if (previous === undefined) {
      socket.once('close', () => {
        this.responses.get(socket)!.connectionClosed();
        this.responses.delete(socket);
      });
    }
    const opened = new NodeResponse(response, socket.remoteAddress, queued);
    this.responses.set(socket, opened);
    return opened;
  }

  private upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    // The HTTP server has detached from the socket and no longer handles its errors.
    socket.on('error', () => socket.destroy());
    const rejection = new ServerResponse(request);
    const response = this.openResponse(socket, rejection);
    if (response === undefined) return;
    try {
      rejection.assignSocket(socket);
    } catch {
      // The handshake was pipelined behind a response that is not sent yet.
      return response.close();
    }
    rejection.shouldKeepAlive = false;
    rejection.once('finish', () => socket.destroySoon());
    const sockets = this.routes.get(pathOf(request))!;
    sockets.route.upgrade(response, new NodeRequest(request), {
      remoteAddress: socket.remoteAddress!,
      certificate: socket instanceof TLSSocket ? shownCertificate(socket) : undefined,
      accept: (data, protocol, requestId) => {
        response.isOpen = false;
        rejection.detachSocket(socket);
        this.webSockets++;
        socket.once('close', () => this.webSockets--);
        sockets.accept(request, head, data, protocol, requestId);
      },
    });
  }
}

function tlsOptions({ chain, key }: Certificate): SecureContextOptions {
  return { cert: chain, key, ciphers: TLS_CIPHERS, minVersion: 'TLSv1.2' };
}

function shownCertificate(socket: TLSSocket): Uint8Array {
  return createHash('sha256').update(socket.getX509Certificate()!.raw).digest();
}

/**
 * Node takes every request with an `Upgrade` header away from its HTTP parser, body included.
 * But Java's HTTP client and `curl --http2` offer `Upgrade: h2c` on ordinary requests. Node decides
 * by the request's `upgrade` property, so this class sets it only for handshakes at a known path.
 */
function upgradingOnlyAt(routes: Routes): typeof IncomingMessage {
  return class extends IncomingMessage {
    declare private isOffered: boolean | null;

    get upgrade(): boolean {
      if (!this.isOffered || this.method !== 'GET') return false;
      return this.headers['sec-websocket-key'] !== undefined && routes.has(pathOf(this));
    }

    set upgrade(isOffered: boolean | null) {
      this.isOffered = isOffered;
    }
  };
}
