/**
 * Stores the highest tokens in the memory of one process, for data that is also lost when it exits. A
 * full store rejects new resources, because a forgotten token would let a late writer in. With `keptMs`,
 * it first evicts a resource that has had no write for that long.
 */
import { checkToken, type TokenStore } from './token.ts';

/** About 20 MB with names of 50 characters. */
const RESOURCES_MAX = 100_000;

interface Seen {
  readonly token: number;
  /** On the monotonic clock. */
  readonly atMs: number;
}

/**
 * Holds the tokens of `resourcesMax` resources, by default 100,000, and then rejects new ones. With `keptMs`,
 * it first forgets a resource whose last write is older than that.
 */
export class MemoryTokens implements TokenStore {
  /** Ordered by the time of the last write, oldest first. */
  readonly #seen = new Map<string, Seen>();
  readonly #resourcesMax: number;
  readonly #keptMs: number;

  constructor({ resourcesMax = RESOURCES_MAX, keptMs = Infinity } = {}) {
    this.#resourcesMax = resourcesMax;
    this.#keptMs = keptMs;
  }

  raise(resource: string, token: number): number {
    checkToken(token);
    const atMs = performance.now();
    const before = this.#seen.get(resource);
    if (before !== undefined && before.token > token) return before.token;
    if (before === undefined) this.#ensureCapacity(atMs);
    this.#seen.delete(resource);
    this.#seen.set(resource, { token, atMs });
    return token;
  }

  #ensureCapacity(nowMs: number): void {
    if (this.#seen.size < this.#resourcesMax) return;
    const [oldest] = this.#seen;
    if (oldest === undefined || nowMs - oldest[1].atMs < this.#keptMs)
      throw new Error(
        `the store is full: it already holds the fencing tokens of ${this.#resourcesMax} resources. ` +
          'Raise `resourcesMax`, or set `keptMs` to forget old ones',
      );
    this.#seen.delete(oldest[0]);
  }
}
