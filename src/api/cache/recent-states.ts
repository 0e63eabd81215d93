/**
 * The states of locks that this process got a moment ago: from Redis, or from an owner. Locks that are
 * read all the time are mostly answered from here, without a call or another thread.
 *
 * The workers of this process report each change of such a lock, so what they gave is replaced at
 * once. Changes elsewhere are not heard of: the states of other processes' locks are kept for a shorter time.
 */
import { LIMITS } from '../../platform/limits.ts';
import { hasState, revisionOf } from './entries.ts';

export interface RecentState {
  /** As it is kept in Redis (entries.ts). */
  readonly entry: Buffer;
  /** The state was true then or later, on the clock of this process. */
  readonly since: number;
  readonly isOwn: boolean;
}

interface Kept extends RecentState {
  entry: Buffer;
  readonly addedAt: number;
}

export class RecentStates {
  /** By key, those that were added longest ago first. */
  private readonly states = new Map<string, Kept>();
  /** When to look for old states next. */
  private dropAt = 0;

  /** undefined: it isn't known, or has to be asked for again. */
  get(key: string, now: number): RecentState | undefined {
    const state = this.states.get(key);
    if (state === undefined || now - state.since >= LIMITS.cacheRenewMs) return undefined;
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

  /** A worker of this process has changed the lock: the state that is known has ended. */
  change(key: string, entry: Buffer): void {
    const known = this.states.get(key);
    if (known === undefined || revisionOf(known.entry) >= revisionOf(entry)) return;
    // The new state was true later than the old one.
    if (hasState(entry)) known.entry = entry;
    else this.states.delete(key);
  }

  /** Not with each new state: the iteration begins with a walk over all that were deleted. */
  private dropOld(now: number): void {
    this.dropAt = now + LIMITS.cacheRecentMs;
    for (const [key, { addedAt }] of this.states) {
      if (now - addedAt < LIMITS.cacheRenewMs) return;
      this.states.delete(key);
    }
  }
}
