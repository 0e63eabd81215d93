/**
 * What this process knows about one peer: how it responds, what it reports, and whether it seems dead.
 *
 *   heard ─ nothing arrives for silenceMs ────────► silent ─┐
 *     ▲ │                                                   ▼
 *     │ └─ it has no link here, and no longer has its address ─► gone
 *     └───────────────── any message from it ◄── silent, gone
 *
 * This state outlives the peer's terms. Workers act once on each suspicion, so a process that is alive but
 * unreachable is not evicted over and over.
 */
import { failureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { EvictionCause } from '../../platform/metrics/counters.ts';
import { mismatchOf } from '../peers/handshake.ts';
import type { PeerContact } from '../peers/peers.ts';
import type { Member, PeerSample } from './inputs.ts';
import { Debounce, ResponseMeter } from './meters.ts';
import type { Report } from '../peers/health-report.ts';

/** A ping is overdue when it takes this much longer than the fastest one. TCP resends a packet after 200 ms. */
const PEER_LATE_MS = 150;

export type Identity = Pick<Member, 'address' | 'failureTimeoutMs'>;

export class Peer {
  member: Member;
  link: PeerContact;
  readonly responses: ResponseMeter;
  /** Delays the eviction of a peer that runs but can't serve. */
  readonly blame = new Debounce();
  /** Undefined if none has arrived. */
  lastReport: Report | undefined;
  /** Why the peer seems dead or frozen, if it does. */
  deathCause: EvictionCause | undefined;
  /** It has voted against this process since its last message, so it runs and reaches a shard. */
  hasAccused = false;
  /** For how long nothing has arrived on either link, and on the link that the peer opens. */
  silentMs = 0;
  inboundSilentMs = 0;
  /** For how long it has been silent although a readable shard lists its terms. */
  outlivedMs = 0;
  /** When it was last seen to have a term. */
  sampledAt = -Infinity;
  private readonly own: Identity;
  private readonly silenceMs: number;

  constructor(own: Identity, { member, link }: PeerSample) {
    this.own = own;
    this.member = member;
    this.link = link;
    this.silenceMs = failureTimes(own.failureTimeoutMs).silenceMs;
    this.responses = new ResponseMeter(this.silenceMs);
  }

  /** Undefined while the peer is silent, because its report may have changed. */
  get report(): Report | undefined {
    return this.silentMs < this.silenceMs ? this.lastReport : undefined;
  }

  /** How the settings of the two processes differ, if that is why the link fails. */
  get mismatch(): string | undefined {
    return mismatchOf(this.link.detail);
  }

  /** @param lagMs the longest recent stall of this process */
  sample(
    { member, link, inboundAt, reports }: PeerSample,
    now: number,
    passedMs: number,
    lagMs: number,
  ): void {
    const stepMs = this.sampledAt === -Infinity ? 0 : passedMs;
    const hasResponded = link.heardAt > this.sampledAt;
    const hasCalled = inboundAt > this.sampledAt;
    this.member = member;
    this.link = link;
    this.sampledAt = now;
    for (const report of reports) this.reported(report);
    const allowedMs = PEER_LATE_MS + lagMs + (this.lastReport?.lagMs ?? 0);
    this.responses.sample(stepMs, now - link.pongDueAt > allowedMs, hasResponded);
    this.inboundSilentMs = hasCalled ? 0 : this.inboundSilentMs + stepMs;
    // A barred link can't carry any message, so its silence means nothing.
    if (link.state !== 'barred') this.silentMs += stepMs;
    if (hasResponded || hasCalled) this.heard();
    this.outlivedMs = member.isCurrent ? Math.min(this.silentMs, this.outlivedMs + stepMs) : 0;
    this.updateDeathCause(now - inboundAt <= LIMITS.peerSilenceMs);
  }

  private reported(report: Report): void {
    const { seq = -1, lagMs = 0 } = this.lastReport ?? {};
    if (report.seq <= seq) return;
    if (report.lagMs > lagMs) this.responses.excuse(report.lagMs);
    this.lastReport = report;
  }

  private heard(): void {
    this.silentMs = 0;
    this.deathCause = undefined;
    this.hasAccused = false;
  }

  /** Within one suspicion, the cause changes at most once: from silence to stronger evidence. */
  private updateDeathCause(hasLinkHere: boolean): void {
    if (this.deathCause !== undefined && this.deathCause !== 'silent') return;
    const gone = this.member.address === this.own.address ? 'restarted' : this.link.vacated;
    if (gone !== undefined && !hasLinkHere) this.deathCause = gone;
    else if (this.silentMs >= this.silenceMs) this.deathCause = 'silent';
  }
}
