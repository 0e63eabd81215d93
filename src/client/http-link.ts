/**
 * Sends calls over plain HTTP, for networks that block WebSockets. Calls that complete immediately are
 * sent in batches. Each wait has its own request, and aborting that request ends the wait. The service
 * can't push events, so a watch polls once per second, and the client notices a lost lock at the next
 * renewal.
 *
 * A batch's response must not wait for a failed shard, so the server is asked to give up on its stragglers.
 *
 * Only waits and forced releases have their lock's name in the path, which a proxy may change. A read of the
 * same path comes first, and shows which lock the service would act on.
 *
 * @module holdfast/client/http
 */
import { INTEGER_OPTIONS } from './acquire-options.ts';
import { MODES } from './protocol/response.ts';
import { type ApiKey, currentKey } from './transport/api-key.ts';
import { BatchQueue } from './transport/batch-queue.ts';
import { type Call, sentOwnerOf } from './transport/call.ts';
import * as Op from './protocol/ops.ts';
import { MOVE, NO_REQUEST } from './protocol/wire.ts';
import { type HoldfastError, tooOld, UnavailableError } from './errors.ts';
import { callHttp, responseOf, type JsonResponse } from './transport/http.ts';
import {
  CHECKED_NAMES_MAX,
  DELAY_MS,
  REQUEST_MS,
  REQUEST_MS_MAX,
  SESSIONS_ALONE_MAX,
  TICK_MS,
  WATCH_MS,
} from './limits.ts';
import type { Link, LinkEvents, OpenTransport } from './transport/link.ts';
import type { Host } from './transport/host.ts';
import { changedPathMessage, isPlainName, lockPath, wellFormed } from './transport/lock-path.ts';
import { Silence } from './transport/silence.ts';
import { isProblem, jsonOf, rejectionOf } from './transport/socket.ts';
import type { ClusterReport } from './transport/web-socket.ts';
import type { Timer } from './timers.ts';

interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: unknown;
  /**
   * A field that Holdfast's successful response has, but a proxy's 200 does not. If unset, a 204 is
   * expected.
   */
  readonly field?: keyof JsonResponse;
  /** Whether this is a read that only checks its path. */
  readonly isProbe?: true;
}

/** Receives Holdfast's response to a request. */
type Receiver = (status: number, json: JsonResponse) => void;

/** A request that waits for its response. */
interface Flight {
  readonly aborter: AbortController;
  readonly receive: Receiver;
  /** The tick at which it counts as lost. Ticks leave out the pauses of this process. */
  dueAt: number;
}

/** How long a batch's first result waits for the others. After DELAY_MS, the client would resend them all. */
const STRAGGLER_MS = 1_000;

const JSON_HEADERS = { 'content-type': 'application/json' };
const PING: HttpRequest = { method: 'GET', path: '/readyz', field: 'ready' };
const LOST: JsonResponse = { code: 'outcome_unknown', detail: 'The HTTP request got no response.' };
const BAD_NAME: JsonResponse = { code: 'bad_request', detail: 'A name must not be empty, "." or "..".' };

/** The errors for responses that are not Holdfast's and may be due to the path. */
const PATH_REJECTIONS = /^status_(200|3\d\d|400|403|404|405|414)$/;

const BATCHED: Readonly<Record<number, string>> = {
  [Op.acquire]: 'acquire',
  [Op.renew]: 'renew',
  [Op.adopt]: 'adopt',
  [Op.release]: 'release',
  [Op.downgrade]: 'downgrade',
  [Op.get]: 'get',
  [Op.verify]: 'verify',
  [Op.sessionOpen]: 'session.open',
  [Op.sessionKeepAlive]: 'session.keepalive',
  [Op.sessionEnd]: 'session.end',
};

class HttpLink implements Link {
  readonly url: string;
  readonly lacksEvents = true;
  /** HTTP does not tell the load, so a move draws one of the near servers, as a balancer would. */
  readonly load: number;
  cluster: string | undefined;
  storage: string | undefined;
  restore: number | undefined;
  readonly #apiKey: ApiKey | undefined;
  /** Pings reuse this key, so that they don't call an `apiKey` function every second. */
  #lastKey: string | undefined;
  readonly #host: Host;
  readonly #events: LinkEvents;
  readonly #silence = new Silence();
  readonly #queue = new BatchQueue();
  /** The calls that are in the queue or in a batch, unless they were forgotten. */
  readonly #batched = new Set<Call>();
  readonly #flights = new Set<Flight>();
  /** The same flights, by `dueAt`. */
  readonly #due = new Map<number, Set<Flight>>();
  #ticks = 0;
  /** The latest request of each call that is not in a batch. */
  readonly #alone = new Map<Call, Flight>();
  /** The timers of watches that are between two polls. */
  readonly #pauses = new Map<Call, Timer>();
  /** Names whose paths have reached the service unchanged. */
  readonly #checked = new Set<string>();
  /** What a call's probe has found. Another probe would use up the rate limit for which a retry has waited. */
  readonly #probed = new WeakMap<Call, 'unchanged' | 'bad name'>();
  #isOpen = false;
  #isClosed = false;

  constructor(host: Host, url: string, apiKey: ApiKey | undefined, events: LinkEvents) {
    this.url = url;
    this.load = host.random();
    this.#host = host;
    this.#apiKey = apiKey;
    this.#events = events;
    this.#request(PING, Infinity, (status, json) => {
      if (status !== 200) this.#fail(rejectionOf(url, { status, text: JSON.stringify(json) }));
      else if (this.cluster) events.opened(this);
      else this.#fail(tooOld(url, 'this client (or a proxy drops the header Holdfast-Cluster)'));
    });
  }

  send(calls: readonly Call[]): void {
    const batchesSessions = calls.filter(isForSession).length > SESSIONS_ALONE_MAX;
    for (const call of calls) {
      if (isForSession(call) && !batchesSessions) this.#sendToPath(call);
      else if (call.op in BATCHED && call.waitMs === 0) {
        this.#batched.add(call);
        this.#queue.add(call);
      } else this.#sendAlone(call);
    }
    this.#sendQueued();
  }

  /** A batch is not aborted: the release that follows an abandoned acquire must not overtake it. */
  forget(call: Call): void {
    if (this.#batched.delete(call)) this.#queue.delete(call);
    this.#pauses.get(call)?.cancel();
    this.#pauses.delete(call);
    const flight = this.#alone.get(call);
    this.#alone.delete(call);
    if (flight) this.#abort(flight);
  }

  check(isExpecting: boolean): boolean {
    for (const flight of this.#due.get(++this.#ticks) ?? [])
      if (this.#abort(flight)) flight.receive(504, LOST);
    return this.#silence.check(isExpecting, () => this.#request(PING, REQUEST_MS, () => {}));
  }

  /** An open request always keeps the process alive, so an idle client aborts its requests. */
  keepProcess(isWanted: boolean): void {
    if (isWanted) return;
    for (const flight of this.#flights) this.#abort(flight);
    for (const timer of this.#pauses.values()) timer.cancel();
    for (const calls of [this.#queue, this.#batched, this.#alone, this.#pauses]) calls.clear();
  }

  close(): void {
    this.#isClosed = true;
    this.keepProcess(false);
  }

  #sendQueued(): void {
    for (const batch of this.#queue.take()) this.#sendBatch(batch);
  }

  #sendBatch(batch: readonly Call[]): void {
    const request = batchRequest(
      batch.map((call) => itemOf(call)),
      batch.length > 1 ? STRAGGLER_MS : undefined,
    );
    // A request has one parent, so it joins the first trace that is sampled.
    const traced = batch.find(({ traceparent }) => traceparent?.endsWith('1')) ?? batch[0];
    this.#request({ ...request, headers: traceHeaderOf(traced) }, limitMsOf(batch[0]), (status, json) =>
      this.#batchCompleted(batch, status, json),
    );
  }

  #batchCompleted(batch: readonly Call[], status: number, json: JsonResponse): void {
    const errors = json.errors ?? [];
    const wrong = new Map(errors.map(({ pointer, detail }) => [Number(pointer.split('/')[2]), detail]));
    // One invalid op fails the whole batch. The other ops are sent again, before later calls.
    const isItemWrong = batch.some((_, i) => wrong.has(i));
    const again: Call[] = [];
    for (const [i, call] of batch.entries()) {
      if (this.#batched.has(call) && isItemWrong && !wrong.has(i)) {
        again.push(call);
        continue;
      }
      this.#queue.completed(call);
      if (!this.#batched.delete(call)) continue;
      const result = json.results ? (json.results[i] ?? { ...LOST, status: 504 }) : { ...json, status };
      this.#respond(call.id, result.status ?? 0, wrong.has(i) ? { ...json, detail: wrong.get(i)! } : result);
    }
    if (this.#isClosed) return;
    if (again.length > 0) this.#sendBatch(again);
    this.#sendQueued();
  }

  #sendAlone(call: Call): void {
    // A long wait gets a new id when it is continued. The response to its earlier request is then ignored.
    const { id, op, name } = call;
    if (op === Op.ping) return void this.#request(PING, REQUEST_MS, () => this.#respond(id, 200, {}));
    if (/^\.{0,2}$/.test(name)) {
      // In a path these would name another resource.
      return this.#host.atTurnEnd(() => this.#respond(id, 400, BAD_NAME));
    }
    if (op === Op.watch) return this.#watch(call, -1);
    // The earlier request keeps the position in the queue until this one has arrived.
    const earlier = this.#alone.get(call);
    if (earlier && this.#remove(earlier)) this.#add(earlier, REQUEST_MS);
    const probed = this.#probed.get(call);
    const needsProbe =
      op === Op.force || (op === Op.acquire && !isPlainName(name) && !this.#checked.has(name));
    if (probed === 'bad name') this.#explainBadName(call);
    else if (needsProbe && !probed) this.#probe(call);
    else this.#sendToPath(call);
  }

  #probe(call: Call): void {
    const { id, name } = call;
    const request: HttpRequest = { method: 'GET', path: lockPath(name), field: 'holders', isProbe: true };
    // The connection expects nothing before the end of a wait, so it would not notice that this request is lost.
    const limitMs = Math.min(REQUEST_MS_MAX, DELAY_MS * 2 ** (call.sends - 1));
    this.#requestFor(call, request, limitMs, (status, json) => {
      if (status === 200 && json.name === wellFormed(name)) {
        if (this.#checked.size >= CHECKED_NAMES_MAX) this.#checked.clear();
        this.#checked.add(name);
        this.#probed.set(call, 'unchanged');
        if (call.id === id) this.#sendToPath(call);
      } else if (status === 400) this.#explainBadName(call);
      else if ([200, 404, 405, 410].includes(status)) this.#rejectPath(id, name);
      else this.#respond(id, status, json);
    });
  }

  /** The service has rejected the name in a path. The same name in a body shows whether a proxy is the cause. */
  #explainBadName(call: Call): void {
    const { id, name } = call;
    this.#probed.set(call, 'bad name');
    this.#read(call, (status, json) =>
      json.code ? this.#respond(id, status, json) : this.#rejectPath(id, name),
    );
  }

  #rejectPath(id: number, name: string): void {
    this.#checked.clear();
    this.#respond(id, 400, { code: 'bad_request', detail: changedPathMessage(this.url, name) });
  }

  #sendToPath(call: Call): void {
    const { id, op, name, token } = call;
    this.#requestFor(call, requestOf(call), limitMsOf(call), (status, json) => {
      const granted = op === Op.acquire && status < 300 && json.name;
      if (!granted || granted === wellFormed(name)) return this.#respond(id, status, json);
      // The proxy has changed since the probe. If this release is lost, the other lock expires with its TTL.
      const release = batchRequest([{ op: 'release', name: granted, lockToken: token }]);
      this.#request(release, REQUEST_MS, () => this.#rejectPath(id, name));
    });
  }

  /** Reads the call's lock, with the name in the body. */
  #read(call: Call, receive: Receiver): void {
    const request = batchRequest([{ op: 'get', name: wellFormed(call.name) }]);
    this.#requestFor(call, request, limitMsOf(call), (status, json) => {
      const result = json.results?.[0] ?? { ...json, ...json.errors?.[0] };
      receive(result.status ?? status, result);
    });
  }

  /** Sends a request that is aborted when the call is forgotten. */
  #requestFor(call: Call, request: HttpRequest, limitMs: number, receive: Receiver): void {
    const flight = this.#request(request, limitMs, (status, json) => {
      if (this.#alone.get(call) === flight) this.#alone.delete(call);
      receive(status, json);
    });
    this.#alone.set(call, flight);
  }

  /** Reads the lock, and reports its state unless it still has the revision that was reported last. */
  #watch(call: Call, reported: number): void {
    this.#read(call, (status, json) => {
      const { code, revision = -1 } = json;
      this.forget(call);
      if (code) return this.#respond(call.id, status, json);
      const timer = this.#host.after(WATCH_MS, () => this.#watch(call, revision));
      this.#pauses.set(call, timer);
      if (revision !== reported) this.#respond(call.id, 101, json);
    });
  }

  #respond(id: number, status: number, json: JsonResponse): void {
    if (this.#isClosed) return;
    const response = responseOf(status, json);
    response.receivedAt = this.#host.now();
    if (status < 500) response.requestId = '';
    this.#events.responded(id, response);
  }

  /** `receive` is not called if the request is aborted, or if it fails and so closes the link. */
  #request(request: HttpRequest, limitMs: number, receive: Receiver): Flight {
    const flight = { aborter: new AbortController(), receive, dueAt: 0 };
    this.#add(flight, limitMs);
    const { signal } = flight.aborter;
    (request.isProbe ? this.#fetchProbe(request, signal) : this.#fetch(request, signal)).then(
      ([status, json]) => this.#remove(flight) && receive(status, json),
      (error: HoldfastError) => this.#remove(flight) && this.#fail(error),
    );
    return flight;
  }

  /**
   * Yields a 404 if a proxy rejects the path itself. A proxy also does that while the service restarts, so it
   * counts only if it happens both before and after a ping that gets through.
   */
  async #fetchProbe(request: HttpRequest, signal: AbortSignal): Promise<[number, JsonResponse]> {
    const attempt = (): Promise<[number, JsonResponse] | undefined> =>
      this.#fetch(request, signal).catch((error: HoldfastError) =>
        PATH_REJECTIONS.test(error.code) ? undefined : Promise.reject(error),
      );
    return (await attempt()) ?? (await this.#fetch(PING, signal).then(attempt)) ?? [404, {}];
  }

  /** Rejects unless Holdfast itself responds and accepts the key. */
  async #fetch(request: HttpRequest, signal: AbortSignal): Promise<[number, JsonResponse]> {
    const { url } = this;
    const { method, path, headers = {}, body, field } = request;
    if (request !== PING || !this.#lastKey) this.#lastKey = await currentKey(this.#apiKey);
    const content =
      body === undefined
        ? { headers }
        : { headers: { ...headers, ...JSON_HEADERS }, body: JSON.stringify(body) };
    // Each request may reach another process.
    const server = { url, apiKey: this.#lastKey, clusterId: this.cluster, restore: this.restore };
    const response = await callHttp(server, path, { method, signal, ...content }, this.#host.sendHttp);
    const { status, text, asksToMove, ...report } = response;
    this.#checkCluster(report);
    this.#isOpen = true;
    const json = jsonOf(text);
    const isSuccess = status < 300 && (field ? json?.[field] !== undefined : status === 204);
    if (!json || !(isSuccess || (isProblem(json) && status !== 401))) throw rejectionOf(url, response);
    this.#silence.reset();
    if (asksToMove) this.#respond(NO_REQUEST, MOVE, { queueLength: Infinity });
    return [status, json];
  }

  #checkCluster(report: ClusterReport): void {
    const { cluster } = report;
    if (!cluster) return;
    if (cluster !== (this.cluster ??= cluster))
      throw new UnavailableError(`${this.url} leads to cluster ${cluster} now`);
    const mismatch = this.#isOpen && this.#events.reported(report);
    if (mismatch) throw mismatch;
    this.storage = report.storage;
    this.restore = report.restore;
  }

  #add(flight: Flight, limitMs: number): void {
    flight.dueAt = this.#ticks + Math.ceil(limitMs / TICK_MS);
    this.#flights.add(flight);
    this.#due.set(flight.dueAt, (this.#due.get(flight.dueAt) ?? new Set<Flight>()).add(flight));
  }

  /** Returns whether the request was still open, and so does `#abort`. */
  #remove(flight: Flight): boolean {
    const due = this.#due.get(flight.dueAt);
    if (due?.delete(flight) && due.size === 0) this.#due.delete(flight.dueAt);
    return this.#flights.delete(flight);
  }

  #abort(flight: Flight): boolean {
    const wasOpen = this.#remove(flight);
    if (wasOpen) flight.aborter.abort();
    return wasOpen;
  }

  #fail(error: HoldfastError): void {
    this.close();
    this.#events.closed(this, error);
  }
}

/** How long the request of this call may take. */
function limitMsOf({ waitMs, sends, rejection }: Call): number {
  return waitMs + Math.min(REQUEST_MS_MAX, (rejection?.code === LOST.code ? sends : 1) * REQUEST_MS);
}

function isForSession({ op }: Call): boolean {
  return op === Op.sessionOpen || op === Op.sessionKeepAlive || op === Op.sessionEnd;
}

function batchRequest(ops: readonly object[], stragglerMs?: number): HttpRequest {
  return { method: 'POST', path: '/v1/batch', body: { ops, stragglerMs }, field: 'results' };
}

function traceHeaderOf({ traceparent }: Call): Record<string, string> {
  return traceparent ? { traceparent } : {};
}

function itemOf(call: Call): object {
  return { op: BATCHED[call.op], ...(isForSession(call) ? sessionFieldsOf : fieldsOf)(call) };
}

/** The fields of a call for JSON, which omits undefined values. */
function fieldsOf(call: Call): Record<string, unknown> {
  const { name, token, ttlMs, waitMs, params } = call;
  const fields: Record<string, unknown> = {
    name: wellFormed(name),
    lockToken: params.oldToken || token || undefined,
    newLockToken: params.oldToken ? token : undefined,
    ttlMs: ttlMs || undefined,
    waitMs: waitMs || undefined,
    fencingToken: params.fencingToken || undefined,
    metadata: params.metadata ? JSON.parse(params.metadata) : undefined,
    owner: sentOwnerOf(call) || undefined,
    mode: params.mode ? MODES[params.mode] : undefined,
    sessionId: params.sessionId || undefined,
    firing: params.firing || undefined,
    keepMs: params.keepMs || undefined,
    outcome: params.outcome || undefined,
  };
  for (const option of INTEGER_OPTIONS) fields[option] = params[option] || undefined;
  return fields;
}

function sessionFieldsOf(call: Call): Record<string, unknown> {
  const { op, token, ttlMs } = call;
  if (op !== Op.sessionOpen) return { sessionId: token };
  return { sessionId: token, ttlMs: ttlMs || undefined, owner: sentOwnerOf(call) || undefined };
}

/** Builds the request for a call that has its own path. */
function requestOf(call: Call): HttpRequest {
  const { op, token, params } = call;
  const lock = lockPath(call.name);
  // Proxies log paths, and the id is a secret.
  const session = { path: '/v1/sessions', headers: { 'holdfast-session-id': token } };
  switch (op) {
    case Op.force: {
      const { reason, fencingToken } = params;
      const query = new URLSearchParams({ force: 'true', reason });
      if (fencingToken > 0) query.set('fencingToken', String(fencingToken));
      return { method: 'DELETE', path: `${lock}?${query}`, field: 'released' };
    }
    case Op.sessionOpen:
      return {
        method: 'POST',
        path: '/v1/sessions',
        body: sessionFieldsOf(call),
        field: 'expiresInMs',
      };
    case Op.sessionKeepAlive:
      return { method: 'PUT', ...session, body: {}, field: 'expiresInMs' };
    case Op.sessionEnd:
      return { method: 'DELETE', ...session };
    default: {
      const { name: _, ...body } = fieldsOf(call);
      const headers = { ...traceHeaderOf(call), ...(params.standby && { 'holdfast-standby': 'true' }) };
      return { method: 'POST', path: lock, headers, body, field: 'expiresInMs' };
    }
  }
}

/**
 * Pass this as `transport` to send only plain HTTP requests.
 *
 * There is no `contended` event. Concurrent calls share a request, so a failed shard can delay other locks by
 * up to 1 s. The client can't choose among the addresses of one host name, which it needs to keep to one
 * cluster, so list the servers as separate URLs.
 */
export const http: OpenTransport = (host, url, apiKey, events) => new HttpLink(host, url, apiKey, events);
