/**
 * Routes HTTP requests to their handlers (docs/reference/api.md).
 *
 * The path is looked up first and then the method. So a known path with an unsupported method gets
 * 405 with `Allow`, and an unknown path gets 404.
 */
import type { AuditQueries } from '../../../audit/query.ts';
import type { GatewayList } from '../../../cluster/gateway/directory.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { Kind } from '../../../platform/op.ts';
import { FieldSource } from '../../../protocol/json/fields.ts';
import { openApiText } from '../../../protocol/openapi/document.ts';
import { type QueryOf, type Route, type RouteId, ROUTES } from '../../../protocol/openapi/routes.ts';
import type { ClusterView } from '../../health/cluster.ts';
import type { Identity } from '../../identity/identity.ts';
import type { Listed, ListQuery } from '../../multi-step/listing/listing.ts';
import { type HostCheck, isOwnLoopbackOrigin } from './host-check.ts';
import { ExpensiveReads } from '../../admission/expensive-reads.ts';
import type { HttpRequest, HttpResponse } from '../listeners/listener.ts';
import { countMessage } from '../listeners/turn.ts';
import { type ActivityContext, submitActivity, submitActivityHistory } from './handlers/activity.ts';
import { type AuthenticationContext, authenticate } from './authenticate.ts';
import { hasBarePlus, mayNameClaim, rejectBarePlus } from './bare-plus.ts';
import { ClusterHistory } from './cluster-history.ts';
import { Exchange, type ExchangeContext, UNKNOWN_ORIGIN } from './exchange.ts';
import { submitBatch } from './handlers/batch.ts';
import { cancelWaitHandler } from './handlers/cancel-wait.ts';
import { reportCaller } from './handlers/caller.ts';
import { serveConsole, serveHome, CONSOLE_PATHS } from './handlers/console.ts';
import { OneRequest, readFields, submitOne } from './handlers/ops.ts';
import { serveAudit, serveHistory } from './handlers/history.ts';
import { jobRequestOf } from './handlers/jobs.ts';
import { type KeysContext, submitKeyList, submitNewKey, submitRevocation } from './handlers/keys.ts';
import { submitListing } from './handlers/listing.ts';
import type { WorkersContext } from './handlers/survey.ts';
import { submitTop } from './handlers/top.ts';
import { submitWaits } from './handlers/waits.ts';
import { queryReaderOf } from './query-reader.ts';
import { RenderedReport } from './rendered-report.ts';
import { type BoundRoute, type Endpoint, JOBS, LOCKS, Router } from './router.ts';
import { SharedResponses } from './shared-responses.ts';
import { ALIVE } from './starting.ts';
import { isLiteral, percentDecode, routeOf } from './request-target.ts';
import {
  type ShardCall,
  type ShardOperations,
  submitShardCall,
  submitShardsStatus,
} from './handlers/shards.ts';

export interface HttpSettings
  extends WorkersContext, ActivityContext, ExchangeContext, AuthenticationContext, KeysContext {
  readonly cluster: ClusterView;
  /** Never rejects. */
  readonly gateways: () => Promise<GatewayList>;
  readonly version: string;
  readonly metrics: (caller: Identity) => Promise<string>;
  /** undefined if this process keeps no audit log. */
  readonly audit: AuditQueries | undefined;
  readonly shardOperations: ShardOperations;
  originAllowed(origin: string): boolean;
  /** If undefined, the Host header is not checked. */
  readonly hosts: HostCheck | undefined;
  logError(error: unknown, requestId: string): void;
}

/** The headers of a request. uWS invalidates them when its handler returns. */
interface RequestHeaders {
  /** `name` is in lower case. Returns '' for a header that was not sent. */
  getHeader(name: string): string;
}
type Handler = (exchange: Exchange, request: RequestHeaders) => void;
/** The handler of an API route, which gets the checked query parameters too. */
type RouteHandler<Query> = (exchange: Exchange, request: RequestHeaders, query: Query) => void;
type Read<Query> = (exchange: Exchange, query: Query) => void;

const POSTS_WITH_UPKEEP = [ROUTES.runBatch.path, ROUTES.renew.path, ROUTES.release.path];
/** The console's pages are not part of the API, so the OpenAPI document leaves them out. */
const CONSOLE_ROUTES: readonly BoundRoute<Handler>[] = ['/', ...CONSOLE_PATHS].map((path) => ({
  method: 'GET',
  path,
  isOpen: true,
  handler: path === '/' ? home : consoleFile,
}));
const METRICS_TYPE = 'text/plain; version=0.0.4; charset=utf-8';
const TOKEN_HEADER = 'holdfast-lock-token';
const SESSION_HEADER = 'holdfast-session-id';
const IDEMPOTENCY_HEADER = 'idempotency-key';
const STANDBY_HEADER = 'holdfast-standby';
const UNKNOWN_PATH = 'There is no such path. /openapi.json lists all paths.';
const NAME_WITH_SLASH =
  'There is no such path. If the lock has a / in its name, write it as %2F: /v1/locks/a%2Fb is the lock a/b. ' +
  'If you already did, a proxy between you and the service decoded it.';

export class Http {
  private readonly settings: HttpSettings;
  private readonly sharedResponses: SharedResponses;
  private readonly clusterHistory = new ClusterHistory();
  private readonly router: Router<Handler>;

  constructor(settings: HttpSettings) {
    this.settings = settings;
    this.sharedResponses = new SharedResponses(settings.clock);
    const handlers = this.handlers();
    const api = Object.entries<Route>(ROUTES).map(([id, route]) => ({
      ...route,
      handler: withQuery(route, handlers[id as RouteId] as RouteHandler<object>),
    }));
    this.router = new Router([...api, ...CONSOLE_ROUTES]);
  }

  /** The handler for each route in protocol/openapi/routes.ts. */
  private handlers(): { [Id in RouteId]: RouteHandler<QueryOf<Id>> } {
    const { settings } = this;
    const cancelWait = cancelWaitHandler(settings);
    return {
      acquire: (exchange, request) =>
        this.submitFromBody(exchange, Kind.acquire, request.getHeader(STANDBY_HEADER)),
      renew: (exchange) => this.submitFromBody(exchange, Kind.renew),
      release: (exchange) => this.submitFromBody(exchange, Kind.release),
      acquireLock: (exchange, request) => this.acquire(exchange, request),
      renewLock: (exchange, request) => this.submitWithLockToken(exchange, request, Kind.renew),
      downgradeLock: (exchange, request) => this.submitWithLockToken(exchange, request, Kind.downgrade),
      adoptLock: (exchange, request) => this.submitWithLockToken(exchange, request, Kind.adopt),
      releaseLock: (exchange, request, query) => this.release(exchange, request, query),
      cancelWait: (exchange) => {
        const name = nameOf(exchange);
        if (name !== undefined) cancelWait(exchange, name);
      },
      getLock: (exchange, _, query) => this.get(exchange, query),
      verifyLock: (exchange) => this.submitLockOp(exchange, new OneRequest(Kind.verify)),
      getLockHistory: this.expensive((exchange, query) => this.historyOf(exchange, query)),
      listLocks: this.listing('locks', settings.gate.listings),
      getTopLocks: this.shared((exchange, query) => this.top(exchange, query, { isHistory: false })),
      getTopLocksHistory: this.shared((exchange, query) => this.top(exchange, query, { isHistory: true })),
      getWaits: this.shared((exchange, query) => this.waits(exchange, query)),
      runBatch: (exchange) => this.batch(exchange),

      listJobs: this.listing('jobs', new ExpensiveReads(settings)),
      getJob: this.expensive((exchange, query) => this.job(exchange, query)),
      resetFiring: (exchange) => this.submitLockOp(exchange, new OneRequest(Kind.jobReset)),
      skipFiring: (exchange) => this.submitLockOp(exchange, new OneRequest(Kind.jobSkip)),

      openSession: (exchange) => this.readBodyAndSubmit(exchange, new OneRequest(Kind.sessionOpen)),
      keepSessionAliveByHeader: (exchange, request) =>
        this.submitWithSessionId(exchange, request, Kind.sessionRenew),
      endSessionByHeader: (exchange, request) => this.submitWithSessionId(exchange, request, Kind.sessionEnd),
      getSessionByHeader: (exchange, request) => this.submitWithSessionId(exchange, request, Kind.sessionGet),

      getShards: this.shared((exchange, query) => this.shards(exchange, query)),
      planShards: (exchange) => this.changeShards(exchange, 'plan'),
      applyShards: (exchange) => this.changeShards(exchange, 'apply'),
      pauseShardMoves: (exchange) => this.changeShards(exchange, 'pause'),
      resumeShardMoves: (exchange) => this.changeShards(exchange, 'resume'),
      undoShards: (exchange) => this.changeShards(exchange, 'undo'),
      acceptRestoredShard: (exchange) => this.changeShards(exchange, 'restored'),
      replaceLostShard: (exchange) => this.changeShards(exchange, 'lost'),

      listKeys: this.expensive((exchange) => submitKeyList(settings, exchange)),
      createKey: (exchange) => submitNewKey(settings, exchange),
      revokeKey: (exchange) => submitRevocation(settings, exchange),

      getAuditEvents: this.expensive((exchange, query) => serveAudit(settings, exchange, query)),
      getActivity: this.shared((exchange, query) => this.activity(exchange, query)),
      getActivityHistory: this.shared((exchange, query) => this.activityHistory(exchange, query)),
      getCaller: this.expensive((exchange) => exchange.json(200, reportCaller(settings.auth, exchange))),
      getCluster: this.cluster(),
      openWebSocket: noUpgrade,
      getHealth: (exchange) => exchange.json(200, ALIVE),
      getReadiness: (exchange) => this.ready(exchange),
      getMetrics: this.metrics(),
      getOpenApi: this.expensive((exchange) => exchange.json(200, openApiText(settings.version))),
    };
  }

  /** Every method and path that has a handler, such as `PUT /v1/locks/{name}`. */
  get routes(): readonly string[] {
    return this.router.routes;
  }

  handle(res: HttpResponse, request: HttpRequest): void {
    countMessage();
    const exchange = new Exchange(this.settings, res, request);
    try {
      this.dispatch(exchange, request);
    } catch (error) {
      exchange.crashed(error);
    }
  }

  private dispatch(exchange: Exchange, request: HttpRequest): void {
    const { origin, path, method } = exchange;
    if (this.settings.hosts?.admits(exchange, request.getHeader('host')) === false) return;
    if (origin !== '') {
      if (!this.settings.originAllowed(origin) && !isOwnLoopbackOrigin(origin, request.getHeader('host'))) {
        this.settings.auth.rejections.count('origin');
        return exchange.fault('forbidden', UNKNOWN_ORIGIN);
      }
      exchange.allow(origin);
    }
    const endpoint = this.router.find(path);
    // Browsers send preflight requests without a key.
    if (method === 'OPTIONS' && origin !== '' && endpoint !== undefined) return preflight(exchange, endpoint);
    if (!exchange.isForThisCluster(request)) return;
    if (endpoint?.isOpen) return this.respond(exchange, request, endpoint);
    let headers: RequestHeaders = request;
    const respond = (): void => {
      if (!this.countsTowardRate(exchange, endpoint) || this.isWithinRate(exchange))
        this.respond(exchange, headers, endpoint);
    };
    if (authenticate(this.settings, exchange, request.getHeader('authorization'), respond) === 'pending') {
      // The listener frees the headers and the body when this call returns.
      headers = copyOf(request);
      exchange.keepBody();
    }
  }

  /** Renewals and releases are exempt (api/admission/gate.ts), and a batch counts its own items. */
  private countsTowardRate(
    { method, path, query }: Exchange,
    endpoint: Endpoint<Handler> | undefined,
  ): boolean {
    if (method === 'POST') return !POSTS_WITH_UPKEEP.includes(path);
    if (method !== 'PUT' && method !== 'DELETE') return true;
    if (query !== '' && !/^outcome=\w+$/.test(query)) return true;
    return endpoint !== this.router.lock && path !== ROUTES.openSession.path;
  }

  private isWithinRate(exchange: Exchange): boolean {
    const { identity } = exchange;
    if (identity.admit(this.settings.clock.now())) return true;
    exchange.rateLimited(identity.rate.waitMs);
    return false;
  }

  private respond(
    exchange: Exchange,
    request: RequestHeaders,
    endpoint: Endpoint<Handler> | undefined,
  ): void {
    const { path, method } = exchange;
    if (endpoint === undefined) return exchange.fault('not_found', unknownPathDetail(path));
    const handler = endpoint.handlers.get(method);
    if (handler !== undefined) return handler(exchange, request);
    const { allow } = endpoint;
    exchange.fault('method_not_allowed', `${routeOf(path).route} allows ${allow}.`, { Allow: allow });
  }

  /** Gives the route its own queue, so that a flood or an outage behind one route does not block the others. */
  private expensive<Query>(
    read: Read<Query>,
    reads = new ExpensiveReads(this.settings),
  ): RouteHandler<Query> {
    return (exchange, _, query) => reads.submit(exchange, () => read(exchange, query));
  }

  /** An expensive read whose response is shared by console viewers that accept a slightly older one. */
  private shared<Query>(read: Read<Query>, reads?: ExpensiveReads): RouteHandler<Query> {
    const submit = this.expensive(read, reads);
    return (exchange, request, query) =>
      this.sharedResponses.respond(exchange, request.getHeader('cache-control'), () =>
        submit(exchange, request, query),
      );
  }

  private submitFromBody(exchange: Exchange, kind: number, standby = ''): void {
    const request = new OneRequest(kind);
    request.standby = standby;
    request.source = FieldSource.named;
    exchange.readBody(LIMITS.bodyBytesMax, (fields) => submitOne(this.settings, exchange, request, fields));
  }

  private acquire(exchange: Exchange, headers: RequestHeaders): void {
    const request = new OneRequest(Kind.acquire);
    request.idempotencyKey = headers.getHeader(IDEMPOTENCY_HEADER);
    request.standby = headers.getHeader(STANDBY_HEADER);
    this.submitLockOp(exchange, request);
  }

  private submitWithLockToken(exchange: Exchange, headers: RequestHeaders, kind: number): void {
    const request = new OneRequest(kind);
    request.lockToken = headers.getHeader(TOKEN_HEADER);
    this.submitLockOp(exchange, request);
  }

  private release(exchange: Exchange, headers: RequestHeaders, query: QueryOf<'releaseLock'>): void {
    const { outcome } = query;
    const isForced = (query.force ?? query.reason ?? query.fencingToken) !== undefined;
    if (isForced && outcome !== undefined)
      return exchange.malformed([{ pointer: 'query/outcome', detail: 'a forced release has no outcome' }]);
    const request = new OneRequest(isForced ? Kind.force : Kind.release);
    request.outcome = outcome;
    if (isForced) request.force = query;
    else request.lockToken = headers.getHeader(TOKEN_HEADER);
    this.submitLockOp(exchange, request);
  }

  private get(exchange: Exchange, query: QueryOf<'getLock'>): void {
    const request = new OneRequest(Kind.get);
    request.name = nameOf(exchange);
    if (request.name !== undefined) submitOne(this.settings, exchange, request, query);
  }

  private listing(listed: Listed, reads: ExpensiveReads): RouteHandler<ListQuery> {
    return this.shared((exchange, query) => {
      if (this.passesRestrictions(exchange, Kind.list))
        submitListing(this.settings, exchange, listed, query, reads);
    }, reads);
  }

  private job(exchange: Exchange, query: QueryOf<'getJob'>): void {
    const request = jobRequestOf(query);
    request.name = nameOf(exchange);
    if (request.name !== undefined) submitOne(this.settings, exchange, request, {});
  }

  private top(exchange: Exchange, query: QueryOf<'getTopLocks'>, form: { isHistory: boolean }): void {
    if (this.passesRestrictions(exchange, Kind.list)) submitTop(this.settings, exchange, query, form);
  }

  private waits(exchange: Exchange, query: QueryOf<'getWaits'>): void {
    if (this.passesRestrictions(exchange, Kind.list)) submitWaits(this.settings, exchange, query);
  }

  private historyOf(exchange: Exchange, query: QueryOf<'getLockHistory'>): void {
    const name = nameOf(exchange);
    if (name !== undefined) serveHistory(this.settings, exchange, Buffer.from(name), query);
  }

  private submitWithSessionId(exchange: Exchange, headers: RequestHeaders, kind: number): void {
    const request = new OneRequest(kind);
    request.session = { id: headers.getHeader(SESSION_HEADER), pointer: 'header/Holdfast-Session-Id' };
    this.readBodyAndSubmit(exchange, request);
  }

  /** For an op on the lock in the path. */
  private submitLockOp(exchange: Exchange, request: OneRequest): void {
    request.name = mayNameClaim(request.kind) ? decodedNameOf(exchange) : nameOf(exchange);
    if (request.name !== undefined) this.readBodyAndSubmit(exchange, request);
  }

  private readBodyAndSubmit(exchange: Exchange, request: OneRequest): void {
    exchange.readBytes(LIMITS.bodyBytesMax, (body) => this.submit(exchange, request, body));
  }

  private submit(exchange: Exchange, request: OneRequest, body: Buffer): void {
    const fields = readFields(exchange, request.kind, body);
    if (fields !== undefined) submitOne(this.settings, exchange, request, fields);
  }

  private batch(exchange: Exchange): void {
    exchange.readBytes(LIMITS.batchBytesMax, (body) => {
      const mayBeStale = this.settings.staleRequests.mayHaveWaited(this.settings.clock.now());
      if (this.passesRestrictions(exchange, Kind.acquire, mayBeStale))
        submitBatch(this.settings, exchange, body);
    });
  }

  /** Applies a stall or a stop to a listing or batch as a whole. If false, it has been rejected. */
  private passesRestrictions(exchange: Exchange, kind: number, mayBeStale = false): boolean {
    const restriction = this.settings.gate.restrictionOf(mayBeStale);
    if (restriction === undefined || restriction.allows(kind)) return true;
    exchange.reject(restriction);
    return false;
  }

  private ready(exchange: Exchange): void {
    if (this.settings.isDraining()) return exchange.fault('draining');
    const { ready, body } = this.settings.cluster.readiness();
    exchange.json(ready ? 200 : 503, body);
  }

  private cluster(): Handler {
    const { settings } = this;
    return forInspectors(
      new RenderedReport(settings, 'application/json', async (_, onThread) => {
        const gateways = await settings.gateways();
        return onThread(() => settings.cluster.report(gateways));
      }),
    );
  }

  private activity(exchange: Exchange, query: QueryOf<'getActivity'>): void {
    if (exchange.allowed('inspect')) submitActivity(this.settings, exchange, query);
  }

  private activityHistory(exchange: Exchange, query: QueryOf<'getActivityHistory'>): void {
    if (exchange.allowed('inspect'))
      submitActivityHistory(this.settings, exchange, query, this.clusterHistory);
  }

  private shards(exchange: Exchange, query: QueryOf<'getShards'>): void {
    submitShardsStatus(this.settings.shardOperations, exchange, query, this.settings.logError);
  }

  private changeShards(exchange: Exchange, call: ShardCall): void {
    submitShardCall(this.settings.shardOperations, exchange, call, this.settings.logError);
  }

  private metrics(): Handler {
    const { settings } = this;
    return forInspectors(
      new RenderedReport(settings, METRICS_TYPE, (caller, onThread) =>
        onThread(() => settings.metrics(caller)),
      ),
    );
  }
}

function forInspectors(report: RenderedReport): Handler {
  return (exchange) => {
    if (exchange.allowed('inspect')) report.respond(exchange);
  };
}

function copyOf(request: HttpRequest): RequestHeaders {
  const headers = new Map<string, string>();
  request.forEach((name, value) => headers.set(name, value));
  return { getHeader: (name) => headers.get(name) ?? '' };
}

function unknownPathDetail(path: string): string {
  if (path.startsWith(`${ROUTES.openSession.path}/`))
    return "A session's id is a secret: send it to /v1/sessions in the header Holdfast-Session-Id.";
  return path.startsWith(LOCKS) || path.startsWith(JOBS) ? NAME_WITH_SLASH : UNKNOWN_PATH;
}

/** Calls the handler only if the request's query is what the route declares. */
function withQuery(route: Route, handler: RouteHandler<object>): Handler {
  const read = queryReaderOf(route.query);
  return (exchange, request) => {
    const query = read(exchange.query, exchange.problems);
    if (query === undefined) exchange.malformed();
    else handler(exchange, request, query);
  };
}

/** Like `decodedNameOf`, but also rejects a bare `+`. */
function nameOf(exchange: Exchange): Buffer | string | undefined {
  if (!hasBarePlus(exchange)) return decodedNameOf(exchange);
  rejectBarePlus(exchange);
  return undefined;
}

/**
 * Returns the lock name in the path: a string if it is printable ASCII without escapes, otherwise bytes.
 * If the percent-encoding is invalid, sends the error and returns undefined.
 */
function decodedNameOf(exchange: Exchange): Buffer | string | undefined {
  const { path } = exchange;
  const start = path.indexOf('/', '/v1/'.length) + 1;
  const slash = path.indexOf('/', start);
  const segment = slash < 0 ? path.slice(start) : path.slice(start, slash);
  if (isLiteral(segment)) return segment;
  const name = percentDecode(segment, false);
  if (name !== undefined) return name;
  exchange.problem('path/name', 'must be a lock name, percent-encoded as one path segment');
  exchange.malformed();
  return undefined;
}

function home(exchange: Exchange, request: RequestHeaders): void {
  if (!serveHome(exchange, request.getHeader('accept'))) exchange.fault('not_found', UNKNOWN_PATH);
}

function consoleFile(exchange: Exchange, request: RequestHeaders): void {
  serveConsole(exchange, {
    acceptEncoding: request.getHeader('accept-encoding'),
    ifNoneMatch: request.getHeader('if-none-match'),
  });
}

function preflight(exchange: Exchange, endpoint: Endpoint<Handler>): void {
  exchange.empty(204, {
    'Access-Control-Allow-Methods': endpoint.allow,
    'Access-Control-Allow-Headers':
      'Authorization, Content-Type, Holdfast-Cluster, Holdfast-Lock-Token, Holdfast-Restore, Holdfast-Session-Id, Holdfast-Standby, Idempotency-Key, X-Request-Id, Traceparent',
    'Access-Control-Max-Age': '600',
  });
}

function noUpgrade(exchange: Exchange): void {
  exchange.problem('header/Upgrade', 'this path accepts only WebSocket connections');
  exchange.malformed();
}
