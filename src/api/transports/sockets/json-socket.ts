/**
 * One socket with the protocol holdfast.v1.json (docs/reference/protocol.md).
 *
 *   open ─► closed      by the client, a slow reader, the end of its API key (1008),
 *                       shutdown (1012)
 *
 * The response to a request that was sent alone gets its own frame. The responses to an array of requests are
 * sent in arrays, grouped in any way. So is the event `released`; every other event has its own frame. A
 * frame that cannot be parsed gets an error with the id null, and the socket stays open.
 */
import { CODES, type ErrorCode, type Problem } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { Kind, Op, OpFlag } from '../../../platform/op.ts';
import {
  CONFIRMED_STATUS,
  Event,
  OpResponse,
  type ResponseBytes,
  FINAL_STATUS_MIN,
  readResponse,
} from '../../../protocol/binary/response.ts';
import { JSON_FRAMES } from '../../../protocol/frame-format.ts';
import { detailOf, renderFault, renderUnknown } from '../../../protocol/json/response.ts';
import { renderPush } from '../../../protocol/json/event.ts';
import { type Fields, FieldSource, SOCKET_OPS } from '../../../protocol/json/fields.ts';
import { type JsonRequest, OpBuilder } from '../../../protocol/json/request.ts';
import { scan } from '../../../protocol/json/scan.ts';
import { FREQUENT_BYTES_MAX, keepFrame, KeptRequest } from '../../../protocol/json/kept-request.ts';
import type { Subprotocol } from '../../../protocol/subprotocols.ts';
import type { Identity } from '../../identity/identity.ts';
import type { Connection } from '../../connections/connections.ts';
import { describeRequest, FAILURE_STATUS_MIN } from '../failures.ts';
import type { Coordinator } from '../../multi-step/coordination.ts';
import { coordinatorOf } from '../../multi-step/coordinators.ts';
import { bytesOf, type Payload } from '../listeners/listener.ts';
import { HeldFrames } from './held-frames.ts';
import { JsonOutbox } from './json-outbox.ts';
import {
  type ClientId,
  CoordinatedRequest,
  quoted,
  renderFor,
  type RequestHost,
  WatchRequest,
} from './json-requests.ts';
import type { WorkFlow } from '../../admission/overload/flows.ts';
import { OpenSpans } from './open-spans.ts';
import { mayHoldLock } from '../../multi-step/orphans.ts';
import { RequestTable } from './request-table.ts';
import { QueuedWaits } from './silent-waiters.ts';
import { readListRequest, SocketListings } from './socket-listings.ts';
import type { SocketWriter } from './socket-writer.ts';
import { UntrackedWaits } from './untracked-waits.ts';
import type { AdmitSteps, OpenRequest, Responder } from '../../connections/open-request.ts';
import type { SocketContext } from './socket-context.ts';
import { Arrival, Part, standingMaxFor } from '../../admission/gate.ts';

const CLIENT_ID_MAX = 64;
const CLIENT_ID_ALLOWED = `id must be an integer from 0 to 2^53 - 1 or a string of 1–${CLIENT_ID_MAX} characters`;
const SKIPPED = ['id', 'op', 'traceparent'];
/** Errors begin with their code. */
const CODE_IN_MEMBERS = /^"code":"(\w+)"/;
/** The usual size of a request. Admission only needs a rough count. */
const REQUEST_BYTES = 100;

const builder = new OpBuilder();
const response = new OpResponse();

export class JsonSocket implements Connection, RequestHost {
  private readonly context: SocketContext;
  private readonly writer: SocketWriter;
  private readonly arrival: Arrival;
  private readonly address: Uint8Array;
  /** The handshake's request id. A request's own id is this, a dot, and the id that the client chose. */
  private readonly requestId: string;
  private readonly hasSentOnce: boolean;
  private readonly namesCluster: boolean;
  private readonly canMove: boolean;
  private readonly held: HeldFrames;
  private readonly number: number;
  readonly queued: QueuedWaits;
  /** Open single-op requests. */
  private readonly requests = new RequestTable();
  /** The waits among the single-op requests. */
  private readonly untracked: UntrackedWaits;
  /** Open multi-op requests by client id, and registered watches by their JSON-quoted lock name. */
  private readonly coordinated = new Map<ClientId, CoordinatedRequest>();
  private readonly watches = new Map<string, WatchRequest>();
  /** undefined until the first `list`. */
  private listings: SocketListings | undefined;
  /** undefined if tracing is off. */
  private readonly spans: OpenSpans | undefined;
  /** Rendered messages, until they are flushed. */
  private readonly outbox: JsonOutbox;
  private flushing = false;

  /** @param address the client's address for the audit trail, or empty if it is not recorded */
  constructor(
    context: SocketContext,
    writer: SocketWriter,
    identity: Identity,
    address: Uint8Array,
    requestId: string,
    { hasSentOnce, namesCluster, canMove }: Subprotocol,
    flow: WorkFlow,
  ) {
    this.context = context;
    this.writer = writer;
    this.outbox = new JsonOutbox(writer, context.confirmations);
    this.arrival = new Arrival(identity, flow, 'afterGate');
    this.address = address;
    this.requestId = requestId;
    this.held = new HeldFrames(context, this.arrival, JSON_FRAMES, (frame) => this.take(frame));
    this.hasSentOnce = hasSentOnce;
    this.namesCluster = namesCluster;
    this.canMove = canMove;
    this.untracked = new UntrackedWaits(context.coordinators.waits);
    this.spans = context.traces && new OpenSpans(context.traces, requestId);
    this.number = context.connections.add(this);
    this.queued = new QueuedWaits(context.silentWaiters, writer, requestId);
  }

  message(message: Payload, isBinary: boolean): void {
    this.queued.heard();
    if (this.arrival.identity.revoked) return this.writer.end(1008, this.arrival.identity.endReason);
    this.flushing = true;
    this.receive(bytesOf(message), isBinary);
    this.flush();
  }

  ponged(payload: ArrayBuffer): void {
    this.held.freshness.pong(payload);
    this.queued.heard();
  }

  changeIdentity(identity: Identity): void {
    this.arrival.identity = identity;
    this.untracked.trackAll();
    for (const request of [...this.coordinated.values(), ...this.watches.values()])
      request.endUnlessPermitted(identity);
  }

  responses(source: ResponseBytes, from: number, end: number): void {
    this.flushing = true;
    for (let at = from; at < end;) {
      at = readResponse(source, at, response);
      if (response.status === Event.released) {
        const release = this.requests.find(response.id);
        release?.writeReleased(this.outbox.begin(FREQUENT_BYTES_MAX, release.inArray));
        continue;
      }
      if (response.status < FINAL_STATUS_MIN) {
        const push = renderPush(response);
        if (push !== '') this.outbox.add(push, false);
        continue;
      }
      const open = this.finish(response.id);
      if (open === undefined) continue;
      if (this.writer.closed) this.respondedAfterClose(open, mayHoldLock(response));
      else this.pass(source, open);
    }
    this.flush();
  }

  /** Renders the response that was read last. */
  private pass(source: ResponseBytes, open: KeptRequest): void {
    const { clientId, inArray } = open;
    if (response.status === CONFIRMED_STATUS) {
      this.spans?.end(clientId, 204);
      return this.outbox.hold(open);
    }
    if (!open.isFrequent(response))
      return this.respond(
        clientId,
        response.status,
        renderFor(this, clientId, source, response, open),
        inArray,
      );
    this.spans?.end(clientId, response.status);
    open.writeFrequent(this.outbox.begin(FREQUENT_BYTES_MAX, inArray), response);
  }

  reject(id: number, code: ErrorCode): void {
    const open = this.finish(id);
    if (open === undefined) return;
    if (this.writer.closed) return this.respondedAfterClose(open, code === 'outcome_unknown');
    this.fault(open.clientId, code, open.inArray, open);
    this.flushLater();
  }

  flush(): void {
    this.flushing = false;
    this.outbox.flush();
  }

  sweep(_now: number, overdue: number): void {
    for (const { id, receivedAt } of this.requests.all())
      if (receivedAt < overdue && !this.untracked.has(id)) this.reject(id, 'outcome_unknown');
  }

  get wasTurnedAway(): boolean {
    return this.arrival.wasTurnedAway;
  }

  closeWhenIdle(isTimeUp: boolean): void {
    const isIdle = this.requests.size === 0 && this.coordinated.size === 0 && this.held.isEmpty;
    if (isTimeUp || (isIdle && (this.listings?.isEmpty ?? true))) this.shutDown();
  }

  shutDown(): void {
    this.untracked.trackAll();
    for (const { id } of this.requests.all()) this.reject(id, 'outcome_unknown');
    this.listings?.close();
    this.outbox.sendHeld();
    this.writer.end(1012, 'this process is shutting down');
  }

  /** The socket is closed: its waits and watches end. Its other requests continue. */
  closed(): void {
    this.writer.gone();
    this.held.close(() => this.end());
  }

  private end(): void {
    this.queued.clear();
    this.listings?.close();
    this.untracked.trackAll();
    this.spans?.endAll();
    // Claims with generated tokens must be released now, so keep waiting for these responses.
    for (const { id, madeToken } of this.requests.all()) if (!madeToken) this.finish(id);
    if (this.requests.size === 0) this.context.connections.remove(this.number);
    for (const { handle } of [...this.coordinated.values(), ...this.watches.values()]) handle?.leave();
    for (const { mayLeaveOrphan, request } of this.coordinated.values())
      if (mayLeaveOrphan) this.context.coordinators.orphans.release(request, this.arrival.identity.caller);
    this.coordinated.clear();
    this.watches.clear();
  }

  /** Handles the response to a request whose socket is closed. */
  private respondedAfterClose(request: KeptRequest, mayHoldLock: boolean): void {
    const { connections, coordinators } = this.context;
    if (mayHoldLock) coordinators.orphans.release(request, this.arrival.identity.caller);
    if (this.requests.size === 0) connections.remove(this.number);
  }

  // ---- frames and requests

  private receive(frame: Uint8Array, isBinary: boolean): void {
    if (isBinary) return this.rejectFrame('bad_request', 'this socket accepts only text frames');
    if (frame.length > LIMITS.frameBytesMax) {
      return this.rejectFrame('too_large', `a frame must have at most ${LIMITS.frameBytesMax} bytes`);
    }
    this.held.arrive();
    if (!this.held.admit(frame, Math.max(1, Math.round(frame.length / REQUEST_BYTES)))) return;
    this.take(frame);
    this.held.countDemand();
  }

  private take(frame: Uint8Array): void {
    if (scan.read(frame, this.hasSentOnce)) return this.takeScanned(keepFrame(frame, scan.count));
    let value: unknown;
    try {
      value = JSON.parse(Buffer.from(frame.buffer, frame.byteOffset, frame.length).toString('utf8'));
    } catch {
      return this.rejectFrame('bad_request', 'the frame is not JSON');
    }
    const isArray = Array.isArray(value);
    const requests = (isArray ? value : [value]) as readonly unknown[];
    if (requests.length === 0) return this.rejectFrame('bad_request', 'the array has no requests');
    if (requests.length > LIMITS.frameRequestsMax) {
      return this.rejectFrame('too_large', `a frame must have at most ${LIMITS.frameRequestsMax} requests`);
    }
    for (const one of requests) this.request(one, isArray);
  }

  private takeScanned(frameAt: number): void {
    const { isArray, count } = scan;
    const { caller } = this.arrival.identity;
    for (let i = 0; i < count; i++) {
      const clientId = scan.id(i);
      if (!this.isAdmitted(clientId, scan.kind(i), isArray)) continue;
      builder.scanned(scan, i, caller);
      const request = new KeptRequest(clientId, isArray, this.arrival.receivedAt);
      request.keepScanned(scan, i, frameAt, builder);
      this.submit(request, undefined);
    }
  }

  private request(value: unknown, inArray: boolean): void {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      return this.rejected(null, 'a request must be a JSON object', [], inArray);
    }
    const fields = value as Fields;
    const clientId = clientIdOf(fields.id);
    if (clientId === undefined) {
      return this.rejected(null, CLIENT_ID_ALLOWED, [{ pointer: '/id', detail: CLIENT_ID_ALLOWED }], inArray);
    }
    if (fields.op === 'cancel') return this.cancel(clientId);
    const kind = typeof fields.op === 'string' ? SOCKET_OPS.get(fields.op) : undefined;
    const isExempt = fields.op === 'ping' && this.namesCluster;
    if (!this.isAdmitted(clientId, kind, inArray, isExempt)) return;
    if (fields.op === 'ping') return this.ping(clientId, fields, inArray);
    if (fields.op === 'list') return this.list(clientId, fields, inArray);
    if (kind === undefined) {
      const detail = `must be one of ${[...SOCKET_OPS.keys(), 'list', 'ping', 'cancel'].join(', ')}`;
      return this.rejected(clientId, 'unknown op', [{ pointer: '/op', detail }], inArray);
    }
    builder.clear();
    builder.begin(kind, '', this.arrival.identity.caller);
    builder.fields(fields, this.hasSentOnce ? FieldSource.socketWithSentOnce : FieldSource.socket, SKIPPED);
    builder.end(this.context.keyedTokens);
    if (builder.problems.length > 0)
      return this.rejected(clientId, 'the request is malformed', builder.problems, inArray);
    if (kind === Kind.cancel) return this.unwatch(clientId, inArray);
    // Nobody else knows the token. So if the client is gone when the wait is granted, the lock is
    // released.
    if (kind === Kind.acquire && !('lockToken' in fields)) builder.op.flags |= OpFlag.madeToken;
    const request = new KeptRequest(clientId, inArray, this.arrival.receivedAt);
    request.keep(builder.request());
    this.submit(request, fields.traceparent);
  }

  /** Rejects a request whose id is in use or that exceeds the rate limit. Returns whether it may proceed. */
  private isAdmitted(
    clientId: ClientId,
    kind: number | undefined,
    inArray: boolean,
    isExempt = false,
  ): boolean {
    const isInUse =
      this.requests.has(clientId) || (this.coordinated.size > 0 && this.coordinated.has(clientId));
    if (isInUse || this.listings?.has(clientId)) {
      const detail = 'another open request has this id';
      this.rejected(null, detail, [{ pointer: '/id', detail }], inArray);
      return false;
    }
    if (isExempt || this.context.gate.classify(kind ?? 0, this.arrival) !== Part.excess) return true;
    this.rateLimited(clientId, inArray);
    return false;
  }

  /** Submits the request that was built last. */
  private submit(request: KeptRequest, traceparent: unknown): void {
    const { clientId, inArray } = request;
    const { connections, routing, coordinators, gate } = this.context;
    const { arrival } = this;
    const { op } = builder;
    this.spans?.begin(clientId, op, traceparent);
    op.receivedAt = arrival.receivedAt;
    arrival.socketOpen = this.requests.size + 1;
    const rejection = gate.rejectionOf(op, arrival);
    if (rejection !== undefined)
      return this.fault(clientId, rejection.code, inArray, request, rejection.detail);
    op.setAddress(this.address);
    if (op.kind === Kind.acquire || op.kind === Kind.renew || op.kind === Kind.adopt) {
      op.flags |= OpFlag.events;
      op.origin = this.number;
    }
    const coordinator = coordinatorOf(op, coordinators);
    // Multi-op requests may last for days, so they get their own copies of their strings. They never come
    // from the scanner.
    if (coordinator !== undefined)
      return this.coordinate(clientId, op, builder.request(), inArray, coordinator);
    this.requests.add(request);
    op.id = request.id;
    op.connection = this.number;
    connections.open++;
    if (op.waitMs === 0) routing.submit(op);
    else if (this.isFullFor(op) || !this.untracked.begin(op))
      this.reject(request.id, connections.overloaded());
  }

  private coordinate(
    clientId: ClientId,
    op: Op,
    request: JsonRequest,
    inArray: boolean,
    coordinator: Coordinator,
  ): void {
    const isWatch = op.kind === Kind.watch;
    const Request = isWatch ? WatchRequest : CoordinatedRequest;
    const one = new Request(this, clientId, request, inArray);
    one.mayLeaveOrphan = request.madeToken && op.sessionLength > 0;
    if (!this.isFullFor(op)) one.handle = coordinator.submit(op, one);
    if (one.handle === undefined)
      return this.fault(clientId, this.context.connections.overloaded(), inArray, request);
    this.coordinated.set(clientId, one);
    if (!isWatch) return;
    // Keep one watch for each name. The new one begins with the current state, so nothing is missed.
    this.watches.get(request.quotedName)?.handle?.cancel();
    this.watches.set(request.quotedName, one as WatchRequest);
  }

  private unwatch(clientId: ClientId, inArray: boolean): void {
    this.watches.get(builder.quotedName)?.handle?.cancel();
    this.respond(clientId, 200, '', inArray);
  }

  private ping(clientId: ClientId, fields: Fields, inArray: boolean): void {
    for (const field of Object.keys(fields)) {
      if (SKIPPED.includes(field)) continue;
      const problem = { pointer: `/${field.slice(0, 64)}`, detail: 'unknown field' };
      return this.rejected(clientId, 'the request is malformed', [problem], inArray);
    }
    const { clusterId, restore, storage, load, region, offersEarlyReleases } = this.context;
    let members = this.namesCluster
      ? `"cluster":"${clusterId}","storage":"${storage()}","restore":${restore()},"earlyRelease":${offersEarlyReleases}`
      : '';
    if (this.canMove) members += `,"load":${load()}${region ? `,"region":"${region}"` : ''}`;
    this.respond(clientId, 200, members, inArray);
  }

  private list(clientId: ClientId, fields: Fields, inArray: boolean): void {
    const problems: Problem[] = [];
    const request = readListRequest(fields, this.context.routing.slots, problems);
    if (request === undefined) return this.rejected(clientId, 'the request is malformed', problems, inArray);
    this.spans?.begin(clientId, Object.assign(new Op(), { kind: Kind.list }), fields.traceparent);
    this.listings ??= new SocketListings(this.context, this, this.writer, this.arrival);
    this.listings.add(clientId, request, inArray);
  }

  private finish(id: number): KeptRequest | undefined {
    const open = this.requests.remove(id);
    if (open !== undefined) this.context.connections.open--;
    return open;
  }

  // ---- requests of more than one op

  get admitSteps(): AdmitSteps {
    return this.held.admitSteps;
  }

  waitsDecided(source: ResponseBytes, at: number, end: number): void {
    this.untracked.decided(source, at, end);
  }

  trackWait(wait: Op, handle: OpenRequest): Responder {
    this.untracked.forget(wait.id);
    const kept = this.finish(wait.id)!;
    const request = new CoordinatedRequest(this, kept.clientId, kept.copy(), kept.inArray);
    request.handle = handle;
    this.coordinated.set(kept.clientId, request);
    return request;
  }

  private cancel(clientId: ClientId): void {
    const open = this.requests.get(clientId);
    if (open !== undefined) this.untracked.track(open.id);
    this.coordinated.get(clientId)?.handle?.cancel();
  }

  /** Watches have a bound of their own. */
  private isFullFor(op: Op): boolean {
    const standing = op.kind === Kind.watch ? this.watches.size : this.untracked.size + this.coordinated.size;
    return standing >= standingMaxFor(op);
  }

  finished({ clientId }: CoordinatedRequest): void {
    this.coordinated.delete(clientId);
  }

  unwatched(watch: WatchRequest): void {
    const { quotedName } = watch.request;
    if (this.watches.get(quotedName) === watch) this.watches.delete(quotedName);
  }

  event(text: string): void {
    this.outbox.add(text, false);
    this.flushLater();
  }

  /** Renders a response, which is sent with the next flush. */
  respond(clientId: ClientId | null, status: number, members: string, inArray: boolean): void {
    this.spans?.end(clientId, status, CODE_IN_MEMBERS.exec(members)?.[1]);
    const separator = members === '' ? '' : ',';
    this.outbox.add(`{"id":${quoted(clientId)},"status":${status}${separator}${members}}`, inArray);
    this.flushLater();
  }

  fault(
    clientId: ClientId | null,
    code: ErrorCode,
    inArray: boolean,
    request: JsonRequest,
    detail = '',
  ): void {
    const { status, retryable } = CODES[code];
    const retryAfterMs = retryable ? LIMITS.retryAfterMs : 0;
    const members =
      code === 'outcome_unknown'
        ? renderUnknown(request)
        : renderFault({ code, detail: detail || detailOf(code), problems: [], retryAfterMs });
    const more = status < FAILURE_STATUS_MIN ? '' : this.failed(clientId, code, request);
    this.respond(clientId, status, members + more, inArray);
  }

  failed(clientId: ClientId | null, code: ErrorCode, request: JsonRequest): string {
    const requestId = clientId === null ? this.requestId : `${this.requestId}.${clientId}`;
    const traceId = this.spans?.traceOf(clientId);
    this.context.failures.add(() => ({ requestId, traceId, code, ...describeRequest(request) }));
    return `,"requestId":${JSON.stringify(requestId)}`;
  }

  private flushLater(): void {
    if (this.flushing) return;
    this.flushing = true;
    this.context.connections.flushLater(this);
  }

  private rateLimited(clientId: ClientId, inArray: boolean): void {
    const { waitMs } = this.arrival.identity.rate;
    this.rejectedWith('rate_limited', clientId, detailOf('rate_limited'), [], inArray, waitMs);
  }

  private rejected(
    clientId: ClientId | null,
    detail: string,
    problems: readonly Problem[],
    inArray: boolean,
  ): void {
    this.rejectedWith('bad_request', clientId, detail, problems, inArray);
  }

  private rejectedWith(
    code: ErrorCode,
    clientId: ClientId | null,
    detail: string,
    problems: readonly Problem[],
    inArray: boolean,
    retryAfterMs = 0,
  ): void {
    const members = renderFault({ code, detail, problems, retryAfterMs });
    this.respond(clientId, CODES[code].status, members, inArray);
  }

  private rejectFrame(code: ErrorCode, detail: string): void {
    this.rejectedWith(code, null, detail, [], false);
  }
}

function clientIdOf(id: unknown): ClientId | undefined {
  if (typeof id === 'number') return Number.isSafeInteger(id) && id >= 0 ? id : undefined;
  return typeof id === 'string' && id.length > 0 && id.length <= CLIENT_ID_MAX ? id : undefined;
}
