/**
 * Sends calls over plain HTTP, for networks that block WebSockets. Calls that complete immediately are
 * sent in batches. Each wait has its own request, and aborting that request ends the wait. The service
 * can't push events, so a watch polls once per second, and the client notices a lost lock at the next
 * renewal.
 *
 * Only waits and forced releases have their lock's name in the path, which a proxy may change. A read of the
 * same path comes first, and shows which lock the service would act on.
 *
 * @module holdfast/client/http
 */
import { INTEGER_OPTIONS } from './acquire-options.ts';
import { MODES } from './protocol/response.ts';
import { type ApiKey, currentKey } from './transport/api-key.ts';
import type { Call } from './transport/call.ts';
import * as Op from './protocol/ops.ts';
import { MOVE, NO_REQUEST } from './protocol/wire.ts';
import { type HoldfastError, UnavailableError } from './errors.ts';
import { callHttp, responseOf, type JsonResponse } from './transport/http.ts';
import {
  BATCH_OPS_MAX,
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
import { upkeepFirst } from './transport/upkeep.ts';
import type { ClusterReport } from './transport/web-socket.ts';
import type { Timer } from './timers.ts';

interface HttpRequest {
  readonly method: string;
  readonly path: string;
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
  /** Counted down by ticks, so that a pause of this process does not use it up. */
  leftMs: number;
}

const JSON_HEADERS = { 'content-type': 'application/json' };
const PING: HttpRequest = { method: 'GET', path: '/readyz', field: 'ready' };
const LOST: JsonResponse = { code: 'outcome_unknown', detail: 'The HTTP request got no response.' };
const BAD_NAME: JsonResponse = { code: 'bad_request', detail: 'A name must not be empty, "." or "..".' };

/** The errors for responses that are not Holdfast's and may be due to the path. */
const PATH_REJECTIONS = /^status_(200|3\d\d|400|403|404|405|414)$/;

const BATCHED: Readonly<Record<number, string>> = {
  [Op.acquire]: 'acquire',
  [Op.renew]: 'renew',
  [Op.release]: 'release',
  [Op.downgrade]: 'downgrade',
  [Op.get]: 'get',
  [Op.verify]: 'verify',
};

const SESSION_OPS: ReadonlyMap<number, string> = new Map([
  [Op.sessionKeepAlive, 'session.keepalive'],
  [Op.sessionOpen, 'session.open'],
  [Op.sessionEnd, 'session.end'],
]);

class HttpLink implements Link {
  readonly url: string;
  readonly lacksEvents = true;
  /** HTTP does not tell the load, so a move draws one of the near servers, as a balancer would. */
  readonly load: number;
  cluster: string | undefined;
  storage: string | undefined;
  readonly #apiKey: ApiKey | undefined;
  /** Pings reuse this key, so that they don't call an `apiKey` function every second. */
  #lastKey: string | undefined;
  readonly #host: Host;
  readonly #events: LinkEvents;
  readonly #silence = new Silence();
  /**
   * Names in the batches that are being sent. Batches may overtake each other, but calls
   * on the same lock must not.
   */
  readonly #busy = new Set<string>();
  readonly #delayed = new Set<Call>();
  /** The calls in batches of sessions that have not been forgotten. */
  readonly #sessions = new Set<Call>();
  readonly #flights = new Set<Flight>();
  /** The latest request of each call that is not in a batch. */
  readonly #alone = new Map<Call, Flight>();
  /** The timers of watches that are between two polls. */
  readonly #pauses = new Map<Call, Timer>();
  /** Names whose paths have reached the service unchanged. */
  readonly #checked = new Set<string>();
  /** Servers up to 0.7.0 reject a batch of sessions. */
  #batchesSessions = true;
  #isOpen = false;
  #isClosed = false;

  constructor(host: Host, url: string, apiKey: ApiKey | undefined, events: LinkEvents) {
    this.url = url;
    this.load = host.random();
    this.#host = host;
    this.#apiKey = apiKey;
    this.#events = events;
    this.#request(PING, Infinity, (status, json) => {
      if (status === 200) events.opened(this);
      else this.#fail(rejectionOf(url, status, JSON.stringify(json)));
    });
  }

  send(calls: readonly Call[]): void {
    for (const op of SESSION_OPS.keys()) this.#sendSessions(calls.filter((call) => call.op === op));
    for (const call of calls) {
      if (call.op in BATCHED && call.waitMs === 0) this.#delayed.add(call);
      else if (!SESSION_OPS.has(call.op)) this.#sendAlone(call);
    }
    this.#sendDelayed();
  }

  /** A batch is not aborted: the release that follows an abandoned acquire must not overtake it. */
  forget(call: Call): void {
    this.#delayed.delete(call);
    this.#sessions.delete(call);
    this.#pauses.get(call)?.cancel();
    this.#pauses.delete(call);
    const flight = this.#alone.get(call);
    this.#alone.delete(call);
    if (flight) this.#abort(flight);
  }

  check(isExpecting: boolean): boolean {
    for (const flight of [...this.#flights]) {
      flight.leftMs -= TICK_MS;
      if (flight.leftMs <= 0 && this.#abort(flight)) flight.receive(504, LOST);
    }
    return this.#silence.check(isExpecting, () => this.#request(PING, REQUEST_MS, () => {}));
  }

  /** An open request always keeps the process alive, so an idle client aborts its requests. */
  keepProcess(isWanted: boolean): void {
    if (isWanted) return;
    for (const flight of this.#flights) this.#abort(flight);
    for (const timer of this.#pauses.values()) timer.cancel();
    for (const calls of [this.#busy, this.#delayed, this.#sessions, this.#alone, this.#pauses]) calls.clear();
  }

  close(): void {
    this.#isClosed = true;
    this.keepProcess(false);
  }

  #sendDelayed(): void {
    const ready = [...this.#delayed].filter(({ name }) => !this.#busy.has(name));
    const batch = upkeepFirst(ready)[0].slice(0, BATCH_OPS_MAX);
    if (batch.length === 0) return;
    for (const call of batch) {
      this.#delayed.delete(call);
      this.#busy.add(call.name);
    }
    const request = batchRequest(batch.map((call) => ({ op: BATCHED[call.op], ...fieldsOf(call) })));
    this.#request(request, limitMsOf(batch[0]), (status, json) => this.#batchCompleted(batch, status, json));
    if (ready.length > batch.length) this.#sendDelayed();
  }

  #batchCompleted(batch: readonly Call[], status: number, json: JsonResponse): void {
    const wrong = new Map(json.errors?.map(({ pointer, detail }) => [Number(pointer.split('/')[2]), detail]));
    const isItemWrong = batch.some((_, i) => wrong.has(i));
    const later = [...this.#delayed];
    // One invalid op fails the whole batch. The other ops are sent again, before later calls.
    if (isItemWrong) this.#delayed.clear();
    for (const [i, call] of batch.entries()) if (isItemWrong && !wrong.has(i)) this.#delayed.add(call);
    for (const call of later) this.#delayed.add(call);
    for (const [i, { id }] of batch.entries()) {
      const result = json.results?.[i];
      if (result) this.#respond(id, result.status ?? 0, result);
      else if (wrong.has(i)) this.#respond(id, status, { ...json, detail: wrong.get(i)! });
      else if (!isItemWrong) this.#respond(id, json.results ? 504 : status, json.results ? LOST : json);
    }
    for (const { name } of batch) this.#busy.delete(name);
    this.#sendDelayed();
  }

  /** All calls have the same op, so that no keep-alive waits with new work. */
  #sendSessions(calls: readonly Call[]): void {
    if (calls.length <= SESSIONS_ALONE_MAX || !this.#batchesSessions)
      return calls.forEach((call) => this.#sendToPath(call));
    const batch = calls.slice(0, BATCH_OPS_MAX);
    for (const call of batch) this.#sessions.add(call);
    const items = batch.map((call) => ({ op: SESSION_OPS.get(call.op), ...sessionFieldsOf(call) }));
    this.#request(batchRequest(items), limitMsOf(batch[0]), (status, json) => {
      if (json.errors?.some(({ pointer }) => pointer.endsWith('/op'))) this.#batchesSessions = false;
      for (const [i, call] of batch.entries()) {
        if (!this.#sessions.delete(call)) continue;
        const result = json.results ? (json.results[i] ?? { ...LOST, status: 504 }) : json;
        // An older server takes this upkeep for new work, and applies the rate limit first.
        if (status === 400 || (status === 429 && call.op !== Op.sessionOpen)) this.#sendToPath(call);
        else this.#respond(call.id, result.status ?? status, result);
      }
    });
    this.#sendSessions(calls.slice(BATCH_OPS_MAX));
  }

  #sendAlone(call: Call): void {
    // A long wait gets a new id when it is continued. The response to its earlier request is then ignored.
    const { id, op, name } = call;
    if (op === Op.ping) return void this.#request(PING, REQUEST_MS, () => this.#respond(id, 200, {}));
    if (op < Op.sessionOpen && /^\.{0,2}$/.test(name)) {
      // In a path these would name another resource.
      return this.#host.atTurnEnd(() => this.#respond(id, 400, BAD_NAME));
    }
    if (op === Op.watch) return this.#watch(call, -1);
    // The earlier request keeps the position in the queue until this one has arrived.
    const earlier = this.#alone.get(call);
    if (earlier) earlier.leftMs = REQUEST_MS;
    const needsProbe =
      op === Op.force || (op === Op.acquire && !isPlainName(name) && !this.#checked.has(name));
    if (needsProbe) this.#probe(call);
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
        if (call.id === id) this.#sendToPath(call);
      } else if (status === 400) this.#explainBadName(call);
      else if ([200, 404, 405, 410].includes(status)) this.#rejectPath(id, name);
      else this.#respond(id, status, json);
    });
  }

  /** The service has rejected the name in a path. The same name in a body shows whether a proxy is the cause. */
  #explainBadName(call: Call): void {
    const { id, name } = call;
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
    const flight = { aborter: new AbortController(), receive, leftMs: limitMs };
    this.#flights.add(flight);
    const { signal } = flight.aborter;
    (request.isProbe ? this.#fetchProbe(request, signal) : this.#fetch(request, signal)).then(
      ([status, json]) => this.#flights.delete(flight) && receive(status, json),
      (error: HoldfastError) => this.#flights.delete(flight) && this.#fail(error),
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
    const { method, path, body, field } = request;
    if (request !== PING || !this.#lastKey) this.#lastKey = await currentKey(this.#apiKey);
    const content = body === undefined ? {} : { headers: JSON_HEADERS, body: JSON.stringify(body) };
    // Each request may reach another process. A browser could not send the header to an older server.
    const server = { url, apiKey: this.#lastKey, clusterId: this.cluster };
    const { status, text, asksToMove, ...report } = await callHttp(
      server,
      path,
      { method, signal, ...content },
      this.#host.sendHttp,
    );
    this.#checkCluster(report);
    this.#isOpen = true;
    const json = jsonOf(text);
    const isSuccess = status < 300 && (field ? json?.[field] !== undefined : status === 204);
    if (!json || !(isSuccess || (isProblem(json) && status !== 401))) throw rejectionOf(url, status, text);
    this.#silence.reset();
    if (asksToMove) this.#respond(NO_REQUEST, MOVE, { queueLength: Infinity });
    return [status, json];
  }

  /** During an upgrade, the responses from behind one balancer come with and without a cluster, in any order. */
  #checkCluster({ cluster, storage }: ClusterReport): void {
    if (!cluster) return;
    if (cluster !== (this.cluster ??= cluster))
      throw new UnavailableError(`${this.url} leads to cluster ${cluster} now`);
    this.storage = storage;
    const mismatch = this.#isOpen && this.#events.identified(this);
    if (mismatch) throw mismatch;
  }

  /** Returns whether the request was still open. */
  #abort(flight: Flight): boolean {
    const wasOpen = this.#flights.delete(flight);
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

function batchRequest(ops: readonly object[]): HttpRequest {
  return { method: 'POST', path: '/v1/batch', body: { ops }, field: 'results' };
}

/** The fields of a call for JSON, which omits undefined values. */
function fieldsOf({ op, name, token, ttlMs, waitMs, terms }: Call): Record<string, unknown> {
  const fields: Record<string, unknown> = {
    name: wellFormed(name),
    lockToken: token || undefined,
    ttlMs: ttlMs || undefined,
    waitMs: waitMs || undefined,
    fencingToken: terms.fencingToken || undefined,
    metadata: terms.metadata ? JSON.parse(terms.metadata) : undefined,
    owner: (op === Op.acquire && terms.owner) || undefined,
    mode: terms.mode ? MODES[terms.mode] : undefined,
    sessionId: terms.sessionId || undefined,
  };
  for (const option of INTEGER_OPTIONS) fields[option] = terms[option] || undefined;
  return fields;
}

function sessionFieldsOf({ op, token, ttlMs, terms }: Call): Record<string, unknown> {
  if (op !== Op.sessionOpen) return { sessionId: token };
  return { sessionId: token, ttlMs: ttlMs || undefined, owner: terms.owner || undefined };
}

/** Builds the request for a call that has its own path. */
function requestOf(call: Call): HttpRequest {
  const { op, token, terms } = call;
  const lock = lockPath(call.name);
  const session = `/v1/sessions/${encodeURIComponent(token)}`;
  switch (op) {
    case Op.force: {
      const { reason, fencingToken } = terms;
      const query = new URLSearchParams({ force: 'true', reason });
      if (fencingToken > 0) query.set('fencingToken', String(fencingToken));
      return { method: 'DELETE', path: `${lock}?${query}`, field: 'released' };
    }
    case Op.sessionOpen:
      return { method: 'POST', path: '/v1/sessions', body: sessionFieldsOf(call), field: 'expiresInMs' };
    case Op.sessionKeepAlive:
      return { method: 'PUT', path: session, body: {}, field: 'expiresInMs' };
    case Op.sessionEnd:
      return { method: 'DELETE', path: session };
    default: {
      const { name: _, ...body } = fieldsOf(call);
      return { method: 'POST', path: lock, body, field: 'expiresInMs' };
    }
  }
}

/** Pass this as `transport` to send only plain HTTP requests. */
export const http: OpenTransport = (host, url, apiKey, events) => new HttpLink(host, url, apiKey, events);
