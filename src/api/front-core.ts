/**
 * The part of the front that needs no sockets: it routes ops to workers and to other processes, returns their
 * responses, and watches which processes can be reached. It is given its clock, peer transport and workers,
 * so the simulation runs it unchanged. front.ts adds HTTP and WebSockets.
 *
 *   created ─► serving ─► draining ─► closing ─► closed
 *
 * While draining, new requests and open waits are rejected with `draining`. Locks can be renewed and released
 * until the slots are handed over. Then each connection is closed as soon as its open requests have completed.
 */
import { Peers } from '../cluster/peers/peers.ts';
import type { PeerTransport } from '../cluster/peers/transport.ts';
import { Routing, type RoutingSettings } from '../cluster/routing/routing.ts';
import { type Clock, sleep, type Timer } from '../platform/clock.ts';
import type { Quota } from '../platform/config/access/allowances.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import { LIMITS } from '../platform/limits.ts';
import type { Log } from '../platform/log.ts';
import { isServedIn } from '../storage/slots/places.ts';
import type { ProcessIdentity, WorkerMessage } from '../worker/channel/messages.ts';
import { Collector } from '../worker/pool/collector.ts';
import type { WorkerPool } from '../worker/pool/pool.ts';
import { CLOSING, DRAINING, type Restriction } from './admission/admission.ts';
import { SocketQuotas } from './admission/socket-quotas.ts';
import { Connections } from './connections.ts';
import { ClusterView } from './health/cluster.ts';
import type { Outages } from '../cluster/routing/outages.ts';
import { OwnerAccess } from './health/owner-access.ts';
import { otherProcesses, ReachabilityByPlace } from './health/reachability.ts';
import { SilentProcesses } from './health/silent-processes.ts';
import { Suspects } from './health/suspects.ts';
import { createCoordinators } from './multi-step/coordinators.ts';
import { SlotDemand } from './slot-demand.ts';
import { InboundPeers, type PeerContext } from './sockets/peer-socket.ts';

/** How the front reaches the workers of its process. Their messages arrive through `workerMessage`. */
export type WorkerPort = Omit<WorkerPool, 'start' | 'setShards'>;

export interface FrontCoreSettings {
  readonly identity: ProcessIdentity;
  /** How names map to slots. */
  readonly layout: Pick<RoutingSettings, 'slots' | 'hashKey' | 'places'>;
  /** Both arrays grow when an operator adds shards. */
  readonly shards: { readonly settings: readonly ShardSettings[]; readonly names: readonly string[] };
  readonly requestTimeoutMs: number;
  readonly clock: Clock;
  /** Runs a function at the end of the event-loop turn. */
  readonly defer: (run: () => void) => void;
  readonly transport: PeerTransport;
  readonly workers: WorkerPort;
  readonly outages: Outages;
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
const SWEEP_MS_MAX = 100;
const POLL_MS = 10;
const CONNECTION_SWEEP_EVERY = 5;

export class FrontCore {
  readonly settings: FrontCoreSettings;
  readonly connections: Connections;
  readonly collector: Collector;
  readonly routing: Routing;
  readonly peers: Peers;
  readonly coordinators: ReturnType<typeof createCoordinators>;
  readonly cluster: ClusterView;
  readonly access: OwnerAccess;
  readonly socketQuotas = new SocketQuotas();
  /** Set while the process drains. Determines which client requests are rejected. */
  restriction: Restriction | undefined;
  private readonly inbound = new InboundPeers();
  private readonly demand: SlotDemand;
  private readonly reachability: ReachabilityByPlace;
  private readonly silent: SilentProcesses;
  private readonly suspects: Suspects;
  private timer: Timer | undefined;
  private sweeps = 0;

  constructor(settings: FrontCoreSettings) {
    const { identity, layout, shards, requestTimeoutMs, clock, defer, transport, workers, outages, log } =
      settings;
    this.settings = settings;

    const connections = (this.connections = new Connections(defer));
    connections.onError = (err) => log.error({ err }, 'unexpected error while responding to a request');
    this.collector = new Collector(workers.count, workers, workers.buffers, defer);
    const routing = (this.routing = new Routing(this.collector, {
      ...layout,
      shards: shards.names,
      requestTimeoutMs,
      process: identity.id,
      clock,
    }));
    routing.unowned.log = log;
    routing.respondWith(connections);
    routing.recordTtlsWith((ttlMs) => workers.recordTtl(ttlMs));
    this.coordinators = createCoordinators({ connections, routing, clock, requestTimeoutMs });

    const deliver = connections.deliver.bind(connections);
    const peers = (this.peers = new Peers({
      ...transport,
      requestTimeoutMs,
      clock,
      routing,
      deliver,
      defer,
      log,
    }));
    routing.forwardTo(peers);
    this.demand = new SlotDemand(layout.slots, (slots) => workers.setWantedSlots(slots));
    routing.onWantedSlots((slots) => {
      this.demand.update(identity.id, slots);
      peers.setWantedSlots(slots);
    });

    const links = () => peers.report();
    const access = (this.access = new OwnerAccess({ routing, links, heard: () => this.heard(), clock, log }));
    const { count } = workers;
    this.cluster = new ClusterView(identity, shards.settings, count, routing, outages, clock, links, access);
    this.reachability = new ReachabilityByPlace(
      shards.settings.filter((shard) => isServedIn(shard, identity.region)).map(({ place }) => place?.name),
      (reachable, place) => this.reachableChanged(reachable, place),
    );
    this.silent = new SilentProcesses((processes) => workers.setSilent(processes));
    this.suspects = new Suspects(identity, (suspects) => workers.setSuspects(suspects));
    peers.onVacated = () => this.updateReachability(clock.now());
  }

  /** Starts the periodic sweep, which times requests out and keeps the links up. */
  start(sweeper: Sweeper): void {
    const { clock, requestTimeoutMs } = this.settings;
    this.timer = clock.after(Math.min(SWEEP_MS_MAX, requestTimeoutMs / 4), () => {
      this.sweep(sweeper, clock.now());
      this.start(sweeper);
    });
  }

  /** Resolves when startup is over. `/readyz` then returns 200, unless the process is cut off. */
  async ready(): Promise<void> {
    while (this.cluster.startingDetail !== undefined) await sleep(this.settings.clock, POLL_MS);
  }

  /** Reaches only the workers that have started. */
  setQuotas(quotas: readonly Quota[]): void {
    this.socketQuotas.setQuotas(quotas);
    this.settings.workers.setQuotas(quotas);
  }

  /** Returns the context for the sockets of links that other processes open. */
  peerContext({ activity, overload }: Pick<PeerContext, 'activity' | 'overload'>): PeerContext {
    const { clock, requestTimeoutMs, transport, log } = this.settings;
    return {
      connections: this.connections,
      routing: this.routing,
      clock,
      requestTimeoutMs,
      identity: transport.identity,
      randomBytes: transport.randomBytes,
      overload,
      peers: this.inbound,
      activity,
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
  }

  /** Rejects new client requests. Ops forwarded by other processes are still accepted. */
  rejectClients(): void {
    this.restriction ??= DRAINING;
    this.coordinators.waits.drain();
  }

  /** The first step of a graceful shutdown: hands the slots over and finishes the open requests. */
  async leave(): Promise<void> {
    this.rejectClients();
    await this.settings.workers.handOverSlots();
    await this.drain(this.settings.requestTimeoutMs + LIMITS.stallMs);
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
      if (this.connections.open === 0) return this.routing.drained();
      if (passedMs >= timeoutMs) return;
      await sleep(clock, POLL_MS);
    }
  }

  /** Stops the workers, which end their terms, and closes the links that this process opened. */
  async stopWorkers(): Promise<void> {
    await this.settings.workers.stop();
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
        settings.workers.buffers.give(message.buffer);
        return;
      case 'owned':
      case 'lost':
        return routing.workerOwnership(worker, message);
      case 'returnsDone':
        return routing.returnsDone(worker, message);
      case 'terms':
        routing.terms(message);
        return this.peers.update(otherProcesses(routing.map, settings.identity.id));
      case 'owners':
        return routing.owners(message);
      case 'bounced':
        return routing.bounced(message.buffer, message.length, settings.clock.now());
      case 'ttlRecorded':
        return routing.ttlRecorded(message.ttlMs);
      case 'shard':
        return this.cluster.shardState(worker, message);
      case 'socketsElsewhere':
        return this.socketQuotas.setElsewhere(message);
      default:
        return;
    }
  }

  private sweep(sweeper: Sweeper, now: number): void {
    const { requestTimeoutMs, outages, workers } = this.settings;
    sweeper.sweep(now);
    this.routing.sweep(now);
    this.peers.sweep(now);
    this.updateReachability(now);
    if (this.sweeps++ % CONNECTION_SWEEP_EVERY !== 0) return;
    this.connections.sweep(now, now - requestTimeoutMs - WEDGED_MS);
    outages.remind();
    sweeper.sweepConnections?.();
    const sockets = this.socketQuotas.takeChanges();
    if (sockets !== undefined) workers.setSockets(sockets);
  }

  private updateReachability(now: number): void {
    const { identity, shards } = this.settings;
    const heard = this.heard();
    const placeOf = (shard: number) => shards.settings[shard].place?.name;
    this.access.update(this.cluster.hasStarted);
    if (this.access.mustYield) this.reachability.isolate();
    else this.reachability.update(this.routing.map, identity.id, placeOf, heard, now);
    this.silent.update(this.peers.report(), heard, now);
    this.suspects.update(this.peers.contacts(), this.inbound, now);
  }

  /** The processes that have a live link to this one. */
  private heard(): string[] {
    return this.inbound.heardSince(this.settings.clock.now() - LIMITS.peerSilenceMs);
  }

  private reachableChanged(reachable: boolean, place: string | undefined): void {
    const { log, workers } = this.settings;
    log.warn(
      { reachable, ...(place !== undefined && { place }) },
      reachable
        ? 'other processes can reach this process again'
        : 'most other processes cannot reach this process',
    );
    workers.setReachable(reachable, place);
  }
}
