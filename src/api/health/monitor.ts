/** Feeds the state machine in cluster/membership/ from the links and the workers, and acts on its decisions. */
import type { Member, PeerSample, ShardSample, ViewSample } from '../../cluster/membership/inputs.ts';
import { ALL_WELL, type Decision, Membership } from '../../cluster/membership/membership.ts';
import type { Peers } from '../../cluster/peers/peers.ts';
import type { Routing } from '../../cluster/routing/routing.ts';
import type { Clock } from '../../platform/clock.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { isServedIn } from '../../storage/slots/places.ts';
import type { ProcessIdentity, WorkerShardDelay, WorkerShardState } from '../../worker/channel/messages.ts';
import { DRAINING, type Restriction } from '../admission/restrictions.ts';
import { LostOwners } from './lost-owners.ts';
import { type Members, membersOf } from './members.ts';
import type { SlotOwner } from '../../worker/channel/ports.ts';
import type { Report } from '../../cluster/peers/health-report.ts';
import type { StallDetector } from '../../platform/stall-detector.ts';

/** The links that other processes have opened to this one. */
interface InboundPeers {
  heardSince(since: number): string[];
  openSocketOf(
    process: string,
  ): { readonly lastHeardAt: number; readonly report: Report | undefined } | undefined;
}

export interface MonitorContext {
  readonly identity: ProcessIdentity;
  /** The list grows when an operator adds shards. */
  readonly shards: readonly ShardSettings[];
  readonly routing: Routing;
  readonly peers: Peers;
  readonly inbound: InboundPeers;
  readonly workers: Pick<SlotOwner, 'setReachable' | 'setSuspects' | 'setProbes'> | undefined;
  readonly clock: Clock;
  readonly stalls: Pick<StallDetector, 'lagMs'>;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

interface CutOff extends Restriction {
  /** The cause without addresses, safe to show to anybody. */
  readonly reason: string;
}

const RUNBOOK = 'docs/operating/cluster.md, "Health"';
/** Longer than the time between two steps of a handover. */
const MOVING_MS = 1_500;

const hasYielded = ({ places, servingIn, isLeaving }: Member): boolean =>
  !isLeaving && servingIn.size < places.size;

export class HealthMonitor {
  /** Undefined while this process can serve its clients. */
  cutOff: CutOff | undefined;
  /** True while the first attempt to connect to some owner has no result. */
  isConnecting = false;
  decision = ALL_WELL;
  readonly lost: LostOwners;
  private readonly context: MonitorContext;
  private readonly membership: Membership;
  /** By shard and worker. */
  private readonly delays = new Map<string, WorkerShardDelay['state'][]>();
  /** The shards whose terms the first worker can't follow. */
  private readonly unreadable = new Set<string>();
  /** Undefined if terms or owners have changed since it was computed. */
  private knownMembers: Members | undefined;
  /** Whether any slot can still be served through this process. */
  private reachesSome = true;
  private movedAt = -Infinity;

  constructor(context: MonitorContext) {
    const { identity, shards } = context;
    const places = shards
      .filter((shard) => isServedIn(shard, identity.region))
      .map(({ place }) => place?.name);
    this.context = context;
    this.membership = new Membership(identity, places);
    this.lost = new LostOwners(identity.address, context.clock);
  }

  get members(): Members {
    const { routing, identity, shards } = this.context;
    return (this.knownMembers ??= membersOf(routing.map, identity, shards, this.unreadable));
  }

  /** Whether the process has a link to this one. A silent link closes within seconds. */
  isLinkedFrom(process: string): boolean {
    return this.context.inbound.openSocketOf(process) !== undefined;
  }

  termsChanged(): void {
    const { routing, shards } = this.context;
    this.ownersChanged();
    this.lost.update([...routing.map.living()], (shard) => !this.unreadable.has(shards[shard].name));
  }

  private ownersChanged(): void {
    this.knownMembers = undefined;
  }

  slotsMoved(): void {
    this.movedAt = this.context.clock.now();
    this.ownersChanged();
  }

  accusedBy(process: string): void {
    this.membership.accusedBy(process);
  }

  shardDelay(worker: number, { shard, state }: WorkerShardDelay): void {
    const states = this.delays.get(shard) ?? [];
    states[worker] = state;
    this.delays.set(shard, states);
  }

  shardState(worker: number, { shard, up }: WorkerShardState): void {
    if (worker !== 0) return;
    if (up) this.unreadable.delete(shard);
    else this.unreadable.add(shard);
    // The terms of the read that ends an outage arrive first, and are not sent again.
    if (up) this.termsChanged();
    else this.ownersChanged();
  }

  shardRemoved(shard: string): void {
    this.unreadable.delete(shard);
    this.delays.delete(shard);
  }

  /**
   * @param hasStarted whether the process has loaded the owners of the slots
   * @param ranMs for how long the process has run since the last update
   */
  update(hasStarted: boolean, ranMs: number): void {
    const { identity, routing, inbound, clock } = this.context;
    const now = clock.now();
    const { members } = this;
    const self = { ...members.processes.get(identity.id)!, ownsSlots: routing.ownedCount > 0 };
    const peers = this.peerSamples(members);
    const shards = this.shardSamples(members);
    const view = this.viewSample(members);
    const hasGateways = inbound
      .heardSince(now - LIMITS.peerSilenceMs)
      .some((id) => !members.processes.has(id));
    const before = this.decision;
    const { lagMs } = this.context.stalls;
    this.decision = this.membership.step({
      now,
      ranMs,
      lagMs,
      self,
      hasStarted,
      peers,
      shards,
      view,
      hasGateways,
      areSlotsMoving: now - this.movedAt < MOVING_MS && ![...members.processes.values()].some(hasYielded),
    });

    const owners = peers.filter(({ member }) => member.ownsSlots).map(({ link }) => link);
    const hasShard = members.usedShards.some(({ name }) => this.decision.report.shards.get(name) !== 'down');
    this.isConnecting = owners.some(({ state, detail }) => state !== 'up' && detail === '');
    this.reachesSome = hasShard && (self.ownsSlots || owners.some(({ state }) => state === 'up'));
    routing.setUnreachable(this.decision.unreachable);
    this.instructWorkers(before, this.decision);
    if (this.decision.cutOff !== before.cutOff) this.setCutOff(this.decision.cutOff);
  }

  private peerSamples({ processes }: Members): PeerSample[] {
    return this.context.peers.contacts().flatMap((link) => {
      const member = processes.get(link.process);
      const socket = this.context.inbound.openSocketOf(link.process);
      const reports = [link.report, socket?.report].filter((report) => report !== undefined);
      return member === undefined
        ? []
        : { member, link, inboundAt: socket?.lastHeardAt ?? -Infinity, reports };
    });
  }

  private shardSamples({ usedShards }: Members): ShardSample[] {
    const { shards, routing } = this.context;
    // Missing slots may have moved to a shard that was empty when it could last be read.
    const mayHaveSlots = (shard: ShardSettings): boolean =>
      !usedShards.includes(shard) && routing.unowned.areSomeMissing && this.unreadable.has(shard.name);
    return [...usedShards, ...shards.filter(mayHaveSlots)].flatMap(({ name, place }) => {
      const states = this.delays.get(name);
      if (states === undefined) return [];
      const overdue = Array.from(states, (state) => state === 'overdue');
      return { name, place: place?.name, overdue, isPrompt: states[0] === 'prompt' };
    });
  }

  private viewSample({ usedShards }: Members): ViewSample {
    const { unreadable } = this;
    const { areNone, count } = this.context.routing.unowned;
    const lostShard = usedShards.find(({ name }) => unreadable.has(name))?.name;
    if (areNone) return { lostShard, unowned: 'none' };
    // The slots may have moved to a shard that was empty when it could last be read.
    return { lostShard, unowned: count > 0 || unreadable.size > 0 ? 'lasting' : 'transient' };
  }

  private instructWorkers(before: Decision, { yielded, suspects, probes }: Decision): void {
    const { workers, log } = this.context;
    for (const [place, reason] of yielded) {
      if (before.yielded.has(place)) continue;
      log.warn({ place, peers: this.troubledLinks() }, `yielding all slots, because ${reason} (${RUNBOOK})`);
      workers?.setReachable(false, place);
    }
    for (const place of before.yielded.keys()) {
      if (yielded.has(place)) continue;
      log.info({ place }, 'this process accepts slots again');
      workers?.setReachable(true, place);
    }
    if ([...suspects].join() !== [...before.suspects].join()) workers?.setSuspects(suspects);
    if (probes.join() !== before.probes.join()) workers?.setProbes(probes);
  }

  private setCutOff(reason: string | undefined): void {
    const { log, routing } = this.context;
    if (reason === undefined) {
      this.cutOff = undefined;
      return log.info({}, 'this process is no longer cut off');
    }
    log.error({ peers: this.troubledLinks() }, `not ready, because ${reason} (${RUNBOOK})`);
    this.cutOff = {
      reason,
      code: 'shard_unavailable',
      detail: `Use another process, because ${reason}.`,
      allows: (kind) => {
        // A client without another address should keep the locks that can still be reached.
        const isAllowed = this.reachesSome && DRAINING.allows(kind);
        if (!isAllowed) routing.countError(kind, 'shard_unavailable');
        return isAllowed;
      },
    };
  }

  private troubledLinks(): string[] {
    const { peers, identity } = this.context;
    return peers.contacts().flatMap(({ process, address, detail, report }) => {
      const outbound = detail || this.decision.report.peers.get(process);
      const inbound = report?.peers.get(identity.id);
      if (outbound !== undefined) return `${address}: ${outbound}`;
      return inbound === undefined ? [] : `${address}: its link to this process is ${inbound}`;
    });
  }
}
