/**
 * Lock states that this process received very recently, from Redis or from an owner. Frequently read locks
 * are mostly served from here, without a call to Redis or to another thread.
 *
 * Local workers report every change to such a lock, so their states are replaced immediately. Changes in
 * other processes are not reported, so those states are kept for a shorter time.
 */
import { LIMITS } from '../../platform/limits.ts';
import { hasState, revisionOf } from './entries.ts';

export interface RecentState {
  /** The state in the format of a Redis entry (entries.ts). */
  readonly entry: Buffer;
  /** The state was current at this time or later, on this process's clock. */
  readonly since: number;
  readonly isOwn: boolean;
}

interface Kept extends RecentState {
  entry: Buffer;
  readonly addedAt: number;
}

export class RecentStates {
  /** By key, in insertion order. */
  private readonly states = new Map<string, Kept>();
  /** When to look for old states next. */
  private dropAt = 0;
  private readonly renewMs: number;

  /** @param renewMs the age at which a state is due for a refresh */
  constructor(renewMs: number = LIMITS.cacheRenewMs) {
    this.renewMs = renewMs;
  }

  /** Returns undefined if the state is unknown or due for a refresh. */
  get(key: string, now: number): RecentState | undefined {
    const state = this.states.get(key);
    if (state === undefined || now - state.since >= this.renewMs) return undefined;
    return state.isOwn || now - state.addedAt < LIMITS.cacheRecentMs ? state : undefined;
  }

  add(key: string, { entry, since, isOwn }: RecentState, now: number): void {
    if (now >= this.dropAt) this.dropOld(now);
    const known = this.states.get(key);
    const isLate = known !== undefined && revisionOf(known.entry) > revisionOf(entry);
    const isFull = known === undefined && this.states.size >= LIMITS.cacheRecentNamesMax;
    if (isLate || isFull) return;
    this.states.delete(key);
    if (hasState(entry)) this.states.set(key, { entry, since, isOwn, addedAt: now });
  }

  /** Replaces the stored state after a local worker has changed the lock. */
  change(key: string, entry: Buffer): void {
    const known = this.states.get(key);
    if (known === undefined || revisionOf(known.entry) >= revisionOf(entry)) return;
    // `since` stays valid, because the new state was current later than the old one.
    if (hasState(entry)) known.entry = entry;
    else this.states.delete(key);
  }

  /**
   * Runs periodically rather than on every `add`, because iterating a Map first walks over its deleted
   * entries.
   */
  private dropOld(now: number): void {
    this.dropAt = now + LIMITS.cacheRecentMs;
    for (const [key, { addedAt }] of this.states) {
      if (now - addedAt < this.renewMs) return;
      this.states.delete(key);
    }
  }
}
