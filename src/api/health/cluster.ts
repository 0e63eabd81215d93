/** This process's view of its cluster: the response bodies of `/v1/cluster` and `/readyz`. */
import type { GatewayList } from '../../cluster/gateway/directory.ts';
import type { Routing } from '../../cluster/routing/routing.ts';
import { NOBODY } from '../../cluster/routing/local-ownership.ts';
import type { OwnerShare } from '../../cluster/routing/owner-shares.ts';
import type { Clock } from '../../platform/clock.ts';
import { failureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { PeerReport } from '../../cluster/peers/peers.ts';
import type { WorkerShardState, ProcessIdentity } from '../../worker/channel/messages.ts';
import type { Outages } from '../../cluster/routing/outages.ts';
import type { LostOwners } from './lost-owners.ts';
import type { HealthMonitor } from './monitor.ts';
import type { ShardsPlan } from '../../storage/slots/shards-plan.ts';
import { PendingWork } from './pending-work.ts';
import type { ResourceUse } from '../../platform/metrics/activity-fields.ts';
import type { Cluster, ClusterProblem, Owner, Process, Shard } from '../../protocol/responses.ts';
import type { Diagnosis } from './diagnosis.ts';
import { merged } from './problems.ts';
import { readinessBody, startingDetail } from './readiness.ts';
import { problemsIn, type View } from './view-problems.ts';

type Access = Pick<HealthMonitor, 'cutOff' | 'isConnecting' | 'update'> & {
  readonly lost: Pick<LostOwners, 'list'>;
};

/** What the view reports, but can't see in the routing. */
export interface ViewSources {
  plan(): ShardsPlan | undefined;
  /** When each certificate in use expires, in ms since the epoch. */
  expiries(): readonly (readonly [name: string, ms: number])[];
  /** How many slots a paused move has yet to move. */
  pausedMoves(): number;
  /** A function, because the diagnosis reads this view. */
  diagnosis(): Pick<Diagnosis, 'problems' | 'gatewayStates'> | undefined;
}

const NO_SOURCES: ViewSources = {
  plan: () => undefined,
  expiries: () => [],
  pausedMoves: () => 0,
  diagnosis: () => undefined,
};
const NO_GATEWAYS: GatewayList = { gateways: [] };
const NO_OWNER = 'this gateway is waiting for an owner to start';

export class ClusterView {
  space: () => readonly ResourceUse[] = () => [];
  /** Why the upgrade is not final yet. */
  upgradeDetail: () => string | undefined = () => undefined;
  readonly pending: PendingWork;
  private readonly identity: ProcessIdentity;
  /** The list may grow. A shard with an empty name has been removed. */
  private readonly shards: readonly ShardSettings[];
  private readonly workers: number;
  private readonly routing: Routing;
  private readonly outages: Outages;
  private readonly clock: Clock;
  private readonly links: () => readonly PeerReport[];
  private readonly access: Access;
  private readonly sources: ViewSources;
  /** The last report of each worker about each shard. */
  private readonly states = new Map<string, (WorkerShardState | undefined)[]>();
  private isStarted = false;
  /** When a shard first responded. */
  private respondedAt: number | undefined;
  /** When the state of every shard was known for the first time. */
  private heardAt: number | undefined;

  constructor(
    identity: ProcessIdentity,
    shards: readonly ShardSettings[],
    workers: number,
    routing: Routing,
    outages: Outages,
    clock: Clock,
    links: () => readonly PeerReport[],
    access: Access,
    sources = NO_SOURCES,
  ) {
    this.identity = identity;
    this.shards = shards;
    this.workers = workers;
    this.routing = routing;
    this.outages = outages;
    this.clock = clock;
    this.links = links;
    this.access = access;
    this.sources = sources;
    this.pending = new PendingWork(routing, shards, sources.plan);
  }

  expiries(): ReturnType<ViewSources['expiries']> {
    return this.sources.expiries();
  }

  get hasStarted(): boolean {
    return this.isStarted;
  }

  /** Undefined unless this process can't reach the owners of the slots. */
  get cutOffDetail(): string | undefined {
    return this.access.cutOff?.detail;
  }

  shardState(worker: number, state: WorkerShardState): void {
    if (!this.shards.some(({ name }) => name === state.shard)) return;
    const states = this.states.get(state.shard) ?? new Array<WorkerShardState | undefined>(this.workers);
    this.states.set(state.shard, states);
    states[worker] = state;
    if (state.up) this.routing.unowned.shardReturned(state.shard);
    else this.routing.unowned.shardFailed(state, this.clock.now());
    this.routing.shardDown(state.shard, this.stateOf(state.shard) === 'down');
    const outage = states.find((one) => one?.up === false);
    if (outage === undefined) this.outages.back(state.shard);
    else this.outages.lost(state.shard, outage);
  }

  /**
   * Whether every slot has an owner, so that no request has to wait for one. Called only while at least one
   * shard is up. Startup does not wait indefinitely for shards that are down, or for processes that are slow
   * to take over their slots.
   */
  private isMapLoaded(): boolean {
    if (this.isStarted) return true;
    if (this.awaitsOwners) return false;
    const now = this.clock.now();
    this.respondedAt ??= now;
    const states = this.names.map((name) => this.stateOf(name));
    if (states.includes('unknown') && now - this.respondedAt < LIMITS.openingReadMs) return false;
    this.heardAt ??= now;
    const isLate =
      now - this.heardAt >= LIMITS.awaitOwnersMs + failureTimes(this.identity.failureTimeoutMs).extraMs;
    // The first attempt to connect shows whether the owners accept this process.
    this.access.update(false, 0);
    if (this.access.isConnecting && !isLate) return false;
    this.isStarted = isLate || states.some((state) => state !== 'up') || !this.routing.lacksOwner();
    return this.isStarted;
  }

  /**
   * Describes what startup is waiting for. Returns undefined once startup is over: the process then stays
   * in service while shards come and go.
   */
  get startingDetail(): string | undefined {
    this.readiness();
    if (this.isStarted) return undefined;
    return this.awaitsOwners
      ? `The service is starting, and ${NO_OWNER}.`
      : startingDetail(this.names, this.outages);
  }

  /** An owner would take the slots itself, but a gateway can only wait. */
  private get awaitsOwners(): boolean {
    if (!this.identity.isGateway || this.isStarted) return false;
    return (
      this.names.some((name) => this.stateOf(name) === 'up') && this.routing.map.living().next().done === true
    );
  }

  /**
   * After startup, the process is ready as long as one shard is up, one slot has an owner, and it is not cut
   * off. An unowned slot affects all processes alike, so a load balancer that removed them would take down
   * the other slots too.
   */
  readiness(): { ready: boolean; body: string } {
    const shards = this.names.map((name) => ({ name, up: this.stateOf(name) === 'up' }));
    const { unowned, upgrade } = this.routing;
    const hasSlots = shards.some((shard) => shard.up) && this.isMapLoaded() && !unowned.areAll;
    const reason = this.awaitsOwners ? NO_OWNER : this.access.cutOff?.reason;
    const ready = hasSlots && reason === undefined;
    return {
      ready,
      body: readinessBody(ready, shards, this.outages, unowned.groups, reason, this.space(), upgrade.isFinal),
    };
  }

  report(gateways: GatewayList = NO_GATEWAYS): string {
    const view = this.view(gateways);
    return JSON.stringify({ ...view, problems: this.problems(view) } satisfies Cluster);
  }

  problems(view = this.view(NO_GATEWAYS)): ClusterProblem[] {
    const { routing } = this;
    let orphaned = 0;
    // With places, most slot numbers are not in use.
    let slots = 0;
    for (let slot = 0; slot < routing.slots; slot++) {
      if (routing.hasSlot(slot)) slots++;
      const term = routing.map.at(slot);
      // A worker of this process serves its new slots before the map shows that.
      if (term !== undefined && term.info === undefined && routing.workerOf(slot) === NOBODY) orphaned++;
    }
    const counts = { orphaned, paused: this.sources.pausedMoves() };
    return merged([
      ...(this.sources.diagnosis()?.problems() ?? []),
      ...problemsIn({ ...view, slots }, counts),
    ]);
  }

  shardStates(): Pick<Shard, 'name' | 'state' | 'detail'>[] {
    return this.names.map((name) => ({ name, state: this.stateOf(name), detail: this.detailOf(name) }));
  }

  private view(list: GatewayList): View {
    const shares = this.routing.shares();
    const shards = this.shards.flatMap(({ name, engine, weight }, i) => {
      if (name === '') return [];
      const owners = shares.filter(({ shard }) => shard === i).map((share) => this.ownerOf(share));
      return {
        name,
        engine,
        weight,
        state: this.stateOf(name),
        detail: this.detailOf(name),
        slots: owners.reduce((sum, { slots }) => sum + slots, 0),
        owners,
      };
    });
    const { id, address, version, commit, region, isGateway } = this.identity;
    const role = isGateway ? 'gateway' : 'owner';
    const stateOfGateway = this.sources.diagnosis()?.gatewayStates();
    return {
      process: { id, address, version, commit, region, role, lanes: this.workers },
      processes: this.processes(),
      lost: this.access.lost.list(),
      ...list,
      gateways: list.gateways.map((one) => ({ ...one, state: stateOfGateway?.(one.id) ?? 'unknown' })),
      slots: this.routing.slots,
      shards,
      unowned: this.routing.unowned.groups,
      certificates: this.expiries().map(([name, ms]) => ({ name, expiresAt: new Date(ms).toISOString() })),
      pending: this.pending.report(),
      upgrade: { final: this.routing.upgrade.isFinal, detail: this.upgradeDetail() },
      cutOff: this.access.cutOff?.reason,
    };
  }

  private get names(): string[] {
    return this.shards.map(({ name }) => name).filter((name) => name !== '');
  }

  private ownerOf({ here, term, worker, slots }: OwnerShare): Owner {
    const { id, address } = this.identity;
    return {
      process: here ? id : term?.process,
      address: here ? address : term?.address,
      lane: worker,
      state: term?.state ?? 'serving',
      slots,
      standby: term?.standby ?? null,
    };
  }

  /** All processes with a living term. This process comes first, even without a term, unless it is a gateway. */
  private processes(): Process[] {
    const { id, address, version, commit, region, isGateway } = this.identity;
    const links = this.links();
    const processes = new Map<string, Process>();
    if (!isGateway) processes.set(id, { id, address, version, commit, region, self: true });
    for (const { info } of this.routing.map.living()) {
      if (processes.has(info.process)) continue;
      const link = links.find(({ process }) => process === info.process);
      processes.set(info.process, {
        id: info.process,
        address: info.address,
        version: info.version,
        commit: info.commit,
        region: info.region,
        self: false,
        link: link?.state ?? 'none',
        linkDetail: link === undefined || link.detail === '' ? undefined : link.detail,
      });
    }
    return [...processes.values()];
  }

  /**
   * up: all workers that use the shard reach it; degraded: some do; down: none does;
   * unknown: no worker has reported yet.
   */
  private stateOf(shard: string): Shard['state'] {
    const states = (this.states.get(shard) ?? []).filter((state) => state !== undefined);
    const up = states.filter((state) => state.up).length;
    if (states.length === 0) return 'unknown';
    return up === states.length ? 'up' : up > 0 ? 'degraded' : 'down';
  }

  private detailOf(shard: string): string | undefined {
    return this.states.get(shard)?.find((state) => state !== undefined && !state.up)?.detail;
  }
}
