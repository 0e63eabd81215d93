/**
 * One acquire in a session, with or without waiting.
 *
 *   joining ◄─► acquiring ──────────────► activating ─► done
 *      │            └─ cancel ─► cancelling ──┘ granted    ▲
 *      └─ cancel ────────────────────┴─────────────────────┘
 *
 *   joining     sends sessionJoin to the session's home: the slot is about to get locks.
 *               Skipped while this process knows that the slot is active, or the session
 *               wide. After several joins it widens the session, and waits for that instead.
 *               Either way, the next op waits until admission has room for it, as new work
 *   acquiring   sends the acquire. In a slot that was not active it may create the stub
 *               there, with the TTL of the session
 *   cancelling  the client has cancelled the acquire, or has gone. The open attempt may still
 *               be granted, but no other follows it
 *   activating  sends sessionActivate to the home. The claim is reported only after this,
 *               so that a session never outlives a claim that was reported to a client.
 *               It got its turn with the join, so it is never shed
 *
 * On a binary socket, an acquire in an active slot begins without this object, as a first attempt
 * (first-attempts.ts). It is adopted in the state `acquiring` only if that attempt doesn't decide it.
 *
 * The points at which it can fail, and the result of each:
 *
 *   admission sheds the next step             overloaded: nothing was acquired
 *   the home rejects the join with            nothing was acquired
 *   session_ended
 *   the slot has no stub, but this process    joins again: the session may still be
 *   knew of one                               alive elsewhere
 *   the slot declines to create a stub,        joins again: the session has ended, or, if
 *   because one of the session has ended      an unused stub was not renewed in time,
 *   there recently                            shard_unavailable for a while
 *   the slot has no stub, but the home says   joins again: the session may have been widened.
 *   that the slot is active                   Then session_ended; the next keep-alive finds
 *                                             the same and ends the session
 *   the acquire is rejected                   a pending slot, perhaps with an empty
 *                                             stub: both end with the session
 *   the home rejects the activation with      the stub is ended with all its claims,
 *   session_ended                             including this one: session_ended
 *   the activation gets no response           outcome_unknown: the claim is held; a retry
 *                                             finds it and activates the slot
 *   this process dies before the activation   the claim ends with the session, or by the
 *                                             TTL of its stub, which nobody renews
 */
import { CODES, type ErrorCode } from '../../../platform/errors.ts';
import { Kind, KindFlag, Op, OpFlag } from '../../../platform/op.ts';
import { OpResponse, ResponseBytes, readResponse } from '../../../protocol/binary/response.ts';
import { copyBytes, copyOf } from '../../../protocol/bytes.ts';
import { writeRejection } from '../../../protocol/binary/rejection.ts';
import { RetryOn, type InternalCalls, type Reply } from '../internal-calls.ts';
import type { AdoptedAcquire, Coordinator } from '../coordination.ts';
import { fanOut } from '../fan-out.ts';
import { KeptOps } from '../kept-ops.ts';
import type { KnownSessions } from './known-sessions.ts';
import { promisedUntil, writeTimes } from '../claim-times.ts';
import { SessionName } from './session-name.ts';
import type { SessionWidenings } from './widening.ts';
import type { OpenRequest, Responder } from '../../connections/open-request.ts';

export interface SessionAcquireSettings {
  readonly calls: InternalCalls;
  readonly known: KnownSessions;
  readonly waits: Coordinator;
  readonly widenings: SessionWidenings;
}

/** Once the home has confirmed twice that the session is alive, the acquire does not join again. */
const JOINS_MAX = 2;
/** The join and the activation. The acquire between them was admitted with the request. */
const JOIN_STEPS = 2;

/** The slot can't tell a new stub from a late copy of the request that created the old one. */
export const STUB_ENDED =
  'The session was not renewed in time in the slot of this lock, where it held no lock. It can take locks ' +
  'there again after twice the request timeout. Retry, or use another session.';

const op = new Op();
const response = new OpResponse();
const kept = new KeptOps();
const out = new ResponseBytes(new ArrayBuffer(256));
const NO_TOKEN = new Uint8Array(0);

export class SessionAcquire implements AdoptedAcquire {
  private readonly calls: InternalCalls;
  private readonly known: KnownSessions;
  private readonly waits: Coordinator;
  private readonly widenings: SessionWidenings;
  private readonly name: SessionName;
  private readonly record: string;
  private readonly namespaceLength: number;
  private readonly receivedAt: number;
  private readonly waitMs: number;
  private readonly slot: number;
  /** The lock token if the front generated it, since the client needs it for a retry. Otherwise empty. */
  private readonly madeToken: Uint8Array;
  private responder: Responder | undefined;
  private state: 'joining' | 'acquiring' | 'cancelling' | 'activating' | 'done' = 'joining';
  private wait: OpenRequest | undefined;
  /** Number of joins so far. 0 means that the slot is active as far as this process knows. */
  private joins = 0;
  private hasWaitedForWidening = false;
  private isNew = false;
  private ttlMs = 0;

  constructor({ calls, known, waits, widenings }: SessionAcquireSettings, request: Op) {
    const { bytes, keyAt, keyLength, namespaceLength, tokenAt, tokenLength, flags } = request;
    this.calls = calls;
    this.known = known;
    this.waits = waits;
    this.widenings = widenings;
    this.name = SessionName.ofClaim(request);
    this.record = kept.keep(request);
    this.namespaceLength = namespaceLength;
    this.receivedAt = request.receivedAt;
    this.waitMs = request.waitMs;
    this.slot = calls.slots.slotOfKey(bytes, keyAt, keyLength, namespaceLength);
    this.madeToken = flags & OpFlag.madeToken ? copyOf(bytes, tokenAt, tokenAt + tokenLength) : NO_TOKEN;
  }

  /** Returns undefined if there are too many waits. */
  start(responder: Responder): OpenRequest | undefined {
    const { known, name, slot } = this;
    this.responder = responder;
    if (known.isFull(name)) this.calls.defer(() => this.fault('quota_exceeded'));
    else if (!known.isActive(name, slot)) this.join();
    else if (!this.acquire()) return undefined;
    return this;
  }

  adoptWait(responder: Responder, wait: OpenRequest): Responder {
    this.responder = responder;
    this.state = 'acquiring';
    this.wait = wait;
    return this.waitResponder();
  }

  adoptAttempt(responder: Responder, attempt: number): void {
    this.responder = responder;
    this.state = 'acquiring';
    kept.read(this.record, op);
    this.calls.adopt(attempt, op, RetryOn.unserved, ({ source, at, end }) => this.acquired(source, at, end));
  }

  cancel(): void {
    if (this.state === 'acquiring') this.state = 'cancelling';
    if (this.state === 'joining') this.giveUp('cancelled');
    else this.wait?.cancel();
  }

  /** If the lock was already acquired, the claim stays with the session. */
  leave(): void {
    this.responder = undefined;
    if (this.state === 'joining') this.state = 'done';
    else if (this.state === 'acquiring') this.state = 'cancelling';
    this.wait?.leave();
  }

  setSilent(isSilent: boolean): void {
    this.wait?.setSilent?.(isSilent);
  }

  private join(): void {
    this.state = 'joining';
    if (this.joins === 0 && !this.hasWaitedForWidening && this.waitsForWidening()) return;
    const { calls, name, slot } = this;
    this.joins++;
    name.atHome(op, Kind.sessionJoin, this.receivedAt, slot);
    const home = calls.slots.slotOfKey(op.bytes, op.keyAt, op.keyLength, op.namespaceLength);
    this.inTurn(JOIN_STEPS, home, () => {
      name.atHome(op, Kind.sessionJoin, this.lastStepsFrom(), slot);
      calls.callAt(home, op, RetryOn.unknown, (reply) => this.joined(reply));
    });
  }

  /** Calls `send` when admission has room for `count` ops, of which the first goes to `slot`. */
  private inTurn(count: number, slot: number, send: () => void): void {
    const admitSteps = this.responder?.admitSteps;
    if (admitSteps === undefined) return send();
    admitSteps({ part: 'work', count, slot, receivedAt: this.lastStepsFrom() }, (isAdmitted) => {
      if (this.state !== 'joining') return;
      if (isAdmitted) send();
      else this.giveUp('overloaded');
    });
  }

  /** Ends the request before its acquire was sent. The response must not come during the call that submitted it. */
  private giveUp(code: ErrorCode): void {
    this.state = 'done';
    this.calls.defer(() => this.fault(code));
  }

  private waitsForWidening(): boolean {
    const { known, widenings, name, slot } = this;
    const widened = (): void => {
      if (this.state !== 'joining') return;
      if (!known.isActive(name, slot)) return this.join();
      // Thousands may have waited, while the room that they were admitted for went to others.
      this.inTurn(1, slot, () => this.acquireOrReject());
    };
    this.hasWaitedForWidening = true;
    if (!widenings.has(name) && known.joins(name, slot)) widenings.start(name, slot);
    return widenings.waitFor(name, widened);
  }

  private joined({ response, source, at, end }: Reply): void {
    if (this.state !== 'joining') return;
    if (response.code === CODES.session_ended.wire) this.known.forget(this.name);
    // At most the slot is pending now. Nothing was done to the lock.
    if (response.code === CODES.outcome_unknown.wire) return this.fault('shard_unavailable');
    if (response.code !== 0) return this.respond(source, at, end);
    this.isNew = response.detailBytes[response.detailAt] !== 1;
    this.ttlMs = response.ttlMs;
    this.acquireOrReject();
  }

  private acquireOrReject(): void {
    if (!this.acquire()) this.fault(this.calls.connections.overloaded());
  }

  /** Returns false, without sending anything, if there are too many waits. */
  private acquire(): boolean {
    kept.read(this.record, op);
    op.namespaceLength = this.namespaceLength;
    op.set(KindFlag.newStub, this.isNew);
    op.ttlMs = this.ttlMs;
    this.state = 'acquiring';
    if (this.waitMs === 0) {
      this.calls.callAt(this.slot, op, RetryOn.unserved, ({ source, at, end }) =>
        this.acquired(source, at, end),
      );
      return true;
    }
    this.wait = this.waits.submit(op, this.waitResponder());
    return this.wait !== undefined;
  }

  private waitResponder(): Responder {
    return {
      interim: (source, at, end) => this.responder?.interim(source, at, end),
      final: (source, at, end) => this.acquired(source, at, end),
      rejected: (code) => this.fault(code),
    };
  }

  private acquired(source: ResponseBytes, at: number, end: number): void {
    this.wait = undefined;
    readResponse(source, at, response);
    const { known, name, slot } = this;
    if (response.code === CODES.session_ended.wire) {
      known.forgetSlot(name, slot);
      if (this.state === 'cancelling') return this.fault('cancelled');
      if (this.joins < JOINS_MAX) return this.join();
      // The home says that the session is alive but has no active stub here: a stub of it has just ended
      // in this slot.
      if (this.isNew) return this.fault('shard_unavailable', STUB_ENDED);
    }
    if (response.code !== 0 || !this.isNew) {
      if (response.code === 0) known.activated(name, slot);
      return this.respond(source, at, end);
    }
    this.activate(copyOf(source.bytes, at, end), promisedUntil(response, this.receivedAt));
  }

  /** @param grant the response with the claim, to be sent when the slot is active */
  private activate(grant: Uint8Array, until: number): void {
    const { calls, name } = this;
    this.state = 'activating';
    name.atHome(op, Kind.sessionActivate, this.lastStepsFrom(), this.slot);
    calls.call(op, RetryOn.shed, ({ response: { code } }) => {
      if (code === CODES.session_ended.wire) return this.endStub();
      if (code !== 0) return this.fault('outcome_unknown');
      this.known.activated(name, this.slot);
      out.reset();
      out.ensure(grant.length);
      out.length = copyBytes(grant, 0, grant.length, out.bytes, 0);
      if (!writeTimes(out, 0, until, this.receivedAt, calls.clock.now()))
        return this.fault('outcome_unknown');
      this.respond(out, 0, out.length);
    });
  }

  /**
   * The session ended while its lock was being acquired. Ends its stub here, because no
   * other claim on that stub is valid either.
   */
  private endStub(): void {
    const { calls, known, name } = this;
    const { clock } = calls;
    known.forget(name);
    fanOut({
      items: [this.slot],
      send: (slot, done) => {
        name.atStub(op, Kind.stubEnd, clock.now());
        calls.callAt(slot, op, RetryOn.shed, done);
      },
      responded() {},
      finished: () => this.fault('session_ended'),
      time: { clock, until: this.lastStepsFrom() + calls.requestTimeoutMs },
    });
  }

  /** The steps after a wait have their own time limit, because the time of the wait has passed. */
  private lastStepsFrom(): number {
    return this.waitMs > 0 ? this.calls.clock.now() : this.receivedAt;
  }

  private fault(code: ErrorCode, detail = ''): void {
    out.reset();
    writeRejection(out, 0, code, code === 'outcome_unknown' ? this.madeToken : NO_TOKEN, detail);
    this.respond(out, 0, out.length);
  }

  private respond(source: ResponseBytes, at: number, end: number): void {
    const { responder } = this;
    this.responder = undefined;
    this.state = 'done';
    responder?.final(source, at, end);
  }
}
