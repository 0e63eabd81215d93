/**
 * The front runs on the main thread and owns the sockets of the process (`server/`). It reads requests,
 * passes ops to routing, and returns each response to the connection that waits for it. It does no other I/O.
 *
 *   created ─► serving ─► draining ─► closed
 *
 * While draining, new requests and open waits are rejected with `draining`. Locks can be renewed and released
 * until the slots are handed over. Then each WebSocket is closed with 1012 as soon as its open requests have
 * completed.
 */
import { randomBytes } from 'node:crypto';
import type { AuditTrail } from '../audit/query.ts';
import type { Routing } from '../cluster/routing/routing.ts';
import { type Clock, sleep, type Timer } from '../platform/clock.ts';
import type { Quota } from '../platform/config/access/allowances.ts';
import type { Callers } from '../platform/config/access/keys.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import type { Buffers } from '../worker/channel/buffers.ts';
import type { WorkerMessage, ProcessIdentity, SocketCounts } from '../worker/channel/messages.ts';
import { LIMITS } from '../platform/limits.ts';
import type { EvictionCause } from '../platform/metrics/counters.ts';
import type { PeerIdentity, RandomBytes } from '../cluster/peers/handshake.ts';
import type { Peers } from '../cluster/peers/peers.ts';
import { checkPlacesWith } from '../protocol/field-checks.ts';
import type { KeyedTokens } from '../protocol/keyed-token.ts';
import { isServedIn } from '../storage/slots/places.ts';
import type { Traces } from '../platform/traces/traces.ts';
import type { Log } from '../platform/log.ts';
import { type Restriction, CLOSING, DRAINING } from './admission/admission.ts';
import type { Authenticator, KeyChanges } from './auth/auth.ts';
import type { SocketContext } from './sockets/binary-socket.ts';
import { ClusterView } from './health/cluster.ts';
import { Connections } from './connections.ts';
import { createCoordinators } from './multi-step/coordinators.ts';
import { Http, type HttpSettings } from './http/http.ts';
import type { ShardOperations } from './http/handlers/shards.ts';
import { Failures } from './failures.ts';
import type { HostCheck } from './auth/host-check.ts';
import { dispatchWorkerMessage, type WorkerMessageReceivers } from './worker-messages.ts';
import type { Listener } from './server/listener.ts';
import { InboundPeers, PeerSocket } from './sockets/peer-socket.ts';
import type { Outages } from '../cluster/routing/outages.ts';
import type { Overload } from './admission/overload.ts';
import { type OtherProcess, otherProcesses, ReachabilityByPlace } from './health/reachability.ts';
import { SilentProcesses } from './health/silent-processes.ts';
import { Suspects } from './health/suspects.ts';
import { Stalls } from './admission/stalls.ts';
import { SocketQuotas } from './admission/socket-quotas.ts';
import { WebSockets } from './sockets/web-sockets.ts';

export interface FrontSettings {
  readonly requestTimeoutMs: number;
  /** Origins that browsers may send requests from. `*` allows all origins. */
  readonly allowOrigins: readonly string[];
  /** If undefined, the Host header is not checked. */
  readonly hosts?: HostCheck;
}

export interface FrontDependencies {
  readonly settings: FrontSettings;
  /** The listening port. The front starts handling its requests in `serve`. */
  readonly listener: Listener;
  readonly auth: Authenticator;
  /** Derives lock tokens from Idempotency-Keys. */
  readonly keyedTokens: KeyedTokens;
  readonly routing: Routing;
  readonly workers: number;
  readonly clock: Clock;
  /** The pool that response buffers return to after they were sent. */
  readonly buffers: Buffers;
  readonly identity: ProcessIdentity;
  readonly shards: readonly ShardSettings[];
  /** Logs outages of shards while the front serves. */
  readonly outages: Outages;
  /** Returns the metrics in the text format of Prometheus. */
  readonly metrics: () => Promise<string>;
  /** Returns this process's activity counters as JSON, with the samples of the last `historyMs`. */
  readonly activity: (historyMs?: number) => string;
  readonly shardOperations: ShardOperations;
  readonly log: Log<'info' | 'warn' | 'error'>;
  /** Receives the quotas, and the number of open sockets per principal and namespace. */
  readonly quotaWorkers?: QuotaWorkers;
  /** Decides which requests to shed under overload. */
  readonly overload?: Overload;
  /** Links to other processes; undefined for a process that runs alone. */
  readonly network?: FrontNetwork;
  /** undefined if the audit trail is off. */
  readonly audit?: AuditTrail | undefined;
  /** undefined if tracing is off. */
  readonly traces?: Traces | undefined;
}

export interface QuotaWorkers {
  setQuotas(quotas: readonly Quota[]): void;
  setSockets(sockets: SocketCounts): void;
}

/** What the front needs to work with other processes. */
export interface FrontNetwork {
  readonly links: Pick<Peers, 'update' | 'sweep' | 'report' | 'contacts' | 'onVacated'>;
  readonly identity: PeerIdentity;
  readonly randomBytes: RandomBytes;
  /** False while all shards are local folders, in which case there can be no peers. */
  isOpen(): boolean;
  /** Called when the other processes start or stop reaching this one. */
  setReachable(reachable: boolean, place?: string): void;
  /** Called when the set of processes that seem to have died changes. */
  setSilent(processes: readonly string[]): void;
  /** Called when the set of processes that should be evicted changes. */
  setSuspects(suspects: ReadonlyMap<string, EvictionCause>): void;
  /** Reports the slots that requests of another process are waiting for. */
  peerWants(process: string, slots: Uint16Array): void;
}

/**
 * A worker responds within the request timeout. If a response is overdue by more than this, the worker is
 * stuck.
 */
const WEDGED_MS = 1_000;
const SWEEP_MS_MAX = 100;
const POLL_MS = 10;
const CONNECTION_SWEEP_EVERY = 5;

export class Front {
  readonly connections = new Connections();
  readonly socketQuotas = new SocketQuotas();
  private readonly coordinators: ReturnType<typeof createCoordinators>;
  readonly cluster: ClusterView;
  private readonly dependencies: FrontDependencies;
  private readonly workerMessageReceivers: WorkerMessageReceivers;
  private readonly http: Http;
  private readonly httpSettings: HttpSettings;
  private readonly webSockets: WebSockets;
  private readonly inbound = new InboundPeers();
  private readonly reachability: ReachabilityByPlace;
  private readonly silent: SilentProcesses;
  private readonly suspects: Suspects;
  private readonly stalls: Stalls;
  private readonly failures: Failures;
  /** Set while the process drains. Determines which client requests are rejected. */
  private restriction: Restriction | undefined;
  private timer: Timer | undefined;
  private socketsWarnedAt = -Infinity;
  private sweeps = 0;
  private readonly requestIdPrefix = randomBytes(6).toString('base64url');
  private requestIds = 0;

  constructor(dependencies: FrontDependencies) {
    const { identity, shards, workers, routing, clock, settings, log, network, outages } = dependencies;
    this.dependencies = dependencies;
    this.cluster = new ClusterView(
      identity,
      shards,
      workers,
      routing,
      outages,
      clock,
      () => network?.links.report() ?? [],
    );
    const served = shards.filter((shard) => isServedIn(shard, identity.region));
    this.reachability = new ReachabilityByPlace(
      served.map((shard) => shard.place?.name),
      (reachable, place) => this.reachableChanged(reachable, place),
    );
    this.silent = new SilentProcesses((processes) => network?.setSilent(processes));
    this.suspects = new Suspects(identity.address, (suspects) => network?.setSuspects(suspects));
    if (network !== undefined) network.links.onVacated = () => this.updateReachability(network, clock.now());
    this.workerMessageReceivers = {
      connections: this.connections,
      buffers: dependencies.buffers,
      routing,
      clock,
      termsChanged: () => network?.links.update(this.otherProcesses()),
      shardState: (worker, state) => this.cluster.shardState(worker, state),
    };
    routing.respondWith(this.connections);
    const { places } = routing;
    if (places !== undefined) checkPlacesWith((bytes, at, length) => places.check(bytes, at, length));
    const { connections } = this;
    connections.onError = (err) => log.error({ err }, 'unexpected error while responding to a request');
    const { requestTimeoutMs } = settings;
    this.stalls = new Stalls(requestTimeoutMs);
    this.failures = new Failures(log);
    this.coordinators = createCoordinators({ connections, routing, clock, requestTimeoutMs });
    this.httpSettings = this.createHttpSettings();
    this.http = new Http(this.httpSettings);
    this.webSockets = this.openWebSockets();
  }

  private createHttpSettings(): HttpSettings {
    const { dependencies } = this;
    const { identity, auth, workers, routing, clock, settings, metrics, log, overload } = dependencies;
    return {
      requestTimeoutMs: settings.requestTimeoutMs,
      hosts: settings.hosts,
      workers,
      process: identity.id,
      connections: this.connections,
      routing,
      clock,
      coordinators: this.coordinators,
      keyedTokens: dependencies.keyedTokens,
      stalls: this.stalls,
      failures: this.failures,
      traces: dependencies.traces,
      auth,
      cluster: this.cluster,
      version: identity.version,
      metrics,
      activity: dependencies.activity,
      audit: dependencies.audit?.responses,
      hasTrail: dependencies.audit !== undefined,
      shardOperations: dependencies.shardOperations,
      newRequestId: () => `${this.requestIdPrefix}-${(this.requestIds++).toString(36)}`,
      isDraining: () => this.restriction !== undefined,
      restriction: (now, requests) => this.restriction ?? overload?.restriction(now, requests),
      originAllowed: (origin) =>
        settings.allowOrigins.includes(origin) || settings.allowOrigins.includes('*'),
      logError: (error, requestId) =>
        log.error({ err: error, requestId }, 'unexpected error while handling a request'),
    };
  }

  /** Every method and path that has an HTTP handler. */
  get routes(): readonly string[] {
    return this.http.routes;
  }

  /** Number of open WebSockets of clients. */
  get sockets(): number {
    return this.webSockets.clients;
  }

  /** Starts serving requests on the listening port. */
  serve(): void {
    const { listener, clock } = this.dependencies;
    listener.admitsConnection = () => this.admitsConnection();
    listener.setHandler((res, request) => this.http.handle(res, request));
    this.stalls.recordTurn(clock.now());
    this.sweepLater();
  }

  /** Resolves the first time that `/readyz` would return 200. */
  async ready(): Promise<void> {
    while (this.cluster.startingDetail !== undefined) await sleep(this.dependencies.clock, POLL_MS);
  }

  /** Replaces the API keys and token issuers, and applies the change to open sockets. */
  replaceCallers(callers: Callers): KeyChanges {
    const changes = this.dependencies.auth.replace(callers);
    this.webSockets.reauthenticate();
    this.applyQuotas();
    return changes;
  }

  /** To be called once the workers have started. */
  applyQuotas(): void {
    const { auth, quotaWorkers } = this.dependencies;
    this.socketQuotas.setQuotas(auth.quotas);
    quotaWorkers?.setQuotas(auth.quotas);
  }

  /** Handles a message from a worker. Log messages are handled by the caller. */
  workerMessage(worker: number, message: WorkerMessage): void {
    try {
      dispatchWorkerMessage(this.workerMessageReceivers, worker, message);
    } catch (error) {
      this.dependencies.log.error(
        { err: error, lane: worker, kind: message.kind },
        'unexpected error while handling a message from a worker',
      );
    }
  }

  /** Rejects new client requests and connections. Ops forwarded by other processes are still accepted. */
  rejectClients(): void {
    this.restriction ??= DRAINING;
    this.dependencies.listener.rejectConnections();
    this.coordinators.waits.drain();
  }

  /**
   * Closes each client WebSocket as soon as it has no open request. Resolves when no request is open any
   * more, or after `timeoutMs`.
   */
  async drain(timeoutMs: number): Promise<void> {
    const { clock, routing } = this.dependencies;
    this.rejectClients();
    this.restriction = CLOSING;
    routing.rejectForwarded();
    const from = clock.now();
    for (;;) {
      const passedMs = clock.now() - from;
      this.connections.closeWhenIdle(passedMs > LIMITS.closeGraceMs);
      if (this.connections.open === 0) return routing.drained();
      if (passedMs >= timeoutMs) return;
      await sleep(clock, POLL_MS);
    }
  }

  /**
   * Resolves when the other processes have closed their links, or after `timeoutMs`. They close them once
   * they see that this process's terms have ended. Until then they may forward ops, and an op in flight when
   * this end closes the link would have an unknown outcome.
   */
  async peersLeft(timeoutMs: number): Promise<void> {
    const { clock } = this.dependencies;
    const until = clock.now() + timeoutMs;
    while (this.inbound.count > 0 && clock.now() < until) await sleep(clock, POLL_MS);
  }

  /** Closes everything. WebSockets are closed with 1012, and open HTTP requests get a last response. */
  close(): Promise<void> {
    this.rejectClients();
    this.timer?.cancel();
    this.connections.shutDown();
    this.dependencies.auth.close();
    return this.dependencies.listener.close();
  }

  private otherProcesses(): OtherProcess[] {
    const { routing, identity } = this.dependencies;
    return otherProcesses(routing.map, identity.id);
  }

  private openWebSockets(): WebSockets {
    const { routing, clock, settings, log, network, listener, overload, activity } = this.dependencies;
    const context: SocketContext = {
      connections: this.connections,
      routing,
      clock,
      requestTimeoutMs: settings.requestTimeoutMs,
      coordinators: this.coordinators,
      keyedTokens: this.dependencies.keyedTokens,
      stalls: this.stalls,
      failures: this.failures,
      traces: this.dependencies.traces,
      restriction: this.httpSettings.restriction,
    };
    const webSockets = new WebSockets({
      quotas: this.socketQuotas,
      http: this.httpSettings,
      context,
      acceptPeer:
        network &&
        ((writer, address, certificate) =>
          new PeerSocket(
            { ...context, ...network, peers: this.inbound, log, overload, activity },
            writer,
            address,
            certificate,
          )),
      acceptsPeers: () => network?.isOpen() ?? false,
      logError: (error, requestId) =>
        log.error({ err: error, requestId }, 'unexpected error while handling a WebSocket frame'),
    });
    webSockets.addTo(listener);
    return webSockets;
  }

  private admitsConnection(): boolean {
    const { listener, log, clock } = this.dependencies;
    const sockets = listener.httpSockets + this.webSockets.count;
    if (sockets > LIMITS.socketsMax && clock.now() - this.socketsWarnedAt >= LIMITS.failuresLoggedMs) {
      this.socketsWarnedAt = clock.now();
      log.warn({ socketsMax: LIMITS.socketsMax }, 'too many sockets: closing new connections');
    }
    return sockets <= LIMITS.socketsMax;
  }

  private sweepLater(): void {
    const { clock, routing, settings, network } = this.dependencies;
    const everyMs = Math.min(SWEEP_MS_MAX, settings.requestTimeoutMs / 4);
    this.timer = clock.after(everyMs, () => {
      const now = clock.now();
      this.stalls.recordTurn(now);
      this.failures.sweep(now);
      routing.sweep(now);
      if (network !== undefined) {
        network.links.sweep(now);
        this.updateReachability(network, now);
      }
      if (this.sweeps++ % CONNECTION_SWEEP_EVERY === 0) {
        this.connections.sweep(now, now - settings.requestTimeoutMs - WEDGED_MS);
        this.dependencies.outages.remind();
        this.webSockets.reauthenticate();
        const sockets = this.socketQuotas.takeChanges();
        if (sockets !== undefined) this.dependencies.quotaWorkers?.setSockets(sockets);
      }
      this.sweepLater();
    });
  }

  private updateReachability({ links }: FrontNetwork, now: number): void {
    const { routing, identity, shards } = this.dependencies;
    const heard = this.inbound.heardSince(now - LIMITS.peerSilenceMs);
    this.reachability.update(routing.map, identity.id, (shard) => shards[shard].place?.name, heard, now);
    this.silent.update(links.report(), heard, now);
    this.suspects.update(links.contacts(), this.inbound, now);
  }

  private reachableChanged(reachable: boolean, place: string | undefined): void {
    const { log, network } = this.dependencies;
    log.warn(
      { reachable, ...(place !== undefined && { place }) },
      reachable
        ? 'other processes can reach this process again'
        : 'most other processes cannot reach this process',
    );
    network?.setReachable(reachable, place);
  }
}
