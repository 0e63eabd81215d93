/**
 * Routes HTTP requests to their handlers (docs/reference/api.md).
 *
 * The path is looked up first and then the method. So a known path with an unsupported method gets
 * 405 with `Allow`, and an unknown path gets 404.
 */
import type { AuditQueries } from '../../../audit/query.ts';
import type { GatewayList } from '../../../cluster/gateway/directory.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { SeesJob } from '../../../platform/metrics/jobs.ts';
import { Kind } from '../../../platform/op.ts';
import { FieldSource } from '../../../protocol/json/fields.ts';
import { openApiText } from '../../../protocol/openapi/document.ts';
import { type Route, type RouteId, ROUTES } from '../../../protocol/openapi/routes.ts';
import type { ClusterView } from '../../health/cluster.ts';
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
import { reportCaller } from './handlers/caller.ts';
import { serveConsole, serveHome, CONSOLE_PATHS } from './handlers/console.ts';
import { OneRequest, readFields, submitOne } from './handlers/ops.ts';
import { serveAudit, serveHistory } from './handlers/history.ts';
import { jobsSeenBy, readJobRequest } from './handlers/jobs.ts';
import { submitListing } from './handlers/listing.ts';
import type { WorkersContext } from './handlers/survey.ts';
import { submitTop } from './handlers/top.ts';
import { submitWaits } from './handlers/waits.ts';
import { type BoundRoute, type Endpoint, JOBS, LOCKS, Router } from './router.ts';
import { SharedResponses } from './shared-responses.ts';
import { ALIVE } from './starting.ts';
import { isLiteral, percentDecode, readQuery, routeOf } from './request-target.ts';
import {
  type ShardCall,
  type ShardOperations,
  submitShardCall,
  submitShardsStatus,
} from './handlers/shards.ts';

export interface HttpSettings
  extends WorkersContext, ActivityContext, ExchangeContext, AuthenticationContext {
  readonly cluster: ClusterView;
  /** Never rejects. */
  readonly gateways: () => Promise<GatewayList>;
  readonly version: string;
  readonly metrics: (sees: SeesJob) => Promise<string>;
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
const RELEASE_PARAMETERS = ['outcome', 'force', 'reason', 'fencingToken'];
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
      handler: handlers[id as RouteId],
    }));
    this.router = new Router([...api, ...CONSOLE_ROUTES]);
  }

  /** The handler for each route in protocol/openapi/routes.ts. */
  private handlers(): Record<RouteId, Handler> {
    const { settings } = this;
    return {
      acquire: plain((exchange, request) =>
        this.submitFromBody(exchange, Kind.acquire, request.getHeader(STANDBY_HEADER)),
      ),
      renew: plain((exchange) => this.submitFromBody(exchange, Kind.renew)),
      release: plain((exchange) => this.submitFromBody(exchange, Kind.release)),
      acquireLock: (exchange, request) => this.acquire(exchange, request),
      renewLock: (exchange, request) => this.submitWithLockToken(exchange, request, Kind.renew),
      downgradeLock: (exchange, request) => this.submitWithLockToken(exchange, request, Kind.downgrade),
      adoptLock: (exchange, request) => this.submitWithLockToken(exchange, request, Kind.adopt),
      releaseLock: (exchange, request) => this.release(exchange, request),
      getLock: (exchange) => this.get(exchange),
      verifyLock: (exchange) => this.submitLockOp(exchange, new OneRequest(Kind.verify)),
      getLockHistory: this.expensive((exchange) => this.historyOf(exchange)),
      listLocks: this.shared((exchange) => this.list(exchange, 'locks')),
      getTopLocks: this.shared((exchange) => this.top(exchange, { isHistory: false })),
      getTopLocksHistory: this.shared((exchange) => this.top(exchange, { isHistory: true })),
      getWaits: this.shared((exchange) => this.waits(exchange)),
      runBatch: (exchange) => this.batch(exchange),

      listJobs: this.shared((exchange) => this.list(exchange, 'jobs')),
      getJob: this.expensive((exchange) => this.job(exchange)),
      resetFiring: (exchange) => this.submitLockOp(exchange, new OneRequest(Kind.jobReset)),
      skipFiring: (exchange) => this.submitLockOp(exchange, new OneRequest(Kind.jobSkip)),

      openSession: (exchange) => this.submitSessionOp(exchange, new OneRequest(Kind.sessionOpen)),
      keepSessionAliveByHeader: (exchange, request) =>
        this.submitWithSessionId(exchange, request, Kind.sessionRenew),
      endSessionByHeader: (exchange, request) => this.submitWithSessionId(exchange, request, Kind.sessionEnd),
      getSessionByHeader: (exchange, request) => this.submitWithSessionId(exchange, request, Kind.sessionGet),

      getShards: this.shared((exchange) => this.shards(exchange)),
      planShards: (exchange) => this.changeShards(exchange, 'plan'),
      applyShards: (exchange) => this.changeShards(exchange, 'apply'),
      pauseShardMoves: (exchange) => this.changeShards(exchange, 'pause'),
      resumeShardMoves: (exchange) => this.changeShards(exchange, 'resume'),
      undoShards: (exchange) => this.changeShards(exchange, 'undo'),
      acceptRestoredShard: (exchange) => this.changeShards(exchange, 'restored'),
      replaceLostShard: (exchange) => this.changeShards(exchange, 'lost'),

      getAuditEvents: this.expensive((exchange) => serveAudit(settings, exchange)),
      getActivity: this.shared((exchange) => this.activity(exchange)),
      getActivityHistory: this.shared((exchange) => this.activityHistory(exchange)),
      getCaller: plain((exchange) => exchange.json(200, reportCaller(settings.auth, exchange))),
      getCluster: plain((exchange) => this.cluster(exchange)),
      openWebSocket: plain(noUpgrade),
      getHealth: plain((exchange) => exchange.json(200, ALIVE)),
      getReadiness: plain((exchange) => this.ready(exchange)),
      getMetrics: plain((exchange) => this.metrics(exchange)),
      getOpenApi: plain((exchange) => exchange.json(200, openApiText(settings.version))),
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
  private expensive(handler: (exchange: Exchange) => void): (exchange: Exchange) => void {
    const reads = new ExpensiveReads(this.settings);
    return (exchange) => reads.submit(exchange, () => handler(exchange));
  }

  /** An expensive read whose response is shared by console viewers that accept a slightly older one. */
  private shared(handler: (exchange: Exchange) => void): Handler {
    const submit = this.expensive(handler);
    return (exchange, request) =>
      this.sharedResponses.respond(exchange, request.getHeader('cache-control'), () => submit(exchange));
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

  private release(exchange: Exchange, headers: RequestHeaders): void {
    if (exchange.query === '') return this.submitWithLockToken(exchange, headers, Kind.release);
    const given = readQuery(exchange.query, RELEASE_PARAMETERS, exchange.problems);
    const outcome = given.get('outcome');
    const isForced = given.size > (outcome === undefined ? 0 : 1);
    if (isForced && outcome !== undefined)
      exchange.problem('query/outcome', 'a forced release has no outcome');
    const request = new OneRequest(isForced ? Kind.force : Kind.release);
    request.outcome = outcome;
    if (isForced) request.force = given;
    else request.lockToken = headers.getHeader(TOKEN_HEADER);
    this.readNameAndSubmit(exchange, request);
  }

  private get(exchange: Exchange): void {
    const given = readQuery(exchange.query, ['consistency', 'waiters'], exchange.problems);
    const waiters = given.get('waiters') ?? 'false';
    if (!['true', 'false'].includes(waiters)) exchange.problem('query/waiters', 'must be true or false');
    if (!['strong', 'cached'].includes(given.get('consistency') ?? 'strong')) {
      exchange.problem('query/consistency', 'must be strong or cached');
    }
    if (exchange.problems.length > 0) return exchange.malformed();
    const request = new OneRequest(Kind.get);
    request.name = nameOf(exchange);
    if (request.name !== undefined) {
      const fields = { ...Object.fromEntries(given), waiters: waiters === 'true' };
      submitOne(this.settings, exchange, request, fields);
    }
  }

  private list(exchange: Exchange, listed: 'locks' | 'jobs'): void {
    if (this.passesRestrictions(exchange, Kind.list)) submitListing(this.settings, exchange, listed);
  }

  private job(exchange: Exchange): void {
    const request = readJobRequest(exchange);
    if (exchange.problems.length > 0) return exchange.malformed();
    request.name = nameOf(exchange);
    if (request.name !== undefined) submitOne(this.settings, exchange, request, {});
  }

  private top(exchange: Exchange, { isHistory }: { isHistory: boolean }): void {
    if (this.passesRestrictions(exchange, Kind.list)) submitTop(this.settings, exchange, isHistory);
  }

  private waits(exchange: Exchange): void {
    if (this.passesRestrictions(exchange, Kind.list)) submitWaits(this.settings, exchange);
  }

  private historyOf(exchange: Exchange): void {
    const name = nameOf(exchange);
    if (name !== undefined) serveHistory(this.settings, exchange, Buffer.from(name));
  }

  /** For an op on the lock in the path that has no query parameters. */
  private submitLockOp(exchange: Exchange, request: OneRequest): void {
    if (exchange.query !== '') readQuery(exchange.query, [], exchange.problems);
    this.readNameAndSubmit(exchange, request);
  }

  private submitWithSessionId(exchange: Exchange, headers: RequestHeaders, kind: number): void {
    const request = new OneRequest(kind);
    request.session = { id: headers.getHeader(SESSION_HEADER), pointer: 'header/Holdfast-Session-Id' };
    this.submitSessionOp(exchange, request);
  }

  private submitSessionOp(exchange: Exchange, request: OneRequest): void {
    readQuery(exchange.query, [], exchange.problems);
    if (exchange.problems.length > 0) exchange.malformed();
    else this.readBodyAndSubmit(exchange, request);
  }

  /** The query must have been read, because its problems are reported first. */
  private readNameAndSubmit(exchange: Exchange, request: OneRequest): void {
    if (exchange.problems.length > 0) return exchange.malformed();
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
    readQuery(exchange.query, [], exchange.problems);
    if (exchange.problems.length > 0) return exchange.malformed();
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

  private cluster(exchange: Exchange): void {
    if (!exchange.allowed('inspect')) return;
    const { cluster, gateways } = this.settings;
    void gateways().then((list) => exchange.guard(() => exchange.json(200, cluster.report(list))));
  }

  private activity(exchange: Exchange): void {
    if (exchange.allowed('inspect')) submitActivity(this.settings, exchange);
  }

  private activityHistory(exchange: Exchange): void {
    if (exchange.allowed('inspect')) submitActivityHistory(this.settings, exchange, this.clusterHistory);
  }

  private shards(exchange: Exchange): void {
    submitShardsStatus(this.settings.shardOperations, exchange, this.settings.logError);
  }

  private changeShards(exchange: Exchange, call: ShardCall): void {
    submitShardCall(this.settings.shardOperations, exchange, call, this.settings.logError);
  }

  private metrics(exchange: Exchange): void {
    if (!exchange.allowed('inspect')) return;
    this.settings
      .metrics(jobsSeenBy(exchange.identity))
      .then((text) => exchange.text(200, METRICS_TYPE, text))
      .catch((error: unknown) => exchange.crashed(error));
  }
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

/** A handler for a path without query parameters. */
function plain(handler: Handler): Handler {
  return (exchange, request) => {
    readQuery(exchange.query, [], exchange.problems);
    if (exchange.problems.length > 0) exchange.malformed();
    else handler(exchange, request);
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
