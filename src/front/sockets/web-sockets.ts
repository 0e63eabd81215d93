/** The WebSocket endpoints of the process: /v1/ws for clients, /v1/peer for other processes. */
import { LIMITS } from '../../limits.ts';
import { authorizationOf } from '../auth.ts';
import { authenticate } from '../http/authenticate.ts';
import { FULL_ACCESS, type Identity } from '../identity.ts';
import { BinarySocket, type SocketContext } from './binary-socket.ts';
import { Exchange, UNKNOWN_ORIGIN } from '../http/exchange.ts';
import type { HttpSettings } from '../http/http.ts';
import type {
  Handshake,
  HttpRequest,
  HttpResponse,
  Listener,
  SocketRoute,
  WebSocket,
} from '../server/listener.ts';
import { JsonSocket } from './json-socket.ts';
import { PEER_FRAME_BYTES_MAX } from './peer-socket.ts';
import { Backlog, SocketWriter } from './socket-writer.ts';
import type { SocketQuotas } from '../socket-quotas.ts';
import type { Freshness } from '../stalls.ts';

interface Socket {
  /** Handles a frame. Its memory is only valid during the call. */
  message(message: ArrayBuffer, isBinary: boolean): void;
  closed(): void;
  /** Only for clients. */
  readonly freshness?: Freshness;
}

/** `certificate`: SHA-256 of the certificate that the peer was shown; undefined: no TLS. */
type AcceptPeer = (
  writer: SocketWriter,
  remoteAddress: string,
  certificate: Uint8Array | undefined,
) => Socket;

export interface WebSocketsSettings {
  readonly quotas: SocketQuotas;
  readonly http: HttpSettings;
  readonly context: SocketContext;
  /** undefined: the process runs alone. */
  readonly acceptPeer?: AcceptPeer | undefined;
  /** False: all shards are folders of this process, so nobody else is a peer. */
  acceptsPeers(): boolean;
  /** `requestId`: of the handshake; '' for another process. */
  logError(error: unknown, requestId: string): void;
}

/** The data that the listener keeps with each WebSocket. */
interface SocketData {
  /** For a client its subprotocol, for a peer its IP address. */
  readonly from: string;
  /** The identity of a client. Not used for peers, which authenticate with their first frames. */
  readonly identity: Identity;
  /** Id of the handshake; '' for a peer. */
  readonly requestId: string;
  socket: Socket | undefined;
  writer: SocketWriter | undefined;
}

interface PeerData extends SocketData {
  readonly certificate: Uint8Array | undefined;
}

export const JSON_PROTOCOL = 'holdfast.v1.json';
export const BINARY_PROTOCOL = 'holdfast.v1.bin';
const PROTOCOLS = [JSON_PROTOCOL, BINARY_PROTOCOL];

/** The smallest value that uWS accepts. */
const PEER_IDLE_SECONDS = 8;

const NO_ADDRESS = new Uint8Array(0);

type Refusal = (exchange: Exchange) => void;

export class WebSockets {
  /** Number of open sockets of clients. */
  clients = 0;
  /** Client sockets whose handshake is complete. */
  private readonly open = new Set<SocketData>();
  private peers = 0;
  private readonly settings: WebSocketsSettings;
  private readonly backlog = new Backlog();

  constructor(settings: WebSocketsSettings) {
    this.settings = settings;
    const { stalls } = settings.context;
    stalls.onEnd = () => {
      for (const { writer } of this.open) writer?.ping(stalls.pingText);
    };
  }

  addTo(listener: Listener): void {
    listener.addSocketRoute<SocketData>('/v1/ws', {
      ...this.commonRoute(),
      // Above this size the listener closes the connection without a reason. Up to it, the socket can send one.
      messageBytesMax: 2 * LIMITS.frameBytesMax,
      idleSeconds: LIMITS.socketIdleSecondsMax,
      upgrade: (res, request, handshake) => this.upgrade(res, request, handshake),
      open: (ws) => this.opened(ws),
      close: (data) => {
        this.clients--;
        this.settings.quotas.count(data.identity, -1);
        this.open.delete(data);
        data.socket?.closed();
      },
    });
    const { acceptPeer } = this.settings;
    if (acceptPeer === undefined) return;
    listener.addSocketRoute<PeerData>('/v1/peer', {
      ...this.commonRoute(),
      messageBytesMax: PEER_FRAME_BYTES_MAX,
      // Peers ping each other several times a second.
      idleSeconds: PEER_IDLE_SECONDS,
      upgrade: (res, request, handshake) => this.upgradePeer(res, request, handshake),
      open: (ws) => {
        const data = ws.getUserData();
        data.writer = new SocketWriter(ws, this.backlog);
        data.socket = acceptPeer(data.writer, data.from, data.certificate);
      },
      close: (data) => {
        this.peers--;
        data.socket?.closed();
      },
    });
  }

  /** Number of open sockets of clients and peers. */
  get count(): number {
    return this.clients + this.peers;
  }

  /** Closes sockets whose key or token has ended, so that they get no more events. */
  closeRevoked(): void {
    const now = this.settings.http.auth.wallNow();
    for (const { identity, writer } of this.open) {
      if (identity.isOver(now)) writer?.end(1008, identity.endReason);
    }
  }

  private commonRoute(): Pick<SocketRoute<SocketData>, 'unsentBytesMax' | 'message' | 'pong' | 'drain'> {
    return {
      unsentBytesMax: LIMITS.socketBackpressureBytesMax,
      message: (ws, message, isBinary) => this.received(ws, message, isBinary),
      pong: (ws, payload) => ws.getUserData().socket?.freshness?.pong(payload),
      drain: (ws) => void ws.getUserData().writer?.drained(),
    };
  }

  private upgrade(res: HttpResponse, request: HttpRequest, handshake: Handshake<SocketData>): void {
    const { http } = this.settings;
    const offered = request.getHeader('sec-websocket-protocol');
    const protocols = offered.split(',').map((protocol) => protocol.trim());
    const authorization = authorizationOf(request.getHeader('authorization'), protocols);
    const protocol = offered === '' ? JSON_PROTOCOL : protocols.find((one) => PROTOCOLS.includes(one));
    const exchange = new Exchange(http, res, request);
    if (exchange.origin !== '' && !http.originAllowed(exchange.origin)) {
      http.auth.refusals.count('origin');
      return exchange.fault('forbidden', UNKNOWN_ORIGIN);
    }
    authenticate(http, exchange, authorization, () => {
      const refuse = this.refusal(exchange.query, protocol);
      if (refuse !== undefined) return refuse(exchange);
      const overQuota = this.settings.quotas.refusalOf(exchange.identity);
      if (overQuota !== '') {
        http.auth.refusals.count('quota');
        return exchange.fault('quota_exceeded', overQuota);
      }
      this.settings.quotas.count(exchange.identity, 1);
      this.clients++;
      const from = protocol ?? JSON_PROTOCOL;
      const { identity, requestId } = exchange;
      const data = { from, identity, requestId, socket: undefined, writer: undefined };
      // Answer with the protocol, never with a key that was offered next to it.
      handshake.accept(data, offered === '' ? '' : from, requestId);
    });
  }

  private refusal(query: string, protocol: string | undefined): Refusal | undefined {
    const { http } = this.settings;
    if (query !== '')
      return (exchange) =>
        exchange.malformed([{ pointer: 'query', detail: 'this path has no query parameters' }]);
    if (protocol === undefined) {
      const detail = `must be ${JSON_PROTOCOL}, ${BINARY_PROTOCOL}, or left out`;
      return (exchange) => exchange.malformed([{ pointer: 'header/Sec-WebSocket-Protocol', detail }]);
    }
    if (http.isDraining()) return (exchange) => exchange.fault('draining');
    const starting = http.cluster.startingDetail;
    if (starting !== undefined) return (exchange) => exchange.fault('shard_unavailable', starting);
    if (this.clients >= LIMITS.socketsMax) return (exchange) => exchange.fault('overloaded');
    return undefined;
  }

  /** Accepts a link from another process. A request with an origin comes from a web page and is refused. */
  private upgradePeer(res: HttpResponse, request: HttpRequest, handshake: Handshake<PeerData>): void {
    if (request.getHeader('origin') !== '') {
      new Exchange(this.settings.http, res, request).fault('forbidden', 'This path is for other processes.');
      return;
    }
    if (!this.settings.acceptsPeers()) {
      new Exchange(this.settings.http, res, request).fault('not_found');
      return;
    }
    this.peers++;
    const { remoteAddress: from, certificate } = handshake;
    const data = { from, identity: FULL_ACCESS, requestId: '', socket: undefined, writer: undefined };
    handshake.accept({ ...data, certificate }, '', '');
  }

  private opened(ws: WebSocket<SocketData>): void {
    const data = ws.getUserData();
    data.writer = new SocketWriter(ws, this.backlog);
    const Socket = data.from === BINARY_PROTOCOL ? BinarySocket : JsonSocket;
    // uWS uses the memory of the address again.
    const address = this.settings.http.hasTrail ? new Uint8Array(ws.getRemoteAddress()).slice() : NO_ADDRESS;
    data.socket = new Socket(this.settings.context, data.writer, data.identity, address, data.requestId);
    this.open.add(data);
  }

  private received(ws: WebSocket<SocketData>, message: ArrayBuffer, isBinary: boolean): void {
    const { socket, writer, requestId } = ws.getUserData();
    try {
      socket?.message(message, isBinary);
    } catch (error) {
      this.settings.logError(error, requestId);
      writer?.end(1011, `unexpected error in Holdfast, request ${requestId}`);
    }
  }
}
