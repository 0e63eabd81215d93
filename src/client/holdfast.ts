/** The client: its options, and all calls that do not acquire locks. */
import type { AcquireOptions } from './acquire-options.ts';
import type { LockState, Verdict } from './protocol/response.ts';
import { type ApiKey, apiKeyOf } from './transport/api-key.ts';
import { callOnce } from './locks/single-call.ts';
import { PLAIN_PARAMS } from './transport/call.ts';
import * as Op from './protocol/ops.ts';
import { checkAddresses, keyHintOf, trustFromEnv, variable } from './environment.ts';
import { badRequest, quote } from './errors.ts';
import { adopt, releaseByToken, renewByToken } from './locks/by-token.ts';
import type { CloseOptions } from './locks/closing.ts';
import { SessionClaim } from './locks/session-claim.ts';
import { systemHost } from './host.ts';
import type { Host } from './transport/host.ts';
import type { HttpServer } from './transport/http.ts';
import { Keeper } from './locks/keeper.ts';
import { withKeyFallback } from './transport/key-fallback.ts';
import { type OpenLink, type OpenTransport, WebSocketLink } from './transport/link.ts';
import { list, type ListOptions, type LockPage } from './listing.ts';
import type { Lock, LockHandle, RenewOptions } from './locks/lock.ts';
import { type LockDefaults, Locks } from './locks/locks.ts';
import { checkWork, type Work } from './locks/using.ts';
import { once, type OnceOptions, type OnceResult } from './once.ts';
import {
  checkOptions,
  checkSignal,
  durationOf,
  integerOf,
  metadataJson,
  ownerOf,
  textOf,
  tokenOf,
  ttlOf,
  warnOnce,
  wrong,
  warnOfUnknownOptions,
} from './options.ts';
import { Session, type SessionOptions } from './locks/session.ts';
import { makeToken } from './locks/tokens.ts';
import { processOwner } from './transport/any-socket.ts';
import { telemetryOf, type Tracer } from './locks/telemetry.ts';
import { watch } from './watch.ts';
import {
  GRACE_MS_MAX,
  NAME_CHARACTERS_MAX,
  OWNER_CHARACTERS_MAX,
  PATIENCE_MS,
  TIMEOUT_MS,
  TIMEOUT_MS_MAX,
  TIMEOUT_MS_MIN,
  TTL_MS,
  WARN_AFTER_MS,
} from './limits.ts';

export interface HoldfastOptions {
  /**
   * The address of the service: `http:`, `https:`, `ws:` or `wss:`. The schemes are interchangeable.
   * Given several URLs, in an array or separated by commas, the client uses one of the nearest servers. It
   * fails over when that server rejects it, can't serve it or is silent for 2 seconds, and returns to a near
   * one within a minute.
   */
  readonly url: string | URL | readonly (string | URL)[];
  /**
   * The only cluster that the client may use: `cluster` in `holdfast shards status --json`. By default it
   * keeps to the first one that it finds, and starts over if its URLs lead only to another for 30 seconds.
   * It never leaves a cluster on etcd for one with only embedded shards, and takes an embedded one only if
   * all its URLs lead there.
   */
  readonly clusterId?: string | undefined;
  /**
   * Needed if the service has API keys. Pass a function, sync or async, for access tokens that expire.
   *
   * When a token expires, the client reconnects and all calls continue, but a wait may lose its position in
   * the queue. If the service rejects a token that has worked, the function has 5 seconds to return a new
   * one. Open calls then reject with `unauthenticated`, and held locks try to renew until their deadlines.
   */
  readonly apiKey?: ApiKey | undefined;
  /**
   * Default: a WebSocket. If the network allows only plain HTTP requests, use `http`
   * from `holdfast/client/http`.
   */
  readonly transport?: OpenTransport | undefined;
  /**
   * With `direct`, the client connects to all its URLs, and sends each request to the server that owns the lock.
   * The servers need `--direct-routing`. Default: one connection, whose server forwards requests.
   *
   * Sessions still use one connection. With a single URL, HTTP or gateways, the client works as usual and
   * warns once.
   */
  readonly routing?: 'direct' | undefined;
  /**
   * The place that holds this client's locks, such as `eu-west`. The client prefixes lock names with
   * `@eu-west:`, unless they already begin with `@`. Leave it out for the first place of the service, whose
   * names have no prefix.
   */
  readonly place?: string | undefined;
  /**
   * A human-readable label for all locks of this client, at most 256 bytes. The default is `HOLDFAST_OWNER`, or
   * names this process, as in `orders@web-2:4711`. An empty one turns that off.
   */
  readonly owner?: string | undefined;
  /** The TTL of locks that set none: 1,000–86,400,000 ms. Default 30,000. */
  readonly ttlMs?: number | undefined;
  /**
   * How long a call may take, beyond its `waitMs`, before it rejects with an `UnavailableError`.
   * Default 10,000 ms.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * By default, a lock's `release` may return just before the service has committed it, so that a lock costs one
   * commit. The client retries it if that commit fails, and others may find the lock held until then. Such retries
   * delay `close` and the exit by up to `timeoutMs`. With false, every release waits for its commit.
   */
  readonly earlyRelease?: boolean | undefined;
  /**
   * An OpenTelemetry tracer. Default: one from the provider that the program has registered, if any.
   *
   * It gets the spans `holdfast.acquire`, `holdfast.using` and `holdfast.once`. Metrics always go to the
   * registered meter provider.
   */
  readonly tracer?: Tracer | undefined;
}

/** Identifies a claim. One of the tokens is enough. */
export interface ClaimTokens {
  readonly lockToken?: string | undefined;
  readonly fencingToken?: number | undefined;
}

export type AdoptOptions = Pick<AcquireOptions, 'maxHoldMs'>;

export interface WatchOptions {
  /** Ends the watch and its iteration. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Ends the watch with an `UnavailableError` when the service has not confirmed the lock's state for this long:
   * 100–86,400,000 ms. A quiet lock is then read every third of this time. By default the watch keeps trying.
   */
  readonly timeoutMs?: number | undefined;
}

export interface ForceOptions {
  /** Stored in the lock's history: 1–256 bytes. */
  readonly reason: string;
  /** Ends only the claim with this fencing token. Default: all claims. */
  readonly fencingToken?: number | undefined;
}

/** The state of a claim after it was renewed by its token. */
export interface Renewed {
  readonly fencingToken: number;
  readonly ttlMs: number;
  /** Milliseconds, counted from the response. Limited by the TTLs of this client's late renewals. */
  readonly expiresInMs: number;
}

/**
 * A client of one Holdfast service. It connects at its first call and reconnects by
 * itself when the connection breaks. An idle client does not keep the process alive; a
 * client that holds a lock does.
 *
 * It disconnects after 30 idle seconds, and background releases delay the exit by 3 seconds at most. An
 * invalid or unknown option is a `bad_request`.
 */
export class Holdfast extends Locks implements AsyncDisposable {
  readonly #keeper: Keeper;
  readonly #defaults: LockDefaults;
  readonly #servers: readonly HttpServer<ApiKey>[];

  /** `host` is for tests: it replaces the clock and the network. */
  constructor(options: HoldfastOptions, host: Host = systemHost()) {
    checkClientOptions(options);
    const urls = urlsOf(options.url);
    const apiKey = apiKeyOf(options.apiKey);
    const isDirect = routesDirectly(options, urls, host);
    const transport = options.transport ?? (isDirect ? openRouted : openWebSocket);
    const place = textOf('place', options.place ?? '', NAME_CHARACTERS_MAX);
    const timeoutMs = timeoutOf(options.timeoutMs) ?? TIMEOUT_MS;
    const open: OpenLink = withKeyFallback(host, transport, apiKey, () => keeper.isNeeded());
    const patienceMs = Math.max(timeoutMs, PATIENCE_MS);
    const warnAfterMs = Math.min(timeoutMs, WARN_AFTER_MS);
    const hasKeyFunction = typeof apiKey === 'function';
    const settings = {
      urls,
      clusterId: options.clusterId,
      open,
      patienceMs,
      warnAfterMs,
      hasKeyFunction,
      isDirect,
      earlyRelease: options.earlyRelease ?? true,
    };
    const keeper = new Keeper(host, settings, timeoutMs, place);
    const owner = ownerOf(options.owner);
    // An invalid HOLDFAST_OWNER fails here, and not while a request is sent.
    processOwner();
    const defaults: LockDefaults = {
      params: owner === undefined ? PLAIN_PARAMS : { ...PLAIN_PARAMS, owner },
      ttlMs: ttlOf(options.ttlMs) ?? TTL_MS,
      session: undefined,
      tracer: options.tracer,
    };
    super(keeper, defaults);
    this.#keeper = keeper;
    this.#defaults = defaults;
    this.#servers = urls.map((url) => ({ url, apiKey }));
  }

  /**
   * Creates a client from `HOLDFAST_URL`, `HOLDFAST_API_KEY` and `HOLDFAST_CLUSTER_ID`, unless `options` replace
   * them. This client alone also trusts the authority in `HOLDFAST_CA`. Throws if there is no address.
   */
  static fromEnv(options: Partial<HoldfastOptions> = {}): Holdfast {
    checkClientOptions(options);
    const url = options.url ?? variable('HOLDFAST_URL', (list) => (checkAddresses(list), urlsOf(list)));
    if (url === undefined) throw badRequest('HOLDFAST_URL is not set; example: http://127.0.0.1:7420');
    const apiKey = options.apiKey ?? variable('HOLDFAST_API_KEY', apiKeyOf);
    const keyHint = options.apiKey ? undefined : keyHintOf('HOLDFAST_API_KEY', apiKey);
    const clusterId = options.clusterId ?? variable('HOLDFAST_CLUSTER_ID', checkClusterId);
    return new Holdfast(
      { ...options, url, apiKey, clusterId },
      systemHost({ trust: trustFromEnv(), keyHint }),
    );
  }

  /** Opens a session. Locks that are acquired through it live and end together. */
  async session(options: SessionOptions = {}): Promise<Session> {
    checkOptions('session', options, ['ttlMs', 'owner']);
    const { ttlMs, params } = this.#defaults;
    const owner = ownerOf(options.owner ?? params.owner);
    const query = {
      op: Op.sessionOpen,
      name: '',
      token: makeToken(),
      ttlMs: ttlOf(options.ttlMs) ?? ttlMs,
      owner,
    };
    const session = await callOnce(
      this.#keeper,
      query,
      (response, call) => new SessionClaim(this.#keeper, call, response),
    );
    return new Session(session, { ...this.#defaults, params: { ...params, owner } });
  }

  /**
   * Takes over a lock that was detached, usually by another process: renews it now, and from then on like
   * any other lock. The lock gets a new lock token, so a handle can be adopted only once. Rejects with a
   * `LockLostError` if the lock has ended meanwhile, or somebody has adopted it.
   */
  async adopt(handle: LockHandle, options: AdoptOptions = {}): Promise<Lock> {
    checkOptions('adopt', options, ['maxHoldMs']);
    const maxHoldMs = durationOf('maxHoldMs', options.maxHoldMs, Infinity);
    const { params, tracer } = this.#defaults;
    const run = (traceparent?: string) => adopt(this.#keeper, handle, maxHoldMs, params.owner, traceparent);
    return (
      telemetryOf(this.#keeper, tracer)?.acquire({ kind: 'adoption', names: [handle?.name] }, run) ?? run()
    );
  }

  /**
   * Runs `work` for the firing of a job that `key` names, such as its scheduled time, unless a caller in any
   * process has done so successfully.
   *
   * The first caller runs `work` under the lock `name`. The others wait, and return `{ ran: false }` as soon
   * as it has succeeded. If it throws, loses the lock or dies, the next caller runs it. Firings of one name
   * don't overlap.
   *
   * `lock.signal` aborts if the lock is lost or `options.signal` cancels the call. The work has then failed,
   * whatever it returns. `close` lets it finish.
   *
   * If the success can't be recorded, the call rejects with the code `not_recorded`. Such a firing can run
   * again, like one whose process dies right after its work.
   *
   * The key has 1 to 512 bytes, and `work` must not be a generator function.
   */
  async once<T>(name: string, key: string, options: OnceOptions, work: Work<T>): Promise<OnceResult<T>> {
    checkWork('the fourth argument of once', work);
    const run = (given: Work<T>) => once(this, name, key, options, given);
    const subject = { kind: 'firing', names: [name], firing: key, signal: options?.signal } as const;
    return telemetryOf(this.#keeper, this.#defaults.tracer)?.work(subject, work, run) ?? run(work);
  }

  /** Reads the current state of a lock. */
  async get(name: string): Promise<LockState> {
    return callOnce(this.#keeper, { op: Op.get, name }, ({ state }, call) => ({
      ...state!,
      name: call.name,
    }));
  }

  /**
   * Checks whether a fencing token or a lock token holds the lock. You can also pass a
   * `Lock`. The result is true only at that moment, so let the resource that you protect
   * check the fencing token instead.
   */
  async verify(name: string, token: number | ClaimTokens): Promise<Verdict> {
    if (typeof token !== 'number' && (typeof token !== 'object' || token === null)) {
      // A string may be a lock token, so the message does not show it.
      throw badRequest(
        `verify needs a fencing token as a number, or { lockToken }, not of type ${typeof token}`,
      );
    }
    const { lockToken = '', fencingToken } = typeof token === 'number' ? { fencingToken: token } : token;
    const query = {
      op: Op.verify,
      name,
      token: tokenOf(lockToken),
      // The service needs only one token, and the lock token identifies the claim more exactly.
      fencingToken: lockToken === '' ? fencingTokenOf(fencingToken) : 0,
    };
    return callOnce(this.#keeper, query, ({ verdict }) => verdict!);
  }

  /**
   * Lists locks that are held or waited for, over HTTP. With `await` you get one
   * page. With iteration you get all locks:
   *
   *     for await (const lock of holdfast.list({ prefix: 'order-' })) …
   */
  list(options: ListOptions = {}): Promise<LockPage> & AsyncIterable<LockState> {
    return list(this.#keeper, this.#servers, options);
  }

  /**
   * Yields the state of the lock, now and after each change. If you read more slowly than the lock
   * changes, you get only the newest state. The watch ends when you leave the loop.
   */
  watch(name: string, options: WatchOptions = {}): AsyncGenerator<LockState, void, undefined> {
    checkOptions('watch', options, ['signal', 'timeoutMs']);
    checkSignal(options.signal);
    const timeoutMs = timeoutOf(options.timeoutMs);
    return watch(this.#keeper, this.#keeper.nameOf(name), options.signal, timeoutMs);
  }

  /**
   * Renews a claim by its token, for a program that received the token from another program. The client
   * does not keep renewing the claim.
   */
  async renew(name: string, lockToken: string, options: RenewOptions = {}): Promise<Renewed> {
    warnOfUnknownOptions('renew', options, ['ttlMs', 'metadata']);
    const query = {
      name: this.#keeper.nameOf(name),
      token: tokenOf(lockToken),
      ttlMs: ttlOf(options.ttlMs),
      metadata: metadataJson(options.metadata),
    };
    return renewByToken(
      this.#keeper,
      query,
      ({ fencingToken, ttlMs, expiresInMs, receivedAt }, { sentAt }) => {
        const limitMs = Math.max(0, sentAt + this.#keeper.pendingTtls.shortestMs(lockToken) - receivedAt);
        return { fencingToken, ttlMs, expiresInMs: Math.min(expiresInMs, limitMs) };
      },
    );
  }

  /** Releases a claim by its token. Rejects with the code `not_held` if the token does not hold the lock. */
  async release(name: string, lockToken: string): Promise<void> {
    return releaseByToken(this.#keeper, name, tokenOf(lockToken));
  }

  /** Ends claims regardless of who holds them; for administrators. Returns how many claims were ended. */
  async forceRelease(name: string, options: ForceOptions): Promise<number> {
    checkOptions('forceRelease', options, ['reason', 'fencingToken']);
    const { reason, fencingToken } = options;
    const query = {
      op: Op.force,
      name,
      reason: textOf('reason', reason, OWNER_CHARACTERS_MAX),
      fencingToken: fencingTokenOf(fencingToken),
    };
    return callOnce(this.#keeper, query, ({ queueLength }) => queueLength);
  }

  /**
   * Aborts the signals of all held locks and sessions, and gives their holders a grace period to release them. It
   * never shortens a lock. The lock of `using` or of a campaign is renewed until its work ends. Any other that is
   * still held then is logged and left to expire with a full TTL, unless its holder releases it. None of them keeps
   * the process alive. Only the options of the first call count.
   *
   * All that begins when the last running firing of `once` has ended. Until then, it only ends elections,
   * leaderships and other calls of `once`. If the grace period ends first, it returns, and the client finishes
   * closing after the firing.
   */
  close(options?: CloseOptions): Promise<void> {
    // When `close` is used as a listener, its argument is a signal name or an event.
    if (options?.constructor === Object)
      warnOfUnknownOptions('close', options, ['graceMs', 'releaseLocks', 'release']);
    const graceMs = integerOf('graceMs', options?.graceMs, 0, GRACE_MS_MAX);
    const { release, releaseLocks = false } = options ?? {};
    if (typeof releaseLocks !== 'boolean') throw wrong('releaseLocks', 'true or false', releaseLocks);
    if (releaseLocks && release === false) throw badRequest('releaseLocks contradicts release: false');
    return this.#keeper.close({ graceMs, releaseLocks, release });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

const openWebSocket: OpenTransport = (...parameters) => new WebSocketLink(...parameters);
const openRouted: OpenTransport = (host, url, apiKey, events, turn) =>
  new WebSocketLink(host, url, apiKey, events, turn, true);

function routesDirectly(
  { routing, transport }: HoldfastOptions,
  urls: readonly string[],
  host: Host,
): boolean {
  if (routing === undefined) return false;
  if (routing !== 'direct') throw wrong('routing', '"direct"', routing);
  if (!transport && new Set(urls).size > 1) return true;
  host.warn?.(
    'Direct routing needs WebSockets and a URL for each server, so requests are forwarded as usual.',
  );
  return false;
}

function checkClientOptions(options: Partial<HoldfastOptions>): void {
  // A string is probably the URL, which may contain a password, so the message does not show it.
  if (typeof options === 'string') throw badRequest('the options of Holdfast must be an object: { url }');
  checkOptions('Holdfast', options, [
    'url',
    'clusterId',
    'apiKey',
    'transport',
    'routing',
    'place',
    'owner',
    'ttlMs',
    'timeoutMs',
    'earlyRelease',
    'tracer',
  ]);
  const { clusterId, transport, tracer, earlyRelease = true } = options;
  if (typeof earlyRelease !== 'boolean') throw wrong('earlyRelease', 'true or false', earlyRelease);
  if (clusterId !== undefined) checkClusterId(clusterId);
  if (typeof (transport ?? openWebSocket) !== 'function') {
    throw wrong('transport', 'the export http of holdfast/client/http', transport);
  }
  if (tracer && typeof tracer.startActiveSpan !== 'function') {
    throw wrong('tracer', 'an OpenTelemetry tracer', tracer);
  }
}

function checkClusterId(id: string): void {
  // The value may be a misplaced API key, so the message does not show it.
  if (!isClusterId(id)) throw badRequest('clusterId must be a string of 16 lower-case hex digits');
}

export function isClusterId(id: unknown): boolean {
  return typeof id === 'string' && /^[0-9a-f]{16}$/.test(id);
}

function timeoutOf(timeoutMs: number | undefined): number | undefined {
  return integerOf('timeoutMs', timeoutMs, TIMEOUT_MS_MIN, TIMEOUT_MS_MAX);
}

function fencingTokenOf(token: number | undefined): number {
  return integerOf('fencingToken', token, 1, Number.MAX_SAFE_INTEGER) ?? 0;
}

/** The jsdom of Jest 29 has no `URL.canParse`. */
function isServerUrl(url: string): boolean {
  try {
    return /^(http|ws)s?:/i.test(url) && !new URL(url).host.includes(',');
  } catch {
    return false;
  }
}

/** A URL may contain commas. So only a comma before a scheme separates, and none beside a query or fragment. */
function splitList(url: string | URL): string[] {
  if (typeof url !== 'string' || /[?#]/.test(url)) return [String(url)];
  return url.split(/\s*,\s*(?=(?:http|ws)s?:\/\/)/i);
}

/** Validates the URLs, and strips a trailing slash or the WebSocket path. */
export function urlsOf(given: HoldfastOptions['url']): string[] {
  const urls = [given].flat().flatMap(splitList);
  if (urls.length === 0) throw badRequest('url is empty');
  return urls.map((url) => {
    if (!isServerUrl(url)) {
      const shown = quote(url.replace(/^(\w+:\/\/)?.*@/s, '$1…@'));
      throw badRequest(`url must be like http://127.0.0.1:7420, or a list of such URLs, not ${shown}`);
    }
    const { origin, pathname, username, password, search } = new URL(url);
    if (username || password) {
      throw badRequest(`url must not have credentials (user name, password): use ${origin} and apiKey`);
    }
    if (search) warnOnce(`The query in the url of ${origin} is ignored.`);
    return (origin + pathname).replace(/^ws/, 'http').replace(/(\/v1\/ws)?\/*$/, '');
  });
}
