/**
 * The front runs on the main thread and owns the sockets of the process (`transports/`). It reads requests from
 * HTTP and WebSockets, and passes them to its core (front-core.ts). It does no other I/O.
 */
import { setImmediate } from 'node:timers/promises';
import type { AuditTrail } from '../../audit/query.ts';
import type { KeyRecord } from '../../platform/config/access/key-record.ts';
import type { Callers } from '../../platform/config/access/keys.ts';
import { LIMITS } from '../../platform/limits.ts';
import { checkPlacesWith } from '../../protocol/field-checks.ts';
import type { KeyedTokens } from '../../protocol/keyed-token.ts';
import type { ClusterStorage } from '../../protocol/subprotocols.ts';
import type { Traces } from '../../platform/traces/traces.ts';
import type { Authenticator, KeyChanges } from '../identity/auth.ts';
import type { Balancer } from '../balance/balancer.ts';
import type { ClusterView } from '../health/cluster.ts';
import type { Connections } from '../connections/connections.ts';
import { Http, type HttpSettings } from '../transports/http/http.ts';
import type { ShardOperations } from '../transports/http/handlers/shards.ts';
import type { FrontCore } from './front-core.ts';
import { Failures } from '../transports/failures.ts';
import type { HostCheck } from '../transports/http/host-check.ts';
import type { Listener } from '../transports/listeners/listener.ts';
import { serveAuditCall } from '../relay/audit-calls.ts';
import { PeerSocket } from '../transports/sockets/peer-socket.ts';
import type { RouteLayout } from '../transports/sockets/routes-event.ts';
import { HeldConfirmations } from '../transports/sockets/held-confirmations.ts';
import { SilentWaiters } from '../transports/sockets/silent-waiters.ts';
import { WebSockets } from '../transports/sockets/web-sockets.ts';
import type { SocketContext } from '../transports/sockets/socket-context.ts';
import { Gate } from '../admission/gate.ts';

export interface FrontSettings {
  /** Origins that browsers may send requests from. `*` allows all origins. */
  readonly allowOrigins: readonly string[];
  /** If undefined, the Host header is not checked. */
  readonly hosts?: HostCheck;
  /** undefined without direct routing. */
  readonly routes?: RouteLayout | undefined;
  /** Whether the response to a ping lets clients mark their releases as early. Default: true. */
  readonly offersEarlyReleases?: boolean;
}

export interface FrontDependencies {
  readonly core: FrontCore;
  readonly clusterId: string;
  /** See `ClusterRecord.restore`. */
  readonly restore: () => number;
  readonly settings: FrontSettings;
  /** The listening port. The front starts handling its requests in `serve`. */
  readonly listener: Listener;
  readonly auth: Authenticator;
  /** Derives lock tokens from Idempotency-Keys. */
  readonly keyedTokens: KeyedTokens;
  /** Returns the metrics in the text format of Prometheus. */
  readonly metrics: HttpSettings['metrics'];
  /** Returns this process's activity counters as JSON, with the samples of the last `historyMs`. */
  readonly activity: (historyMs?: number) => string;
  readonly shardOperations: ShardOperations;
  readonly balancer?: Balancer;
  readonly gateways?: HttpSettings['gateways'];
  /** False while all shards are local folders, in which case there can be no peers. */
  readonly acceptsPeers: () => boolean;
  /** undefined if the audit trail is off. */
  readonly audit?: AuditTrail | undefined;
  /** undefined if tracing is off. */
  readonly traces?: Traces | undefined;
}

export class Front {
  readonly core: FrontCore;
  readonly connections: Connections;
  readonly cluster: ClusterView;
  private readonly dependencies: FrontDependencies;
  private readonly http: Http;
  private readonly httpSettings: HttpSettings;
  private readonly webSockets: WebSockets;
  private readonly gate: Gate;
  private readonly isDraining = (): boolean => this.isDismissing || this.core.restriction !== undefined;
  private readonly failures: Failures;
  private readonly silentWaiters: SilentWaiters;
  private readonly storage = (): ClusterStorage => (this.dependencies.acceptsPeers() ? 'etcd' : 'embedded');
  private isDismissing = false;
  private socketsWarnedAt = -Infinity;

  constructor(dependencies: FrontDependencies) {
    const { core } = dependencies;
    this.dependencies = dependencies;
    this.core = core;
    this.connections = core.connections;
    this.cluster = core.cluster;
    const { places } = core.routing;
    if (places !== undefined) checkPlacesWith((bytes, at, length) => places.check(bytes, at, length));
    this.gate = new Gate({
      overload: core.overload,
      connections: core.connections,
      places,
      quotas: core.socketQuotas,
      rejections: dependencies.auth.rejections,
      restriction: () => core.restriction ?? core.health.cutOff,
      isDraining: this.isDraining,
      unready: () => core.cluster.startingDetail ?? core.cluster.cutOffDetail,
    });
    this.failures = new Failures(core.settings.log);
    this.silentWaiters = new SilentWaiters(core.settings.log);
    this.httpSettings = this.createHttpSettings();
    this.http = new Http(this.httpSettings);
    this.webSockets = this.openWebSockets();
  }

  private createHttpSettings(): HttpSettings {
    const { dependencies } = this;
    const { core, auth, settings, metrics } = dependencies;
    const { identity, workers, clock, requestTimeoutMs, log } = core.settings;
    return {
      requestTimeoutMs,
      clusterId: dependencies.clusterId,
      restore: dependencies.restore,
      storage: this.storage,
      hosts: settings.hosts,
      workers: workers?.count ?? 0,
      process: identity.id,
      connections: this.connections,
      routing: core.routing,
      clock,
      coordinators: core.coordinators,
      keyedTokens: dependencies.keyedTokens,
      staleRequests: core.staleRequests,
      failures: this.failures,
      traces: dependencies.traces,
      auth,
      cluster: this.cluster,
      gateways: dependencies.gateways ?? (async () => ({ gateways: [] })),
      version: identity.version,
      metrics,
      activity: dependencies.activity,
      audit: dependencies.audit?.responses,
      hasTrail: dependencies.audit !== undefined,
      shardOperations: dependencies.shardOperations,
      keyOperations: core.settings.keys?.operations,
      isDraining: this.isDraining,
      endsConnection: () => dependencies.balancer?.endsConnection() ?? false,
      gate: this.gate,
      shedReport: core.overload.report,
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
    const { listener } = this.dependencies;
    this.core.settings.keys?.subscribe((record) => this.replaceStoredKeys(record));
    listener.admitsConnection = () => this.admitsConnection();
    listener.setHandler((res, request) => this.http.handle(res, request));
    this.core.start({
      sweep: (now) => {
        this.failures.sweep(now);
        if (!this.isDraining()) this.dependencies.balancer?.sweep(now, this.webSockets);
        this.silentWaiters.sweep(this.core.stalls.ranMs);
        this.webSockets.sendRoutes();
      },
      sweepConnections: () => this.webSockets.reauthenticate(),
    });
  }

  /** Replaces the API keys and token issuers, and applies the change to open sockets. */
  replaceCallers(callers: Callers): KeyChanges {
    const changes = this.dependencies.auth.replace(callers);
    this.webSockets.reauthenticate();
    this.core.setQuotas(this.dependencies.auth.quotas);
    return changes;
  }

  /** Replaces the keys and revocations that the cluster stores, and closes the sockets of revoked keys. */
  private replaceStoredKeys(record: KeyRecord): void {
    this.dependencies.auth.replaceStored(record);
    this.webSockets.reauthenticate();
  }

  /** Stops being ready, and keeps serving while the clients move to other processes, if there are any. */
  async dismissClients(): Promise<void> {
    const { health, settings } = this.core;
    this.isDismissing = true;
    const hasOthers = [...health.members.processes.values()].some(
      ({ id, isCurrent, isLeaving }) => id !== settings.identity.id && isCurrent && !isLeaving,
    );
    if (hasOthers) await this.webSockets.dismiss();
  }

  /** Closes everything. WebSockets are closed with 1012, and open HTTP requests get a last response. */
  async close(): Promise<void> {
    this.core.close();
    // Listings and reports respond once their promises have settled.
    await setImmediate();
    this.dependencies.auth.close();
    return this.dependencies.listener.close();
  }

  private openWebSockets(): WebSockets {
    const { core, listener, acceptsPeers } = this.dependencies;
    const { clock, requestTimeoutMs, log } = core.settings;
    const peerContext = {
      ...core.peerContext(this.dependencies),
      relayed: async (call: string) =>
        this.dependencies.balancer?.loads.serve(call) ?? serveAuditCall(this.dependencies.audit, call, log),
    };
    const context: SocketContext = {
      clusterId: this.dependencies.clusterId,
      restore: this.dependencies.restore,
      storage: this.storage,
      region: core.settings.identity.region,
      offersEarlyReleases: this.dependencies.settings.offersEarlyReleases ?? true,
      load: () => this.webSockets.clients - 1,
      silentWaiters: this.silentWaiters,
      confirmations: new HeldConfirmations(clock),
      connections: this.connections,
      routing: core.routing,
      clock,
      requestTimeoutMs,
      coordinators: core.coordinators,
      keyedTokens: this.dependencies.keyedTokens,
      staleRequests: core.staleRequests,
      failures: this.failures,
      traces: this.dependencies.traces,
      gate: this.gate,
    };
    const webSockets = new WebSockets({
      quotas: core.socketQuotas,
      http: this.httpSettings,
      context,
      routes: this.dependencies.settings.routes,
      acceptPeer: (writer, address, certificate) => new PeerSocket(peerContext, writer, address, certificate),
      acceptsPeers,
      logError: (error, requestId) =>
        log.error({ err: error, requestId }, 'unexpected error while handling a WebSocket frame'),
    });
    webSockets.addTo(listener);
    return webSockets;
  }

  private admitsConnection(): boolean {
    const { log, clock } = this.core.settings;
    const sockets = this.dependencies.listener.httpSockets + this.webSockets.count;
    if (sockets > LIMITS.socketsMax && clock.now() - this.socketsWarnedAt >= LIMITS.failuresLoggedMs) {
      this.socketsWarnedAt = clock.now();
      log.warn({ socketsMax: LIMITS.socketsMax }, 'too many sockets: closing new connections');
    }
    return sockets <= LIMITS.socketsMax;
  }
}
