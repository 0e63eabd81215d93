/**
 * Runs sessions for the clients of this process (docs/internals/sessions.md). The home of a session is the slot
 * that its id hashes to. The home lists the slots in which the session may have locks. A slot with locks has a
 * stub, to which the session's claims in that slot belong. The home and the stubs each have the session's TTL
 * and expire on their own unless they are renewed, so anything left half done is gone within one TTL.
 *
 *   open, get    one op to the home
 *   keep-alive   keep-alive.ts. Its result may lead to widening.ts or ending.ts
 *   end          ending.ts
 *   acquire      acquire.ts, which may lead to widening.ts
 */
import { CODES } from '../../../platform/errors.ts';
import { Kind, type Op } from '../../../platform/op.ts';
import type { OpenRequest, Responder } from '../../connections/open-request.ts';
import { promisedUntil } from '../claim-times.ts';
import type { AdoptedAcquire, Coordinator, SessionCoordinator } from '../coordination.ts';
import { type InternalCalls, RetryOn } from '../internal-calls.ts';
import { SessionAcquire, type SessionAcquireSettings } from './acquire.ts';
import { endAfterLoss, endSession } from './ending.ts';
import { callHome, slotToWiden } from './home.ts';
import { keepAlive, type KeepAliveResult } from './keep-alive.ts';
import { KeepAliveBatches } from './keep-alive-batches.ts';
import type { KnownSessions } from './known-sessions.ts';
import { SessionRequest } from './request.ts';
import { SessionName } from './session-name.ts';
import { SessionWidenings } from './widening.ts';

export interface SessionsSettings {
  readonly calls: InternalCalls;
  readonly known: KnownSessions;
  /** Coordinates acquires that wait. */
  readonly waits: Coordinator;
}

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
  submit(op: Op, responder: Responder): OpenRequest | undefined {
    if (this.settings.calls.full(1, op.kind)) return undefined;
    if (op.kind === Kind.acquire) return new SessionAcquire(this.settings, op).start(responder);
    const request = new SessionRequest(this.settings, op, responder);
    if (op.kind === Kind.sessionOpen) openSession(request, op);
    else if (op.kind === Kind.sessionGet) getSession(request);
    else if (op.kind === Kind.sessionRenew) this.startKeepAlive(request);
    else endSession(request);
    return request;
  }

  private startKeepAlive(request: SessionRequest): void {
    const start = (): void => keepAlive(request, (result) => this.finishKeepAlive(request, result));
    if (request.known.isWide(request.name)) this.keepAlives.add(start);
    else start();
  }

  private finishKeepAlive(request: SessionRequest, result: KeepAliveResult): void {
    const { known, name } = request;
    switch (result.state) {
      case 'renewed': {
        known.promised(name, result.until);
        known.counted(name, result.locks);
        const slot = slotToWiden(request, result.slots);
        if (slot >= 0) this.settings.widenings.start(name, slot);
        return request.renewed(result.slots.ttlMs, result.until, result.forced);
      }
      case 'lost':
        known.forget(name);
        return result.what === 'stubs' ? endAfterLoss(request) : request.reject('session_ended');
      case 'unreachable':
        if ('rejection' in result) return request.pass(result.rejection);
        // The session goes on: its stubs last until they expire.
        return request.unavailable(result.slots.ttlMs, Math.min(result.until, known.promisedUntil(name)));
    }
  }
}

function openSession(request: SessionRequest, op: Op): void {
  request.calls.call(op, RetryOn.unknown, (reply) => {
    const { response } = reply;
    if (response.code === CODES.outcome_unknown.wire) return request.reject('outcome_unknown');
    if (response.code !== 0) return request.pass(reply);
    const until = promisedUntil(response, request.receivedAt);
    // A session that existed before may have stubs with less time left than the session itself.
    if (response.status === 201) request.known.promised(request.name, until);
    // An earlier attempt of this request opened the session, so for the client it is new.
    else if (reply.retried) response.status = 201;
    request.promise(response, until);
  });
}

/** Reports the time of the home, whatever its stubs have left. */
function getSession(request: SessionRequest): void {
  callHome(request, Kind.sessionGet, RetryOn.unknown, (reply) => {
    if (reply.response.code !== 0) return request.pass(reply);
    request.describe(reply.response, promisedUntil(reply.response, request.receivedAt));
  });
}
