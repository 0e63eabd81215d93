/**
 * A session, and the locks that are its members. A member has the deadline of its grant until a keep-alive
 * has renewed it. From then on it has only the session's, and neither the timer nor a keep-alive visits it.
 */
import { sessionEnded } from '../errors.ts';
import { GRID, VERIFIES_MAX } from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import type { OpResponse } from '../protocol/response.ts';
import { BackgroundCall, type Call } from '../transport/call.ts';
import { deadlineOf } from './deadline.ts';
import { Claim } from './claim.ts';
import { RenewingClaim } from './renewing-claim.ts';

export class SessionClaim extends RenewingClaim {
  override readonly renewOp = Op.sessionKeepAlive;
  protected override readonly releaseOp = Op.sessionEnd;
  readonly members = new Set<BoundClaim>();
  /** The members that no keep-alive has renewed yet, with the times of their grants. */
  readonly recent = new Map<BoundClaim, number>();
  /** The open acquires that had to wait in the client. */
  readonly deferred = new Set<Call>();
  /** The fencing tokens that the last keep-alive reported as forced out. 0 stands for all. */
  #forced: ReadonlySet<number> = new Set();
  /** The members to verify: now, and after the next keep-alive because their request has failed. */
  readonly #suspects = new Set<BoundClaim>();
  readonly #postponed = new Set<BoundClaim>();
  #verifying = 0;

  /** Fencing tokens are unique only per lock, so a listed one is verified before it counts. */
  verifyIfListed(member: BoundClaim): void {
    if (!this.#forced.has(member.fencingToken) && !this.#forced.has(0)) return;
    this.#suspects.add(member);
    this.#verifySuspects();
  }

  /** A member that has missed the last keep-alive must get the next one with two thirds of the TTL left. */
  renewInTimeFor({ deadline }: BoundClaim): void {
    const ttlMs = this.trustedTtlMs;
    if (deadline < this.deadline - GRID * ttlMs) this.renewBy(Math.floor(deadline - (2 * ttlMs) / 3));
  }

  override warn(): void {
    for (const member of this.members) member.warn();
  }

  protected override stop(): void {
    super.stop();
    for (const member of this.members) member.lose('session_ended');
    for (const call of this.deferred) if (call.isDeferred) this.keeper.connection.fail(call, sessionEnded());
    // The members' signals abort before the request that frees their locks is sent.
    if (this.isReleased) this.keeper.notify();
  }

  protected override renewed(response: OpResponse, call: Call): void {
    super.renewed(response, call);
    for (const [member, grantedAt] of this.recent) {
      // A keep-alive that was sent before a lock was acquired did not renew it.
      if (call.sentAt < grantedAt) break;
      this.recent.delete(member);
      member.trustUntil(Infinity);
    }
    for (const member of this.recent.keys()) this.renewInTimeFor(member);
    this.#forced = new Set(response.forced);
    for (const member of this.#postponed) this.#suspects.add(member);
    this.#postponed.clear();
    if (this.#forced.size > 0) for (const member of this.members) this.verifyIfListed(member);
    this.#verifySuspects();
  }

  #verifySuspects(): void {
    if (this.#verifying === VERIFIES_MAX) return;
    for (const member of this.#suspects) {
      this.#suspects.delete(member);
      if (!member.isOver) this.#verify(member);
      if (this.#verifying === VERIFIES_MAX) return;
    }
  }

  #verify(member: BoundClaim): void {
    const { connection, host, timeoutMs } = this.keeper;
    const call = new BackgroundCall(Op.verify, member.name, member.token, host.now() + timeoutMs);
    const ended = (isCurrent?: boolean): void => {
      this.#verifying--;
      if (isCurrent === undefined) this.#postponed.add(member);
      else if (!isCurrent) member.lose(this.#forced.has(member.fencingToken) ? 'forced' : 'not_held');
      this.#verifySuspects();
    };
    call.responded = ({ code, verdict }) => ended(code === '' ? verdict!.current : undefined);
    call.failed = () => ended();
    this.#verifying++;
    connection.submit(call);
  }
}

export class BoundClaim extends Claim {
  readonly renewer: SessionClaim;
  readonly needsNoRelease: boolean;
  readonly fencingToken: number;

  constructor(session: SessionClaim, call: Call, response: OpResponse) {
    super(session.keeper, call);
    const { receivedAt, waitedMs, expiresInMs } = response;
    this.fencingToken = response.fencingToken;
    this.renewer = session;
    // Unlike a release, the end of the session would start the lock delay.
    this.needsNoRelease = call.params.lockDelayMs === 0;
    session.members.add(this);
    session.recent.set(this, receivedAt);
    this.trustUntil(deadlineOf(call.sentAt, waitedMs, expiresInMs));
    // A keep-alive may have overtaken the grant, and may list this lock.
    session.renewInTimeFor(this);
    session.verifyIfListed(this);
  }

  trustUntil(deadline: number): void {
    this.deadline = deadline;
    this.keeper.schedule(this, deadline);
    this.changed?.(this);
  }

  act(now: number): void {
    this.lose('expired');
    // Deadlines that differ only by latency count as one, so that a session's locks end together.
    if (this.renewer.deadline - now <= GRID * this.renewer.trustedTtlMs) this.renewer.lose('expired');
  }

  /** A new connection gets no events of this lock, but the session's keep-alives report a forced release. */
  linked(): void {}

  /** The service rejects this, and its reason tells whether the claim is still held. */
  renew(): Promise<void> {
    return this.request(Op.renew);
  }

  protected stop(): void {
    this.renewer.members.delete(this);
    this.renewer.recent.delete(this);
  }
}
