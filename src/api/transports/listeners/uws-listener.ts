/**
 * The listener on uWebSockets.js.
 *
 * The certificate of a uWS app cannot be changed. So a new certificate gets a new app, which listens on the
 * same port. The previous app stops accepting connections but keeps the ones that it has. `addServerName` would miss
 * clients that connect by IP address.
 */
import { createServer } from 'node:net';
import type { TemplatedApp, us_listen_socket, WebSocketBehavior } from 'uWebSockets.js';
import type { Certificate } from '../../../platform/config/certificate.ts';
import { type Listener, listenError, type RequestHandler, type SocketRoute } from './listener.ts';
import type { Uws } from './load-uws.ts';
import { createTlsApp } from './uws-tls.ts';
import { withPostponedWrites } from './uws-tls-sockets.ts';

/**
 * LIBUS_LISTEN_EXCLUSIVE_PORT of uWS. Without it two processes could listen on the same
 * port without noticing.
 */
const EXCLUSIVE_PORT = 1;
/** Lets several apps of this user listen on the port. */
const SHARED_PORT = 0;

interface App {
  readonly app: TemplatedApp;
  /** The certificate that its clients see, or undefined without TLS. */
  readonly certificate: Certificate | undefined;
}

export class UwsListener implements Listener {
  httpSockets = 0;
  admitsConnection: () => boolean = () => true;
  private readonly uws: Uws;
  private handler: RequestHandler;
  private certificate: Certificate | undefined;
  /** Only the last app accepts new connections. */
  private readonly apps: App[] = [];
  private readonly routes = new Map<string, SocketRoute<unknown>>();
  private host = '';
  private socket: us_listen_socket | undefined;
  /** Certificates are replaced one after the other. */
  private replacing: Promise<void> = Promise.resolve();

  /** @param certificate undefined without TLS */
  constructor(uws: Uws, handler: RequestHandler, certificate?: Certificate) {
    this.uws = uws;
    this.handler = handler;
    this.certificate = certificate;
    this.addApp();
  }

  setHandler(handler: RequestHandler): void {
    this.handler = handler;
  }

  addSocketRoute<Data>(path: string, route: SocketRoute<Data>): void {
    this.routes.set(path, route);
    for (const app of this.apps) this.addRoute(app, path, route);
  }

  async listen(host: string, port: number): Promise<number> {
    const socket = await listenWith(this.newest, host, port, EXCLUSIVE_PORT);
    if (socket === false) throw listenError(host, port, await causeOfListenError(host, port));
    this.host = host;
    this.socket = socket;
    const taken = this.uws.us_socket_local_port(socket);
    // The exclusive listen proved that the port was free. Reopen it as shared, so that an app with a new
    // certificate can listen on it too.
    if (this.certificate !== undefined) {
      this.rejectConnections();
      await this.share(taken);
    }
    return taken;
  }

  replaceCertificate(certificate: Certificate): Promise<void> {
    const replaced = this.replacing.then(() => this.replace(certificate));
    this.replacing = replaced.catch(() => undefined);
    return replaced;
  }

  private async replace(certificate: Certificate): Promise<void> {
    if (this.socket === undefined) return;
    const before = this.certificate;
    this.certificate = certificate;
    try {
      this.addApp();
      await this.share(this.uws.us_socket_local_port(this.socket));
    } catch (error) {
      this.certificate = before;
      throw error;
    }
  }

  rejectConnections(): void {
    if (this.socket !== undefined) this.uws.us_listen_socket_close(this.socket);
    this.socket = undefined;
  }

  async close(): Promise<void> {
    this.rejectConnections();
    for (const { app } of this.apps.splice(0)) app.close();
  }

  private get newest(): TemplatedApp {
    return this.apps[this.apps.length - 1].app;
  }

  private addApp(): void {
    const { certificate } = this;
    const app = certificate === undefined ? this.uws.App() : createTlsApp(this.uws, certificate);
    app.filter((res, change) => {
      // The typings say void, but uWS passes 1 for a new connection and −1 for a closed one.
      const isNew = Number(change) > 0;
      this.httpSockets += isNew ? 1 : -1;
      if (isNew && !this.admitsConnection()) res.close();
    });
    app.any('/*', (res, request) => this.handler(res, request));
    for (const [path, route] of this.routes) this.addRoute({ app, certificate }, path, route);
    this.apps.push({ app, certificate });
  }

  private addRoute<Data>({ app, certificate }: App, path: string, plain: SocketRoute<Data>): void {
    const route = certificate === undefined ? plain : withPostponedWrites(plain);
    const upgrade: WebSocketBehavior<Data>['upgrade'] = (res, request, context) => {
      const key = request.getHeader('sec-websocket-key');
      const extensions = request.getHeader('sec-websocket-extensions');
      route.upgrade(res, request, {
        remoteAddress: Buffer.from(res.getRemoteAddressAsText()).toString('latin1'),
        certificate: certificate?.fingerprint,
        accept: (data, protocol, requestId) => {
          // uWS does not tell its filter that a connection has changed from HTTP to WebSocket.
          if ('filter' in app) this.httpSockets--;
          res.cork(() => {
            res.writeStatus('101 Switching Protocols');
            if (requestId !== '') res.writeHeader('X-Request-Id', requestId);
            res.upgrade(data, key, protocol, extensions, context);
          });
        },
      });
    };
    app.ws<Data>(path, {
      maxPayloadLength: route.messageBytesMax,
      maxBackpressure: route.unsentBytesMax,
      // Every build accepts 1, but their typings disagree on whether this is a number or a boolean.
      closeOnBackpressureLimit: 1 as never,
      idleTimeout: route.idleSeconds,
      sendPingsAutomatically: true,
      upgrade,
      open: route.open,
      message: route.message,
      pong: route.pong,
      drain: route.drain,
      close: (socket) => route.close(socket.getUserData()),
    });
  }

  /** Makes the newest app listen on the port, and then closes the previous listening socket. */
  private async share(port: number): Promise<void> {
    const socket = await listenWith(this.newest, this.host, port, SHARED_PORT);
    if (socket === false) throw new Error(`cannot listen on ${this.host}:${port} again`);
    const before = this.socket;
    if (before !== undefined) await allAccepted();
    const isStopping = this.socket !== before;
    if (isStopping) return this.uws.us_listen_socket_close(socket);
    this.rejectConnections();
    this.socket = socket;
  }
}

/**
 * Closing a listening socket resets the connections that it has not accepted yet. There are none right after
 * the event loop has polled its sockets, which happens between these two immediates.
 */
async function allAccepted(): Promise<void> {
  await new Promise<void>((resolve) => void setImmediate(() => setImmediate(resolve)));
}

function listenWith(
  app: TemplatedApp,
  host: string,
  port: number,
  option: number,
): Promise<us_listen_socket | false> {
  return new Promise((resolve) => {
    // The typings lack the overload with host and options.
    Reflect.apply(app.listen, app, [host, port, option, resolve]);
  });
}

/** uWS does not report why it cannot listen, so this tries the same with Node, which does. */
function causeOfListenError(host: string, port: number): Promise<Error | undefined> {
  return new Promise((resolve) => {
    const server = createServer().once('error', resolve);
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}
