/**
 * The rules of membership, as functions of the evidence. docs/internals/failure-detection.md
 * explains each. No lock's safety depends on them.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { EvictionCause } from '../../platform/metrics/counters.ts';
import { type Evidence, failingShards, type Party } from './evidence.ts';
import type { Place, ViewSample } from './inputs.ts';
import type { Peer } from './peer.ts';
import { type Grade, isFailing } from '../peers/health-report.ts';

/** A reason for this process to step back. */
export interface Fault {
  /** Has no addresses, so it is safe to show to anybody. */
  readonly reason: string;
  /** Whether the requests of this process's own clients fail too. */
  readonly cutsOff: boolean;
  /** How long the fault must last before the process acts on it. */
  readonly afterMs: number;
  /** The process must probe its shards to learn that the fault is over. */
  readonly isOfShard?: true;
}

/** A reason to evict a peer that may be running. */
export interface Blame {
  readonly cause: EvictionCause;
  readonly afterMs: number;
}

const isServing = ({ member }: Party): boolean => member.servingIn.size > 0;
const isUnreached = (peer: Peer): boolean => isFailing(peer.responses.grade);

function cannotReach(peers: readonly Peer[], afterMs: number): Fault {
  const mismatches = new Set(peers.flatMap(({ mismatch }) => mismatch ?? []));
  const cause = [...mismatches].sort().join('; ') || 'the connections fail';
  const reason = `this process cannot reach the processes that own the locks: ${cause}`;
  return { reason, cutsOff: true, afterMs };
}

// ---- when this process yields its slots

/** A process without slots takes none while a serving owner rejects its links. */
export function rejectedByOwners({ self, peers }: Evidence): Fault | undefined {
  if (self.member.ownsSlots) return undefined;
  const owners = peers.filter(
    (peer) => peer.member.ownsSlots && isServing(peer) && peer.mismatch !== undefined,
  );
  return owners.length > 0 ? cannotReach(owners, 0) : undefined;
}

/** Of each failing pair in a region, one end yields. It is the same end in all places. */
export function failingLinks(evidence: Evidence): Fault | undefined {
  const { near, self, times } = evidence;
  // A stopping process is busy with its handover, so it needs as much evidence as one that serves.
  const hasYielded = !isServing(self) && !self.member.isLeaving;
  const winners = conflicts(evidence, near).filter(
    (peer) => (hasYielded || standsOut(evidence, peer)) && yieldsTo(evidence, peer, near, isServing),
  );
  if (winners.length === 0) return undefined;
  const unreached = winners.filter((peer) => isServing(peer) && isUnreached(peer));
  if (unreached.length > 0) return cannotReach(unreached, times.graceMs);
  return { reason: 'other processes cannot reach this process', cutsOff: false, afterMs: times.graceMs };
}

/**
 * Links between regions pause often, and a takeover there takes seconds. So a process yields a place of several
 * regions only after a long separation from most of its processes, and stays ready for the other places.
 */
export function separatedFromPlace(evidence: Evidence, place: Place): Fault | undefined {
  const { peers, near } = evidence;
  if (near.length === peers.length) return undefined;
  const members = peers.filter(({ member }) => member.places.has(place));
  const separated = conflicts(evidence, members).filter((peer) =>
    evidence.outlastsLease(peer, brokenMs(peer)),
  );
  if (2 * separated.length <= members.length) return undefined;
  const serves = ({ member }: Party): boolean => member.servingIn.has(place);
  if (!separated.some((peer) => !near.includes(peer) && yieldsTo(evidence, peer, peers, serves)))
    return undefined;
  return { reason: 'this process cannot reach most other regions', cutsOff: false, afterMs: 0 };
}

/** A process that has lost a shard can neither serve its slots there, nor learn who owns the others. */
export function lostShard(
  evidence: Evidence,
  shards: readonly string[],
  hasYielded: boolean,
): Fault | undefined {
  const { self, near } = evidence;
  // The peers stop their probes once this process has no terms.
  const isStillLost = (shard: string): boolean =>
    isFailing(self.report.shards.get(shard) ?? 'good') &&
    near.some(({ report }) => report?.shards.size === 0);
  const lost = shards.find(
    (shard) => evidence.hasLostShard(self, shard) || (hasYielded && isStillLost(shard)),
  );
  if (lost === undefined) return undefined;
  const reason = `this process cannot reach shard ${lost}, which responds to other processes`;
  return { reason, cutsOff: true, afterMs: evidence.times.graceMs, isOfShard: true };
}

/** A process that reaches no shard and no peer must not return as soon as the first of them responds. */
export function lostNetwork({ self, near }: Evidence): Fault | undefined {
  const isAlone = near.length > 0 && near.every((peer) => peer.responses.grade === 'down');
  return isAlone && !self.member.isCurrent ? cannotReach(near, 0) : undefined;
}

/** The running peers with which this process fails. A newcomer with the wrong key displaces nobody. */
function conflicts(evidence: Evidence, peers: readonly Peer[]): Peer[] {
  return peers.filter((peer) => isFailing(evidence.pair(peer)) && counts(evidence, peer));
}

function counts(evidence: Evidence, peer: Peer): boolean {
  const { isLeaving, ownsSlots } = peer.member;
  return !isLeaving && (ownsSlots || peer.mismatch === undefined) && evidence.isRunning(peer);
}

function brokenMs(peer: Peer): number {
  return Math.max(peer.responses.overdueMs, peer.inboundSilentMs);
}

/** Whether the trouble with this peer differs from the state of the network in general. */
function standsOut(evidence: Evidence, peer: Peer): boolean {
  const thirds = evidence.near.filter((third) => third !== peer);
  const works = (third: Peer): boolean =>
    (evidence.pair(third) === 'good' && !evidence.isBusy(third)) ||
    (evidence.isAttentive(third) && evidence.isAttentive(peer) && evidence.between(third, peer) === 'good');
  if (evidence.outlastsLease(peer, brokenMs(peer))) return true;
  if (evidence.isBusy(evidence.self)) return false;
  if (thirds.some(works)) return true;
  // Without a witness, only a clean cut counts.
  return evidence.near.every((one) => evidence.pair(one) === 'down' && !one.responses.isSlow);
}

/** Decides which end of a failing pair yields. Both ends get the same result from the same evidence. */
function yieldsTo(
  evidence: Evidence,
  peer: Peer,
  group: readonly Peer[],
  serves: (party: Party) => boolean,
): boolean {
  const { self } = evidence;
  const hasHigherId = self.member.id > peer.member.id;
  if (serves(self) !== serves(peer)) return serves(peer);
  // All have yielded, because each saw only its own links fail.
  if (!group.some(serves)) return hasHigherId;

  const thirds = group.filter((third) => third !== peer && counts(evidence, third));
  const excess = (isBad: (grade: Grade) => boolean): number =>
    thirds.filter((third) => isBad(evidence.pair(third))).length -
    thirds.filter((third) => isBad(evidence.between(peer, third))).length;
  const reasonsToYield = [
    excess(isFailing),
    Number(peer.member.ownsSlots) - Number(self.member.ownsSlots),
    excess((grade) => grade !== 'good'),
    // If only one direction fails, the end that still reaches the other can keep its clients.
    Number(peer.responses.grade === 'good') -
      Number(peer.report !== undefined && evidence.inbound(peer) === 'good'),
  ];
  const decisive = reasonsToYield.find((difference) => difference !== 0);
  return decisive === undefined ? hasHigherId : decisive > 0;
}

// ---- when a process without slots is cut off

/** The process can serve no request at all. It waits for as long as the failover of a dead owner takes. */
export function reachesNoOwner(
  evidence: Evidence,
  hasStarted: boolean,
  isGateway: boolean,
): Fault | undefined {
  if (evidence.self.member.ownsSlots) return undefined;
  const owners = evidence.peers.filter(({ member }) => member.ownsSlots);
  // An owner that has left its address is about to be evicted, and requests can wait for that.
  const hasFailed = ({ link }: Peer): boolean => link.detail !== '' && link.vacated === undefined;
  if (owners.length === 0 || !owners.every((peer) => peer.responses.grade === 'down' || hasFailed(peer)))
    return undefined;
  if (!hasStarted && owners.every(hasFailed)) return cannotReach(owners, 0);
  const { silenceMs, graceMs, extraMs } = evidence.timesWith(owners[0].member);
  return cannotReach(owners, isGateway ? silenceMs + graceMs : LIMITS.isolatedAfterMs + extraMs);
}

/** A gateway misses an owner in its region that other gateways reach, so its clients are better off there. */
export function gatewayMissesOwner(evidence: Evidence): Fault | undefined {
  const { near, times } = evidence;
  const hasGateways = ({ member }: Peer): boolean =>
    !near.some(({ report }) => report?.withoutGateways.includes(member.id));
  const missed = near.filter(
    (peer) =>
      peer.member.ownsSlots &&
      peer.responses.grade === 'down' &&
      evidence.isVouchedFor(peer) &&
      hasGateways(peer),
  );
  // An owner needs this long to notice that all its gateways are gone, and to say so.
  return missed.length > 0 ? cannotReach(missed, Math.max(LIMITS.peerSilenceMs, times.graceMs)) : undefined;
}

export function isStale({ lostShard: shard, unowned }: ViewSample): boolean {
  return shard !== undefined || unowned === 'lasting';
}

/** A gateway can't tell who owns some slots, although most owners around it can. */
export function gatewayHasStaleView({ near, peers, times }: Evidence, view: ViewSample): Fault | undefined {
  if (!isStale(view)) return undefined;
  const { lostShard: shard } = view;
  const owners = (near.length > 0 ? near : peers).filter(({ report }) => report !== undefined);
  const witnesses = owners.filter((owner) => owner.report!.knowsOwners && failingShards(owner) === 0);
  if (witnesses.length === 0 || 2 * witnesses.length < owners.length) return undefined;
  const reason =
    shard === undefined
      ? 'this gateway cannot find the owners of some slots, which other processes know'
      : `this gateway cannot reach shard ${shard}, which responds to other processes`;
  return { reason, cutsOff: true, afterMs: LIMITS.staleViewMs + times.extraMs };
}

// ---- when a running peer is evicted

/** An owner that can't serve its slots, and doesn't hand them over, loses them. */
export function blameOf(evidence: Evidence, peer: Peer): Blame | undefined {
  const { member, report, lastReport } = peer;
  if (!member.ownsSlots || member.isLeaving || lastReport === undefined) return undefined;
  const isLost = ([shard, grade]: [string, Grade]): boolean =>
    grade === 'down' && evidence.hasLostShard(peer, shard);
  if (handsOverSlowly(evidence, peer))
    return { cause: 'unresponsive', afterMs: evidence.timesWith(member).graceMs };
  if (failsForMajority(evidence, peer)) {
    const { silenceMs } = evidence.timesWith(member);
    // The peer was graded by this process's timeout, which may be the shorter one.
    return { cause: 'unresponsive', afterMs: 2 * silenceMs - evidence.times.silenceMs };
  }
  return [...(report?.shards ?? [])].some(isLost) ? { cause: 'lost_shard', afterMs: 0 } : undefined;
}

/** The peer has yielded, and itself reports packet loss. A handover then takes far longer than a takeover. */
function handsOverSlowly(evidence: Evidence, peer: Peer): boolean {
  const { peers, shards } = peer.lastReport!;
  if (isServing(peer) || ![...peers.values(), ...shards.values()].includes('slow')) return false;
  const { self, near } = evidence;
  const witnesses = near.filter((other) => other !== peer && evidence.isWitness(other));
  if (isServing(self)) return witnesses.length > 0;
  // The peer's first failing link can make a healthy process yield, and the majority may need its vote.
  return witnesses.some(isServing) && failingShards(self) === 0;
}

function failsForMajority(evidence: Evidence, peer: Peer): boolean {
  const { near, self } = evidence;
  // If only its own links fail, the peer can serve its slots until it has handed them over. That needs its shards.
  const isStuck = [...(peer.report?.shards.values() ?? [])].includes('down');
  const failsFor = (party: Party): boolean =>
    (isStuck || evidence.grade(party, peer) !== 'good') && isFailing(evidence.between(party, peer));
  if (!failsFor(self) || evidence.isBusy(self)) return false;
  const accusers = [self, ...near.filter((other) => evidence.isWitness(other) && failsFor(other))];
  return accusers.length > 1 && 2 * accusers.length > near.length && accusers.some(isServing);
}
