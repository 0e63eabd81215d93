/**
 * Runs sessions for the clients of this process (docs/internals/sessions.md). The home of a session is the slot
 * that its id hashes to. The home lists the slots in which the session may have locks. A slot with locks has a
 * stub, to which the session's claims in that slot belong. The home and the stubs each have the session's TTL
 * and expire on their own unless they are renewed, so anything left half done is gone within one TTL.
 *
 *   open       sends sessionOpen to the home
 *   get        sends sessionGet to the home: the time of the session itself
 *   keep-alive sends sessionRenew to the home, then renews the stubs (keep-alives/session-renewal.ts). The
 *              home of a wide session is extended last, and only if all stubs were renewed
 *                all renewed               ─► 200 with the earliest expiry
 *                locks are lost            ─► the session is ended at its home, 410;
 *                                             the other stubs expire by their TTL
 *                a stub cannot be reached  ─► 503 with the earliest certain expiry. The
 *                                             session goes on: stubs last until they expire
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
import { readSessionSlots, readWideSlots } from '../../protocol/binary/session-slots.ts';
import { SlotSet } from '../../platform/slot-set.ts';
import { copyOf } from '../../protocol/bytes.ts';
import { writeRejection } from '../../protocol/binary/rejection.ts';
import { CODES, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { RetryOn, type InternalCalls, type Reply } from './internal-calls.ts';
import type { AdoptedAcquire, Coordinator, SessionCoordinator } from './coordination.ts';
import { fanOut } from './fan-out.ts';
import { KeepAliveBatches } from './keep-alives/keep-alive-batches.ts';
import type { KnownSessions } from './known-sessions.ts';
import { promisedUntil, writeTimes } from './claim-times.ts';
import { SessionAcquire, type SessionAcquireSettings } from './session-acquire.ts';
import { cover, StubResults } from './keep-alives/session-cover.ts';
import { SessionName } from './session-name.ts';
import { SessionRenewal } from './keep-alives/session-renewal.ts';
import { SessionWidenings } from './keep-alives/session-widening.ts';
import type { OpenRequest, Responder } from '../connections/open-request.ts';

export interface SessionsSettings {
  readonly calls: InternalCalls;
  readonly known: KnownSessions;
  /** Coordinates acquires that wait. */
  readonly waits: Coordinator;
}

const op = new Op();

export class Sessions implements SessionCoordinator {
  private readonly settings: SessionAcquireSettings;
  private readonly keepAlives: KeepAliveBatches;

  constructor(settings: SessionsSettings) {
    this.keepAlives = new KeepAliveBatches(settings.calls.clock);
    this.settings = { ...settings, widenings: new SessionWidenings(settings) };
  }

  isSingleStep(request: Op): boolean {
    if (request.sessionLength === 0) return false;
    const { calls, known } = this.settings;
    const name = SessionName.ofClaim(request);
    if (known.isWide(name)) return !known.isFull(name);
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
        if (this.settings.known.isWide(run.name)) this.keepAlives.add(() => run.renew());
        else run.renew();
        break;
      default:
        run.end();
    }
    return run;
  }
}

const response = new OpResponse();
const out = new ResponseBytes(new ArrayBuffer(256));

interface SlotList {
  readonly slots: SlotSet;
  readonly isWide: boolean;
}

/** All slots in a successful response of the home. */
function listOf(response: OpResponse): SlotList {
  const wide = readWideSlots(response);
  const slots = wide?.pending.copy() ?? new SlotSet();
  for (const { slot } of readSessionSlots(response)) slots.add(slot);
  return { slots, isWide: wide !== undefined };
}

/** One request on the session itself. */
class SessionRequest implements OpenRequest {
  readonly name: SessionName;
  private readonly settings: SessionAcquireSettings;
  private readonly calls: InternalCalls;
  private readonly known: KnownSessions;
  private readonly receivedAt: number;
  /** The session's id if the binary parser generated it, since the client learns it from the response. */
  private readonly madeId: Uint8Array | undefined;
  private responder: Responder | undefined;

  constructor(settings: SessionAcquireSettings, request: Op, responder: Responder) {
    this.settings = settings;
    this.calls = settings.calls;
    this.known = settings.known;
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
      this.takeResponder()?.final(out, 0, out.length);
    });
  }

  renew(): void {
    const renewal = new SessionRenewal(this.settings, this.name, this.receivedAt);
    this.atHome(Kind.sessionRenew, RetryOn.unknown, (reply) => {
      if (reply.response.code !== 0) return this.pass(reply);
      renewal.read(reply.response);
      const homeUntil = promisedUntil(reply.response, this.receivedAt);
      // Stubs are renewed from now on, and so are those in slots that join after the list was read.
      renewal.until = this.receivedAt + reply.response.waitedMs + renewal.ttlMs;
      renewal.renewListed(() =>
        renewal.renewWide(() => {
          if (renewal.wide !== undefined && renewal.isComplete) this.renewHome(renewal);
          else this.renewed(renewal, homeUntil);
        }),
      );
    });
  }

  end(): void {
    this.atHome(Kind.sessionGet, RetryOn.shed, (got) => {
      if (got.response.code !== 0) return this.pass(got);
      const before = listOf(got.response);
      this.atHome(Kind.sessionEnd, RetryOn.shed, (ended) => {
        const isGone = ended.response.code === CODES.session_ended.wire;
        if (ended.response.code !== 0 && !isGone) return this.pass(ended);
        // If no attempt had an unknown outcome, something else ended the session.
        const isOurs = !isGone || ended.retried;
        const list = isGone ? before : listOf(ended.response);
        this.endStubs(list, () => (isOurs ? this.respondEnded() : this.fault('session_ended')));
      });
    });
  }

  private renewHome(renewal: SessionRenewal): void {
    const extended = (reply: Reply): void => {
      const { response } = reply;
      if (response.code === CODES.session_ended.wire) return this.pass(reply);
      renewal.isUnreachable = response.code !== 0;
      this.renewed(renewal, response.code === 0 ? promisedUntil(response, this.receivedAt) : Infinity);
    };
    this.atHome(Kind.sessionRenew, RetryOn.shed, extended, OpFlag.afterStubs);
  }

  private renewed(renewal: SessionRenewal, homeUntil: number): void {
    const { known, name } = this;
    const until = Math.min(homeUntil, renewal.until);
    if (renewal.isLost) return this.endIncomplete();
    if (renewal.isUnreachable)
      return this.unavailable(Math.min(until, known.promisedUntil(name)), renewal.ttlMs);
    known.promised(name, until);
    known.counted(name, renewal.locks);
    const { slotToWiden } = renewal;
    if (slotToWiden >= 0) this.settings.widenings.start(name, slotToWiden);
    response.status = 200;
    response.code = 0;
    response.sections = Section.claim;
    response.fencingToken = 0;
    response.ttlMs = renewal.ttlMs;
    this.respond(response, until);
  }

  /**
   * Ends a session that has lost some of its claims. Its other stubs are left to expire on their own, because
   * a claim may have been acquired on them since, with a longer guarantee than the lost claims.
   */
  private endIncomplete(): void {
    this.known.forget(this.name);
    this.atHome(Kind.sessionEnd, RetryOn.shed, () => this.fault('session_ended'));
  }

  /** Calls `finished` when all stubs have ended, or when the request's time is up. */
  private endStubs({ slots, isWide }: SlotList, finished: () => void): void {
    const { calls, known, name } = this;
    const { clock } = calls;
    const receivedAt = clock.now();
    const timer = clock.after(Math.max(0, this.receivedAt + calls.requestTimeoutMs - receivedAt), finished);
    const ended = (): void => {
      timer.cancel();
      finished();
    };
    const fill = (op: Op): void => name.atStub(op, Kind.stubEnd, clock.now());
    known.forget(name);
    if (isWide) return cover({ calls, slots, results: new StubResults(), receivedAt, fill, finished: ended });
    fanOut({
      items: [...slots],
      send: (slot, done) => {
        fill(op);
        calls.callAt(slot, op, RetryOn.shed, done);
      },
      responded() {},
      finished: ended,
    });
  }

  private atHome(kind: number, retryOn: RetryOn, done: (reply: Reply) => void, flags = 0): void {
    this.name.atHome(op, kind, this.receivedAt);
    op.flags = OpFlag.wide | flags;
    this.calls.call(op, retryOn, done);
  }

  // ---- the response

  private pass({ response, source, at, end }: Reply): void {
    if (response.code === CODES.session_ended.wire) this.known.forget(this.name);
    this.takeResponder()?.final(source, at, end);
  }

  private respond(result: OpResponse, until: number): void {
    const { receivedAt } = this;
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
    out.reset();
    writeResponse(out, result);
  }

  private respondEnded(): void {
    response.status = 204;
    response.code = 0;
    response.sections = 0;
    out.reset();
    writeResponse(out, response);
    this.takeResponder()?.final(out, 0, out.length);
  }

  /**
   * Responds with shard_unavailable, together with the time for which the session is still certain to last.
   */
  private unavailable(until: number, ttlMs: number): void {
    const { receivedAt } = this;
    const now = this.calls.clock.now();
    const { status, wire } = CODES.shard_unavailable;
    response.status = status;
    response.code = wire;
    response.sections = Section.claim | Section.queue;
    response.fencingToken = 0;
    response.ttlMs = ttlMs;
    response.waitedMs = Math.max(0, Math.floor(now - receivedAt));
    response.expiresInMs = Math.max(0, Math.floor(until - now));
    response.queueLength = 0;
    response.retryAfterMs = LIMITS.retryAfterMs;
    out.reset();
    writeResponse(out, response);
    this.takeResponder()?.final(out, 0, out.length);
  }

  private fault(code: ErrorCode): void {
    out.reset();
    writeRejection(out, 0, code, code === 'outcome_unknown' ? this.madeId : undefined);
    this.takeResponder()?.final(out, 0, out.length);
  }

  private takeResponder(): Responder | undefined {
    const { responder } = this;
    this.responder = undefined;
    return responder;
  }
}
