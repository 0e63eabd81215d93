/** One lock of the in-memory service: its holders and waiters, who may join them, and what readers see. */
import { Queue } from '../collections/heap.ts';
import { FEW_HOLDERS, RETRY_AFTER_MS } from '../limits.ts';
import { type Holder, type LockState, MODES } from '../protocol/response.ts';
import { CONTENDED } from '../protocol/wire.ts';
import type { Timer } from '../timers.ts';
import type { Params } from '../transport/call.ts';
import { MemoryFirings } from './memory-firings.ts';
import { type MemoryRequest, type MemoryResponse, rejection, type Respond } from './messages.ts';

/** The lifetime of a claim, or of a session and all its claims. */
export interface Expiry {
  ttlMs: number;
  endsAt: number;
  timer?: Timer;
  readonly expire: () => void;
}

export interface Claim {
  readonly lock: MemoryLock;
  token: string;
  params: Params;
  readonly fencingToken: number;
  readonly expiry: Expiry;
  metadata: string;
  listener: Respond | undefined;
}

export interface Waiter {
  readonly request: MemoryRequest;
  readonly receivedAt: number;
  readonly respond: Respond;
  timer?: Timer;
}

export class MemoryLock {
  readonly name: string;
  /** At most WAITERS_MAX. */
  readonly queue: Waiter[] = [];
  readonly watchers = new Set<Respond>();
  readonly firings = new MemoryFirings();
  revision = 0;
  /** The end of the lock delay. */
  delayedUntil = 0;
  readonly #now: () => number;
  readonly #byToken = new Map<string, Claim>();
  readonly #byFencingToken = new Map<number, Claim>();
  readonly #byAge = new Queue<Claim>();
  /** The claims that were granted or renewed since the last waiter came. */
  readonly #untold = new Set<Claim>();
  #permits = 0;

  constructor(name: string, now: () => number) {
    this.name = name;
    this.#now = now;
  }

  /** A snapshot, in the order of their grants. */
  get holders(): Claim[] {
    return [...this.#byFencingToken.values()];
  }

  claimOf(token: string, fencingToken = 0): Claim | undefined {
    return this.#byToken.get(token) ?? this.#byFencingToken.get(fencingToken);
  }

  /** All claims, unless a fencing token selects one. */
  claimsWith(fencingToken: number | undefined): Claim[] {
    return fencingToken ? [this.#byFencingToken.get(fencingToken) ?? []].flat() : this.holders;
  }

  add(claim: Claim): void {
    this.#byToken.set(claim.token, claim);
    this.#byFencingToken.set(claim.fencingToken, claim);
    this.#byAge.set(claim);
    this.#untold.add(claim);
    this.#permits += permitsOf(claim.params);
  }

  remove(claim: Claim): void {
    this.#byToken.delete(claim.token);
    this.#byFencingToken.delete(claim.fencingToken);
    this.#byAge.delete(claim);
    this.#untold.delete(claim);
    this.#permits -= permitsOf(claim.params);
  }

  /** The adopter replaces an owner that is empty or names a process. */
  replaceToken(claim: Claim, token: string, adopter: string | undefined): void {
    if (/^([^@ ]+@[^@: ]+:\d+)?$/.test(claim.params.owner ?? ''))
      claim.params = { ...claim.params, owner: adopter };
    this.#byToken.delete(claim.token);
    claim.token = token;
    this.#byToken.set(token, claim);
  }

  subscribe(claim: Claim, listener: Respond | undefined): void {
    claim.listener = listener;
    this.#untold.add(claim);
  }

  /** Tells of a new waiter, with one event per connection. Of many holders, only those hear who haven't yet. */
  contended(): void {
    const claims = this.#byToken.size > FEW_HOLDERS ? [...this.#untold] : this.holders;
    this.#untold.clear();
    for (const tell of new Set(claims.map(({ listener }) => listener)))
      tell?.({ status: CONTENDED, detail: this.name });
  }

  /** Describes the conflict, if any. Exclusive and shared claims can mix; a semaphore needs the same limit. */
  conflictWith({ limit }: Params): string | undefined {
    const inForce = this.#byAge.first?.params ?? this.queue[0]?.request.params;
    if (inForce === undefined || inForce.limit === limit) return undefined;
    if (!inForce.limit) return 'The lock is in use as an exclusive or shared lock.';
    const asked = limit ? `, but this request has limit ${limit}` : '';
    return `The lock is in use as a semaphore with limit ${inForce.limit}${asked}.`;
  }

  /** Whether a claim with these params can join the holders now. Ignores the queue. */
  admits(params: Params): boolean {
    const { mode, limit } = params;
    const oldest = this.#byAge.first;
    if (this.#delayMs() > 0) return false;
    if (MODES[mode] === 'semaphore') return this.#permits + permitsOf(params) <= limit;
    return !oldest || (MODES[mode] === 'shared' && oldest.params.mode === mode);
  }

  /** Call this after each change that readers can see. */
  changed(): void {
    this.revision++;
    for (const respond of this.watchers) respond({ ...this.state(), status: 101 });
  }

  state(): LockState {
    const { name, queue, revision } = this;
    const holders = this.holders.map((claim) => ({
      ...this.#holderOf(claim),
      ...(claim.metadata && { metadata: JSON.parse(claim.metadata) as Record<string, unknown> }),
    }));
    const params = this.#byAge.first?.params;
    const delayEndsInMs = this.#delayMs();
    return {
      name,
      held: holders.length > 0,
      ...(params && { mode: MODES[params.mode] }),
      ...(params?.limit && { limit: params.limit }),
      holders,
      queueLength: queue.length,
      ...(delayEndsInMs && { delayEndsInMs }),
      revision,
    };
  }

  /** The response to an acquire that did not get the lock. */
  heldResponse(code: 'lock_held' | 'wait_timeout' | 'queue_full'): MemoryResponse {
    const delayEndsInMs = this.#delayMs();
    return rejection(code, {
      ...this.oldestHolder(),
      ...(delayEndsInMs && { delayEndsInMs, detail: 'The lock is delayed.' }),
      queueLength: this.queue.length,
      retryAfterMs: delayEndsInMs || RETRY_AFTER_MS,
    });
  }

  oldestHolder(): { holder?: Holder } {
    const oldest = this.#byAge.first;
    return oldest ? { holder: this.#holderOf(oldest) } : {};
  }

  #holderOf({ params, fencingToken, expiry }: Claim): Holder {
    const expiresInMs = leftMsOf(expiry, this.#now());
    return {
      owner: params.owner ?? '',
      fencingToken,
      mode: MODES[params.mode],
      ...(params.permits && { permits: params.permits }),
      expiresInMs,
    };
  }

  #delayMs(): number {
    return Math.max(0, Math.ceil(this.delayedUntil - this.#now()));
  }
}

function permitsOf({ permits }: Params): number {
  return permits || 1;
}

export function leftMsOf({ endsAt }: Expiry, now: number): number {
  return Math.max(0, Math.floor(endsAt - now));
}
