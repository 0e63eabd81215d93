/**
 * The part of the front that needs no sockets: it routes ops to workers and to other processes, returns their
 * responses, watches which processes can be reached, and finds the cluster's problems. It is given its clock, peer
 * transport, workers and API keys, so the simulation runs it unchanged. front.ts adds HTTP and WebSockets.
 *
 *   created ─► serving ─► draining ─► closing ─► closed
 *
 * While draining, new requests and open waits are rejected with `draining`. Locks can be renewed and released
 * until the slots are handed over. Then each connection is closed as soon as its open requests have completed.
 */
import type { Report } from '../../cluster/peers/health-report.ts';
import { Peers } from '../../cluster/peers/peers.ts';
import type { PeerTransport } from '../../cluster/peers/transport.ts';
import { Routing, type RoutingSettings } from '../../cluster/routing/routing.ts';
import { type Clock, sleep, type Timer } from '../../platform/clock.ts';
import type { Quota } from '../../platform/config/access/allowances.ts';
import type { KeyRecord } from '../../platform/config/access/key-record.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { Buffers } from '../../worker/channel/buffers.ts';
import type { ProcessIdentity, WorkerMessage } from '../../worker/channel/messages.ts';
import { Collector } from '../../worker/channel/pool/collector.ts';
import { CLOSING, DRAINING, type Restriction } from '../admission/restrictions.ts';
import { SocketQuotas } from '../admission/socket-quotas.ts';
import { Connections } from '../connections/connections.ts';
import type { ShardsPlan } from '../../storage/slots/shards-plan.ts';
import { ClusterView, type ViewSources } from '../health/cluster.ts';
import { Diagnosis, type DiagnosisSettings } from '../health/diagnosis.ts';
import type { KeyOperations } from '../transports/http/handlers/keys.ts';
import { callOwner } from '../relay/owner-call.ts';
import type { Outages } from '../../cluster/routing/outages.ts';
import { HealthMonitor } from '../health/monitor.ts';
import { createCoordinators } from '../multi-step/coordinators.ts';
import { Backlogs } from '../admission/overload/backlogs.ts';
import { Overload } from '../admission/overload/overload.ts';
import { SlotDemand } from './slot-demand.ts';
import { InboundPeers, type PeerContext } from '../transports/sockets/peer-socket.ts';
import type { ShardFollower, SlotOwner } from '../../worker/channel/ports.ts';
import { StallDetector } from '../../platform/stall-detector.ts';
import { StaleRequests } from '../admission/stale-requests.ts';
import type { UpgradeGate } from '../../platform/upgrade-gate.ts';

/** The API keys of a process: those that the cluster stores, and those of its own file. */
export interface ProcessKeys {
  readonly operations: KeyOperations;
  /** Calls `onChange` with the stored keys, now and after each change. */
  subscribe(onChange: (record: KeyRecord) => void): void;
  /** The digest of the file. */
  digest(): string | undefined;
  /** The ids in the file that the cluster has revoked. */
  revokedInFile(): readonly string[];
}

/** What the search for the cluster's problems needs from outside the core. */
export interface DiagnosisSources
  extends
    Pick<DiagnosisSettings, 'expectOwners' | 'openSurvey' | 'fullShards'>,
    Pick<ViewSources, 'expiries'> {
  /** How many slots a paused move has yet to move. */
  pausedMoves(routing: Routing): number;
}

export interface FrontCoreSettings {
  readonly identity: ProcessIdentity;
  /** How names map to slots. */
  readonly layout: Pick<RoutingSettings, 'slots' | 'hashKey' | 'places'>;
  /** Both arrays grow when an operator adds shards. */
  readonly shards: {
    readonly settings: readonly ShardSettings[];
    readonly names: readonly string[];
    readonly plan?: ShardsPlan;
  };
  readonly requestTimeoutMs: number;
  readonly upgrade: UpgradeGate;
  readonly clock: Clock;
  /** Runs a function at the end of the event-loop turn. */
  readonly defer: (run: () => void) => void;
  readonly transport: PeerTransport;
  /** The messages of these two arrive through `workerMessage`. A gateway has no workers. */
  readonly follower: ShardFollower;
  readonly workers: SlotOwner | undefined;
  readonly outages: Outages;
  /** Undefined if the process runs without API keys. */
  readonly keys: ProcessKeys | undefined;
  /** If undefined, the process exchanges no findings with others, and reports only what its routing shows. */
  readonly diagnosis: DiagnosisSources | undefined;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

/** Periodic work of the layer above, which shares the core's timer. */
interface Sweeper {
  /** Called at least ten times per second. */
  sweep(now: number): void;
  /** For work that visits every connection, and so runs less often. */
  sweepConnections?(): void;
}

/**
 * A worker responds within the request timeout. If a response is overdue by more than this, the worker is
 * stuck.
 */
export const WEDGED_MS = 1_000;
const POLL_MS = 10;
const CONNECTION_SWEEP_EVERY = 5;

export class FrontCore {
  readonly settings: FrontCoreSettings;
  readonly upgrade: UpgradeGate;
  readonly connections: Connections;
  readonly collector: Collector;
  readonly routing: Routing;
  readonly peers: Peers;
  readonly overload: Overload;
  readonly coordinators: ReturnType<typeof createCoordinators>;
  readonly cluster: ClusterView;
  readonly health: HealthMonitor;
  readonly diagnosis: Diagnosis | undefined;
  readonly stalls = new StallDetector();
  readonly staleRequests: StaleRequests;
  readonly socketQuotas = new SocketQuotas();
  /** Set while the process drains. Determines which client requests are rejected. */
  restriction: Restriction | undefined;
  private readonly inbound = new InboundPeers();
  private readonly backlogs: Backlogs;
  private readonly demand: SlotDemand;
  private timer: Timer | undefined;
  private sweeps = 0;
  private leavingSince = Infinity;
  private readonly ownReport = (): Report | undefined =>
    this.settings.identity.isGateway ? undefined : this.health.decision.report;

  constructor(settings: FrontCoreSettings) {
    const { identity, layout, shards, requestTimeoutMs, clock, defer, transport, workers, log } = settings;
    this.settings = settings;
    this.upgrade = settings.upgrade;
    this.staleRequests = new StaleRequests(this.stalls, requestTimeoutMs);

    const connections = (this.connections = new Connections(defer));
    connections.onError = (err) => log.error({ err }, 'unexpected error while responding to a request');
    const { count = 0, buffers = new Buffers() } = workers ?? {};
    this.collector = new Collector(count, workers, buffers, defer);
    const routing = (this.routing = new Routing(this.collector, {
      ...layout,
      shards: shards.names,
      requestTimeoutMs,
      process: identity.id,
      upgrade: settings.upgrade,
      clock,
      log,
    }));
    routing.respondWith(connections);
    routing.recordTtlsWith((ttlMs) => settings.follower.recordTtl(ttlMs));
    this.coordinators = createCoordinators({ connections, routing, clock, requestTimeoutMs, log });

    const deliver = connections.deliver.bind(connections);
    const peers = (this.peers = new Peers({
      ...transport,
      requestTimeoutMs,
      clock,
      routing,
      deliver,
      defer,
      idlePingMs: identity.isGateway ? LIMITS.gatewayPingMs : LIMITS.peerPingMs,
      ownReport: this.ownReport,
      log,
    }));
    routing.forwardTo(peers);
    const { added, opBytes } = this.collector;
    this.backlogs = new Backlogs({ workers, added, opBytes, peers, routing, connections });
    this.overload = this.createOverload();
    this.demand = new SlotDemand(layout.slots, (slots) => settings.follower.setWantedSlots(slots));
    routing.onRenewingSlots((slots) => workers?.setRenewingSlots(slots));
    routing.onWantedSlots((slots) => {
      this.demand.update(identity.id, slots);
      peers.setWantedSlots(slots);
    });

    const { inbound, stalls } = this;
    this.health = new HealthMonitor({
      ...settings,
      shards: shards.settings,
      routing,
      peers,
      inbound,
      stalls,
    });
    this.cluster = this.createView(count);
    this.diagnosis = settings.diagnosis && this.createDiagnosis(settings.diagnosis);
    peers.onVacated = () => this.updateHealth(0);
  }

  private createView(workers: number): ClusterView {
    const { routing, health } = this;
    const { identity, shards, outages, clock, diagnosis } = this.settings;
    const links = () => this.peers.report();
    return new ClusterView(identity, shards.settings, workers, routing, outages, clock, links, health, {
      plan: () => shards.plan,
      expiries: () => diagnosis?.expiries() ?? [],
      pausedMoves: () => diagnosis?.pausedMoves(routing) ?? 0,
      diagnosis: () => this.diagnosis,
    });
  }

  private createDiagnosis(sources: DiagnosisSources): Diagnosis {
    const { identity, shards, keys, clock, log } = this.settings;
    return new Diagnosis({
      ...sources,
      identity,
      shards: shards.settings,
      map: this.routing.map,
      cluster: this.cluster,
      health: this.health,
      clock,
      log,
      call: (owner, call) => callOwner(this, owner, call, (cause) => new Error(`${owner.address}: ${cause}`)),
      keys: () => keys?.digest(),
      revokedInFile: () => keys?.revokedInFile() ?? [],
    });
  }

  private createOverload(): Overload {
    const { settings, routing, backlogs, collector } = this;
    const overload = new Overload({ ...settings, routing, backlogs });
    this.connections.onOverloaded = (reason) => overload.report.count(reason);
    overload.report.ofWorkers = (reason) =>
      collector.added.reduce(
        (sum, _, i) => sum + (settings.workers?.progressOf(i)?.overloaded(reason) ?? 0),
        0,
      );
    return overload;
  }

  /** Starts the periodic sweep, which times requests out and keeps the links up. */
  start(sweeper: Sweeper): void {
    this.stalls.tick(this.settings.clock.now());
    this.sweepLater(sweeper);
  }

  /** Resolves when startup is over. `/readyz` then returns 200, unless the process is cut off. */
  async ready(): Promise<void> {
    while (this.cluster.startingDetail !== undefined) await sleep(this.settings.clock, POLL_MS);
  }

  /** Reaches only the workers that have started. */
  setQuotas(quotas: readonly Quota[]): void {
    this.socketQuotas.setQuotas(quotas);
    this.settings.follower.setQuotas(quotas);
  }

  /** Returns the context for the sockets of links that other processes open. */
  peerContext({ activity }: Pick<PeerContext, 'activity'>): PeerContext {
    const { clock, requestTimeoutMs, transport, log } = this.settings;
    return {
      connections: this.connections,
      routing: this.routing,
      clock,
      requestTimeoutMs,
      identity: transport.identity,
      randomBytes: transport.randomBytes,
      backlog: this.backlogs,
      peers: this.inbound,
      ownReport: this.ownReport,
      activity,
      findings: (call) => this.diagnosis?.serve(call),
      peerWants: (process, slots) => this.demand.update(process, slots),
      log,
    };
  }

  /** Handles a message from a worker. Messages for other parts of the process, such as the log, are ignored. */
  workerMessage(worker: number, message: WorkerMessage): void {
    try {
      this.dispatch(worker, message);
    } catch (error) {
      this.settings.log.error(
        { err: error, lane: worker, kind: message.kind },
        'unexpected error while handling a message from a worker',
      );
    }
  }

  /** Call this while the shard still has its name. No worker reports on it again. */
  shardRemoved(shard: string): void {
    this.workerMessage(0, { kind: 'terms', shard, terms: [] });
    this.settings.outages.back(shard);
    this.health.shardRemoved(shard);
  }

  /** Rejects new client requests. Ops forwarded by other processes are still accepted. */
  rejectClients(): void {
    this.restriction ??= DRAINING;
    this.overload.delayedRejections.stop();
    this.overload.shedWaiting();
    this.coordinators.waits.drain();
  }

  /**
   * The first step of a graceful shutdown: peers hand no more slots to this process. It comes well before `leave`,
   * so that processes that stop together don't give their slots to each other.
   */
  announceStop(): void {
    this.settings.workers?.announceStop();
  }

  /** Hands the slots over and finishes the open requests, by `deadline` (monotonic ms). */
  async leave(deadline: number): Promise<void> {
    this.rejectClients();
    const { workers, clock, requestTimeoutMs } = this.settings;
    this.leavingSince = clock.now();
    const isInTime = (await workers?.handOverSlots(deadline)) ?? true;
    if (isInTime) return this.drain(Math.min(requestTimeoutMs + LIMITS.stallMs, deadline - clock.now()));
    // Nobody serves the remaining slots until the terms end, and only that ends the waits for their locks.
    await this.drain(LIMITS.lateDrainMs);
    this.routing.drained();
  }

  /**
   * Closes each client WebSocket as soon as it has no open request. Resolves when no request is open any
   * more, or after `timeoutMs`.
   */
  async drain(timeoutMs: number): Promise<void> {
    const { clock } = this.settings;
    this.rejectClients();
    this.restriction = CLOSING;
    this.routing.rejectForwarded();
    const from = clock.now();
    for (;;) {
      const passedMs = clock.now() - from;
      this.connections.closeWhenIdle(passedMs > LIMITS.closeGraceMs);
      if (this.connections.open + this.overload.queued === 0) return this.routing.drained();
      if (passedMs >= timeoutMs) return;
      await sleep(clock, POLL_MS);
    }
  }

  /** Stops the workers, which end their terms, and closes the links that this process opened. */
  async stopWorkers(): Promise<void> {
    this.diagnosis?.close();
    await this.settings.follower.stop();
    this.peers.close();
  }

  /**
   * Resolves when the other processes have closed their links, or after `timeoutMs`. They close them once
   * they see that this process's terms have ended. Until then they may forward ops, and an op in flight when
   * this end closes the link would have an unknown outcome.
   */
  async peersLeft(timeoutMs: number): Promise<void> {
    const { clock } = this.settings;
    const until = clock.now() + timeoutMs;
    while (this.inbound.count > 0 && clock.now() < until) await sleep(clock, POLL_MS);
  }

  /** Responds to all open requests, and closes all connections and links. */
  close(): void {
    this.rejectClients();
    this.peers.close();
    this.timer?.cancel();
    this.connections.shutDown();
  }

  private dispatch(worker: number, message: WorkerMessage): void {
    const { routing, settings } = this;
    switch (message.kind) {
      case 'responses':
        this.connections.responses(message.buffer, message.length);
        settings.workers?.buffers.give(message.buffer);
        return;
      case 'owned':
      case 'lost':
        return routing.workerOwnership(worker, message);
      case 'returnsDone':
        return routing.returnsDone(worker, message);
      case 'terms':
        routing.terms(message);
        this.health.termsChanged();
        return this.peers.update([...this.health.members.processes.values()]);
      case 'owners':
        routing.owners(message);
        return this.health.slotsMoved();
      case 'shardDelay':
        return this.health.shardDelay(worker, message);
      case 'accused':
        return this.health.accusedBy(message.voter);
      case 'bounced':
        return routing.bounced(message.buffer, message.length, settings.clock.now());
      case 'ttlRecorded':
        return routing.ttlRecorded(message.ttlMs);
      case 'shard':
        this.health.shardState(worker, message);
        return this.cluster.shardState(worker, message);
      case 'socketsElsewhere':
        return this.socketQuotas.setElsewhere(message);
      default:
        return;
    }
  }

  private sweepLater(sweeper: Sweeper): void {
    const { clock, requestTimeoutMs } = this.settings;
    this.timer = clock.after(Math.min(LIMITS.healthSampleMs, requestTimeoutMs / 4), () => {
      this.sweep(sweeper, clock.now());
      this.sweepLater(sweeper);
    });
  }

  private sweep(sweeper: Sweeper, now: number): void {
    const { requestTimeoutMs, outages, follower } = this.settings;
    const { stalls } = this;
    this.staleRequests.recordTurn(now);
    stalls.tick(now);
    sweeper.sweep(now);
    this.overload.sweep(now);
    this.inbound.countSenders();
    this.routing.sweep(now, stalls.stalledMs);
    this.peers.sweep(now, stalls.stalledMs);
    this.updateHealth(stalls.ranMs);
    this.diagnosis?.sweep(now, { isLeaving: this.restriction !== undefined });
    if (this.sweeps++ % CONNECTION_SWEEP_EVERY !== 0) return;
    this.connections.sweep(now, now - requestTimeoutMs - WEDGED_MS);
    if (now - this.leavingSince >= requestTimeoutMs) this.connections.closeTurnedAway();
    outages.remind();
    sweeper.sweepConnections?.();
    const sockets = this.socketQuotas.takeChanges();
    if (sockets !== undefined) follower.setSockets(sockets);
  }

  private updateHealth(ranMs: number): void {
    this.health.update(this.cluster.hasStarted, ranMs);
    const isCutOff = this.health.cutOff !== undefined;
    this.coordinators.waits.isCutOff = isCutOff;
    if (isCutOff) this.routing.rejectUnreachable();
  }
}
