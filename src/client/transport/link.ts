/** A link sends calls to one server and receives the responses. A closed link is never opened again. */
import { OpResponse } from '../protocol/response.ts';
import { type ApiKey, currentKey } from './api-key.ts';
import { Writer } from '../protocol/bytes.ts';
import { Call } from './call.ts';
import * as Op from '../protocol/ops.ts';
import { readResponses, writeCall } from './codec.ts';
import { type HoldfastError, tooOld, UnavailableError } from '../errors.ts';
import type { Host } from './host.ts';
import { Silence } from './silence.ts';
import type { Socket, SocketEvents } from './socket.ts';
import { upkeepFirst } from './upkeep.ts';
import type { ClusterReport } from './web-socket.ts';
import { FRAME_BYTES } from '../limits.ts';
import { PING_ID, PROTOCOLS, ROUTED_PROTOCOLS, ROUTES } from '../protocol/wire.ts';
import { Routes } from '../routing/routes.ts';

export interface LinkEvents {
  /** The server has sent its first response, so the link is ready. */
  opened(link: Link): void;
  /** Over HTTP, each response may come from another process. Returns an error if the client must not use it. */
  reported(report: ClusterReport): HoldfastError | undefined;
  /** `response` is valid only during the call. The id NO_REQUEST means an event about a lock. */
  responded(id: number, response: OpResponse): void;
  /** Called once, even if the link never opened. */
  closed(link: Link, error: HoldfastError): void;
}

/** A link has its `ClusterReport` once it is ready. */
export interface Link extends ClusterReport {
  readonly url: string;
  /** True if a wait gets an event when it is queued. */
  readonly reportsQueued?: boolean;
  /** True if the server can't send events about claims over it. */
  readonly lacksEvents?: boolean;
  /** How many other sockets the server had when the link opened. */
  readonly load?: number | undefined;
  readonly region?: string | undefined;
  /** Whether the server will send `routes`. */
  readonly isRouted?: boolean;
  readonly routes?: Routes | undefined;
  send(calls: readonly Call[]): void;
  /** Only for links whose calls queue behind each other. The response has the id PING_ID. */
  ping?(): void;
  /** Called when the response is no longer needed. */
  forget(call: Call): void;
  /**
   * Called once per tick. Returns true if the server seems gone.
   *
   * @param isExpecting whether a response is outstanding
   */
  check(isExpecting: boolean): boolean | void;
  /** Whether the link alone must keep the process alive. */
  keepProcess(isWanted: boolean): void;
  /** Closes the link. It reports no more events. */
  close(): void;
}

/** @param turn which of a host name's addresses to try first, counted from 0 and round the list */
export type OpenLink = (url: string, events: LinkEvents, turn: number) => Link;

/** Opens a link that uses something other than a WebSocket. */
export type OpenTransport = (
  host: Host,
  url: string,
  apiKey: ApiKey | undefined,
  events: LinkEvents,
  turn?: number,
) => Link;

export class WebSocketLink implements Link {
  readonly url: string;
  readonly reportsQueued = true;
  cluster: string | undefined;
  storage: string | undefined;
  restore: number | undefined;
  load: number | undefined;
  region: string | undefined;
  /** Until the socket is open: whether to ask for it. */
  isRouted: boolean;
  routes: Routes | undefined;
  readonly #host: Host;
  readonly #events: LinkEvents;
  /** Undefined until the API key is known. */
  #socket: Socket | undefined;
  readonly #response = new OpResponse();
  readonly #out = new Writer();
  readonly #silence = new Silence();
  #isOpen = false;
  /** False until the response to the first ping, so no server gets a mark that it would reject. */
  #offersEarly = false;
  #isClosed = false;
  #requestId: string | undefined;

  constructor(
    host: Host,
    url: string,
    apiKey: ApiKey | undefined,
    events: LinkEvents,
    turn = 0,
    isRouted = false,
  ) {
    this.isRouted = isRouted;
    this.url = url;
    this.#host = host;
    this.#events = events;
    if (typeof apiKey !== 'function') this.#connect(apiKey, turn);
    else {
      currentKey(apiKey).then(
        (key) => this.#connect(key, turn),
        (error: HoldfastError) => this.#fail(error),
      );
    }
  }

  send(calls: readonly Call[]): void {
    const out = this.#out;
    // In two writes, the first frame would get a commit of its own, and the second would wait for the next.
    this.#socket?.cork?.(true);
    for (const group of upkeepFirst(calls)) {
      for (const call of group) {
        writeCall(out, call, this.#offersEarly);
        if (out.length >= FRAME_BYTES) this.#flush();
      }
      if (out.length > 0) this.#flush();
    }
    this.#socket?.cork?.(false);
  }

  ping(): void {
    this.#request(Op.ping, PING_ID);
  }

  /** Ends a watch. A wait needs no cancel here, because a release follows and ends it. */
  forget(call: Call): void {
    if (call.op === Op.watch && call.sends > 0) this.#request(Op.cancel, call.id);
  }

  check(isExpecting: boolean): boolean {
    return this.#silence.check(isExpecting, () => this.ping());
  }

  keepProcess(isWanted: boolean): void {
    this.#socket?.keepProcess(isWanted);
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.close();
  }

  #connect(apiKey: string | undefined, turn: number): void {
    if (this.#isClosed) return;
    const events: SocketEvents = {
      opened: (requestId, selected = '') => {
        this.isRouted = ROUTED_PROTOCOLS.includes(selected);
        this.#requestId = requestId;
        this.ping();
      },
      received: (frame) => this.#received(frame),
      closed: (error) => this.#fail(error),
    };
    const protocols = this.isRouted ? [...ROUTED_PROTOCOLS, ...PROTOCOLS] : PROTOCOLS;
    this.#socket = this.#host.openSocket(socketUrl(this.url), apiKey, events, turn, protocols);
  }

  #request(op: number, id: number): void {
    const call = new Call(op, '', '', 0);
    call.id = id;
    this.send([call]);
  }

  #flush(): void {
    this.#socket?.send(this.#out.bytes.subarray(0, this.#out.length));
    this.#out.length = 0;
  }

  #received(frame: Uint8Array): void {
    this.#silence.reset();
    this.#response.receivedAt = this.#host.now();
    try {
      readResponses(frame, this.#response, (id) => {
        // An earlier response of this frame may have closed the link.
        if (this.#isClosed) return;
        if (this.#response.status === ROUTES) return void (this.routes = new Routes(this.#response.detail));
        if (!this.#isOpen) return this.#greeted();
        const isLogged = this.#requestId && this.#response.status >= 500;
        this.#response.requestId = isLogged ? `${this.#requestId}.${id}` : '';
        this.#events.responded(id, this.#response);
      });
    } catch (error) {
      if (!(error instanceof RangeError || error instanceof SyntaxError)) throw error;
      this.#fail(new UnavailableError(`${this.url} does not speak this protocol`, error));
    }
  }

  /** The first response is that of the ping. */
  #greeted(): void {
    if (this.#response.restore === undefined) return this.#fail(tooOld(this.url));
    this.#isOpen = true;
    this.cluster = this.#response.token;
    [this.storage, this.region] = this.#response.detail.split(' ');
    this.restore = this.#response.restore;
    this.#offersEarly = this.#response.offersEarly;
    this.load = this.#response.queueLength;
    this.#events.opened(this);
  }

  #fail(error: HoldfastError): void {
    if (this.#isClosed) return;
    this.close();
    this.#events.closed(this, error);
  }
}

/** `http://host/prefix` → `ws://host/prefix/v1/ws`. */
function socketUrl(url: string): string {
  return `${url.replace(/^http/, 'ws')}/v1/ws`;
}
