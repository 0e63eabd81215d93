/**
 * What a worker tells a front about holders and waiters, as JSON: its response to the query for waits (queries.ts),
 * and the end of a lock's state. The front looks up the sessions, and removes what its caller may not see.
 */
import type { Held, WaitedLock, Waiter } from '../claim-fields.ts';

/** Both have one character per byte, and are absent if they are empty. */
export interface Identified {
  readonly principal?: string | undefined;
  /** The secret id, only for a claim without an owner of its own. */
  readonly session?: string | undefined;
}

/** The members that a get with `KindFlag.waiters` adds to a lock's state. */
export interface Waiting extends Partial<Held> {
  readonly waiters: readonly (Waiter & Identified)[];
  /** Only with `KindFlag.identified`: more about each holder. */
  readonly claims?: readonly (Held & Identified)[] | undefined;
}

export interface WorkersLock extends Omit<WaitedLock, 'name' | 'holders' | 'waiters'> {
  /** Namespace and name, one character for each byte. */
  readonly key: string;
  readonly holders: readonly (WaitedLock['holders'][number] & Identified)[];
  readonly waiters: readonly (Waiter & Identified)[];
}

/** A holder or waiter, with only what tells its owner. */
export interface Claimant extends Identified {
  readonly owner: string;
}

/** The claims that count in a cycle, but are beyond a lock's listed holders and waiters. Equal ones appear once. */
export interface Unlisted {
  readonly holders: readonly Claimant[];
  readonly waiters: readonly Claimant[];
}

export interface QueuedWaiter extends Claimant {
  /** The number of the effect that queued it, which callers know as `waitId`. */
  readonly number: number;
}

/** The response to the query for one lock's queue. */
export interface QueueResponse {
  readonly waiters: readonly QueuedWaiter[];
}

export interface WaitsResponse {
  /** The slots that were searched. */
  readonly slots: readonly number[];
  readonly locks: readonly WorkersLock[];
  /** By the key of a lock. */
  readonly unlisted: readonly (readonly [key: string, Unlisted])[];
  /** Locks with the wanted prefix were left out, to bound the response. */
  readonly isTruncated: boolean;
  /** Locks that may be part of a cycle were left out. */
  readonly isSearchCut: boolean;
  /** The clients of some waiters are reconnecting, so it is unknown whether they are standbys. */
  readonly lacksWaiters: boolean;
}

/**
 * A waiter for a semaphore needs only some of its holders to finish, and replicas that share a busy one all hold and
 * wait at once. So a cycle through a semaphore with several permits shows nothing.
 */
export function countsInCycles(limit = 0): boolean {
  return limit <= 1;
}
