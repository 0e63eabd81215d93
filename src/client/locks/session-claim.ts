/**
 * A session, and the locks that are its members. A member has the deadline of its grant until a keep-alive
 * has renewed it. From then on it has only the session's, and neither the timer nor a keep-alive visits it.
 */
import { Queue } from '../collections/heap.ts';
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
  /** The members that get no events, in the order in which they are checked for a forced release. */
  readonly unverified = new Queue<BoundClaim>();
  /** The open acquires that had to wait in the client. */
  readonly deferred = new Set<Call>();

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
    for (let left = Math.min(this.unverified.size, VERIFIES_MAX); left > 0; left--) this.#verifyNext();
  }

  /** A failed request is retried at the member's next turn. */
  #verifyNext(): void {
    const { connection, host, timeoutMs } = this.keeper;
    const member = this.unverified.shift()!;
    this.unverified.set(member);
    const call = new BackgroundCall(Op.verify, member.name, member.token, host.now() + timeoutMs);
    call.responded = ({ code, verdict }) => code === '' && !verdict!.current && member.lose('not_held');
    connection.submit(call);
  }
}

export class BoundClaim extends Claim {
  readonly renewer: SessionClaim;
  readonly needsNoRelease: boolean;

  constructor(session: SessionClaim, call: Call, { receivedAt, waitedMs, expiresInMs }: OpResponse) {
    super(session.keeper, call);
    this.renewer = session;
    // Unlike a release, the end of the session would start the lock delay.
    this.needsNoRelease = call.params.lockDelayMs === 0;
    session.members.add(this);
    session.recent.set(this, receivedAt);
    if (!this.keeper.hasEvents) session.unverified.set(this);
    this.trustUntil(deadlineOf(call.sentAt, waitedMs, expiresInMs));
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

  /** A keep-alive does not subscribe a new connection to the members' events. */
  linked(): void {
    this.renewer.unverified.set(this);
  }

  /** The service rejects this, and its reason tells whether the claim is still held. */
  renew(): Promise<void> {
    return this.request(Op.renew);
  }

  protected stop(): void {
    this.renewer.members.delete(this);
    this.renewer.recent.delete(this);
    this.renewer.unverified.delete(this);
  }
}
