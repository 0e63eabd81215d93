/** The WebSocket endpoints of the process: /v1/ws for clients, /v1/peer for other processes. */
import { randomInt } from 'node:crypto';
import { sleep } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { DEFAULT_SUBPROTOCOL, ROUTED_BASES, SUBPROTOCOLS } from '../../../protocol/subprotocols.ts';
import { authorizationOf } from '../../identity/auth.ts';
import { ANY_LOAD, moveEvent } from './move-event.ts';
import { authenticate } from '../http/authenticate.ts';
import { FULL_ACCESS, Identity } from '../../identity/identity.ts';
import { BinarySocket } from './binary-socket.ts';
import { Exchange, UNKNOWN_ORIGIN } from '../http/exchange.ts';
import type { HttpSettings } from '../http/http.ts';
import type {
  Handshake,
  HttpRequest,
  HttpResponse,
  Listener,
  Payload,
  SocketRoute,
  WebSocket,
} from '../listeners/listener.ts';
import { countMessage } from '../listeners/turn.ts';
import { JsonSocket } from './json-socket.ts';
import { PEER_FRAME_BYTES_MAX } from './peer-socket.ts';
import { ownedSlots, type RouteLayout, routesEvent } from './routes-event.ts';
import { Backlog, SocketWriter } from './socket-writer.ts';
import type { SocketQuotas } from '../../admission/socket-quotas.ts';
import type { SocketContext } from './socket-context.ts';

interface Socket {
  /** Handles a frame. Its memory is only valid during the call. */
  message(message: Payload, isBinary: boolean): void;
  closed(): void;
  /** Only for clients. */
  ponged?(payload: ArrayBuffer): void;
  /** Only for clients: continues with different rights for the same principal and namespace. */
  changeIdentity?(identity: Identity): void;
  /** Only for clients. */
  closeWhenIdle?(isTimeUp: boolean): void;
}

/** `certificate`: SHA-256 of the certificate that the peer was shown, or undefined without TLS. */
type AcceptPeer = (
  writer: SocketWriter,
  remoteAddress: string,
  certificate: Uint8Array | undefined,
) => Socket;

export interface WebSocketsSettings {
  readonly quotas: SocketQuotas;
  readonly http: HttpSettings;
  readonly context: SocketContext;
  /** undefined without direct routing. */
  readonly routes?: RouteLayout | undefined;
  /** undefined if the process runs alone. */
  readonly acceptPeer?: AcceptPeer | undefined;
  /** False while all shards are local folders, in which case there can be no peers. */
  acceptsPeers(): boolean;
  /** `requestId` is the handshake's request id, or '' for a peer. */
  logError(error: unknown, requestId: string): void;
}

/** The data that the listener keeps with each WebSocket. */
interface SocketData {
  /** A client's subprotocol; '' for a peer. */
  readonly from: string;
  readonly remoteAddress: string;
  /** The identity of a client. Not used for peers, which authenticate with their first frames. */
  identity: Identity;
  /**
   * The header with the socket's access token. undefined if there is no token, or while it is being verified
   * again.
   */
  authorization?: string | undefined;
  /** For the audit trail. It is read during the handshake, because newer builds of uWS forget it afterwards. */
  readonly address: Uint8Array;
  /** Id of the handshake; '' for a peer. */
  readonly requestId: string;
  /** Whether a frame has arrived. Until then, a client would take an event for the response to its first ping. */
  isHeard: boolean;
  readonly isRouted?: boolean;
  socket: Socket | undefined;
  writer: SocketWriter | undefined;
}

interface PeerData extends SocketData {
  readonly certificate: Uint8Array | undefined;
}

/** The smallest value that uWS accepts. */
const PEER_IDLE_SECONDS = 8;

const UNOPENED = { isHeard: false, socket: undefined, writer: undefined };

export class WebSockets {
  /** Client sockets whose handshake is complete. */
  private readonly open = new Set<SocketData>();
  /** The open sockets with direct routing, each with the slots that it was sent last. */
  private readonly routed = new Map<SocketData, string | undefined>();
  private peers = 0;
  private readonly settings: WebSocketsSettings;
  private readonly backlog = new Backlog();

  constructor(settings: WebSocketsSettings) {
    this.settings = settings;
    const { staleRequests } = settings.context;
    staleRequests.onStallEnd = () => {
      for (const { writer } of this.open) writer?.ping(staleRequests.pingText);
    };
  }

  addTo(listener: Listener): void {
    listener.addSocketRoute<SocketData>('/v1/ws', {
      ...this.commonRoute(),
      // Above this size the listener closes the connection without a reason. Below it, we can reject an
      // oversized frame with a reason.
      messageBytesMax: 2 * LIMITS.frameBytesMax,
      idleSeconds: LIMITS.socketIdleSecondsMax,
      upgrade: (res, request, handshake) =>
        this.handshake(res, request, (exchange) => this.upgrade(exchange, request, handshake)),
      open: (ws) => this.guard(ws.getUserData(), () => this.opened(ws)),
      close: (data) => {
        this.settings.quotas.count(data.identity, -1);
        this.open.delete(data);
        this.routed.delete(data);
        this.closed(data);
      },
    });
    const { acceptPeer } = this.settings;
    if (acceptPeer === undefined) return;
    listener.addSocketRoute<PeerData>('/v1/peer', {
      ...this.commonRoute(),
      messageBytesMax: PEER_FRAME_BYTES_MAX,
      // Peers ping each other several times per second.
      idleSeconds: PEER_IDLE_SECONDS,
      upgrade: (res, request, handshake) =>
        this.handshake(res, request, (exchange) => this.upgradePeer(exchange, handshake)),
      open: (ws) => {
        const data = ws.getUserData();
        data.writer = new SocketWriter(ws, this.backlog);
        data.socket = acceptPeer(data.writer, data.remoteAddress, data.certificate);
      },
      close: (data) => {
        this.peers--;
        this.closed(data);
      },
    });
  }

  /** Number of open sockets of clients. */
  get clients(): number {
    return this.settings.quotas.total;
  }

  /** Number of open sockets of clients and peers. */
  get count(): number {
    return this.clients + this.peers;
  }

  /** Call this regularly. Only new sockets and changed slots cause an event. */
  sendRoutes(): void {
    if (this.routed.size === 0) return;
    const owned = ownedSlots(this.settings.http.routing);
    for (const [data, sent] of this.routed) {
      if (sent === owned || !data.isHeard) continue;
      this.routed.set(data, owned);
      data.writer?.send(routesEvent(this.settings.routes!, data.identity.namespace, owned), true);
    }
  }

  /** Asks random clients to move to a process with fewer than `below` sockets. Returns how many it has asked. */
  askToMove(count: number, below: number): number {
    const movable = [...this.open].filter((data) => canMove(data) && !data.isRouted);
    const asked = Math.min(count, movable.length);
    for (let i = 0; i < asked; i++) sendMove(movable.splice(randomInt(movable.length), 1)[0], below);
    return asked;
  }

  /**
   * Sends the clients of a stopping process away in steps, so that they don't all reconnect at once. Draining ends
   * the sockets that remain, and those of a process with few clients.
   */
  async dismiss(): Promise<void> {
    if (this.open.size <= LIMITS.dismissedPerStep) return;
    await this.inSteps([...this.open].filter(canMove), LIMITS.dismissMsMax, (data) =>
      sendMove(data, ANY_LOAD),
    );
    const others = [...this.open].filter((data) => !canMove(data));
    await this.inSteps(others, LIMITS.dismissClosingMsMax, ({ socket }) => socket?.closeWhenIdle?.(false));
  }

  private async inSteps(
    queue: SocketData[],
    msMax: number,
    visit: (data: SocketData) => void,
  ): Promise<void> {
    const { dismissedPerStep, dismissStepMs } = LIMITS;
    const perStep = Math.max(dismissedPerStep, Math.ceil((queue.length * dismissStepMs) / msMax));
    while (queue.length > 0) {
      for (const data of queue.splice(0, perStep)) this.guard(data, () => visit(data));
      await sleep(this.settings.context.clock, dismissStepMs);
    }
  }

  /**
   * Closes the sockets whose key or token is no longer valid, so that they get no more events. A socket whose
   * key or token is still valid after an edit of the keys file continues with its new rights.
   */
  reauthenticate(): void {
    const now = this.settings.http.auth.wallNow();
    for (const data of this.open) {
      const { identity, authorization } = data;
      if (identity.successor?.isOver(now) === false) this.changeIdentity(data, identity.successor);
      else if (identity.isOver(now)) data.writer?.end(1008, identity.endReason);
      else if (identity.isOutdated && authorization !== undefined) {
        this.verifyAgain(data, authorization).catch((error: unknown) => this.crashed(data, error));
      }
    }
  }

  /**
   * The socket keeps its old rights during verification, which takes at most the timeout for fetching the
   * issuer's keys.
   */
  private async verifyAgain(data: SocketData, authorization: string): Promise<void> {
    data.authorization = undefined;
    const found = await this.settings.http.auth.check(authorization);
    data.authorization = authorization;
    if (!this.open.has(data)) return;
    if (found instanceof Identity) this.changeIdentity(data, found);
    else if (found.code === 'unauthenticated') data.writer?.end(1008, data.identity.endReason);
    else data.writer?.end(1012, 'the access token could not be verified again; reconnect');
  }

  private changeIdentity(data: SocketData, identity: Identity): void {
    const { principal, namespace, credential } = data.identity;
    // Open requests and quotas belong to a principal and a namespace.
    if (identity.principal !== principal || identity.namespace !== namespace) {
      return data.writer?.end(1012, `the ${credential.kind} has another principal or namespace; reconnect`);
    }
    if (data.isRouted && !identity.can('route')) {
      this.routed.delete(data);
      return data.writer?.end(1012, `the ${credential.kind} has lost the right route; reconnect`);
    }
    data.identity = identity;
    this.guard(data, () => data.socket?.changeIdentity?.(identity));
  }

  private commonRoute(): Pick<SocketRoute<SocketData>, 'unsentBytesMax' | 'message' | 'pong' | 'drain'> {
    return {
      unsentBytesMax: LIMITS.socketBackpressureBytesMax,
      message: (ws, message, isBinary) => this.received(ws, message, isBinary),
      pong: (ws, payload) => ws.getUserData().socket?.ponged?.(payload),
      drain: (ws) => void ws.getUserData().writer?.drained(),
    };
  }

  private handshake(res: HttpResponse, request: HttpRequest, upgrade: (exchange: Exchange) => void): void {
    const { http } = this.settings;
    const exchange = new Exchange(http, res, request);
    exchange.guard(() => {
      if (http.hosts?.admits(exchange, request.getHeader('host')) !== false) upgrade(exchange);
    });
  }

  private upgrade(exchange: Exchange, request: HttpRequest, handshake: Handshake<SocketData>): void {
    const { http } = this.settings;
    const offered = request.getHeader('sec-websocket-protocol');
    const protocols = offered.split(',').map((protocol) => protocol.trim());
    const authorization = authorizationOf(request.getHeader('authorization'), protocols);
    if (exchange.origin !== '' && !http.originAllowed(exchange.origin)) {
      http.auth.rejections.count('origin');
      return exchange.fault('forbidden', UNKNOWN_ORIGIN);
    }
    if (!exchange.isForThisCluster(request)) return;
    authenticate(http, exchange, authorization, () => {
      exchange.identity.rate.take(1, http.clock.now());
      const mayRoute = this.settings.routes !== undefined && exchange.identity.can('route');
      const isKnown = (one: string): boolean => SUBPROTOCOLS.has(one) || (mayRoute && ROUTED_BASES.has(one));
      const protocol = offered === '' ? '' : protocols.find(isKnown);
      if (exchange.query !== '') exchange.problem('query', 'this path has no query parameters');
      else if (protocol === undefined)
        exchange.problem(
          'header/Sec-WebSocket-Protocol',
          `must be ${[...SUBPROTOCOLS.keys()].join(', ')}, or left out`,
        );
      if (exchange.problems.length > 0) return exchange.malformed();
      const rejection = http.gate.rejectionOfSocket(exchange.identity);
      if (rejection !== undefined) return exchange.reject(rejection);
      this.settings.quotas.count(exchange.identity, 1);
      const isRouted = ROUTED_BASES.has(protocol!);
      const from = ROUTED_BASES.get(protocol!) ?? (protocol || DEFAULT_SUBPROTOCOL);
      const { identity, requestId, recordedAddress: address } = exchange;
      const token = identity.credential.issuer && authorization;
      const { remoteAddress } = handshake;
      const data = { from, remoteAddress, address, identity, authorization: token, requestId, ...UNOPENED };
      // Respond with the protocol, never with a key that was offered next to it.
      handshake.accept({ ...data, isRouted }, protocol!, requestId);
    });
  }

  /** Accepts a link from another process. A request with an origin comes from a web page and is rejected. */
  private upgradePeer(exchange: Exchange, handshake: Handshake<PeerData>): void {
    if (exchange.origin !== '') return exchange.forbidden('This path is for other processes.');
    if (!this.settings.acceptsPeers()) return exchange.fault('not_found');
    this.peers++;
    const { remoteAddress, certificate } = handshake;
    const data = {
      from: '',
      remoteAddress,
      address: new Uint8Array(0),
      identity: FULL_ACCESS,
      requestId: '',
      ...UNOPENED,
    };
    handshake.accept({ ...data, certificate }, '', '');
  }

  private opened(ws: WebSocket<SocketData>): void {
    const data = ws.getUserData();
    data.writer = new SocketWriter(ws, this.backlog);
    const protocol = SUBPROTOCOLS.get(data.from)!;
    const Socket = protocol.isBinary ? BinarySocket : JsonSocket;
    data.socket = new Socket(
      this.settings.context,
      data.writer,
      data.identity,
      data.address,
      data.requestId,
      protocol,
      this.settings.context.gate.overload.flows.ofSocket({
        principal: data.identity.principal,
        address: data.remoteAddress,
        connection: data.requestId,
      }),
    );
    this.open.add(data);
    if (data.isRouted) this.routed.set(data, undefined);
  }

  private received(ws: WebSocket<SocketData>, message: Payload, isBinary: boolean): void {
    const data = ws.getUserData();
    data.isHeard = true;
    countMessage();
    try {
      data.socket?.message(message, isBinary);
    } catch (error) {
      this.crashed(data, error);
    }
  }

  private closed(data: SocketData): void {
    data.writer?.gone();
    this.guard(data, () => data.socket?.closed());
  }

  private guard(data: SocketData, step: () => void): void {
    try {
      step();
    } catch (error) {
      this.crashed(data, error);
    }
  }

  private crashed({ writer, requestId }: SocketData, error: unknown): void {
    this.settings.logError(error, requestId);
    writer?.end(1011, `unexpected error in Holdfast, request ${requestId}`);
  }
}

function canMove({ from, isHeard }: SocketData): boolean {
  return isHeard && SUBPROTOCOLS.get(from)!.canMove;
}

function sendMove({ from, writer }: SocketData, below: number): void {
  const { isBinary } = SUBPROTOCOLS.get(from)!;
  writer?.send(moveEvent(below, isBinary), isBinary);
}
