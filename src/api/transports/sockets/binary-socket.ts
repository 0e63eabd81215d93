/**
 * One socket with the protocol holdfast.v1.bin. This is the hot path of the service:
 * requests are parsed in place in the frame, responses are sent as the worker wrote them,
 * and no object is created for each op.
 *
 *   open ─► closed      by the client, a malformed frame (1007), a text frame (1003),
 *                       a frame over the limit (1009), a slow reader, the end of its
 *                       API key (1008), overdue requests (1011), shutdown (1012)
 */
import { codeOfWire, type ErrorCode } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { addPingTrailer } from '../../../protocol/binary/trailers.ts';
import { Kind, Op, OpFlag, PING } from '../../../platform/op.ts';
import {
  CONFIRMED_STATUS,
  Event,
  OpResponse,
  RESPONSE_CODE_AT,
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
  ResponseBytes,
  FINAL_STATUS_MIN,
  Section,
  writeResponse,
} from '../../../protocol/binary/response.ts';
import { BINARY_FRAMES } from '../../../protocol/frame-format.ts';
import { countRequests, parseRequest, readRequestId } from '../../../protocol/binary/request.ts';
import { writeRejection } from '../../../protocol/binary/rejection.ts';
import type { Subprotocol } from '../../../protocol/subprotocols.ts';
import type { Identity } from '../../identity/identity.ts';
import { BinaryRequest, type BinaryRequestHost } from './binary-request.ts';
import type { Connection } from '../../connections/connections.ts';
import { FAILURE_STATUS_MIN } from '../failures.ts';
import type { Coordinator } from '../../multi-step/coordination.ts';
import { coordinatorOf } from '../../multi-step/coordinators.ts';
import type { WorkFlow } from '../../admission/overload/flows.ts';
import { bytesOf, type Payload } from '../listeners/listener.ts';
import type { ConfirmingSocket } from './held-confirmations.ts';
import { HeldFrames } from './held-frames.ts';
import { OpenSpans } from './open-spans.ts';
import { QueuedWaits } from './silent-waiters.ts';
import type { SocketWriter } from './socket-writer.ts';
import { UntrackedWaits } from './untracked-waits.ts';
import { viewOf } from '../../../platform/byte-ranges.ts';
import type { AdmitSteps, OpenRequest, Responder } from '../../connections/open-request.ts';
import type { SocketContext } from './socket-context.ts';
import { Arrival, Part, standingMaxFor } from '../../admission/gate.ts';

/** The id in a response that rejects a whole frame. */
export const NO_ID = 0xffff_ffff;

const NO_TOKEN: Uint8Array = new Uint8Array(0);
const op = new Op();
const response = new OpResponse();
/** Larger responses are sent directly instead of being copied into the buffer. */
const LARGE_BYTES = 4 * 1024;
/** Small frames are copied into this buffer, which is faster than creating a DataView for each frame. */
const smallFrame = new Uint8Array(8 * 1024);

function viewable(frame: Uint8Array): Uint8Array {
  if (frame.length > smallFrame.length) return frame;
  smallFrame.set(frame);
  return smallFrame;
}

export class BinarySocket implements Connection, BinaryRequestHost, ConfirmingSocket {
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
  /** Number of open single-op requests. */
  private open = 0;
  /** The waits and the acquires in sessions among the single-op requests. */
  private readonly untracked: UntrackedWaits;
  /** Open multi-op requests by client id. `open` does not include them. */
  private readonly coordinated = new Map<number, BinaryRequest>();
  /** The ids of the watches among them, which have a bound of their own. */
  private readonly watches = new Set<number>();
  /** Counters for detecting overdue requests: see `sweep`. */
  private received = 0;
  private responded = 0;
  private mark = 0;
  private markedAt = 0;
  /** Responses that wait for the next flush. */
  private readonly own = new ResponseBytes(new ArrayBuffer(64));
  /** So many bytes at the start of `own` only confirm early releases. They alone are no reason to flush. */
  private heldBytes = 0;
  private flushing = false;
  /** undefined if tracing is off. */
  private readonly spans: OpenSpans | undefined;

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
    this.arrival = new Arrival(identity, flow, 'beforeGate');
    this.address = address;
    this.requestId = requestId;
    this.held = new HeldFrames(context, this.arrival, BINARY_FRAMES, (frame) => this.takeHeld(frame));
    this.hasSentOnce = hasSentOnce;
    this.namesCluster = namesCluster;
    this.canMove = canMove;
    this.untracked = new UntrackedWaits(context.coordinators.waits);
    this.spans = context.traces && new OpenSpans(context.traces, requestId);
    this.number = context.connections.add(this);
    this.queued = new QueuedWaits(context.silentWaiters, writer, requestId);
  }

  /** Handles a frame. Its memory is only valid during the call. */
  message(message: Payload, isBinary: boolean): void {
    this.queued.heard();
    if (this.arrival.identity.revoked) return this.writer.end(1008, this.arrival.identity.endReason);
    if (!isBinary) return this.rejectFrame('bad_request', 'this socket accepts only binary frames', 1003);
    if (message.byteLength > LIMITS.frameBytesMax) {
      return this.rejectFrame('too_large', `a frame must have at most ${LIMITS.frameBytesMax} bytes`, 1009);
    }
    this.held.arrive();
    if (this.writer.closed) return;
    const frame = bytesOf(message);
    const bytes = viewable(frame);
    const view = viewOf(bytes);
    const count = countRequests(view, frame.length);
    if (count < 0)
      return this.rejectFrame(
        'bad_request',
        'the sizes of the requests do not add up to the size of the frame',
        1007,
      );
    if (!this.held.admit(frame, count)) return;
    this.flushing = true;
    this.take(bytes, view, count);
    this.held.countDemand();
    this.flush();
  }

  private takeHeld(frame: Uint8Array): void {
    const bytes = viewable(frame);
    const view = viewOf(bytes);
    this.take(bytes, view, countRequests(view, frame.length));
    if (this.own.length >= LARGE_BYTES) this.flush();
    else if (this.own.length > 0) this.flushLater();
  }

  ponged(payload: ArrayBuffer): void {
    this.held.freshness.pong(payload);
    this.queued.heard();
  }

  changeIdentity(identity: Identity): void {
    this.arrival.identity = identity;
    this.untracked.trackAll();
    for (const request of [...this.coordinated.values()]) request.endUnlessPermitted(identity);
  }

  /**
   * While other requests are open, more responses may arrive in this turn, from other workers and
   * processes. They share one frame, because a write costs as much as dozens of ops.
   */
  responses(source: ResponseBytes, at: number, end: number): void {
    const { view } = source;
    let count = 0;
    let released = 0;
    let isAwaited = false;
    for (let next = at; next < end; next += view.getUint32(next, true)) {
      const status = view.getUint16(next + RESPONSE_STATUS_AT, true);
      // Events are not responses to a request.
      if (status >= FINAL_STATUS_MIN) count++;
      else if (status === Event.released) released++;
      if (status === CONFIRMED_STATUS) view.setUint16(next + RESPONSE_STATUS_AT, 204, true);
      else isAwaited = true;
    }
    this.countResponded(count);
    const { length } = this.own;
    if (!isAwaited && length === this.heldBytes && length + end - at < LARGE_BYTES)
      this.hold(source, at, end);
    else if (this.open === released && length === 0) this.send(source, at, end);
    else this.pass(source, at, end);
  }

  private hold(source: ResponseBytes, at: number, end: number): void {
    if (this.heldBytes === 0) this.context.confirmations.add(this);
    this.own.append(source, at, end);
    this.heldBytes = this.own.length;
  }

  /** Sends the responses in [at, end) as one frame, and logs server errors. */
  private send({ bytes, view }: ResponseBytes, at: number, end: number): void {
    for (let next = at; next < end; next += view.getUint32(next, true)) {
      const status = view.getUint16(next + RESPONSE_STATUS_AT, true);
      if (status >= FAILURE_STATUS_MIN && !this.context.failures.skips()) this.failed(view, next);
    }
    if (this.spans?.isEmpty === false) this.endSpans(this.spans, view, at, end);
    this.writer.send(bytes.subarray(at, end), true);
  }

  private endSpans(spans: OpenSpans, view: DataView, at: number, end: number): void {
    for (let next = at; next < end; next += view.getUint32(next, true)) {
      const status = view.getUint16(next + RESPONSE_STATUS_AT, true);
      if (status < FINAL_STATUS_MIN) continue;
      spans.end(
        view.getUint32(next + RESPONSE_ID_AT, true),
        status,
        codeOfWire(view.getUint8(next + RESPONSE_CODE_AT)),
      );
    }
  }

  private failed(view: DataView, at: number): void {
    this.context.failures.add(() => {
      const id = view.getUint32(at + RESPONSE_ID_AT, true);
      return {
        requestId: `${this.requestId}.${id}`,
        traceId: this.spans?.traceOf(id),
        code: codeOfWire(view.getUint8(at + RESPONSE_CODE_AT)) ?? 'internal',
      };
    });
  }

  reject(id: number, code: ErrorCode): void {
    this.countResponded(1);
    writeRejection(this.own, id, code);
    this.flushLater();
  }

  flush(): void {
    this.flushing = false;
    if (this.own.length > this.heldBytes) this.sendHeld();
  }

  /** Sends all of `own`. */
  sendHeld(): void {
    if (this.own.length === 0) return;
    if (this.heldBytes > 0) this.context.confirmations.delete(this);
    this.heldBytes = 0;
    this.send(this.own, 0, this.own.length);
    this.own.reset();
  }

  /**
   * Detects overdue requests without keeping a list of their ids. It sets a mark at the number of requests
   * received so far. That many responses must be sent within the time limit, and then it sets a new mark. If
   * a worker does not respond in time, the socket is closed, which clients treat as outcome_unknown.
   * Overdue waits no longer count, because their coordinator is swept first and tracks them.
   */
  sweep(now: number, overdue: number): void {
    if (this.responded >= this.mark) {
      this.mark = this.received;
      this.markedAt = now;
    } else if (this.markedAt < overdue) {
      this.writer.end(1011, 'requests got no response in time');
    }
  }

  get wasTurnedAway(): boolean {
    return this.arrival.wasTurnedAway;
  }

  closeWhenIdle(isTimeUp: boolean): void {
    if (isTimeUp || (this.open === 0 && this.coordinated.size === 0 && this.held.isEmpty)) this.shutDown();
  }

  shutDown(): void {
    this.sendHeld();
    this.writer.end(1012, 'this process is shutting down');
  }

  /**
   * The socket is closed: its waits and watches end. Its other requests continue, but
   * their responses are dropped.
   */
  closed(): void {
    this.writer.gone();
    this.held.close(() => this.end());
  }

  private end(): void {
    this.queued.clear();
    this.untracked.trackAll();
    this.spans?.endAll();
    this.context.connections.remove(this.number);
    this.context.connections.open -= this.open;
    this.open = 0;
    for (const { handle } of this.coordinated.values()) handle?.leave();
    this.coordinated.clear();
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
    this.countResponded(1);
    wait.namespaceLength = this.arrival.identity.caller.prefix.length;
    const request = new BinaryRequest(this, wait);
    request.handle = handle;
    this.coordinated.set(wait.id, request);
    return request;
  }

  private cancel(id: number): void {
    this.untracked.track(id);
    this.coordinated.get(id)?.handle?.cancel();
  }

  /** Sends responses by the end of the turn. They already have the client's ids. */
  pass(source: ResponseBytes, at: number, end: number): void {
    if (end - at >= LARGE_BYTES) {
      this.sendHeld();
      this.send(source, at, end);
      return;
    }
    this.own.append(source, at, end);
    this.flushLater();
  }

  finished(id: number): void {
    this.coordinated.delete(id);
    this.watches.delete(id);
  }

  /** `token`: the lock token that the server generated, if the client needs to know it. */
  fault(id: number, code: ErrorCode, token: Uint8Array, detail = ''): void {
    writeRejection(this.own, id, code, token, detail);
    this.flushLater();
  }

  /** Handles the `count` requests of a frame. */
  private take(bytes: Uint8Array, view: DataView, count: number): void {
    const { connections, routing, coordinators, keyedTokens, gate } = this.context;
    const { arrival, spans } = this;
    this.open += count;
    this.received += count;
    connections.open += count;
    arrival.socketOpen = this.open;
    const mayShed = gate.mayShed(arrival);
    let done = 0;
    for (let i = 0, at = 0, next = 0; i < count; i++, at = next) {
      // Read the size first, because parsing may change the bytes of the request.
      next = at + view.getUint16(at, true);
      if (this.isOverRate(view, at) || (mayShed && this.shedsUnparsed(view, at))) {
        done++;
        continue;
      }
      const wrong = parseRequest(bytes, view, at, op, arrival.identity.caller, keyedTokens, this.hasSentOnce);
      op.receivedAt = arrival.receivedAt;
      if (wrong !== '') {
        writeRejection(this.own, op.id, 'bad_request', NO_TOKEN, wrong);
        done++;
      } else if (op.kind === PING) {
        this.pong(op.id);
        done++;
      } else if (op.kind === Kind.cancel) {
        this.cancel(op.id);
        done++;
      } else if (this.isRejected()) {
        done++;
      } else {
        op.connection = this.number;
        op.setAddress(this.address);
        if (op.flags & OpFlag.events) op.origin = this.number;
        if (spans !== undefined) spans.begin(op.id, op);
        const coordinator = coordinatorOf(op, coordinators);
        if (coordinator === undefined && op.waitMs === 0) routing.submit(op);
        else if (!this.coordinate(coordinators.sessions.isSingleStep(op) ? undefined : coordinator)) done++;
      }
    }
    this.countResponded(done);
  }

  // Each of these three asks the gate, and writes the rejection if it returns true.

  private isOverRate(view: DataView, at: number): boolean {
    const { identity } = this.arrival;
    const kind = view.getUint8(at + 2);
    if (
      (kind === PING && this.namesCluster) ||
      this.context.gate.classify(kind, this.arrival) !== Part.excess
    )
      return false;
    writeRejection(this.own, readRequestId(view, at), 'rate_limited', NO_TOKEN, '', identity.rate.waitMs);
    return true;
  }

  private shedsUnparsed(view: DataView, at: number): boolean {
    if (!this.context.gate.shedsUnparsed(view.getUint8(at + 2), this.arrival)) return false;
    writeRejection(this.own, readRequestId(view, at), 'overloaded');
    return true;
  }

  private isRejected(): boolean {
    const rejection = this.context.gate.rejectionOf(op, this.arrival);
    if (rejection === undefined) return false;
    writeRejection(this.own, op.id, rejection.code, NO_TOKEN, rejection.detail);
    return true;
  }

  /** Passes `op` to its coordinator, or else begins it untracked. Returns whether it still counts in `open`. */
  private coordinate(coordinator: Coordinator | undefined): boolean {
    const { id } = op;
    const { coordinated, untracked, watches } = this;
    // An error with this id would look like the response to the first request, so it gets NO_ID.
    if (untracked.has(id) || (coordinated.size > 0 && coordinated.has(id))) {
      writeRejection(this.own, NO_ID, 'bad_request', NO_TOKEN, `request ${id} is still open; use another id`);
      return false;
    }
    const standing = op.kind === Kind.watch ? watches.size : coordinated.size + untracked.size - watches.size;
    const isAccepted =
      standing < standingMaxFor(op) &&
      (coordinator === undefined ? untracked.begin(op) : this.submitTo(coordinator));
    if (!isAccepted) writeRejection(this.own, id, this.context.connections.overloaded());
    return isAccepted && coordinator === undefined;
  }

  private submitTo(coordinator: Coordinator): boolean {
    const { id, kind } = op;
    const request = new BinaryRequest(this, op);
    request.handle = coordinator.submit(op, request);
    if (request.handle === undefined) return false;
    this.coordinated.set(id, request);
    if (kind === Kind.watch) this.watches.add(id);
    return true;
  }

  private countResponded(count: number): void {
    this.open -= count;
    this.responded += count;
    this.context.connections.open -= count;
  }

  private pong(id: number): void {
    response.id = id;
    response.status = 200;
    response.code = 0;
    response.sections = this.namesCluster ? Section.token | Section.detail : 0;
    if (this.namesCluster) {
      response.tokenBytes = Buffer.from(this.context.clusterId);
      response.tokenLength = response.tokenBytes.length;
      const { storage, region } = this.context;
      response.detailBytes = Buffer.from(this.canMove && region ? `${storage()} ${region}` : storage());
      response.detailLength = response.detailBytes.length;
    }
    if (this.canMove) {
      response.sections |= Section.queue;
      response.queueLength = this.context.load();
    }
    const start = writeResponse(this.own, response);
    if (this.namesCluster)
      addPingTrailer(this.own, start, this.context.restore(), this.context.offersEarlyReleases);
  }

  private flushLater(): void {
    if (this.flushing) return;
    this.flushing = true;
    this.context.connections.flushLater(this);
  }

  /**
   * Rejects the whole frame and closes the socket: the client's encoder is broken, so its later frames cannot
   * be trusted either.
   */
  private rejectFrame(code: ErrorCode, detail: string, closeCode: number): void {
    writeRejection(this.own, NO_ID, code, NO_TOKEN, detail);
    this.flush();
    this.writer.end(closeCode, detail);
  }
}
