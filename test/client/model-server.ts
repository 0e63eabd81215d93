/**
 * One server process in front of the model service. It speaks the binary protocol and HTTP, and can be
 * killed.
 */
import type { ClusterReport, HttpResponse } from '../../src/client/transport/web-socket.ts';
import {
  isOnSession,
  type MemoryRequest,
  type MemoryResponse,
  type Respond,
} from '../../src/client/testing/messages.ts';
import { PLAIN_PARAMS } from '../../src/client/transport/call.ts';
import { CODES, type ErrorCode } from '../../src/platform/errors.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { Kind, Op, PING } from '../../src/platform/op.ts';
import {
  Event,
  OpResponse,
  ResponseBytes,
  Section,
  writeResponse,
} from '../../src/protocol/binary/response.ts';
import { ANONYMOUS } from '../../src/protocol/caller.ts';
import { countRequests, parseRequest } from '../../src/protocol/binary/request.ts';
import { JSON_OPS } from '../../src/protocol/json/fields.ts';
import { NEWEST_VERSION } from '../../src/protocol/subprotocols.ts';
import type { ModelService } from './model-service.ts';

/** The server's end of a WebSocket. */
export interface Peer {
  received(frame: Uint8Array): void;
  /** The client closed the socket, or it was reset. */
  closed(): void;
}

const SESSION_KINDS: Readonly<Record<string, number>> = {
  POST: Kind.sessionOpen,
  PUT: Kind.sessionRenew,
  DELETE: Kind.sessionEnd,
};

interface JsonFields extends Partial<Pick<MemoryRequest, 'name' | 'ttlMs' | 'waitMs'>> {
  readonly sessionId?: string;
  readonly op?: string;
  readonly lockToken?: string;
  readonly newLockToken?: string;
  readonly ops?: readonly JsonFields[];
}

export class ModelServer {
  isUp = true;
  /** While it is set, a proxy in front of the server responds with this to everything. */
  proxyResponse: HttpResponse | undefined;
  cluster = 'a'.repeat(16);
  storage = 'etcd';
  restore = 0;
  /** While it is set, this process responds to pings, but holds all other requests or rejects them. */
  fault: ErrorCode | 'holds' | undefined;
  /** The requests that have reached this process, except pings. */
  requests = 0;
  /**
   * If set, this process offers early releases. It collects them here, and the service keeps their claims, as after a
   * failover, until the test commits or loses them.
   */
  uncommitted: { readonly request: MemoryRequest; readonly respond: Respond }[] | undefined;
  accepts: (apiKey: string | undefined) => boolean = () => true;
  private readonly service: ModelService;
  /** Each key is a function that breaks a connection; its value is true for a WebSocket. */
  private readonly connections = new Map<() => void, boolean>();

  constructor(service: ModelService) {
    this.service = service;
  }

  kill(): void {
    this.isUp = false;
    this.breakConnections();
  }

  commitEarlyReleases(): void {
    for (const { request, respond } of this.uncommitted!.splice(0)) this.service.handle(request, respond);
  }

  loseEarlyReleases(code: ErrorCode): void {
    for (const { respond } of this.uncommitted!.splice(0)) respond({ status: CODES[code].status, code });
  }

  breakConnections(): void {
    for (const close of [...this.connections.keys()]) close();
  }

  /** Closes the sockets, as the server does when their key has changed or expired. */
  closeWebSockets(): void {
    for (const [close, isWebSocket] of [...this.connections]) if (isWebSocket) close();
  }

  /** The response to a handshake or request that does not get through. */
  rejectionOf(apiKey: string | undefined): HttpResponse | undefined {
    return (
      this.proxyResponse ??
      (this.accepts(apiKey) ? undefined : httpResponseOf({ status: 401, code: 'unauthenticated' }))
    );
  }

  accept(send: (frame: Uint8Array) => void, close: () => void): Peer {
    this.connections.set(close, true);
    const withdrawals = new Map<number, () => void>();
    const receive = (op: Op): void => {
      const { id, kind } = op;
      if (kind === PING) return send(frameOf(id, { status: 200 }, this, this.uncommitted !== undefined));
      if (kind === Kind.cancel) return withdrawals.get(id)?.();
      const respond: Respond = (response) => {
        if (this.connections.has(close)) send(frameOf(id, response));
      };
      if (op.isEarly) {
        if (!this.uncommitted) throw new Error('an early release, which this server has not offered');
        this.uncommitted.push({ request: requestOf(op), respond });
        return respond({ status: Event.released });
      }
      const withdraw = this.handle(requestOf(op), respond);
      if (withdraw) withdrawals.set(id, withdraw);
      if (withdraw && kind === Kind.acquire) send(frameOf(id, { status: Event.queued }));
    };
    return {
      received: (frame) => {
        if (this.connections.has(close)) forEachOp(frame, receive);
      },
      closed: () => {
        this.connections.delete(close);
        for (const withdraw of withdrawals.values()) withdraw();
      },
    };
  }

  /** Serves one HTTP request. Returns the function to call when its connection ends. */
  serve(
    path: string,
    init: RequestInit,
    send: (response: HttpResponse) => void,
    close: () => void,
  ): () => void {
    this.connections.set(close, false);
    const { cluster, storage, restore } = this;
    const respond = (response: HttpResponse): unknown =>
      this.connections.delete(close) &&
      send({ ...response, cluster, storage, restore, protocol: NEWEST_VERSION });
    const withdraw = this.route(path, init, respond);
    return () => {
      this.connections.delete(close);
      withdraw?.();
    };
  }

  private handle(request: MemoryRequest, respond: Respond): (() => void) | void {
    const { fault } = this;
    this.requests++;
    if (fault === undefined) return this.service.handle(request, respond);
    if (fault !== 'holds') respond({ status: CODES[fault].status, code: fault });
  }

  private route(
    path: string,
    init: RequestInit,
    send: (response: HttpResponse) => void,
  ): (() => void) | void {
    const {
      authorization,
      'holdfast-cluster': expected,
      'holdfast-session-id': sessionId,
    } = init.headers as Record<string, string | undefined>;
    if (expected && expected !== this.cluster)
      return send(httpResponseOf({ status: 421, code: 'wrong_cluster' }));
    if (path === '/readyz') return send(this.proxyResponse ?? { status: 200, text: '{"ready":true}' });
    const rejection = this.rejectionOf(authorization?.slice('Bearer '.length));
    if (rejection) return send(rejection);
    const fields = JSON.parse((init.body as string | undefined) ?? '{}') as JsonFields;
    const respond = (response: MemoryResponse): void => send(httpResponseOf(response));
    const [, , collection, item] = path.split('/').map(decodeURIComponent);
    if (path === '/v1/locks')
      return send({ status: 200, text: JSON.stringify({ locks: [{ name: this.cluster }] }) });
    if (collection === 'batch') {
      const results: object[] = [];
      for (const op of fields.ops!) {
        const request = requestOfJson(JSON_OPS.get(op.op!)!, { lockToken: op.sessionId ?? '', ...op });
        this.handle(request, (response) => results.push(jsonOf(response)));
      }
      return results.length > 0 ? send({ status: 200, text: JSON.stringify({ results }) }) : undefined;
    }
    const request =
      collection === 'sessions'
        ? requestOfJson(SESSION_KINDS[init.method!], { ...fields, lockToken: sessionId ?? fields.sessionId! })
        : requestOfJson(init.method === 'GET' ? Kind.get : Kind.acquire, { ...fields, name: item });
    return this.handle(request, (response) => respond({ ...response, name: request.name }));
  }
}

/** Copies the op, because the parser reuses its memory for the next one. */
function forEachOp(frame: Uint8Array, receive: (op: Op) => void): void {
  const bytes = Uint8Array.from(frame);
  const view = new DataView(bytes.buffer);
  if (countRequests(view, bytes.length) < 1) throw new Error('not a frame of requests');
  for (let at = 0; at < bytes.length; at += view.getUint16(at, true)) {
    const op = new Op();
    const wrong = parseRequest(bytes, view, at, op, ANONYMOUS, undefined, true);
    if (wrong !== '') throw new Error(wrong);
    receive(op);
  }
}

function requestOf(op: Op): MemoryRequest {
  const text = (at: number, length: number): string =>
    Buffer.from(op.bytes.slice(at, at + length)).toString();
  const { kind, ttlMs, waitMs } = op;
  const name = text(op.keyAt, op.keyLength);
  // The key of a session is one byte and its id.
  const token = isOnSession(kind) ? name.slice(1) : text(op.tokenAt, op.tokenLength);
  const params = { ...PLAIN_PARAMS, sessionId: text(op.sessionAt, op.sessionLength) };
  const request = { op: kind, name, token, ttlMs, waitMs, params };
  if (kind !== Kind.adopt) return request;
  return { ...request, token: text(op.ownerAt, op.ownerLength), params: { ...params, oldToken: token } };
}

function requestOfJson(op: number, fields: JsonFields): MemoryRequest {
  const { name = '', lockToken = '', ttlMs = 0, waitMs = 0, sessionId = '' } = fields;
  const params = { ...PLAIN_PARAMS, sessionId, oldToken: fields.newLockToken ? lockToken : '' };
  return { op, name, token: fields.newLockToken ?? lockToken, ttlMs, waitMs, params };
}

function retryAfterMsOf(code: ErrorCode): number {
  return CODES[code].retryable ? LIMITS.retryAfterMs : 0;
}

function frameOf(
  id: number,
  response: MemoryResponse,
  { cluster, storage = '', restore = 0 }: ClusterReport = {},
  offersEarly = false,
): Uint8Array {
  const reply = Object.assign(new OpResponse(), { id });
  const code = response.code as ErrorCode | undefined;
  if (code) {
    const { wire, status } = CODES[code];
    const retryAfterMs = retryAfterMsOf(code);
    Object.assign(reply, { status, code: wire, retryAfterMs, sections: retryAfterMs && Section.queue });
  } else {
    const { status, fencingToken, ttlMs, waitedMs, expiresInMs, queueLength, revision, current } = response;
    const claim = ttlMs !== undefined && {
      sections: Section.claim,
      fencingToken,
      ttlMs,
      waitedMs,
      expiresInMs,
    };
    const state = revision !== undefined && { sections: Section.state, queueLength, revision };
    const verdict = current !== undefined && { sections: Section.verdict, current };
    Object.assign(reply, { status }, claim, state, verdict);
    if (cluster)
      Object.assign(reply, {
        sections: Section.token | Section.detail,
        detailBytes: Buffer.from(storage),
        detailLength: storage.length,
        tokenBytes: Buffer.from(cluster),
        tokenLength: cluster.length,
      });
  }
  const out = new ResponseBytes(new ArrayBuffer(256));
  writeResponse(out, reply);
  const numbers = cluster ? [restore, ...(offersEarly ? [1] : [])] : response.forced;
  if (!numbers) return out.bytes.slice(0, out.length);
  const count = cluster ? [] : [Uint16Array.of(numbers.length)];
  const trailer = [...count, BigUint64Array.from(numbers, BigInt)].map(
    ({ buffer }) => new Uint8Array(buffer),
  );
  const frame = Buffer.concat([out.bytes.subarray(0, out.length), ...trailer]);
  frame.writeUInt32LE(frame.length);
  return frame;
}

function jsonOf(response: MemoryResponse): MemoryResponse {
  const code = response.code as ErrorCode | undefined;
  if (!code) return response;
  return { ...response, type: `urn:holdfast:error:${code}`, retryAfterMs: retryAfterMsOf(code) };
}

function httpResponseOf(response: MemoryResponse): HttpResponse {
  const json = jsonOf(response);
  return { status: json.status, text: json.status === 204 ? '' : JSON.stringify(json) };
}
