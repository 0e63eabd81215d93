/**
 * Decides from the health of peers and shards whether this process keeps its slots and its clients, and which
 * peers it tries to evict. It does no I/O and reads no clock: api/health/monitor.ts feeds it samples, and
 * carries out its decisions.
 *
 *   samples ─► grades ──────────► evidence ─► rules ─► standing in each place, suspects
 *                │                   ▲
 *                └─► report ─► peers ┘
 */
import { failureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { EvictionCause } from '../../platform/metrics/counters.ts';
import { Evidence } from './evidence.ts';
import type { Place, Sample } from './inputs.ts';
import { type Identity, Peer } from './peer.ts';
import { encodeReport, type Grade, HEALTHY, type Report } from '../peers/health-report.ts';
import {
  blameOf,
  failingLinks,
  gatewayHasStaleView,
  gatewayMissesOwner,
  isStale,
  lostNetwork,
  lostShard,
  reachesNoOwner,
  rejectedByOwners,
  separatedFromPlace,
} from './rules.ts';
import { ShardGrades } from './shard-grades.ts';
import { Standing } from './standing.ts';

/** How long health reports list a process whose terms have ended, for peers that don't know that yet. */
const ABSENT_REPORT_MS = 8_000;

export interface Decision {
  /** The places in which this process hands its slots over and takes none, each with the reason. */
  readonly yielded: ReadonlyMap<Place, string>;
  /** Why this process is not ready and sends its clients elsewhere, if it does. */
  readonly cutOff: string | undefined;
  /** The processes to evict. */
  readonly suspects: ReadonlyMap<string, EvictionCause>;
  /** The running processes to which nothing can be forwarded. */
  readonly unreachable: readonly string[];
  /** The shards to probe, because this process or a peer has trouble with them. */
  readonly probes: readonly string[];
  /** What to tell the peers. It stays the same object until it changes. */
  readonly report: Report;
}

export const ALL_WELL: Decision = {
  yielded: new Map(),
  cutOff: undefined,
  suspects: new Map(),
  unreachable: [],
  probes: [],
  report: HEALTHY,
};

export class Membership {
  private readonly own: Identity;
  private readonly isGateway: boolean;
  private readonly shards: ShardGrades;
  /** By process id, oldest first. Includes the latest processes whose terms have ended. */
  private readonly peers = new Map<string, Peer>();
  private readonly places: ReadonlyMap<Place, Standing>;
  /** Concerns only the clients of this process, and no slots. */
  private readonly forwarding = new Standing();
  private readonly gateway = new Standing();
  private readonly view = new Standing();
  private report = HEALTHY;

  /** @param places the places that this process's region serves */
  constructor(own: Identity & { readonly isGateway?: boolean }, places: readonly Place[]) {
    this.own = own;
    this.isGateway = own.isGateway === true;
    this.shards = new ShardGrades(failureTimes(own.failureTimeoutMs));
    this.places = new Map(this.isGateway ? [] : places.map((place) => [place, new Standing()]));
  }

  /** A shard has shown a vote of `process` against this one. */
  accusedBy(process: string): void {
    const peer = this.peers.get(process);
    if (peer !== undefined) peer.hasAccused = true;
  }

  /** Call this at least every LIMITS.healthSampleMs. */
  step(sample: Sample): Decision {
    const stepMs = sample.ranMs;
    if (sample.areSlotsMoving) this.forgiveDelays();
    const peers = this.samplePeers(sample, stepMs);
    const report = this.updateReport(sample, peers, stepMs);
    // The term records show only later that this process has yielded.
    const servingIn = [...sample.self.servingIn].filter((place) => !this.places.get(place)?.fault);
    const evidence = new Evidence({ ...sample.self, servingIn: new Set(servingIn) }, report, peers);
    const { yielded, cutOff } = this.judgePlaces(evidence, sample, stepMs);
    const unreachable = peers.filter((peer) => peer.responses.grade === 'down' && evidence.isRunning(peer));
    return {
      yielded,
      cutOff: this.judgeForwarding(evidence, sample, stepMs) ?? cutOff,
      suspects: this.isGateway ? ALL_WELL.suspects : this.judgePeers(evidence, stepMs),
      unreachable: unreachable.map(({ member }) => member.id),
      probes: shardsToProbe(evidence, sample, this.places),
      report,
    };
  }

  /** Givers and receivers of slots are busy, and their frequent delays would look like packet loss. */
  private forgiveDelays(): void {
    for (const { responses } of this.peers.values()) responses.forgive();
    this.shards.forgive();
  }

  /** Returns the peers that have terms. */
  private samplePeers({ peers: samples, now, lagMs }: Sample, stepMs: number): Peer[] {
    const { peers } = this;
    const present = samples.map((sample) => {
      const peer = peers.get(sample.member.id) ?? new Peer(this.own, sample);
      peers.set(sample.member.id, peer);
      peer.sample(sample, now, stepMs, lagMs);
      return peer;
    });
    if (peers.size - present.length > LIMITS.absentSuspectsMax) {
      const absent = [...peers.values()].filter((peer) => !present.includes(peer));
      for (const { member } of absent.slice(0, -LIMITS.absentSuspectsMax)) peers.delete(member.id);
    }
    return present;
  }

  private updateReport(
    { now, lagMs, shards, view, hasGateways }: Sample,
    present: readonly Peer[],
    stepMs: number,
  ): Report {
    const peers = new Map<string, Grade>();
    for (const [id, { responses, sampledAt }] of this.peers) {
      // A peer that has not yet seen the end of a process's terms must not take this report as vouching for it.
      const grade = sampledAt === now ? responses.grade : 'late';
      if (grade !== 'good' && now - sampledAt < ABSENT_REPORT_MS) peers.set(id, grade);
    }
    const withoutGateways = present.filter(({ report }) => hasGateways && report?.hasGateways === false);
    const report: Report = {
      seq: this.report.seq,
      lagMs,
      peers,
      ...this.shards.sample(stepMs, shards),
      hasGateways,
      withoutGateways: withoutGateways.map(({ member }) => member.id),
      knowsOwners: view.lostShard === undefined && view.unowned === 'none',
    };
    if (encodeReport(report) !== encodeReport(this.report)) this.report = { ...report, seq: report.seq + 1 };
    return this.report;
  }

  private judgePlaces(
    evidence: Evidence,
    { shards }: Sample,
    stepMs: number,
  ): Pick<Decision, 'yielded' | 'cutOff'> {
    if (this.places.size === 0) return ALL_WELL;
    const yielded = new Map<Place, string>();
    let cutOff: string | undefined;
    const links = rejectedByOwners(evidence) ?? lostNetwork(evidence) ?? failingLinks(evidence);
    for (const [place, standing] of this.places) {
      const serves = ({ member }: Peer): boolean => member.servingIn.has(place);
      const names = shards.filter((shard) => shard.place === place).map(({ name }) => name);
      const fault =
        lostShard(evidence, names, standing.fault?.cutsOff === true) ??
        links ??
        separatedFromPlace(evidence, place);
      // Without slots, a process makes too few calls for packet loss to show as a fault. So it needs prompt probes.
      const isInDoubt =
        standing.fault?.isOfShard && names.some((name) => !this.report.promptShards.includes(name));
      standing.sample(stepMs, fault, this.report.lagMs, !evidence.peers.some(serves), isInDoubt);
      if (standing.fault === undefined) continue;
      yielded.set(place, standing.fault.reason);
      // Clients are sent away only if their region has a better process for them.
      if (standing.fault.cutsOff && evidence.near.some(serves)) cutOff ??= standing.fault.reason;
    }
    return { yielded, cutOff };
  }

  private judgeForwarding(
    evidence: Evidence,
    { hasStarted, view }: Sample,
    stepMs: number,
  ): string | undefined {
    const { forwarding, gateway, isGateway } = this;
    const { lagMs } = this.report;
    // These faults can affect all gateways at once, so they have no recovery time.
    const fault = rejectedByOwners(evidence) ?? reachesNoOwner(evidence, hasStarted, isGateway);
    forwarding.sample(stepMs, fault, lagMs, true);
    if (isGateway) {
      gateway.sample(stepMs, gatewayMissesOwner(evidence), lagMs, false);
      this.view.sample(stepMs, gatewayHasStaleView(evidence, view), lagMs, !isStale(view));
    }
    return (forwarding.fault ?? gateway.fault ?? this.view.fault)?.reason;
  }

  private judgePeers(evidence: Evidence, stepMs: number): Map<string, EvictionCause> {
    const suspects = new Map<string, EvictionCause>();
    for (const [id, { deathCause }] of this.peers) if (deathCause !== undefined) suspects.set(id, deathCause);
    for (const peer of evidence.near) {
      const isGone = peer.deathCause !== undefined && peer.deathCause !== 'silent';
      const blame = isGone ? undefined : blameOf(evidence, peer);
      if (peer.blame.sample(stepMs, blame?.afterMs)) suspects.set(peer.member.id, blame!.cause);
    }
    return suspects;
  }
}

/** An idle process has no other way to tell whether a shard works. */
function shardsToProbe(
  evidence: Evidence,
  { shards }: Sample,
  places: ReadonlyMap<Place, Standing>,
): string[] {
  const { self, near } = evidence;
  if (near.length === 0) return [];
  const troubled = near.filter(({ report }) => report !== undefined && report.shards.size > 0);
  const askers = troubled.length > 0 && evidence.probers.includes(self) ? [self, ...troubled] : [self];
  return shards
    .filter(
      ({ name, place }) =>
        places.get(place)?.fault?.isOfShard ?? askers.some(({ report }) => report!.shards.has(name)),
    )
    .map(({ name }) => name);
}
