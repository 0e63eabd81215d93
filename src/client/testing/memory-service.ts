/**
 * The rules of the service, in memory: claims, firings, queues, sessions and watches. It is handed a clock, knows
 * no transport, and expects valid requests. The client's tests run against both this and the real server.
 *
 * Unlike the real service it forgets no name and no token, because it lives only as long as a test.
 */
import { Multimap } from '../collections/multimap.ts';
import type { Host } from '../transport/host.ts';
import { TTL_MS, WAITERS_MAX } from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import { MODES } from '../protocol/response.ts';
import { EXPIRED, FORCED, SESSION_ENDED } from '../protocol/wire.ts';
import { type Claim, type Expiry, leftMsOf, MemoryLock, type Waiter } from './memory-lock.ts';
import { isOnSession, type MemoryRequest, type MemoryResponse, rejection, type Respond } from './messages.ts';

export type ServiceClock = Pick<Host, 'now' | 'after'>;

/** In place of the status of a `lost` event: the holder released the claim. */
const RELEASED = 0;

export class MemoryService {
  /** Called when a claim ends, before anybody else can get the lock. */
  onFreed: (token: string) => void = () => {};
  readonly #clock: ServiceClock;
  readonly #locks = new Map<string, MemoryLock>();
  readonly #sessions = new Map<string, Expiry>();
  /** The claims, waits and forced claims of each session, by its id. */
  readonly #claims = new Multimap<string, Claim>();
  readonly #waiters = new Multimap<string, Waiter>();
  readonly #forced = new Multimap<string, Claim>();
  /** The locks by name, as of the last listing. */
  #sorted: MemoryLock[] = [];
  /** The tokens of ended claims and sessions, which a late request must not revive. */
  readonly #ended = new Set<string>();
  #fencingToken = 0;

  constructor(clock: ServiceClock) {
    this.#clock = clock;
  }

  lock(name: string): MemoryLock {
    const lock = this.#locks.get(name) ?? new MemoryLock(name, () => this.#clock.now());
    this.#locks.set(name, lock);
    return lock;
  }

  /** Returns the first `count` held locks that match, in the order of their names. */
  heldLocks({ after = '', prefix = '', owner = '', count = Infinity } = {}): MemoryLock[] {
    if (this.#sorted.length < this.#locks.size) {
      this.#sorted = [...this.#locks.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    }
    let [low, high] = [0, this.#sorted.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      const { name } = this.#sorted[middle];
      if (name <= after || name < prefix) low = middle + 1;
      else high = middle;
    }
    const found: MemoryLock[] = [];
    while (found.length < count && low < this.#sorted.length) {
      const lock = this.#sorted[low++];
      if (!lock.name.startsWith(prefix)) break;
      if (lock.holders.some(({ params }) => !owner || params.owner === owner)) found.push(lock);
    }
    return found;
  }

  /** Returns a function that withdraws the request, if it is a wait or a watch. */
  handle(request: MemoryRequest, respond: Respond): (() => void) | void {
    if (isOnSession(request.op)) return respond(this.#handleSession(request));
    const lock = this.lock(request.name);
    switch (request.op) {
      case Op.acquire:
        return this.#acquire(lock, { request, respond, receivedAt: this.#clock.now() });
      case Op.renew:
        return respond(this.#renew(lock, request));
      case Op.adopt:
        return respond(this.#adopt(lock, request));
      case Op.downgrade:
        return respond(this.#downgrade(lock, request));
      case Op.release:
        return respond(this.#release(lock, request));
      case Op.verify:
        return respond(this.#verify(lock, request));
      case Op.force:
        return respond(this.#force(lock, request));
      case Op.watch:
        lock.watchers.add(respond);
        respond({ ...lock.state(), status: 101 });
        return () => void lock.watchers.delete(respond);
      default:
        return respond({ ...lock.state(), status: 200 });
    }
  }

  // ---- claims

  #acquire(lock: MemoryLock, waiter: Waiter): (() => void) | void {
    const { request, respond } = waiter;
    const { token, params, waitMs } = request;
    const { queue } = lock;
    const claim = lock.claimOf(token);
    if (claim) {
      lock.subscribe(claim, request.listener);
      return respond(this.#grantOf(200, claim));
    }
    if (this.#hasSucceeded(lock, request)) return respond(rejection('already_succeeded'));
    if (this.#ended.has(token)) return respond(rejection('not_held'));
    if (params.sessionId && !this.#sessions.has(params.sessionId)) return respond(rejection('session_ended'));
    const conflict = lock.conflictWith(params);
    if (conflict) return respond(rejection('mode_conflict', { detail: conflict, ...lock.oldestHolder() }));
    if (queue.length === 0 && lock.admits(params)) {
      this.#grant(lock, waiter);
      return lock.changed();
    }
    if (waitMs === 0) return respond(lock.heldResponse('lock_held'));
    const position = queue.findIndex((one) => one.request.token === token);
    if (position >= 0) {
      // A retry keeps the position of the earlier request.
      const [earlier] = queue.splice(position, 1, waiter);
      this.#dequeue(lock, earlier);
      earlier.respond(rejection('cancelled'));
    } else {
      if (queue.length >= WAITERS_MAX) return respond(lock.heldResponse('queue_full'));
      queue.push(waiter);
      lock.contended();
      lock.changed();
    }
    this.#waiters.add(params.sessionId, waiter);
    waiter.timer = this.#clock.after(waitMs, () => this.#withdraw(lock, waiter, 'wait_timeout'));
    return () => this.#withdraw(lock, waiter, 'cancelled');
  }

  #grant(lock: MemoryLock, waiter: Waiter): void {
    const { request, respond, receivedAt } = waiter;
    const { token, ttlMs, params, listener } = request;
    this.#dequeue(lock, waiter);
    const expiry =
      this.#sessions.get(params.sessionId) ?? this.#expiry(ttlMs, () => this.#end(lock, [claim], EXPIRED));
    const fencingToken = ++this.#fencingToken;
    const claim: Claim = { lock, token, params, fencingToken, expiry, metadata: params.metadata, listener };
    lock.add(claim);
    if (params.firing) lock.firings.begin(token, params);
    this.#claims.add(params.sessionId, claim);
    respond({ ...this.#grantOf(201, claim), waitedMs: Math.floor(this.#clock.now() - receivedAt) });
  }

  #renew(lock: MemoryLock, { token, ttlMs, params, listener }: MemoryRequest): MemoryResponse {
    const claim = lock.claimOf(token);
    if (!claim) return rejection('not_held');
    if (claim.params.sessionId) return rejection('session_bound');
    lock.subscribe(claim, listener);
    claim.expiry.ttlMs = ttlMs || claim.expiry.ttlMs;
    this.#restart(claim.expiry);
    if (params.metadata) {
      claim.metadata = params.metadata;
      lock.changed();
    }
    return this.#grantOf(200, claim);
  }

  #adopt(lock: MemoryLock, request: MemoryRequest): MemoryResponse {
    const { token, params } = request;
    if (lock.claimOf(token)) return this.#renew(lock, { ...request, ttlMs: 0 });
    const claim = lock.claimOf(params.oldToken);
    if (!claim || this.#ended.has(token)) return rejection('not_held');
    if (claim.params.sessionId) return rejection('session_bound');
    this.#ended.add(claim.token);
    lock.replaceToken(claim, token, params.owner);
    return this.#renew(lock, request);
  }

  #downgrade(lock: MemoryLock, { token }: MemoryRequest): MemoryResponse {
    const claim = lock.claimOf(token);
    if (!claim) return rejection('not_held');
    if (MODES[claim.params.mode] === 'semaphore') return rejection('mode_conflict', lock.oldestHolder());
    if (MODES[claim.params.mode] === 'exclusive') {
      claim.params = { ...claim.params, mode: MODES.indexOf('shared') };
      this.#serveQueue(lock);
    }
    return this.#grantOf(200, claim);
  }

  #release(lock: MemoryLock, { token, params: { outcome } }: MemoryRequest): MemoryResponse {
    const claim = lock.claimOf(token);
    const isRecorded = outcome !== '' && lock.firings.end(token, outcome, this.#clock.now());
    if (isRecorded) this.#dismissWaiters(lock);
    const waiter = !claim && lock.queue.find((one) => one.request.token === token);
    if (claim) this.#end(lock, [claim], RELEASED);
    else if (waiter) this.#withdraw(lock, waiter, 'cancelled');
    else if (isRecorded) this.#serveQueue(lock);
    this.#ended.add(token);
    return claim || waiter || isRecorded ? { status: 204 } : rejection('not_held');
  }

  #verify(lock: MemoryLock, { token, params }: MemoryRequest): MemoryResponse {
    const claim = lock.claimOf(token, params.fencingToken);
    return claim ? { ...this.#grantOf(200, claim), current: true } : { status: 200, current: false };
  }

  #force(lock: MemoryLock, { params: { fencingToken } }: MemoryRequest): MemoryResponse {
    const claims = lock.claimsWith(fencingToken);
    if (claims.length === 0 && fencingToken > 0) return rejection('not_held');
    for (const claim of claims) if (claim.params.sessionId) this.#forced.add(claim.params.sessionId, claim);
    if (claims.length > 0) this.#end(lock, claims, FORCED);
    return { status: 200, released: claims.length };
  }

  /** Ends the claims, then serves the queue. `status` is that of the `lost` event, or RELEASED. */
  #end(lock: MemoryLock, claims: readonly Claim[], status: number): void {
    for (const claim of claims) {
      const { token, params } = claim;
      this.onFreed(token);
      this.#ended.add(token);
      lock.remove(claim);
      this.#claims.delete(params.sessionId, claim);
      if (!params.sessionId) claim.expiry.timer?.cancel();
      if (status === RELEASED) continue;
      claim.listener?.({ status, token, detail: lock.name });
      if (params.lockDelayMs === 0) continue;
      lock.delayedUntil = Math.max(lock.delayedUntil, this.#clock.now() + params.lockDelayMs);
      this.#clock.after(params.lockDelayMs, () => this.#serveQueue(lock));
    }
    this.#serveQueue(lock);
  }

  // ---- firings

  skip(lock: MemoryLock, key: string): void {
    lock.firings.skip(key, this.#clock.now());
    this.#dismissWaiters(lock);
    this.#serveQueue(lock);
  }

  #hasSucceeded({ firings }: MemoryLock, { params }: MemoryRequest): boolean {
    return firings.hasSucceeded(params.firing, this.#clock.now());
  }

  #dismissWaiters(lock: MemoryLock): void {
    for (const waiter of lock.queue.filter(({ request }) => this.#hasSucceeded(lock, request))) {
      this.#dequeue(lock, waiter);
      waiter.respond(rejection('already_succeeded'));
    }
  }

  // ---- queues

  #withdraw(lock: MemoryLock, waiter: Waiter, code: 'wait_timeout' | 'cancelled'): void {
    if (!this.#dequeue(lock, waiter)) return;
    waiter.respond(code === 'wait_timeout' ? lock.heldResponse(code) : rejection(code));
    this.#serveQueue(lock);
  }

  /** Returns whether the waiter was still in the queue. */
  #dequeue({ queue }: MemoryLock, waiter: Waiter): boolean {
    const position = queue.indexOf(waiter);
    if (position >= 0) queue.splice(position, 1);
    waiter.timer?.cancel();
    this.#waiters.delete(waiter.request.params.sessionId, waiter);
    return position >= 0;
  }

  #serveQueue(lock: MemoryLock): void {
    const { queue } = lock;
    while (queue.length > 0 && lock.admits(queue[0].request.params)) this.#grant(lock, queue[0]);
    lock.changed();
  }

  // ---- sessions and expiries

  #handleSession({ op, token, ttlMs }: MemoryRequest): MemoryResponse {
    const isNew = op === Op.sessionOpen && !this.#sessions.has(token) && !this.#ended.has(token);
    if (isNew)
      this.#sessions.set(
        token,
        this.#expiry(ttlMs, () => this.#endSession(token)),
      );
    const expiry = this.#sessions.get(token);
    if (!expiry) return rejection('session_ended');
    if (op === Op.sessionEnd) {
      this.#endSession(token);
      return { status: 204 };
    }
    if (op === Op.sessionOpen) return this.#grantOf(isNew ? 201 : 200, { fencingToken: 0, expiry });
    this.#restart(expiry);
    const forced = this.#forced.get(token).map(({ fencingToken }) => fencingToken);
    return { ...this.#grantOf(200, { fencingToken: 0, expiry }), forced };
  }

  #endSession(id: string): void {
    this.#sessions.get(id)?.timer?.cancel();
    this.#sessions.delete(id);
    this.#ended.add(id);
    const claims = new Multimap<MemoryLock, Claim>();
    for (const claim of this.#claims.get(id)) claims.add(claim.lock, claim);
    const locks = new Set(claims.keys());
    // All its waiters leave before a queue is served, so that none of them is granted the lock.
    for (const waiter of this.#waiters.get(id)) {
      const lock = this.lock(waiter.request.name);
      locks.add(lock);
      this.#dequeue(lock, waiter);
      waiter.respond(rejection('session_ended'));
    }
    for (const lock of locks) this.#end(lock, claims.get(lock), SESSION_ENDED);
  }

  #expiry(ttlMs: number, expire: () => void): Expiry {
    const expiry = { ttlMs: ttlMs || TTL_MS, endsAt: 0, expire };
    this.#restart(expiry);
    return expiry;
  }

  #restart(expiry: Expiry): void {
    expiry.timer?.cancel();
    expiry.endsAt = this.#clock.now() + expiry.ttlMs;
    expiry.timer = this.#clock.after(expiry.ttlMs, expiry.expire);
  }

  #grantOf(status: number, { fencingToken, expiry }: Pick<Claim, 'fencingToken' | 'expiry'>): MemoryResponse {
    const expiresInMs = leftMsOf(expiry, this.#clock.now());
    return { status, fencingToken, ttlMs: expiry.ttlMs, waitedMs: 0, expiresInMs };
  }
}
