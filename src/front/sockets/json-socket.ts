/**
 * One socket with the protocol holdfast.v1.json (docs/api.md).
 *
 *   open ─► closed      by the client, a slow reader, the end of its API key (1008),
 *                       shutdown (1012)
 *
 * A request that was sent alone is answered in its own frame. Requests of an array are
 * answered in arrays, grouped in any way. Each event has its own frame. A frame that
 * cannot be parsed gets an error with the id null; the socket stays open.
 */
import { CODES, type ErrorCode, type Problem } from '../../errors.ts';
import { LIMITS } from '../../limits.ts';
import { Kind, type Op, OpFlag } from '../../op.ts';
import { Answer, type AnswerBytes, FINAL_STATUS_MIN, readAnswer } from '../../protocol/answer.ts';
import { detailOf, renderFault, renderUnknown } from '../../protocol/json-answer.ts';
import { renderPush } from '../../protocol/json-event.ts';
import { type Fields, Place, SOCKET_OPS } from '../../protocol/json-fields.ts';
import { type JsonRequest, OpBuilder } from '../../protocol/json-request.ts';
import { JsonScan } from '../../protocol/json-scan.ts';
import { type Restriction, MAYBE_STALE } from '../admission.ts';
import type { Identity } from '../identity.ts';
import type { SocketContext } from './binary-socket.ts';
import type { Connection } from '../connections.ts';
import { describeRequest, FAILURE_STATUS_MIN } from '../failures.ts';
import { type Coordinator, coordinatorOf } from '../multi-step/coordination.ts';
import { JsonOutbox } from './json-outbox.ts';
import {
  type ClientId,
  CoordinatedRequest,
  quoted,
  renderFor,
  type RequestHost,
  WatchRequest,
} from './json-requests.ts';
import { OpenSpans } from './open-spans.ts';
import { mayHoldLock } from '../orphans.ts';
import type { SocketWriter } from './socket-writer.ts';
import { Freshness } from '../stalls.ts';

/** A frame with requests that are open. */
interface Frame {
  readonly receivedAt: number;
  readonly isArray: boolean;
}

/** An open request of one op: one object for all that its answer needs. */
class OpenRequest implements JsonRequest {
  readonly kind = builder.op.kind;
  readonly quotedName = builder.quotedName;
  readonly lockToken = builder.lockToken;
  readonly madeToken = builder.madeToken;
  readonly sessionId = builder.sessionId;
  readonly clientId: ClientId;
  readonly frame: Frame;

  /** For the request that was built last. */
  constructor(clientId: ClientId, frame: Frame) {
    this.clientId = clientId;
    this.frame = frame;
  }
}

const NO_FRAME: Frame = { receivedAt: 0, isArray: false };

const CLIENT_ID_MAX = 64;
const CLIENT_ID_ALLOWED = `id must be an integer from 0 to 2^53 - 1 or a string of 1–${CLIENT_ID_MAX} characters`;
const SKIPPED = ['id', 'op', 'traceparent'];
/** Errors begin with their code. */
const CODE_IN_MEMBERS = /^"code":"(\w+)"/;

const scan = new JsonScan();
const builder = new OpBuilder();
const answer = new Answer();

export class JsonSocket implements Connection, RequestHost {
  private readonly context: SocketContext;
  private readonly writer: SocketWriter;
  private readonly identity: Identity;
  private readonly address: Uint8Array;
  /** Id of the handshake. With `.` and its own id it is that of a request. */
  private readonly requestId: string;
  private readonly number: number;
  readonly freshness: Freshness;
  /** Open requests of one op, by the id that the lanes know; oldest first. */
  private readonly requests = new Map<number, OpenRequest>();
  /**
   * Open requests of more than one op, by the id of the client; and watches in place, by
   * the name as JSON.
   */
  private readonly coordinated = new Map<ClientId, CoordinatedRequest>();
  private readonly watches = new Map<string, WatchRequest>();
  /** Ids of open requests. */
  private readonly clientIds = new Set<ClientId>();
  private nextId = 0;
  /** undefined: there are no traces. */
  private readonly spans: OpenSpans | undefined;
  /** Rendered messages, until they are flushed. */
  private readonly outbox: JsonOutbox;
  private flushing = false;
  /** When the current frame was read. */
  private receivedAt = 0;
  private frame = NO_FRAME;
  private restriction: Restriction | undefined;
  /** How many more requests of the current frame the rate of the principal allows. */
  private admitted = 0;

  /** @param address of the client, for the audit trail; empty: it is not recorded */
  constructor(
    context: SocketContext,
    writer: SocketWriter,
    identity: Identity,
    address: Uint8Array,
    requestId: string,
  ) {
    this.context = context;
    this.writer = writer;
    this.outbox = new JsonOutbox(writer);
    this.identity = identity;
    this.address = address;
    this.requestId = requestId;
    this.spans = context.traces && new OpenSpans(context.traces, requestId);
    this.number = context.connections.add(this);
    this.freshness = new Freshness(context.stalls);
  }

  message(message: ArrayBuffer, isBinary: boolean): void {
    if (this.identity.revoked) return this.writer.end(1008, this.identity.endReason);
    this.flushing = true;
    this.receivedAt = this.context.clock.now();
    this.restriction = this.freshness.mayBeStale(this.receivedAt)
      ? MAYBE_STALE
      : this.context.restriction(this.receivedAt);
    this.take(message, isBinary);
    this.flush();
  }

  answers(source: AnswerBytes, from: number, end: number): void {
    this.flushing = true;
    for (let at = from; at < end;) {
      at = readAnswer(source, at, answer);
      if (answer.status < FINAL_STATUS_MIN) {
        const push = renderPush(answer);
        if (push !== '') this.outbox.add(push, false);
        continue;
      }
      const open = this.finish(answer.id);
      if (open === undefined) continue;
      if (this.writer.closed) {
        this.answeredAfterClose(open, mayHoldLock(answer));
        continue;
      }
      const members = renderFor(this, open.clientId, source, answer, open);
      this.answer(open.clientId, answer.status, members, open.frame.isArray);
    }
    this.flush();
  }

  refuse(id: number, code: ErrorCode): void {
    const open = this.finish(id);
    if (open === undefined) return;
    if (this.writer.closed) return this.answeredAfterClose(open, code === 'outcome_unknown');
    this.fault(open.clientId, code, open.frame.isArray, open);
    this.flushLater();
  }

  flush(): void {
    this.flushing = false;
    this.outbox.flush();
  }

  sweep(_now: number, overdue: number): void {
    for (const [id, open] of this.requests) {
      if (open.frame.receivedAt >= overdue) break;
      this.refuse(id, 'outcome_unknown');
    }
  }

  closeWhenIdle(isTimeUp: boolean): void {
    if (isTimeUp || (this.requests.size === 0 && this.coordinated.size === 0)) this.shutDown();
  }

  shutDown(): void {
    for (const id of [...this.requests.keys()]) this.refuse(id, 'outcome_unknown');
    this.flush();
    this.writer.end(1012, 'this process is shutting down');
  }

  /** The socket is closed: its waits and watches end. Its other requests continue. */
  closed(): void {
    this.writer.gone();
    this.spans?.endAll();
    // Claims with generated tokens must be released now, so keep waiting for these answers.
    for (const [id, { madeToken }] of this.requests) if (!madeToken) this.finish(id);
    if (this.requests.size === 0) this.context.connections.remove(this.number);
    for (const { handle } of [...this.coordinated.values(), ...this.watches.values()]) handle?.leave();
    this.coordinated.clear();
    this.watches.clear();
  }

  /** Handles the answer to a request whose socket is closed. */
  private answeredAfterClose(request: OpenRequest, mayHoldLock: boolean): void {
    const { connections, coordinators } = this.context;
    if (mayHoldLock) coordinators.orphans.release(request, this.identity.caller);
    if (this.requests.size === 0) connections.remove(this.number);
  }

  // ---- frames and requests

  private take(message: ArrayBuffer, isBinary: boolean): void {
    if (isBinary) return this.refuseFrame('bad_request', 'this socket accepts only text frames');
    if (message.byteLength > LIMITS.frameBytesMax) {
      return this.refuseFrame('too_large', `a frame must have at most ${LIMITS.frameBytesMax} bytes`);
    }
    const frame = Buffer.from(message);
    if (scan.read(frame)) return this.takeScanned();
    let value: unknown;
    try {
      value = JSON.parse(frame.toString('utf8'));
    } catch {
      return this.refuseFrame('bad_request', 'the frame is not JSON');
    }
    const isArray = Array.isArray(value);
    const requests = (isArray ? value : [value]) as readonly unknown[];
    if (requests.length === 0) return this.refuseFrame('bad_request', 'the array has no requests');
    this.begin(isArray, requests.length);
    for (const one of requests) this.request(one, isArray);
  }

  private begin(isArray: boolean, requests: number): void {
    const { receivedAt } = this;
    this.frame = { receivedAt, isArray };
    this.admitted = this.identity.admit(requests, receivedAt);
  }

  private takeScanned(): void {
    const { isArray, count } = scan;
    const { caller } = this.identity;
    this.begin(isArray, count);
    for (let i = 0; i < count; i++) {
      const clientId = scan.id(i);
      if (!this.isAdmitted(clientId, isArray)) continue;
      builder.scanned(scan, i, caller);
      if (!this.identity.permits(builder.op)) this.forbidden(clientId, isArray);
      else this.submit(clientId, isArray, undefined);
    }
  }

  private request(value: unknown, inArray: boolean): void {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      return this.refused(null, 'a request must be a JSON object', [], inArray);
    }
    const fields = value as Fields;
    const clientId = clientIdOf(fields.id);
    if (clientId === undefined) {
      return this.refused(null, CLIENT_ID_ALLOWED, [{ pointer: '/id', detail: CLIENT_ID_ALLOWED }], inArray);
    }
    if (fields.op === 'cancel') return this.coordinated.get(clientId)?.handle?.cancel();
    if (!this.isAdmitted(clientId, inArray)) return;
    if (fields.op === 'ping') return this.ping(clientId, fields, inArray);
    const kind = typeof fields.op === 'string' ? SOCKET_OPS.get(fields.op) : undefined;
    if (kind === undefined) {
      const detail = `must be one of ${[...SOCKET_OPS.keys(), 'ping', 'cancel'].join(', ')}`;
      return this.refused(clientId, 'unknown op', [{ pointer: '/op', detail }], inArray);
    }
    builder.clear();
    builder.begin(kind, '', this.identity.caller);
    builder.fields(fields, Place.socket, SKIPPED);
    builder.end(this.context.keyedTokens);
    if (builder.problems.length > 0)
      return this.refused(clientId, 'the request is malformed', builder.problems, inArray);
    if (!this.identity.permits(builder.op)) return this.forbidden(clientId, inArray);
    if (kind === Kind.cancel) return this.unwatch(clientId, inArray);
    // Nobody else knows the token. So if the client is gone when the wait is granted, the lock is
    // released.
    if (kind === Kind.acquire && !('lockToken' in fields)) builder.op.flags |= OpFlag.madeToken;
    this.submit(clientId, inArray, fields.traceparent);
  }

  /** Refuses a request whose id is in use, or that is more than the rate allows. */
  private isAdmitted(clientId: ClientId, inArray: boolean): boolean {
    if (this.clientIds.has(clientId)) {
      const detail = 'another open request has this id';
      this.refused(null, detail, [{ pointer: '/id', detail }], inArray);
      return false;
    }
    if (this.admitted-- > 0) return true;
    this.rateLimited(clientId, inArray);
    return false;
  }

  /** Submits the request that was built last. */
  private submit(clientId: ClientId, inArray: boolean, traceparent: unknown): void {
    const { connections, routing, coordinators } = this.context;
    const { restriction } = this;
    const { op } = builder;
    this.spans?.begin(clientId, op, traceparent);
    if (restriction !== undefined && !restriction.allows(op.kind)) {
      return this.fault(clientId, restriction.code, inArray, builder.request(), restriction.detail);
    }
    op.receivedAt = this.receivedAt;
    op.setAddress(this.address);
    if (op.kind === Kind.acquire || op.kind === Kind.renew) {
      op.flags |= OpFlag.events;
      op.origin = this.number;
    }
    const coordinator = coordinatorOf(op, coordinators);
    if (coordinator !== undefined)
      return this.coordinate(clientId, op, builder.request(), inArray, coordinator);
    if (this.requests.size >= LIMITS.socketRequestsMax || connections.full(1)) {
      return this.fault(clientId, 'overloaded', inArray, builder.request());
    }
    op.id = this.freeId();
    op.connection = this.number;
    this.requests.set(op.id, new OpenRequest(clientId, this.frame));
    this.clientIds.add(clientId);
    connections.open++;
    routing.submit(op);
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
    const isFull = this.coordinated.size + this.watches.size >= LIMITS.socketStandingMax;
    if (!isFull) one.handle = coordinator.submit(op, one);
    if (one.handle === undefined) return this.fault(clientId, 'overloaded', inArray, request);
    this.coordinated.set(clientId, one);
    this.clientIds.add(clientId);
    if (!isWatch) return;
    // Keep one watch for each name. The new one begins with the current state, so nothing is missed.
    this.watches.get(request.quotedName)?.handle?.cancel();
    this.watches.set(request.quotedName, one as WatchRequest);
  }

  private unwatch(clientId: ClientId, inArray: boolean): void {
    this.watches.get(builder.quotedName)?.handle?.cancel();
    this.answer(clientId, 200, '', inArray);
  }

  private ping(clientId: ClientId, fields: Fields, inArray: boolean): void {
    for (const field of Object.keys(fields)) {
      if (SKIPPED.includes(field)) continue;
      const problem = { pointer: `/${field.slice(0, 64)}`, detail: 'unknown field' };
      return this.refused(clientId, 'the request is malformed', [problem], inArray);
    }
    this.answer(clientId, 200, '', inArray);
  }

  private freeId(): number {
    do this.nextId = (this.nextId + 1) >>> 0;
    while (this.requests.has(this.nextId));
    return this.nextId;
  }

  private finish(id: number): OpenRequest | undefined {
    const open = this.requests.get(id);
    if (open === undefined) return undefined;
    this.requests.delete(id);
    this.clientIds.delete(open.clientId);
    this.context.connections.open--;
    return open;
  }

  // ---- requests of more than one op

  finished({ clientId }: CoordinatedRequest): void {
    this.coordinated.delete(clientId);
    this.clientIds.delete(clientId);
  }

  unwatched(watch: WatchRequest): void {
    const { quotedName } = watch.request;
    if (this.watches.get(quotedName) === watch) this.watches.delete(quotedName);
  }

  event(text: string): void {
    this.outbox.add(text, false);
    this.flushLater();
  }

  /** Renders an answer, which is sent with the next flush. */
  answer(clientId: ClientId | null, status: number, members: string, inArray: boolean): void {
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
    this.answer(clientId, status, members + more, inArray);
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

  private forbidden(clientId: ClientId, inArray: boolean): void {
    this.refusedWith('forbidden', clientId, this.identity.refuse(builder.op), [], inArray);
  }

  private rateLimited(clientId: ClientId, inArray: boolean): void {
    const { waitMs } = this.identity.rate;
    this.refusedWith('rate_limited', clientId, detailOf('rate_limited'), [], inArray, waitMs);
  }

  private refused(
    clientId: ClientId | null,
    detail: string,
    problems: readonly Problem[],
    inArray: boolean,
  ): void {
    this.refusedWith('bad_request', clientId, detail, problems, inArray);
  }

  private refusedWith(
    code: ErrorCode,
    clientId: ClientId | null,
    detail: string,
    problems: readonly Problem[],
    inArray: boolean,
    retryAfterMs = 0,
  ): void {
    const members = renderFault({ code, detail, problems, retryAfterMs });
    this.answer(clientId, CODES[code].status, members, inArray);
  }

  private refuseFrame(code: ErrorCode, detail: string): void {
    this.refusedWith(code, null, detail, [], false);
  }
}

function clientIdOf(id: unknown): ClientId | undefined {
  if (typeof id === 'number') return Number.isSafeInteger(id) && id >= 0 ? id : undefined;
  return typeof id === 'string' && id.length > 0 && id.length <= CLIENT_ID_MAX ? id : undefined;
}
