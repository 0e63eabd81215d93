/**
 * Runs sessions for the clients of this process. The home of a session is the slot that
 * its id hashes to. It knows in which slots the session has locks. Each of these has a
 * stub, to which the claims there belong. The home and the stubs each have the TTL of
 * the session and expire on their own unless they are renewed, so anything left half
 * done is gone within one TTL.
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
 *   end        sends sessionGet to learn the slots (if the answer to sessionEnd is lost,
 *              nobody reports them again), then sessionEnd to the home. The session is over
 *              from then on. Then it sends stubEnd to all slots. The client gets 204 when
 *              that is done or the request's time is up; the calls go on for as long again
 *   acquire    session-acquire.ts
 *
 * If this process dies in between, the completed steps remain. After part of a
 * keep-alive, some stubs are renewed, and the client relies on the last answer that it
 * got. After part of an end, the remaining stubs expire by their TTL.
 */
import { Kind, Op } from '../../platform/op.ts';
import { Answer, AnswerBytes, Section, writeAnswer } from '../../protocol/binary/response.ts';
import { writeRefusal } from '../../protocol/binary/rejection.ts';
import { CODES, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { RetryOn, type InternalCalls, type Reply } from './internal-calls.ts';
import type { OpenRequest, Coordinator, Responder } from './coordination.ts';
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

/** slots := (slot:u16 state:u8)*, in an answer of the home of the session. */
export function readSessionSlots({ sections, detailBytes, detailAt, detailLength }: Answer): SessionSlot[] {
  const slots: SessionSlot[] = [];
  if ((sections & Section.detail) === 0) return slots;
  for (let at = detailAt; at + SLOT_BYTES <= detailAt + detailLength; at += SLOT_BYTES) {
    slots.push({ slot: detailBytes[at] | (detailBytes[at + 1] << 8), isActive: detailBytes[at + 2] === 1 });
  }
  return slots;
}

const op = new Op();

export class Sessions implements Coordinator {
  private readonly settings: SessionsSettings;

  constructor(settings: SessionsSettings) {
    this.settings = settings;
  }

  /** Accepts sessionOpen, sessionRenew, sessionEnd, sessionGet, and acquires in a session. */
  submit(request: Op, responder: Responder): OpenRequest | undefined {
    const { calls } = this.settings;
    if (calls.full(1)) return undefined;
    if (request.kind === Kind.acquire) return new SessionAcquire(this.settings, request, responder).start();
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

const answer = new Answer();

/** One request on the session itself. */
class SessionRequest implements OpenRequest {
  private readonly calls: InternalCalls;
  private readonly known: KnownSessions;
  private readonly name: SessionName;
  private readonly receivedAt: number;
  private responder: Responder | undefined;
  private readonly out = new AnswerBytes(new ArrayBuffer(256));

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
    this.responder = responder;
  }

  /** These requests do not wait, so they are answered as usual. */
  cancel(): void {}

  leave(): void {
    this.responder = undefined;
  }

  open(request: Op): void {
    this.calls.call(request, RetryOn.unknown, (reply) => {
      if (reply.answer.code !== 0) return this.pass(reply);
      const until = promisedUntil(reply.answer, this.receivedAt);
      // A session that existed before may have stubs with less time left than the session itself.
      if (reply.answer.status === 201) this.known.promised(this.name, until);
      // An earlier attempt of this request opened the session, so for the client it is new.
      else if (reply.repeated) reply.answer.status = 201;
      this.answer(reply.answer, until);
    });
  }

  get(): void {
    this.atHome(Kind.sessionGet, RetryOn.unknown, (reply) => {
      const { answer } = reply;
      if (answer.code !== 0) return this.pass(reply);
      const until = promisedUntil(answer, this.receivedAt);
      const now = this.calls.clock.now();
      answer.waitedMs = Math.max(0, Math.floor(now - this.receivedAt));
      // The promised time may have passed shortly before the session ends.
      answer.expiresInMs = Math.max(0, Math.floor(until - now));
      this.write(answer);
      this.takeResponder()?.final(this.out, 0, this.out.length);
    });
  }

  renew(): void {
    this.atHome(Kind.sessionRenew, RetryOn.unknown, (reply) => {
      if (reply.answer.code !== 0) return this.pass(reply);
      this.ttlMs = reply.answer.ttlMs;
      this.until = promisedUntil(reply.answer, this.receivedAt);
      const slots = readSessionSlots(reply.answer);
      fanOut({
        items: slots,
        send: ({ slot }, done) => {
          this.name.atStub(op, Kind.stubRenew, this.receivedAt);
          op.ttlMs = this.ttlMs;
          this.calls.callAt(slot, op, RetryOn.shed, done);
        },
        answered: (slot, renewed) => this.renewed(slot, renewed),
        finished: () => this.renewedAll(),
      });
    });
  }

  end(): void {
    this.atHome(Kind.sessionGet, RetryOn.unknown, (got) => {
      if (got.answer.code !== 0) return this.pass(got);
      const before = readSessionSlots(got.answer);
      this.atHome(Kind.sessionEnd, RetryOn.shed, (ended) => {
        const isGone = ended.answer.code === CODES.session_ended.wire;
        if (ended.answer.code !== 0 && !isGone) return this.pass(ended);
        const slots = [...before, ...readSessionSlots(ended.answer)];
        // If no attempt had an unknown outcome, something else ended the session.
        const isOurs = !isGone || ended.repeated;
        this.endStubs(slots, () => (isOurs ? this.answerEnded() : this.fault('session_ended')));
      });
    });
  }

  private renewed({ slot, isActive }: SessionSlot, { answer }: Reply): void {
    if (answer.code === 0) {
      this.until = Math.min(this.until, promisedUntil(answer, this.receivedAt));
      if (answer.sections & Section.queue) this.locks += answer.queueLength;
      if (isActive) this.known.activated(this.name, slot);
    } else if (answer.code !== CODES.session_ended.wire) this.isUnreachable = true;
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
    answer.status = 200;
    answer.code = 0;
    answer.sections = Section.claim;
    answer.fencingToken = 0;
    answer.ttlMs = this.ttlMs;
    this.answer(answer, this.until);
  }

  /**
   * Ends a session that has lost claims which it should still have. Its other stubs expire
   * on their own: a claim may have been acquired on them since, with a longer promise than
   * the lost ones.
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
      answered() {},
      finished,
      time: { clock, until: receivedAt + calls.requestTimeoutMs },
    });
  }

  private atHome(kind: number, retryOn: RetryOn, done: (reply: Reply) => void): void {
    this.name.atHome(op, kind, this.receivedAt);
    this.calls.call(op, retryOn, done);
  }

  // ---- the answer

  private pass({ answer, source, at, end }: Reply): void {
    if (answer.code === CODES.session_ended.wire) this.known.forget(this.name);
    this.takeResponder()?.final(source, at, end);
  }

  private answer(told: Answer, until: number): void {
    const { out, receivedAt } = this;
    this.write(told);
    if (!writeTimes(out, 0, until, receivedAt, this.calls.clock.now())) return this.fault('outcome_unknown');
    this.takeResponder()?.final(out, 0, out.length);
  }

  /** Writes the claim and the labels. The other sections of an answer are internal. */
  private write(told: Answer): void {
    told.sections &= Section.claim | Section.labels;
    this.out.reset();
    writeAnswer(this.out, told);
  }

  private answerEnded(): void {
    answer.status = 204;
    answer.code = 0;
    answer.sections = 0;
    this.out.reset();
    writeAnswer(this.out, answer);
    this.takeResponder()?.final(this.out, 0, this.out.length);
  }

  /** Answers shard_unavailable together with the time that the session is still certain to last. */
  private unavailable(until: number): void {
    const { out, receivedAt } = this;
    const now = this.calls.clock.now();
    const { status, wire } = CODES.shard_unavailable;
    answer.status = status;
    answer.code = wire;
    answer.sections = Section.claim | Section.queue;
    answer.fencingToken = 0;
    answer.ttlMs = this.ttlMs;
    answer.waitedMs = Math.max(0, Math.floor(now - receivedAt));
    answer.expiresInMs = Math.max(0, Math.floor(until - now));
    answer.queueLength = 0;
    answer.retryAfterMs = LIMITS.retryAfterMs;
    out.reset();
    writeAnswer(out, answer);
    this.takeResponder()?.final(out, 0, out.length);
  }

  private fault(code: ErrorCode): void {
    this.out.reset();
    writeRefusal(this.out, 0, code);
    this.takeResponder()?.final(this.out, 0, this.out.length);
  }

  private takeResponder(): Responder | undefined {
    const { responder } = this;
    this.responder = undefined;
    return responder;
  }
}
