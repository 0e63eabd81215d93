/**
 * Runs sessions for the clients of this process. The home of a session is the slot that its id hashes to. The
 * home records in which slots the session has locks. Each of those slots has a stub, to which the session's
 * claims in that slot belong. The home and the stubs each have the session's TTL and expire on their own
 * unless they are renewed, so anything left half done is gone within one TTL.
 *
 *   open       sends sessionOpen to the home
 *   get        sends sessionGet to the home: the time of the session itself
 *   keep-alive sends sessionRenew to the home, then stubRenew to all its slots
 *                all renewed               ─► 200 with the earliest expiry
 *                an active stub is missing ─► the session is ended at its home, 410;
 *                                             the other stubs expire by their TTL
 *                a stub cannot be reached  ─► 503 with the earliest certain expiry. The
 *                                             session goes on: stubs last until they expire
 *              A pending slot without a stub is ignored: no claim there was reported to
 *              anybody. A pending slot with a stub is renewed like the others.
 *   end        sends sessionGet to learn the slots (if the response to sessionEnd is lost,
 *              nobody reports them again), then sessionEnd to the home. The session is over
 *              from then on. Then it sends stubEnd to all slots. The client gets 204 when
 *              that is done or the request's time is up; the calls continue for one more timeout
 *   acquire    session-acquire.ts
 *
 * If this process dies in between, the completed steps remain. After part of a
 * keep-alive, some stubs are renewed, and the client relies on the last response that it
 * got. After part of an end, the remaining stubs expire by their TTL.
 */
import { Kind, Op, OpFlag } from '../../platform/op.ts';
import { OpResponse, ResponseBytes, Section, writeResponse } from '../../protocol/binary/response.ts';
import { copyOf } from '../../protocol/bytes.ts';
import { writeRejection } from '../../protocol/binary/rejection.ts';
import { CODES, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { RetryOn, type InternalCalls, type Reply } from './internal-calls.ts';
import type {
  AdoptedAcquire,
  OpenRequest,
  Coordinator,
  Responder,
  SessionCoordinator,
} from './coordination.ts';
import { fanOut } from './fan-out.ts';
import type { KnownSessions } from './known-sessions.ts';
import { promisedUntil, writeTimes } from './claim-times.ts';
import { SessionAcquire } from './session-acquire.ts';
import { SessionName } from './session-name.ts';

export interface SessionsSettings {
  readonly calls: InternalCalls;
  readonly known: KnownSessions;
  /** Coordinates acquires that wait. */
  readonly waits: Coordinator;
}

/** A slot in which a session has locks, or is about to. */
export interface SessionSlot {
  readonly slot: number;
  readonly isActive: boolean;
}

const SLOT_BYTES = 3;

/** slots := (slot:u16 state:u8)*, in a response from the session's home. */
export function readSessionSlots({
  sections,
  detailBytes,
  detailAt,
  detailLength,
}: OpResponse): SessionSlot[] {
  const slots: SessionSlot[] = [];
  if ((sections & Section.detail) === 0) return slots;
  for (let at = detailAt; at + SLOT_BYTES <= detailAt + detailLength; at += SLOT_BYTES) {
    slots.push({ slot: detailBytes[at] | (detailBytes[at + 1] << 8), isActive: detailBytes[at + 2] === 1 });
  }
  return slots;
}

const op = new Op();

export class Sessions implements SessionCoordinator {
  private readonly settings: SessionsSettings;

  constructor(settings: SessionsSettings) {
    this.settings = settings;
  }

  isSingleStep(request: Op): boolean {
    if (request.sessionLength === 0) return false;
    const { calls, known } = this.settings;
    const name = SessionName.ofClaim(request);
    const slot = calls.slots.slotOfKey(
      request.bytes,
      request.keyAt,
      request.keyLength,
      request.namespaceLength,
    );
    return known.isActive(name, slot) && !known.isFull(name);
  }

  /** Creates the state of an acquire that began as a first attempt. */
  adopt(request: Op): AdoptedAcquire {
    // A stored op has lost this length. Lock names have no zero byte.
    request.namespaceLength =
      request.bytes.subarray(request.keyAt, request.keyAt + request.keyLength).indexOf(0) + 1;
    return new SessionAcquire(this.settings, request);
  }

  /** Accepts sessionOpen, sessionRenew, sessionEnd, sessionGet, and acquires in a session. */
  submit(request: Op, responder: Responder): OpenRequest | undefined {
    const { calls } = this.settings;
    if (calls.full(1, request.kind)) return undefined;
    if (request.kind === Kind.acquire) return new SessionAcquire(this.settings, request).start(responder);
    const run = new SessionRequest(this.settings, request, responder);
    switch (request.kind) {
      case Kind.sessionOpen:
        run.open(request);
        break;
      case Kind.sessionGet:
        run.get();
        break;
      case Kind.sessionRenew:
        run.renew();
        break;
      default:
        run.end();
    }
    return run;
  }
}

const response = new OpResponse();

/** One request on the session itself. */
class SessionRequest implements OpenRequest {
  private readonly calls: InternalCalls;
  private readonly known: KnownSessions;
  private readonly name: SessionName;
  private readonly receivedAt: number;
  /** The session's id if the binary parser generated it, since the client learns it from the response. */
  private readonly madeId: Uint8Array | undefined;
  private responder: Responder | undefined;
  private readonly out = new ResponseBytes(new ArrayBuffer(256));

  // ---- state of a keep-alive
  private ttlMs = 0;
  private until = Infinity;
  private locks = 0;
  private isMissing = false;
  private isUnreachable = false;

  constructor({ calls, known }: SessionsSettings, request: Op, responder: Responder) {
    this.calls = calls;
    this.known = known;
    this.name = SessionName.ofKey(request);
    this.receivedAt = request.receivedAt;
    const { bytes, tokenAt, tokenLength, flags } = request;
    this.madeId = flags & OpFlag.madeToken ? copyOf(bytes, tokenAt, tokenAt + tokenLength) : undefined;
    this.responder = responder;
  }

  /** These requests do not wait, so there is nothing to cancel. */
  cancel(): void {}

  leave(): void {
    this.responder = undefined;
  }

  open(request: Op): void {
    this.calls.call(request, RetryOn.unknown, (reply) => {
      if (reply.response.code === CODES.outcome_unknown.wire) return this.fault('outcome_unknown');
      if (reply.response.code !== 0) return this.pass(reply);
      const until = promisedUntil(reply.response, this.receivedAt);
      // A session that existed before may have stubs with less time left than the session itself.
      if (reply.response.status === 201) this.known.promised(this.name, until);
      // An earlier attempt of this request opened the session, so for the client it is new.
      else if (reply.retried) reply.response.status = 201;
      this.respond(reply.response, until);
    });
  }

  get(): void {
    this.atHome(Kind.sessionGet, RetryOn.unknown, (reply) => {
      const { response } = reply;
      if (response.code !== 0) return this.pass(reply);
      const until = promisedUntil(response, this.receivedAt);
      const now = this.calls.clock.now();
      response.waitedMs = Math.max(0, Math.floor(now - this.receivedAt));
      // The promised time may have passed shortly before the session ends.
      response.expiresInMs = Math.max(0, Math.floor(until - now));
      this.write(response);
      this.takeResponder()?.final(this.out, 0, this.out.length);
    });
  }

  renew(): void {
    this.atHome(Kind.sessionRenew, RetryOn.unknown, (reply) => {
      if (reply.response.code !== 0) return this.pass(reply);
      this.ttlMs = reply.response.ttlMs;
      this.until = promisedUntil(reply.response, this.receivedAt);
      const slots = readSessionSlots(reply.response);
      fanOut({
        items: slots,
        send: ({ slot }, done) => {
          this.name.atStub(op, Kind.stubRenew, this.receivedAt);
          op.ttlMs = this.ttlMs;
          this.calls.callAt(slot, op, RetryOn.shed, done);
        },
        responded: (slot, renewed) => this.renewed(slot, renewed),
        finished: () => this.renewedAll(),
      });
    });
  }

  end(): void {
    this.atHome(Kind.sessionGet, RetryOn.unknown, (got) => {
      if (got.response.code !== 0) return this.pass(got);
      const before = readSessionSlots(got.response);
      this.atHome(Kind.sessionEnd, RetryOn.shed, (ended) => {
        const isGone = ended.response.code === CODES.session_ended.wire;
        if (ended.response.code !== 0 && !isGone) return this.pass(ended);
        const slots = [...before, ...readSessionSlots(ended.response)];
        // If no attempt had an unknown outcome, something else ended the session.
        const isOurs = !isGone || ended.retried;
        this.endStubs(slots, () => (isOurs ? this.respondEnded() : this.fault('session_ended')));
      });
    });
  }

  private renewed({ slot, isActive }: SessionSlot, { response }: Reply): void {
    if (response.code === 0) {
      this.until = Math.min(this.until, promisedUntil(response, this.receivedAt));
      if (response.sections & Section.queue) this.locks += response.queueLength;
      if (isActive) this.known.activated(this.name, slot);
    } else if (response.code !== CODES.session_ended.wire) this.isUnreachable = true;
    else if (isActive) this.isMissing = true;
  }

  private renewedAll(): void {
    const { known, name } = this;
    if (this.isMissing) return this.endIncomplete();
    if (this.isUnreachable) {
      const certain = Math.min(this.until, known.promisedUntil(name));
      return this.unavailable(certain);
    }
    known.promised(name, this.until);
    known.counted(name, this.locks);
    response.status = 200;
    response.code = 0;
    response.sections = Section.claim;
    response.fencingToken = 0;
    response.ttlMs = this.ttlMs;
    this.respond(response, this.until);
  }

  /**
   * Ends a session that has lost some of its claims. Its other stubs are left to expire on their own, because
   * a claim may have been acquired on them since, with a longer guarantee than the lost claims.
   */
  private endIncomplete(): void {
    this.known.forget(this.name);
    this.atHome(Kind.sessionEnd, RetryOn.shed, () => this.fault('session_ended'));
  }

  private endStubs(slots: readonly SessionSlot[], finished: () => void): void {
    const { calls, known, name, receivedAt } = this;
    const { clock } = calls;
    known.forget(name);
    fanOut({
      items: [...new Set(slots.map(({ slot }) => slot))],
      send: (slot, done) => {
        name.atStub(op, Kind.stubEnd, clock.now());
        calls.callAt(slot, op, RetryOn.shed, done);
      },
      responded() {},
      finished,
      time: { clock, until: receivedAt + calls.requestTimeoutMs },
    });
  }

  private atHome(kind: number, retryOn: RetryOn, done: (reply: Reply) => void): void {
    this.name.atHome(op, kind, this.receivedAt);
    this.calls.call(op, retryOn, done);
  }

  // ---- the response

  private pass({ response, source, at, end }: Reply): void {
    if (response.code === CODES.session_ended.wire) this.known.forget(this.name);
    this.takeResponder()?.final(source, at, end);
  }

  private respond(result: OpResponse, until: number): void {
    const { out, receivedAt } = this;
    this.write(result);
    if (!writeTimes(out, 0, until, receivedAt, this.calls.clock.now())) return this.fault('outcome_unknown');
    this.takeResponder()?.final(out, 0, out.length);
  }

  /** Writes the claim, the labels and a generated id. The other sections of a response are internal. */
  private write(result: OpResponse): void {
    result.sections &= Section.claim | Section.labels;
    if (this.madeId !== undefined) {
      result.sections |= Section.token;
      result.tokenBytes = this.madeId;
      result.tokenAt = 0;
      result.tokenLength = this.madeId.length;
    }
    this.out.reset();
    writeResponse(this.out, result);
  }

  private respondEnded(): void {
    response.status = 204;
    response.code = 0;
    response.sections = 0;
    this.out.reset();
    writeResponse(this.out, response);
    this.takeResponder()?.final(this.out, 0, this.out.length);
  }

  /**
   * Responds with shard_unavailable, together with the time for which the session is still certain to last.
   */
  private unavailable(until: number): void {
    const { out, receivedAt } = this;
    const now = this.calls.clock.now();
    const { status, wire } = CODES.shard_unavailable;
    response.status = status;
    response.code = wire;
    response.sections = Section.claim | Section.queue;
    response.fencingToken = 0;
    response.ttlMs = this.ttlMs;
    response.waitedMs = Math.max(0, Math.floor(now - receivedAt));
    response.expiresInMs = Math.max(0, Math.floor(until - now));
    response.queueLength = 0;
    response.retryAfterMs = LIMITS.retryAfterMs;
    out.reset();
    writeResponse(out, response);
    this.takeResponder()?.final(out, 0, out.length);
  }

  private fault(code: ErrorCode): void {
    this.out.reset();
    writeRejection(this.out, 0, code, code === 'outcome_unknown' ? this.madeId : undefined);
    this.takeResponder()?.final(this.out, 0, this.out.length);
  }

  private takeResponder(): Responder | undefined {
    const { responder } = this;
    this.responder = undefined;
    return responder;
  }
}
