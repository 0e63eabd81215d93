/**
 * The highest tokens in the memory of one process, which forgets them when it
 * ends. Its room is bounded: a resource is forgotten when its room is needed and
 * nobody wrote to it for an hour, and until then new resources are refused.
 */
import { checkToken, type TokenStore } from './token.ts';

/** About 20 MB with names of 50 characters. */
const RESOURCES_MAX = 100_000;
/** Longer than a late writer is on its way. */
const KEPT_MS = 3_600_000;

interface Seen {
  readonly token: number;
  /** On the monotonic clock. */
  readonly atMs: number;
}

export class MemoryTokens implements TokenStore {
  /** The resource whose last write is the oldest comes first. */
  readonly #seen = new Map<string, Seen>();
  readonly #resourcesMax: number;
  readonly #keptMs: number;

  constructor({ resourcesMax = RESOURCES_MAX, keptMs = KEPT_MS } = {}) {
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
        `the fencing tokens of ${this.#resourcesMax} resources are kept: no room for another one`,
      );
    this.#seen.delete(oldest[0]);
  }
}
