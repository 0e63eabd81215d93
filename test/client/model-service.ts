/**
 * A model of the service, as docs/reference/protocol.md describes it, for exclusive locks: claims,
 * a queue per lock, sessions and watches. It knows no transport.
 */
import type { ErrorCode } from '../../src/platform/errors.ts';
import { ttlPadMs } from '../../src/platform/limits.ts';
import { Kind } from '../../src/platform/op.ts';
import type { World } from './model-world.ts';

export interface ModelRequest {
  readonly kind: number;
  readonly name: string;
  /** The lock token, or the id of a session. */
  readonly token: string;
  readonly ttlMs: number;
  readonly waitMs: number;
  readonly sessionId: string;
}

export type ModelResponse =
  | { readonly code: ErrorCode }
  | {
      readonly status: number;
      readonly claim?: { fencingToken: number; ttlMs: number; waitedMs: number; expiresInMs: number };
      readonly state?: { queueLength: number; revision: number };
    };

export type Respond = (response: ModelResponse) => void;

/** The lease of a claim, or of a session and all its claims. */
interface Lease {
  ttlMs: number;
  /** The expiry that clients are told. The lease actually ends slightly later. */
  promisedUntil: number;
  readonly end: () => void;
}

interface Claim {
  readonly request: ModelRequest;
  readonly fencingToken: number;
  readonly lease: Lease;
}

interface Waiter {
  readonly request: ModelRequest;
  readonly receivedAt: number;
  readonly respond: Respond;
}

interface ModelLock {
  claim: Claim | undefined;
  readonly queue: Waiter[];
  readonly watchers: Set<Respond>;
  revision: number;
}

export class ModelService {
  /** Called when a claim ends, before anybody else can get the lock. */
  onFreed: (token: string) => void = () => {};
  onRequest: (request: ModelRequest) => void = () => {};
  /** While it is set, every request is rejected with this code. */
  rejection: ErrorCode | undefined;
  private readonly world: World;
  private readonly locks = new Map<string, ModelLock>();
  private readonly sessions = new Map<string, Lease>();
  private readonly ended = new Set<string>();
  private fencingToken = 0;

  constructor(world: World) {
    this.world = world;
  }

  holderOf(name: string): string | undefined {
    return this.lock(name).claim?.request.token;
  }

  waitersOf(name: string): string[] {
    return this.lock(name).queue.map(({ request }) => request.token);
  }

  revisionOf(name: string): number {
    return this.lock(name).revision;
  }

  /** Returns a function that withdraws the request, if it is a wait or a watch. */
  handle(request: ModelRequest, respond: Respond): (() => void) | void {
    this.onRequest(request);
    if (this.rejection) return respond({ code: this.rejection });
    if (request.kind >= Kind.sessionOpen) return respond(this.ofSession(request));
    const lock = this.lock(request.name);
    if (request.kind === Kind.get) return respond(stateOf(lock, 200));
    if (request.kind === Kind.watch) {
      lock.watchers.add(respond);
      respond(stateOf(lock, 101));
      return () => lock.watchers.delete(respond);
    }
    if (request.kind !== Kind.acquire) return respond(this.ofClaim(lock, request));
    const waiter = { request, respond, receivedAt: this.world.now };
    this.acquire(lock, waiter);
    if (lock.queue.includes(waiter)) return () => this.withdraw(lock, waiter, 'cancelled');
  }

  private lock(name: string): ModelLock {
    const lock = this.locks.get(name) ?? { claim: undefined, queue: [], watchers: new Set(), revision: 0 };
    this.locks.set(name, lock);
    return lock;
  }

  private ofSession({ kind, token, ttlMs }: ModelRequest): ModelResponse {
    if (kind === Kind.sessionOpen && !this.sessions.has(token) && !this.ended.has(token)) {
      const created = this.lease(ttlMs, () => this.endSession(token));
      this.sessions.set(token, created);
    }
    const lease = this.sessions.get(token);
    if (!lease) return { code: 'session_ended' };
    if (kind === Kind.sessionEnd) {
      lease.end();
      return { status: 204 };
    }
    if (kind === Kind.sessionRenew) this.arm(lease);
    return this.grantOf(200, { fencingToken: 0, lease });
  }

  private ofClaim(lock: ModelLock, { kind, token, ttlMs }: ModelRequest): ModelResponse {
    const { claim } = lock;
    if (claim?.request.token !== token) {
      const waiter = lock.queue.find(({ request }) => request.token === token);
      if (waiter && kind === Kind.release) this.withdraw(lock, waiter, 'cancelled');
      return { code: 'not_held' };
    }
    if (kind === Kind.release) {
      this.free(lock, claim);
      return { status: 204 };
    }
    if (ttlMs > 0) claim.lease.ttlMs = ttlMs;
    this.arm(claim.lease);
    return this.grantOf(200, claim);
  }

  private acquire(lock: ModelLock, waiter: Waiter): void {
    const { token, sessionId, waitMs } = waiter.request;
    const { claim, queue } = lock;
    if (claim?.request.token === token) return waiter.respond(this.grantOf(200, claim));
    if (this.ended.has(token)) return waiter.respond({ code: 'not_held' });
    if (sessionId && !this.sessions.has(sessionId)) return waiter.respond({ code: 'session_ended' });
    if (!claim) return this.grant(lock, waiter);
    if (waitMs === 0) return waiter.respond({ code: 'lock_held' });
    const position = queue.findIndex(({ request }) => request.token === token);
    if (position < 0) queue.push(waiter);
    else queue.splice(position, 1, waiter)[0].respond({ code: 'cancelled' });
    this.changed(lock);
    this.world.after(waitMs, () => this.withdraw(lock, waiter, 'wait_timeout'));
  }

  private grant(lock: ModelLock, { request, respond, receivedAt }: Waiter): void {
    const lease =
      this.sessions.get(request.sessionId) ?? this.lease(request.ttlMs, () => this.free(lock, claim));
    const claim: Claim = { request, lease, fencingToken: ++this.fencingToken };
    lock.claim = claim;
    this.changed(lock);
    respond(this.grantOf(201, claim, receivedAt));
  }

  private lease(ttlMs: number, end: () => void): Lease {
    const lease = { ttlMs, promisedUntil: 0, end };
    this.arm(lease);
    return lease;
  }

  private arm(lease: Lease): void {
    const until = (lease.promisedUntil = this.world.now + lease.ttlMs);
    this.world.after(lease.ttlMs + ttlPadMs(lease.ttlMs), () => lease.promisedUntil === until && lease.end());
  }

  private endSession(id: string): void {
    this.sessions.delete(id);
    this.ended.add(id);
    for (const lock of this.locks.values()) {
      const waiters = lock.queue.filter(({ request }) => request.sessionId === id);
      for (const waiter of waiters) this.withdraw(lock, waiter, 'session_ended');
      if (lock.claim?.request.sessionId === id) this.free(lock, lock.claim);
    }
  }

  private free(lock: ModelLock, claim: Claim): void {
    if (lock.claim !== claim) return;
    this.onFreed(claim.request.token);
    this.ended.add(claim.request.token);
    lock.claim = undefined;
    const next = lock.queue.shift();
    if (next) this.grant(lock, next);
    else this.changed(lock);
  }

  private withdraw(lock: ModelLock, waiter: Waiter, code: ErrorCode): void {
    if (!lock.queue.includes(waiter)) return;
    lock.queue.splice(lock.queue.indexOf(waiter), 1);
    this.changed(lock);
    waiter.respond({ code });
  }

  private changed(lock: ModelLock): void {
    lock.revision++;
    for (const respond of lock.watchers) respond(stateOf(lock, 101));
  }

  private grantOf(
    status: number,
    { fencingToken, lease }: Omit<Claim, 'request'>,
    since = this.world.now,
  ): ModelResponse {
    const { now } = this.world;
    const expiresInMs = Math.max(0, Math.floor(lease.promisedUntil - now));
    return {
      status,
      claim: { fencingToken, ttlMs: lease.ttlMs, waitedMs: Math.floor(now - since), expiresInMs },
    };
  }
}

function stateOf({ queue, revision }: ModelLock, status: number): ModelResponse {
  return { status, state: { queueLength: queue.length, revision } };
}
