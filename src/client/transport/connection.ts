/**
 * Manages all calls of a client and its link to a server. When a link breaks, the next
 * one sends all open calls again, in the same order and with the same tokens. So nothing
 * takes effect twice.
 *
 * connection-state.ts draws its states. In each of them it may be closing: only releases and the renewals of locks in
 * use go on then.
 */
import type { OpResponse } from '../protocol/response.ts';
import { BackgroundCall, type Call, FinalCall, isThrottled, isUnconfirmed, PLAIN_PARAMS } from './call.ts';
import { type ConnectionState, type InUse, inUseOf, unservedOf } from './connection-state.ts';
import { lightest } from './dialing/choice.ts';
import type { Cluster } from './dialing/cluster.ts';
import { backoffMs, Dialer, type Servers } from './dialing/dialer.ts';
import { errorOf, HoldfastError, quote, UnavailableError } from '../errors.ts';
import { FlowControl } from './flow-control.ts';
import type { Host } from './host.ts';
import {
  BACKOFF_MS,
  CONTINUE_AFTER_MS,
  FINISH_MS,
  FRAME_CALLS,
  IDLE_MS,
  KEY_MEMORY_MS,
  LEAVE_INTERVAL_MS,
  LEAVE_MS,
  LINGER_AGAIN_MS,
  LINGER_MS,
  NEW_KEY_MS,
  PRESUME_QUEUED_MS,
  REST_MS,
  TICK_MS,
  WAIT_MS_MAX,
} from '../limits.ts';
import { cannotServe, Delays, isRenewal } from './leaving.ts';
import type { Link } from './link.ts';
import { EarlyReleases } from './calls/early-releases.ts';
import { OpenCalls } from './calls/open-calls.ts';
import * as Op from '../protocol/ops.ts';
import { ReplacedLinks } from './replaced-links.ts';
import { StallWarning } from './stall-warning.ts';
import type { Timer } from '../timers.ts';
import { CHANGED, MOVE, NO_REQUEST, PING_ID, RELEASED } from '../protocol/wire.ts';

export interface ConnectionSettings extends Servers {
  /** Whether `apiKey` is a function, so that the next link may use a different key. */
  readonly hasKeyFunction: boolean;
  /** How long waits and watches make no progress before the client warns. */
  readonly warnAfterMs: number;
  readonly isDirect?: boolean;
  readonly earlyRelease: boolean;
}

export interface ConnectionEvents {
  /** There is a new link. The client must resubscribe to events, which the service sends to one socket. */
  linked(link: Link, carries?: (name: string) => boolean): void;
  /** The client has given up its cluster, and with it all locks. */
  startedOver(): void;
  /** An event that belongs to no call. */
  event(response: OpResponse): void;
  /** Whether the process must stay alive even if no call is open. */
  isNeeded(): boolean;
  /** Called with 1 when a call opens, and with -1 when it ends. */
  readonly count?: (name: string, change: number) => void;
}

/** What locks need of their connection, or of several (direct.ts). */
export type Connections = Pick<
  Connection,
  | 'cluster'
  | 'submit'
  | 'resume'
  | 'fail'
  | 'forget'
  | 'abandon'
  | 'timeoutOf'
  | 'flush'
  | 'endStandbys'
  | 'beginClosing'
  | 'drain'
  | 'finish'
> &
  Pick<ConnectionEvents, 'count'>;

export class Connection {
  readonly cluster: Cluster;
  readonly #host: Host;
  readonly #settings: ConnectionSettings;
  readonly #dialer: Dialer;
  readonly #events: ConnectionEvents;
  #state: ConnectionState = { name: 'idle' };
  readonly #replaced: ReplacedLinks;
  #leftAt = -Infinity;
  /** The last two times that the client left a server because of a rejection, oldest first. */
  #rejectedAt = [-Infinity, -Infinity];
  readonly #delays = new Delays();
  readonly #open: OpenCalls;
  readonly #early = new EarlyReleases();
  /** At most FRAME_CALLS. */
  #unsent: Call[] = [];
  /** Open calls that pause before they are sent again. */
  readonly #paused = new Map<Call, Timer>();
  #nextId: number;
  #ticker: Timer | undefined;
  /** Runs while there are no ticks. */
  #restTimer: Timer | undefined;
  /** When the client last had a tick, or a call after it had none. */
  #activeAt = Infinity;
  /** When the connection rests if only background calls are open. */
  #restAt = 0;
  #wasAccepted = false;
  /** When the service began to reject the key. */
  #keyRejectedAt = -Infinity;
  readonly #stallWarning: StallWarning;
  #isClosing = false;
  #rejectsStandbys = false;
  /** Set while a closing connection waits for its last calls. */
  #draining: { readonly done: Promise<void>; callEnded(): void } | undefined;

  constructor(host: Host, settings: ConnectionSettings, events: ConnectionEvents) {
    this.#host = host;
    this.#settings = settings;
    this.#events = events;
    this.#open = new OpenCalls(events.count);
    this.#replaced = new ReplacedLinks(host, this.#open, () => this.#areWaitsMoving());
    this.#stallWarning = new StallWarning(host, this.#open, settings.warnAfterMs);
    this.#nextId = host.lastRequestId ?? 0;
    this.#dialer = new Dialer(host, settings, {
      found: (link) => this.#linked(link),
      failed: (error) => this.#stallWarning.failed(error),
      rejected: (error) => this.#disconnected(error),
      responded: (link, id, response) =>
        this.#replaced.has(link)
          ? this.#replacedResponded(link, id, response)
          : this.#responded(id, response),
      closed: (link, error) => link === this.#link && this.#disconnected(error),
      startedOver: () => {
        this.#dropLink();
        this.#state = { name: 'dialing', isAfterRest: false };
        events.startedOver();
      },
    });
    this.cluster = this.#dialer.cluster;
  }

  /**
   * Sends a call, which gets exactly one result. Calls of one event-loop turn are sent together. With an infinite
   * pause, the call is deferred until `resume`, but can fail like any other.
   */
  submit(call: Call, pauseMs = 0): void {
    if (
      this.#state.name === 'closed' ||
      (this.#rejectsStandbys && standsBy(call)) ||
      (this.#isClosing && !isRelease(call) && !(call instanceof BackgroundCall && isRenewal(call)))
    ) {
      this.#host.atTurnEnd(() => call.failed(closedError()));
      return;
    }
    if (this.#open.size === this.#early.returned) this.#hangUpIfStale(this.#host.now());
    if (call.mayBeEarly && this.#settings.earlyRelease) this.#early.mark(call);
    this.#add(call);
    if (this.#state.name === 'resting') this.#state = { name: 'idle' };
    else if (this.#state.name === 'dialing' && this.#state.isAfterRest)
      this.#state = { name: 'dialing', isAfterRest: false };
    if (pauseMs === Infinity) call.isDeferred = true;
    else if (pauseMs > 0) this.#pause(call, pauseMs);
    else this.#queue(call);
    if (!this.#ticker) this.#wake(LINGER_MS);
  }

  resume(call: Call): void {
    if (!this.#open.has(call)) return;
    call.isDeferred = false;
    this.#queue(call);
  }

  /** Ends a call with this error, if it is still open. */
  fail(call: Call, error: HoldfastError): void {
    if (!this.#open.has(call)) return;
    this.forget(call);
    call.failed(error);
  }

  /** Drops a call whose caller no longer needs the result. Returns whether it may have taken effect. */
  forget(call: Call): boolean {
    if (!this.#open.has(call)) return false;
    this.#open.delete(call);
    if (call.early) this.#early.ended(call, this.#host.now());
    this.#unsent = this.#unsent.filter((one) => one !== call);
    this.#state.flow?.forget(call);
    this.#paused.get(call)?.cancel();
    this.#paused.delete(call);
    this.#link?.forget(call);
    this.#draining?.callEnded();
    return call.sends > 0;
  }

  /**
   * Ends any claim, wait or session that the token may belong to. Tries until `giveUpAt`, and for as long as
   * the claim's session lives, whose keep-alives would otherwise renew it for ever.
   */
  abandon(
    op: number,
    name: string,
    token: string,
    giveUpAt: number,
    session?: { leftMs(): number },
    params = PLAIN_PARAMS,
  ): void {
    const send = (until: number, pauseMs: number): void => {
      const call = new BackgroundCall(op, name, token, until);
      call.params = params;
      const retry = (): unknown => session?.leftMs() && send(this.#host.now() + session.leftMs(), TICK_MS);
      call.failed = retry;
      call.responded = ({ status }) => status >= 429 && retry();
      this.submit(call, pauseMs);
    };
    this.#restAt = Math.max(this.#restAt, this.#host.now() + LINGER_MS);
    send(giveUpAt, 0);
  }

  /** Builds the timeout error for a call, including the most recent failure that the client saw. */
  timeoutOf({ rejection }: Call): HoldfastError {
    const trouble = this.#trouble;
    const what = trouble?.message ?? 'No response came in time';
    const message = rejection ? `${what}; the last response was ${rejection.message}` : what;
    const error = new UnavailableError(message, trouble?.cause ?? rejection);
    error.requestId = rejection?.requestId ?? '';
    return error;
  }

  /** Fails the open and later acquires of leaderships and firings. */
  endStandbys(): void {
    this.#rejectsStandbys = true;
    for (const call of this.#open.all()) if (standsBy(call)) this.fail(call, closedError());
  }

  /** Fails all open and later calls except releases. */
  beginClosing(): void {
    this.#isClosing = true;
    for (const call of this.#open.all()) if (!isRelease(call)) this.fail(call, closedError());
  }

  /** Resolves when the open calls have their responses, or after a short time. Early releases get their timeout. */
  drain(): Promise<void> {
    if (this.#open.size === 0) return Promise.resolve();
    if (this.#draining) return this.#draining.done;
    let resolve!: () => void;
    const done = new Promise<void>((settle) => (resolve = settle));
    const end = (): void => {
      timer.cancel();
      this.#draining = undefined;
      resolve();
    };
    const endUnlessAwaited = (): void => {
      if (this.#early.isAwaited(this.#host.now())) timer = this.#host.after(TICK_MS, endUnlessAwaited);
      else end();
    };
    let timer = this.#host.after(FINISH_MS, endUnlessAwaited);
    this.#draining = { done, callEnded: () => this.#open.size === 0 && end() };
    return done;
  }

  async finish(): Promise<void> {
    await this.drain();
    this.#ticker?.cancel();
    this.#restTimer?.cancel();
    this.#hangUp();
    this.#state = { name: 'closed' };
    for (const call of this.#open.all()) this.fail(call, closedError());
  }

  // ---- for direct routing

  get healthyLink(): Link | undefined {
    return this.#state.name === 'linked' ? this.#state.link : undefined;
  }

  get isBusy(): boolean {
    return this.#open.awaited > this.#early.returned;
  }

  get isAtPreferred(): boolean {
    return this.#link?.url === this.#dialer.preferred?.url;
  }

  openCalls(): Call[] {
    return this.#open.all();
  }

  /** Uses this server whenever it works. A change must not resend a forced release, or delay a late renewal. */
  prefer(url: string): void {
    const isInTheWay = (call: Call): boolean =>
      call.op === Op.force || (isRenewal(call) && this.#host.now() - call.firstSentAt > TICK_MS);
    this.#dialer.preferred = { url, mayReturn: () => !this.#open.active().some(isInTheWay) };
  }

  /** Another connection has started over. */
  leaveCluster(): void {
    if (this.#link) this.#disconnected(new UnavailableError('The client has changed its cluster'));
  }

  // ---- calls

  #add(call: Call): void {
    do this.#nextId = (this.#nextId + 1) % PING_ID;
    while (this.#open.get(this.#nextId));
    call.id = this.#nextId;
    this.#open.add(call);
  }

  #pause(call: Call, pauseMs: number): void {
    const resume = (): void => {
      this.#paused.delete(call);
      this.#queue(call);
    };
    this.#paused.set(call, this.#host.after(pauseMs, resume));
    if (call.rejection) this.#stallWarning.unconfirmed(call);
  }

  #queue(call: Call): void {
    const count = this.#unsent.push(call);
    if (count === 1) this.#host.atTurnEnd(() => this.flush());
    if (count === FRAME_CALLS) this.flush();
  }

  /** Sends the queued calls without waiting for the end of the turn. */
  flush(): void {
    this.#leaveIfReplaced();
    const calls = this.#unsent;
    this.#unsent = [];
    if (this.#state.link) this.#send(calls, this.#state);
    // The next link sends all open calls.
    else if (calls.length > 0) this.#dial();
  }

  #send(wanted: readonly Call[], { link, flow }: InUse): void {
    this.#write(link.ping ? flow.admit(wanted) : wanted, link);
  }

  #write(calls: readonly Call[], link: Link): void {
    const now = this.#host.now();
    for (const call of calls) {
      this.#open.activate(call);
      call.sentAt = now;
      if (call.sends++ === 0) call.firstSentAt = now;
      if (call.waitUntil > 0) {
        call.waitMs = Math.min(WAIT_MS_MAX, Math.max(0, Math.ceil(call.waitUntil - now)));
      }
      // Without the event `queued`, no response is due before the end of the wait.
      call.silentMs = link.reportsQueued ? 0 : 0 - call.waitMs;
    }
    link.send(calls);
    while (this.#state.flow?.takePing()) link.ping?.();
  }

  #responded(id: number, response: OpResponse): void {
    if (response.status === MOVE) return this.#move(response.queueLength);
    if (id === NO_REQUEST) return this.#events.event(response);
    const state = this.#state;
    if (id === PING_ID && state.link) return this.#write(state.flow.ponged(), state.link);
    const call = this.#open.get(id);
    if (call === undefined) return;
    if (state.link?.lacksEvents) this.#delays.respondedOverHttp(call);
    call.silentMs = undefined;
    this.#wasAccepted = true;
    this.#keyRejectedAt = -Infinity;
    this.#dialer.worked();
    if (response.status < 200) {
      if (response.status === RELEASED && !this.#early.decided(call, response.receivedAt)) return;
      call.rejection = undefined;
      return call.responded(response);
    }
    if (this.#early.castsDoubtOn(call, response)) return this.#askAgain(call);
    if (response.code === '') {
      if (isRenewal(call)) this.#delays.renewed(call, response.receivedAt);
      if (state.link && call === unservedOf(state)) this.#stay(state);
    } else {
      if (response.code === 'overloaded') this.#delays.overloadedAt = this.#host.now();
      if (cannotServe(call, response.code)) this.#leaveForRejection(call);
      if (this.#retry(call, response)) return;
    }
    this.#open.delete(call);
    if (call.early) this.#early.ended(call, response.receivedAt);
    call.responded(response);
    this.#draining?.callEnded();
  }

  /** Passes on the events that the new link may have missed, and the success of a renewal. */
  #replacedResponded(link: Link, id: number, response: OpResponse): void {
    if (id === NO_REQUEST && response.status !== MOVE) return this.#events.event(response);
    const call = this.#open.get(id);
    if (call === undefined) return;
    if (response.status === CHANGED && isUnconfirmed(call)) return call.responded(response);
    if (response.status !== 200 || this.cluster.isReplaced(link)) return;
    const sentAt = this.#replaced.succeeded(link, call);
    if (sentAt === undefined) return;
    const lastSentAt = call.sentAt;
    call.sentAt = sentAt;
    this.#delays.renewed(call, response.receivedAt);
    call.responded(response);
    if (call.staysOpen()) call.firstSentAt = call.sentAt = lastSentAt;
    else this.forget(call);
  }

  /** If the release takes too long, the call times out. */
  #askAgain(call: Call): void {
    call.rejection = new UnavailableError(
      `in doubt, because a release of ${quote(call.name)} was not confirmed`,
    );
    const leftMs = call.giveUpAt - this.#host.now();
    this.#pause(call, BACKOFF_MS / 2 + Math.min(leftMs / 3, backoffMs(call.sends, this.#host.random)));
  }

  /** Decides from the error whether to send the call again. Returns true if so. */
  #retry(call: Call, response: OpResponse): boolean {
    const { code, status, retryAfterMs } = response;
    // A wait is `cancelled` when a late copy from an earlier connection replaces it. Other
    // errors concern the call itself, not the server: the caller decides whether to retry.
    if (status <= 502 && code !== 'rate_limited' && code !== 'cancelled') return false;
    if (call.isPaced && isThrottled(code)) return false;
    const leftMs = call.giveUpAt - this.#host.now();
    const pauseMs = retryAfterMs / 2 + Math.min(leftMs / 3, backoffMs(call.sends, this.#host.random));
    if (pauseMs + BACKOFF_MS >= leftMs) return false;
    const error = (call.rejection = errorOf(response, call.name));
    // Another server, or the successor of this one, gets all open calls.
    if (code === 'draining') this.#disconnected(error);
    else this.#pause(call, pauseMs);
    return true;
  }

  // ---- the link

  get #link(): Link | undefined {
    return this.#state.link;
  }

  get #trouble(): HoldfastError | undefined {
    return this.cluster.doubt ?? this.#dialer.error;
  }

  /** Another address has reported a newer restore since this link was opened. */
  #leaveIfReplaced(): void {
    const link = this.#link;
    if (link && this.cluster.isReplaced(link))
      this.#disconnected(new UnavailableError(`A restore has replaced ${link.url}`));
  }

  #dial(): void {
    if (this.#state.name === 'closed') return;
    if (this.#state.name !== 'dialing') this.#state = { name: 'dialing', isAfterRest: false };
    this.#dialer.dial();
  }

  #linked(link: Link): void {
    this.#replaced.replace(this.#link);
    this.#endPauses();
    const state = { name: 'linked', link, linkedAt: this.#host.now(), flow: new FlowControl() } as const;
    this.#state = state;
    this.#unsent = [];
    link.keepProcess(this.#ticker !== undefined);
    const calls = this.#open.all().filter((call) => !call.isDeferred);
    this.#send(calls, state);
    this.#events.linked(link);
  }

  #disconnected(error: HoldfastError): void {
    this.#dropLink();
    this.#dialer.error = error;
    // No server is at fault, so the next call fails without a backoff.
    if (error.code === 'unsupported_runtime') this.#dialer.stop();
    if (!error.retryable && !this.#mayGetNewKey(error)) {
      for (const call of this.#open.all()) this.fail(call, error);
    } else if (this.#open.size > 0 || this.#events.isNeeded()) {
      // With direct routing, an idle connection dials because another is busy. Only a tick can stop that.
      if (!this.#ticker) this.#wake(LINGER_MS);
      this.#dial();
    } else this.#dialer.stop();
  }

  /** An `apiKey` function may need a moment to obtain a new token after the old one expires. */
  #mayGetNewKey({ code }: HoldfastError): boolean {
    if (code !== 'unauthenticated' || !this.#settings.hasKeyFunction) return false;
    const now = this.#host.now();
    // A wait over HTTP gets no response that would confirm the new key, so old rejections are
    // forgotten.
    if (now - this.#keyRejectedAt > KEY_MEMORY_MS) {
      // Even the client's first token may have expired in transit.
      this.#keyRejectedAt = now;
      return true;
    }
    return this.#wasAccepted && now - this.#keyRejectedAt < NEW_KEY_MS;
  }

  #dropLink(): void {
    this.#link?.close();
    this.#state = { name: 'idle' };
    this.#endPauses();
  }

  #endPauses(): void {
    for (const timer of this.#paused.values()) timer.cancel();
    this.#paused.clear();
  }

  #areWaitsMoving(): boolean {
    const isMoving = (call: Call): boolean => call.waitUntil > 0 && call.sends > 1 && isUnconfirmed(call);
    return this.#state.flow?.hasBacklog || this.#open.all().some(isMoving);
  }

  #hangUp(): void {
    this.#replaced.closeAll();
    this.#dropLink();
    this.#dialer.stop();
  }

  /** The server asks the client to move to one with fewer than `below` sockets. */
  #move(below: number): void {
    const link = this.#link;
    // Over HTTP with one URL, the server's end of the connection is the whole move.
    if (!link || this.#isClosing || (link.lacksEvents && this.#settings.urls.length < 2)) return;
    // A second copy of a forced release could end the claim of the next holder.
    this.#dialer.move((candidates) =>
      this.#open.active().some(({ op }) => op === Op.force) ? undefined : lightest(candidates, link, below),
    );
  }

  /** Moves for delays don't count towards the interval, because one may have led to this server. */
  #leaveForRejection(call: Call): void {
    const now = this.#host.now();
    const [earlier, last] = this.#rejectedAt;
    if (this.#settings.urls.length < 2 || now - earlier <= LEAVE_INTERVAL_MS || unservedOf(this.#state))
      return;
    this.#rejectedAt = [last, now];
    this.#leave(call);
  }

  #leave(call: Call): void {
    const state = this.#state;
    if (state.name !== 'linked') return;
    this.#state = { ...state, name: 'leaving', unserved: call };
    this.#leftAt = this.#host.now();
    this.#dialer.leave(state.link);
  }

  /** Ends the search for another server. */
  #stay(inUse: InUse): void {
    this.#state = { name: 'linked', ...inUseOf(inUse) };
    this.#dialer.use(inUse.link);
  }

  #checkLink(link: Link, isExpecting: boolean, now: number): void {
    const isSilent = link.check(isExpecting);
    // Over HTTP, the check may end calls, and so change the state.
    const state = this.#state;
    if (!state.link) return;
    if (!isSilent) return this.#checkSearch(state, isExpecting, now);
    const error = new UnavailableError(`No response from ${link.url}`);
    if (state.name !== 'silent') {
      this.#state = { name: 'silent', ...inUseOf(state), since: now, unserved: unservedOf(state) };
      this.#dialer.error = error;
    } else if (now - state.since > this.#settings.patienceMs) return this.#disconnected(error);
    this.#dialer.dial();
  }

  /** Begins or ends the search for another server while the one in use responds. */
  #checkSearch(state: ConnectionState & InUse, isExpecting: boolean, now: number): void {
    const unserved = unservedOf(state);
    const isIdle = !isExpecting && !this.#events.isNeeded();
    if (unserved && !isIdle && now - this.#leftAt <= LEAVE_MS)
      this.#state = { name: 'leaving', ...inUseOf(state), unserved };
    else if (state.name !== 'linked') this.#stay(state);
    this.#dialer.error = undefined;
    const delayed = this.#state.name === 'linked' && this.#delays.reasonToLeave(this.#open.active(), now);
    if (delayed) this.#leave(delayed);
    else this.#dialer.measure();
  }

  // ---- ticks, which run and keep the process alive while there is something to do

  #wake(lingerMs: number): void {
    this.#restTimer?.cancel();
    this.#restAt = this.#host.now() + lingerMs;
    this.#link?.keepProcess(true);
    this.#tickLater();
  }

  #tickLater(): void {
    this.#ticker = this.#host.after(TICK_MS, () => this.#tick());
  }

  #tick(): void {
    // First, so that the ticks go on in a program that survives an exception of this one.
    this.#tickLater();
    const now = this.#host.now();
    // After a pause of this process, the response to a background call may only be unread.
    if (now - this.#activeAt > LINGER_MS) this.#restAt = Math.max(this.#restAt, now + LINGER_MS);
    this.#hangUpIfStale(now);
    this.#leaveIfReplaced();
    // Calls that time out now count too: their callers may retry, so a slow connect should continue.
    const wasAwaited = this.isBusy;
    this.#open.activateDue(now);
    for (const call of this.#open.active()) this.#checkCall(call, now);
    this.#leaveIfOverdue(now);
    const isExpecting = this.#open.size > 0;
    if (this.#link) this.#checkLink(this.#link, isExpecting, now);
    this.#stallWarning.tick(now, this.#trouble, this.#events.isNeeded());
    const isNeeded = this.#events.isNeeded() || wasAwaited || this.isBusy || this.#early.isAwaited(now);
    if (isNeeded) this.#restAt = Math.max(this.#restAt, now + LINGER_MS);
    const isStillDown =
      this.#state.name === 'dialing' && this.#state.isAfterRest && !this.#dialer.hasAttempts;
    if (isNeeded || (isExpecting && now < this.#restAt && !isStillDown)) return;
    this.#ticker?.cancel();
    this.#ticker = undefined;
    if (isExpecting) this.#rest();
    else if (this.#link) this.#hangUpLater(this.#link);
    else this.#hangUp();
  }

  /** No timer runs in a frozen serverless function, and its socket may have been dropped meanwhile. */
  #hangUpIfStale(now: number): void {
    const isStale = now - this.#activeAt >= IDLE_MS;
    this.#activeAt = now;
    // The function often returns right after a release, whose confirmation it then never reads.
    if (!isStale || this.#open.size > this.#early.returned || this.#events.isNeeded()) return;
    this.#hangUp();
    if (this.#open.size > 0) this.#dial();
  }

  #hangUpLater(link: Link): void {
    link.keepProcess(false);
    this.#restTimer = this.#host.after(IDLE_MS, () => this.#hangUp());
    this.#restTimer.unref?.();
  }

  #checkCall(call: Call, now: number): void {
    if (now >= call.giveUpAt) return this.fail(call, this.timeoutOf(call));
    if (!this.#open.has(call)) return;
    if (call.silentMs !== undefined) {
      // A parked wait has missed ticks, so the clock tells how much of it is left.
      call.silentMs = Math.max(call.silentMs + TICK_MS, Math.min(0, now - call.sentAt - call.waitMs));
      if (call.silentMs > 0) this.#stallWarning.unconfirmed(call);
    }
    // A late renewal loses the lock, so the reconnect delay shrinks with the lock's remaining time.
    if (isRenewal(call)) this.#dialer.hurry(Math.max(TICK_MS, (call.giveUpAt - now) / 2));
    else if (call.op !== Op.force) this.#continueOrPark(call, now);
  }

  /** Even a single URL may lead to another process next time. */
  #leaveIfOverdue(now: number): void {
    const state = this.#state;
    if (!state.link) return;
    const overdue = this.#delays.overdue(this.#open.active(), Math.max(state.linkedAt, this.#leftAt), now);
    if (overdue) this.#leave(overdue);
  }

  #continueOrPark(call: Call, now: number): void {
    if (!this.#link) return this.#open.park(call, now, Infinity);
    const isLong = call.waitMs > CONTINUE_AFTER_MS && now < call.waitUntil;
    const continueAt = isLong ? call.sentAt + CONTINUE_AFTER_MS : Infinity;
    if (now > continueAt) return this.#continue(call);
    if (call.silentMs !== undefined) {
      if (call.silentMs >= 0 || now - call.sentAt < PRESUME_QUEUED_MS) return;
      this.#stallWarning.confirmed(call);
      call.presumedQueued();
    }
    this.#open.park(call, now, continueAt);
  }

  /** Sends a long wait again before the service ends it. */
  #continue(call: Call): void {
    if (this.#paused.has(call) || this.#unsent.includes(call)) return;
    // The call gets a new id, because the earlier request gets `cancelled` when this one replaces it.
    this.#open.delete(call);
    this.#add(call);
    this.#queue(call);
  }

  /**
   * Lets the process exit. If something else keeps it alive, the background calls are retried later. All
   * connections of the process wake at the same times, or they could take turns at keeping it alive.
   */
  #rest(): void {
    for (const call of this.#early.takeUnreported())
      this.#host.warn?.(
        `The release of ${quote(call.name)} is not confirmed yet, so the lock may stay held until its TTL or ` +
          `session ends if the process exits: ${this.timeoutOf(call).message}`,
      );
    this.#hangUp();
    this.#unsent = [];
    this.#state = { name: 'resting' };
    const periodMs = LINGER_AGAIN_MS + REST_MS;
    const restMs = TICK_MS + periodMs - ((this.#host.now() + TICK_MS) % periodMs);
    this.#restTimer = this.#host.after(restMs, () => {
      this.#wake(LINGER_AGAIN_MS);
      this.#state = { name: 'dialing', isAfterRest: true };
      this.#dialer.dial();
    });
    this.#restTimer.unref?.();
  }
}

function standsBy({ params }: Call): boolean {
  return params.standby || params.firing !== '';
}

function isRelease(call: Call): boolean {
  return call instanceof FinalCall || call.op === Op.release || call.op === Op.sessionEnd;
}

function closedError(): HoldfastError {
  return new HoldfastError('closed', 'The client was closed');
}
