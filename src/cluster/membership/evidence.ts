/**
 * Combines this process's own measurements with the reports of its peers, at one moment. rules.ts draws the
 * conclusions.
 *
 * A delay alone doesn't show who is at fault. That takes a witness: a third process for which the same peer or
 * shard works. Trouble that affects everybody has no witness.
 */
import { type FailureTimes, failureTimes, longestFailureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Member } from './inputs.ts';
import type { Peer } from './peer.ts';
import { type Grade, isFailing, type Report, worse } from '../peers/health-report.ts';

/** This process or a peer. */
export interface Party {
  readonly member: Member;
  readonly report: Report | undefined;
}

export class Evidence {
  readonly self: Party & { readonly report: Report };
  readonly peers: readonly Peer[];
  /** The peers in this process's region. */
  readonly near: readonly Peer[];
  readonly times: FailureTimes;

  constructor(member: Member, report: Report, peers: readonly Peer[]) {
    this.self = { member, report };
    this.peers = peers;
    this.near = peers.filter((peer) => peer.member.region === member.region);
    this.times = failureTimes(member.failureTimeoutMs);
  }

  /** How `to` responds to `from`; `good` if nothing else is known. */
  grade(from: Party, to: Party): Grade {
    return from.report?.peers.get(to.member.id) ?? 'good';
  }

  /** A pair of processes is as good as the worse of its two links. */
  between(one: Party, other: Party): Grade {
    return worse(this.grade(one, other), this.grade(other, one));
  }

  /** How this process responds to the peer. */
  inbound(peer: Peer): Grade {
    return this.grade(peer, this.self);
  }

  /** The grade of the pair of this process and the peer. */
  pair(peer: Peer): Grade {
    return worse(peer.responses.grade, this.inbound(peer));
  }

  /** Whether the terms of the peer would have ended within `ms` after its death. */
  outlastsLease({ member }: Peer, ms: number): boolean {
    return ms >= LIMITS.isolatedAfterMs && ms >= LIMITS.isolatedAfterMs + this.timesWith(member).extraMs;
  }

  /** The times of this process or of the other one, whichever is more patient. */
  timesWith(other: Member): FailureTimes {
    return longestFailureTimes([this.self.member, other]);
  }

  /** Whether the process stalls too much to tell who causes a delay. */
  isBusy({ report }: Party): boolean {
    return report !== undefined && report.lagMs > this.times.silenceMs / 2;
  }

  isAttentive(party: Party): boolean {
    return party.report !== undefined && !this.isBusy(party);
  }

  /** Whether the peer works well with this process, and its report can be relied on. */
  isWitness(peer: Peer): boolean {
    return this.pair(peer) === 'good' && this.isAttentive(peer);
  }

  /** Whether a witness gets good responses from the peer. */
  isVouchedFor(peer: Peer): boolean {
    // A witness that started later may not know the peer at all.
    if (!peer.member.isCurrent) return false;
    return this.peers.some(
      (other) => other !== peer && this.isWitness(other) && this.grade(other, peer) === 'good',
    );
  }

  /** Whether the peer certainly runs. Nobody yields to a process that may be dead or frozen. */
  isRunning(peer: Peer): boolean {
    if (peer.mismatch !== undefined || peer.silentMs < this.times.silenceMs / 2) return true;
    if (peer.hasAccused && peer.member.isCurrent) return true;
    // A process whose main thread is blocked renews its leases for half of their TTL.
    const blockedMs = this.timesWith(peer.member).leaseMs / 2;
    return this.outlastsLease(peer, peer.outlivedMs - blockedMs) || this.isVouchedFor(peer);
  }

  /** The few processes that probe a shard when somebody reports trouble with it. All select the same ones. */
  get probers(): Party[] {
    const all: Party[] = [this.self, ...this.near].filter(({ report }) => report !== undefined);
    return all.sort((a, b) => (a.member.id < b.member.id ? -1 : 1)).slice(0, LIMITS.shardProbers);
  }

  /**
   * Whether the shard fails for `party` although it works for most other probers. A witness must have fewer
   * failing shards, so that one process is left even if each has lost another shard.
   */
  hasLostShard(party: Party, shard: string): boolean {
    const grade = party.report?.shards.get(shard) ?? 'good';
    if (!isFailing(grade)) return false;
    const others = this.probers.filter((prober) => prober !== party);
    const witnesses = others.filter((prober) => {
      const { promptShards, shards } = prober.report!;
      // `slow` describes the last few seconds, so the witness must have had no trouble in that time.
      const isComparable = grade === 'down' || !shards.has(shard);
      return promptShards.includes(shard) && isComparable && failingShards(prober) < failingShards(party);
    });
    return 2 * witnesses.length > others.length;
  }
}

export function failingShards({ report }: Party): number {
  return [...report!.shards.values()].filter(isFailing).length;
}
