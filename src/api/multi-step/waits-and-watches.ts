/**
 * Waits and watches of the clients of this process. A wait is queued for a lock, and a watch is registered
 * with a lock, at the worker that owns the slot. Both outlive that ownership: when it ends, or the worker
 * becomes unreachable, they are sent again, and a wait resumes its position.
 *
 *   sent ─► registered (queued, or watching) ─► done        the worker's final response
 *    ▲  └──────────────┤
 *    │                 ▼ moving, shard_unavailable, outcome_unknown, overloaded
 *    └──────────── retrying                 sent again after a delay, marked `resumed`
 *
 * A wait gets this state only when it is queued, must be sent again or must end early. Until then it is
 * one of the first attempts (first-attempts.ts).
 *
 * Each attempt has its own id, so late responses to an earlier attempt are dropped. An
 * attempt with an unknown outcome may have acquired the lock. The next attempt finds
 * out, because it has the same token. A wait in a session is not resent for long, because its client may
 * have released it through another process (`mayOutlastRelease`).
 *
 * When a request must end early (its client cancels it or disconnects, or this process drains), a
 * cancellation is sent to the worker. The worker's response decides what the client receives, because a wait
 * may have been granted just before. The cancellation is retried until it gets a response or the request
 * times out. A draining process only detaches the waiters whose clients know their lock tokens, so that they
 * keep their positions.
 *
 * While a client is silent (api/transports/sockets/silent-waiters.ts), its wait is not sent again, as it could be granted.
 * A cancellation with the flag `silent` marks the waiter instead. Without an open attempt nothing reports a
 * change of owner, so the mark is then repeated. A new attempt removes it.
 */
import { type Deliver, ResponseGroups } from '../../cluster/peers/response-groups.ts';
import type { Routing } from '../../cluster/routing/routing.ts';
import type { Clock, Timer } from '../../platform/clock.ts';
import { CODES, codeOfWire, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { Kind, KindFlag, Op } from '../../platform/op.ts';
import { nextBackoffMs } from '../../platform/backoff.ts';
import {
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
  type ResponseBytes,
  CLAIM_WAITED_AT,
  Event,
  FINAL_STATUS_MIN,
} from '../../protocol/binary/response.ts';
import { RESPONSE_CODE_AT, isClaim, stateRevision } from '../../protocol/binary/response-peek.ts';
import type { Connection, Connections } from '../connections/connections.ts';
import type { AdoptedAcquire, Waits } from './coordination.ts';
import { FIRST_ATTEMPT_MIN, FirstAttempts } from './first-attempts.ts';
import { type Ending, TEMPORARY, WaitOrWatch } from './wait-or-watch.ts';
import { WatchLimit } from './watch-limit.ts';
import type { OpenRequest, Responder } from '../connections/open-request.ts';

export interface WaitsContext {
  readonly connections: Connections;
  readonly routing: Pick<Routing, 'submit' | 'submitAt'>;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
  readonly log?: Log<'warn'>;
}

/** Continues the first attempts of acquires in sessions. It ignores responses to attempts that it doesn't have. */
export interface SessionAdopter extends Pick<Connection, 'responses' | 'reject'> {
  adopt(op: Op): AdoptedAcquire;
}

/** Never the id of an attempt. */
const NONE = 0;

export class WaitsAndWatches implements Connection, Waits {
  /** While true, a request whose owner is unavailable ends, so that its client can use another process. */
  isCutOff = false;
  readonly watches: WatchLimit;
  private readonly context: WaitsContext;
  private readonly sessions: SessionAdopter;
  private readonly number: number;
  private readonly firstAttempts = new FirstAttempts((attempt) => this.track(attempt));
  /** The final responses to first attempts, by their clients' connections. */
  private readonly groups = new ResponseGroups();
  private readonly all = new Set<WaitOrWatch>();
  /** Requests by the id of their open attempt, and by the id of their open cancellation. */
  private readonly attempts = new Map<number, WaitOrWatch>();
  private readonly cancels = new Map<number, WaitOrWatch>();
  /** Requests to send again, or to cancel again, at their `retryAt`. */
  private readonly due = new Set<WaitOrWatch>();
  private timer: Timer | undefined;
  private nextId = NONE;
  private rejections: { readonly id: number; readonly code: ErrorCode }[] = [];
  private readonly op = new Op();
  private readonly trackedOp = new Op();
  private isDraining = false;
  private readonly deliver: Deliver = (connection, source, at, end) => {
    const { connections } = this.context;
    connections.get(connection)?.waitsDecided?.(source, at, end);
    connections.deliver(connection, source, at, end);
  };

  constructor(context: WaitsContext, sessions: SessionAdopter) {
    this.context = context;
    this.sessions = sessions;
    this.watches = new WatchLimit(context);
    this.number = context.connections.add(this);
  }

  /** Number of waits and watches, including those that are being cancelled. */
  get size(): number {
    return this.all.size + this.firstAttempts.size;
  }

  private get isFull(): boolean {
    return this.size - this.watches.open.size >= LIMITS.standingMax;
  }

  submit(op: Op, responder: Responder): OpenRequest | undefined {
    const isWatch = op.kind === Kind.watch;
    if ((this.isFull && !isWatch) || this.context.connections.full(1)) return undefined;
    if (isWatch && this.watches.isReached) {
      this.context.connections.flushLater(this);
      return this.watches.reject(responder);
    }
    const request = this.add(op);
    if (isWatch) this.watches.open.add(request);
    request.responder = responder;
    this.beginAttempt(request, op, op.receivedAt);
    this.sendFirst(op);
    // Stored after routing has set the slot.
    request.keep(op);
    return request;
  }

  begin(op: Op): number {
    if (op.waitMs > 0 && this.isFull) return NONE;
    const attempt = this.firstAttempts.add(op);
    this.address(op, attempt);
    this.sendFirst(op);
    this.firstAttempts.setSlot(op.slot);
    return attempt;
  }

  track(attempt: number): void {
    const { firstAttempts, trackedOp: op } = this;
    if (!firstAttempts.remove(attempt)) return;
    firstAttempts.readRemoved(op);
    // A connection has its waits tracked before it closes.
    const client = this.context.connections.get(op.connection)!;
    const inSession = op.sessionLength === 0 ? undefined : this.sessions.adopt(op);
    if (inSession !== undefined && op.waitMs === 0)
      return inSession.adoptAttempt(client.trackWait!(op, inSession), attempt);
    const request = this.add(op);
    const responder = client.trackWait!(op, inSession ?? request);
    request.responder = inSession?.adoptWait(responder, request) ?? responder;
    this.beginAttempt(request, op, op.receivedAt, attempt);
    request.keep(op);
  }

  private add(op: Op): WaitOrWatch {
    const request = new WaitOrWatch(this, op, this.context.requestTimeoutMs);
    this.all.add(request);
    this.context.connections.open++;
    return request;
  }

  // ---- responses from workers and links

  responses(source: ResponseBytes, from: number, end: number): void {
    const { view } = source;
    try {
      for (let at = from; at < end;) {
        const next = at + view.getUint32(at, true);
        if (!this.completesFirstAttempt(view, at, next)) this.responded(source, at, next);
        at = next;
      }
    } finally {
      this.groups.deliver(source, this.deliver);
    }
  }

  /** If the response ends a wait that is not tracked, addresses it to the wait's client. */
  private completesFirstAttempt(view: DataView, at: number, end: number): boolean {
    const { firstAttempts } = this;
    const wire = view.getUint8(at + RESPONSE_CODE_AT);
    if (view.getUint16(at + RESPONSE_STATUS_AT, true) < FINAL_STATUS_MIN) return false;
    if (wire !== 0 && TEMPORARY.has(codeOfWire(wire) ?? 'internal')) return false;
    // The session may only have lost its stub in this slot.
    if (wire === CODES.session_ended.wire) return false;
    if (!firstAttempts.remove(view.getInt32(at + RESPONSE_ID_AT, true))) return false;
    view.setUint32(at + RESPONSE_ID_AT, firstAttempts.removedId, true);
    this.groups.add(firstAttempts.removedConnection, at, end);
    return true;
  }

  /** Collected until `flush`, because the responder must not be called before `submit` has returned. */
  reject(id: number, code: ErrorCode): void {
    if (this.rejections.length === 0) this.context.connections.flushLater(this);
    this.rejections.push({ id, code });
  }

  isCancelled(id: number): boolean {
    return this.attempts.get(id)?.isEnding ?? false;
  }

  flush(): void {
    this.watches.flush();
    const { rejections } = this;
    this.rejections = [];
    for (const { id, code } of rejections) {
      this.track(id);
      const request = this.attempts.get(id);
      if (request !== undefined && code === 'draining') this.conclude(request, code);
      else if (request !== undefined) this.failed(request, code);
      else if (id >= FIRST_ATTEMPT_MIN) this.sessions.reject(id, code);
      else this.cancelCompleted(id, code);
    }
  }

  /** Sends requests again that got no response in time, and ends those whose time is up. */
  sweep(_now: number, overdue: number): void {
    this.firstAttempts.evictOlder(overdue);
    for (const request of this.all) {
      if (request.until < overdue) this.expire(request);
      else if (request.isEnding && request.endingAt < overdue) this.expireEnding(request);
      if (request.attempt !== NONE && request.registration !== 'latest attempt' && request.sentAt < overdue) {
        this.failed(request, 'outcome_unknown');
      }
      if (request.cancelId !== NONE && request.cancelSentAt < overdue) {
        this.cancelCompleted(request.cancelId, 'outcome_unknown');
      }
    }
  }

  /** Ends all waits and watches because the process is draining. */
  drain(): void {
    this.isDraining = true;
    this.firstAttempts.evictOlder(Infinity);
    for (const request of this.all) this.end(request, 'draining');
  }

  shutDown(): void {
    this.timer?.cancel();
    this.firstAttempts.evictOlder(Infinity);
    for (const request of this.all) this.expire(request);
  }

  private responded(source: ResponseBytes, at: number, end: number): void {
    const { view } = source;
    const id = view.getUint32(at + RESPONSE_ID_AT, true);
    const status = view.getUint16(at + RESPONSE_STATUS_AT, true);
    const wire = view.getUint8(at + RESPONSE_CODE_AT);
    const code = wire === 0 ? undefined : (codeOfWire(wire) ?? 'internal');
    this.track(id);
    const request = this.attempts.get(id);
    if (request === undefined && id >= FIRST_ATTEMPT_MIN) this.sessions.responses(source, at, end);
    else if (request === undefined) this.cancelCompleted(id, code);
    else if (status < FINAL_STATUS_MIN) this.registered(request, source, at, end, status);
    else if (code !== undefined && request.mayTryAgainAfter(code)) this.failed(request, code);
    else this.decided(request, source, at, end);
  }

  private registered(
    request: WaitOrWatch,
    source: ResponseBytes,
    at: number,
    end: number,
    status: number,
  ): void {
    request.registered();
    if (request.isSilent) this.sendCancel(request, this.context.clock.now());
    if (status === Event.changed && !request.isNewState(stateRevision(source, at))) return;
    if (!request.isEnding) request.responder?.interim(source, at, end);
  }

  /** Passes on the final response of the worker. */
  private decided(request: WaitOrWatch, source: ResponseBytes, at: number, end: number): void {
    const { view } = source;
    if (isClaim(source, at)) {
      const before = Math.floor(request.sentAt - request.receivedAt);
      const waitedAt = at + CLAIM_WAITED_AT;
      view.setUint32(waitedAt, view.getUint32(waitedAt, true) + before, true);
      // An earlier attempt of this request acquired the lock, so for the client the claim is new.
      if (request.isResumed) view.setUint16(at + RESPONSE_STATUS_AT, 201, true);
      if (request.isAbandoned) this.releaseClaim(request);
    }
    const responder = this.takeResponder(request);
    this.remove(request);
    const isCancelled = view.getUint8(at + RESPONSE_CODE_AT) === CODES.cancelled.wire;
    if (isCancelled && request.state === 'draining') responder?.rejected('draining');
    else responder?.final(source, at, end);
  }

  /** The attempt failed, or its outcome is unknown. */
  private failed(request: WaitOrWatch, code: ErrorCode): void {
    this.attempts.delete(request.attempt);
    request.attempt = NONE;
    request.code = code;
    if (request.registration === 'latest attempt') request.wantedAt = this.context.clock.now();
    if (code === 'outcome_unknown') request.mayHoldLock = true;
    if (request.isEnding) return this.failedWhileEnding(request);
    if (this.isCutOff && code === 'shard_unavailable') return this.conclude(request, request.earlyCode);
    if (request.mayTryAgainAfter(code) && this.context.clock.now() < request.until) this.retryLater(request);
    else this.conclude(request, request.finalCode);
  }

  // ---- sending

  private sendFirst(op: Op): void {
    if (this.isDraining) this.reject(op.id, 'draining');
    else this.context.routing.submit(op);
  }

  /** Makes the responses to `op` come here. */
  private address(op: Op, attempt: number): void {
    op.connection = this.number;
    op.id = attempt;
    op.attempt = op.isWaitOrWatch ? attempt : NONE;
  }

  /** Makes `op` the request's open attempt. */
  private beginAttempt(request: WaitOrWatch, op: Op, now: number, id = this.freeId()): void {
    this.address(op, id);
    request.attempt = id;
    request.lastAttempt = id;
    request.sentAt = now;
    if (request.registration === 'latest attempt') request.registration = 'earlier attempt';
    this.attempts.set(id, request);
  }

  private sendAgain(request: WaitOrWatch, now: number): void {
    const { op } = this;
    request.read(op);
    request.isResumed = true;
    op.set(KindFlag.resumed);
    op.receivedAt = now;
    if (op.kind === Kind.acquire) op.waitMs = Math.max(1, Math.ceil(request.until - now));
    this.beginAttempt(request, op, now);
    this.context.routing.submitAt(op, op.slot);
  }

  private sendCancel(request: WaitOrWatch, now: number): void {
    const id = this.freeId();
    this.forgetCancel(request);
    request.cancelId = id;
    request.cancelSentAt = now;
    this.cancels.set(id, request);
    this.sendAbout(request, Kind.cancel, id, now);
  }

  private forgetCancel(request: WaitOrWatch): void {
    this.cancels.delete(request.cancelId);
    request.cancelId = NONE;
  }

  /** Releases a lock that was granted after its client had gone: nobody else knows the token. */
  private releaseClaim(request: WaitOrWatch): void {
    this.sendAbout(request, Kind.release, this.freeId(), this.context.clock.now());
  }

  /** Sends an op on the same lock, with the same token. */
  private sendAbout(request: WaitOrWatch, kind: number, id: number, now: number): void {
    const { op } = this;
    request.read(op);
    op.kind = kind;
    op.flags = 0;
    // In a release, the mark of a standby would read as that of an early one.
    op.argument = 0;
    if (kind === Kind.cancel && request.cancelFlag !== undefined) op.set(request.cancelFlag);
    op.id = id;
    op.connection = this.number;
    op.attempt = kind === Kind.cancel ? request.lastAttempt : 0;
    op.receivedAt = now;
    op.ttlMs = 0;
    op.clearOptions();
    op.origin = 0;
    op.sessionLength = 0;
    op.ownerLength = 0;
    op.metadataLength = 0;
    this.context.routing.submitAt(op, op.slot);
  }

  private retryLater(request: WaitOrWatch): void {
    request.retryAt = this.context.clock.now() + request.retryMs;
    request.retryMs = nextBackoffMs(request.retryMs, LIMITS.resumeMsMax);
    this.due.add(request);
    this.wakeLater();
  }

  /** One timer serves all requests, because there may be very many when an owner is lost. */
  private wakeLater(): void {
    this.timer ??= this.context.clock.after(LIMITS.resumeMs, () => {
      this.timer = undefined;
      this.sendDue(this.context.clock.now());
      if (this.due.size > 0) this.wakeLater();
    });
  }

  private sendDue(now: number): void {
    const { requestTimeoutMs } = this.context;
    for (const request of this.due) {
      const isOver = now >= request.until;
      if (!isOver && request.retryAt > now) continue;
      this.due.delete(request);
      if (isOver) this.expire(request);
      else if (request.isEnding || request.isSilent) this.sendCancel(request, now);
      else if (request.mayOutlastRelease(now, requestTimeoutMs)) this.conclude(request, request.earlyCode);
      else this.sendAgain(request, now);
    }
  }

  setSilent(request: WaitOrWatch, isSilent: boolean): void {
    if (!this.all.has(request) || request.isEnding || request.isSilent === isSilent) return;
    const now = this.context.clock.now();
    request.state = isSilent ? 'silent' : 'wanted';
    this.due.delete(request);
    if (isSilent) return this.sendCancel(request, now);
    this.forgetCancel(request);
    request.wantedAt = now;
    // The open attempt may have been granted before the mark arrived.
    if (this.attempts.delete(request.attempt)) request.mayHoldLock = true;
    this.sendAgain(request, now);
  }

  // ---- ending

  end(request: WaitOrWatch, why: Ending): void {
    if (!this.all.has(request)) return;
    if (why === 'gone') this.takeResponder(request);
    if (request.isEnding) return;
    request.state = why;
    request.endingAt = this.context.clock.now();
    this.due.delete(request);
    const isPending = request.attempt !== NONE;
    const isWatch = request.kind === Kind.watch;
    // The request has no lock and will not get one, so the client can get its response at once.
    if (isWatch || !(isPending || request.mayHoldLock)) this.respondEnded(request);
    const leavesNothing =
      !isPending && (isWatch || (request.registration === 'never' && !request.mayHoldLock));
    if (leavesNothing) this.remove(request);
    else this.sendCancel(request, request.endingAt);
  }

  private failedWhileEnding(request: WaitOrWatch): void {
    if (!request.mayHoldLock) this.respondEnded(request);
    if (request.kind === Kind.watch) this.remove(request);
    else if (request.cancelId === NONE && !this.due.has(request)) this.retryLater(request);
  }

  /** Handles the response to the cancellation with this id. `code` is undefined if it succeeded. */
  private cancelCompleted(id: number, code: ErrorCode | undefined): void {
    const request = this.cancels.get(id);
    if (request === undefined) return;
    this.forgetCancel(request);
    if (request.isSilent) return this.markCompleted(request, code);
    if (code === undefined || code === 'cancelled') {
      this.respondEnded(request);
      this.remove(request);
    } else if (request.mayTryAgainAfter(code) || code === 'overloaded') {
      this.retryLater(request);
    } else if (request.responder === undefined) {
      this.remove(request);
    } else if (request.attempt === NONE) {
      // The worker does not know the wait, and nobody learned how it ended.
      this.conclude(request, 'outcome_unknown');
    }
    // Otherwise the response to the wait itself is on its way.
  }

  private markCompleted(request: WaitOrWatch, code: ErrorCode | undefined): void {
    if (code === undefined ? request.attempt === NONE : code !== 'not_held') this.retryLater(request);
  }

  /** The cancellation got no response in time, so the client's request is completed without it. */
  private expireEnding(request: WaitOrWatch): void {
    if (request.kind === Kind.watch) this.remove(request);
    else this.takeResponder(request)?.rejected('outcome_unknown');
  }

  private expire(request: WaitOrWatch): void {
    if (request.attempt !== NONE) request.code = 'outcome_unknown';
    if (request.attempt !== NONE) request.mayHoldLock = true;
    this.conclude(request, request.finalCode);
  }

  /** Tells the client that the request has ended without a lock. */
  private respondEnded(request: WaitOrWatch): void {
    this.takeResponder(request)?.rejected(request.state === 'draining' ? 'draining' : 'cancelled');
  }

  private conclude(request: WaitOrWatch, code: ErrorCode): void {
    const responder = this.takeResponder(request);
    this.remove(request);
    responder?.rejected(code);
  }

  /**
   * Marks the request as completed. Returns the responder, which the caller must call with the final
   * response.
   */
  private takeResponder(request: WaitOrWatch): Responder | undefined {
    const { responder } = request;
    if (responder !== undefined) this.context.connections.open--;
    request.responder = undefined;
    return responder;
  }

  private remove(request: WaitOrWatch): void {
    this.all.delete(request);
    if (request.kind === Kind.watch) this.watches.open.delete(request);
    this.attempts.delete(request.attempt);
    this.cancels.delete(request.cancelId);
    this.due.delete(request);
  }

  private freeId(): number {
    do this.nextId = (this.nextId + 1) % FIRST_ATTEMPT_MIN;
    while (this.nextId === NONE || this.attempts.has(this.nextId) || this.cancels.has(this.nextId));
    return this.nextId;
  }
}
