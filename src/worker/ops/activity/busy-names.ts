/**
 * Counts events per lock and minute for the busiest locks, in a fixed-size sketch similar to the
 * Space-Saving algorithm.
 *
 * A lock's hash selects a group of GROUP_ENTRIES entries. If all are in use, the lock replaces the
 * entry with the lowest weight, with a probability that compensates for its uncounted earlier
 * events. So a busy lock soon gets an entry, and keeps it however many other locks are acquired
 * once. Weights decay, so locks that were busy an hour ago are evicted.
 *
 * Locks are identified by their slot and 32-bit hash. Two locks that share both are counted as
 * one, which happens to about one pair in several hundred million.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { latin1 } from '../../../lock/latin1.ts';

/** The kinds of events that are counted per lock. */
export const Event = { wait: 0, grant: 1 } as const;
export type Event = (typeof Event)[keyof typeof Event];
const EVENTS: readonly Event[] = Object.values(Event);

/** A lock, by its slot and key. An Op is one. */
export interface NamedLock {
  readonly slot: number;
  readonly hash: number;
  readonly bytes: Uint8Array;
  readonly keyAt: number;
  readonly keyLength: number;
}

const MINUTES = LIMITS.topHistoryMinutes;
const WINDOW_MINUTES = LIMITS.topWindowMs / 60_000;
const GROUP_ENTRIES = 8;
const GROUPS = LIMITS.topNamesMax / GROUP_ENTRIES;
/** The factor by which a weight decays per minute: it halves in five minutes. */
const FADING = 0.87;
/** A lock with a lower weight has had no event for more than an hour. */
const WEIGHT_MIN = FADING ** (MINUTES + 1);

export class BusyNames {
  /** The key of each entry's lock; '' = the entry is unused. */
  private readonly keys = new Array<string>(LIMITS.topNamesMax).fill('');
  private readonly hashes = new Int32Array(LIMITS.topNamesMax);
  private readonly slots = new Uint16Array(LIMITS.topNamesMax);
  private readonly weights = new Float64Array(LIMITS.topNamesMax);
  /** By entry, event and minute, as a ring. */
  private readonly counts = new Uint32Array(LIMITS.topNamesMax * EVENTS.length * MINUTES);
  private minute = 0;
  private readonly random: () => number;

  /** @param random returns a number from 0 to less than 1 */
  constructor(random: () => number) {
    this.random = random;
  }

  /** Counts `count` events of the lock, if it has an entry or gets one. */
  add(lock: NamedLock, event: Event, count: number): void {
    let entry = this.find(lock.slot, lock.hash);
    if (entry < 0) entry = this.admit(lock, count);
    if (entry < 0) return;
    this.weights[entry] += count;
    this.counts[this.countAt(entry, event, this.minute)] += count;
  }

  /** Like `add`, but only for a lock that already has an entry. */
  addToKnown({ slot, hash }: NamedLock, event: Event, count: number): void {
    const entry = this.find(slot, hash);
    if (entry >= 0) this.counts[this.countAt(entry, event, this.minute)] += count;
  }

  /** Advances to `minute`, counted from 1970, if that is a new minute. */
  turn(minute: number): void {
    const passed = minute - this.minute;
    if (passed <= 0) return;
    for (let entry = 0; entry < LIMITS.topNamesMax; entry++) {
      if (this.keys[entry] === '') continue;
      this.weights[entry] *= FADING ** passed;
      if (this.weights[entry] < WEIGHT_MIN) {
        this.weights[entry] = 0;
        this.keys[entry] = '';
        continue;
      }
      for (let i = Math.max(this.minute, minute - MINUTES) + 1; i <= minute; i++) {
        for (const event of EVENTS) this.counts[this.countAt(entry, event, i)] = 0;
      }
    }
    this.minute = minute;
  }

  /** The entries that are in use. */
  *entries(): IterableIterator<number> {
    for (let entry = 0; entry < LIMITS.topNamesMax; entry++) if (this.keys[entry] !== '') yield entry;
  }

  /** Returns the lock's entry; -1: it has none. */
  find(slot: number, hash: number): number {
    const first = GROUP_ENTRIES * ((hash >>> 0) % GROUPS);
    for (let entry = first; entry < first + GROUP_ENTRIES; entry++) {
      if (this.hashes[entry] === (hash | 0) && this.slots[entry] === slot && this.weights[entry] > 0)
        return entry;
    }
    return -1;
  }

  keyOf(entry: number): string {
    return this.keys[entry];
  }

  hashOf(entry: number): number {
    return this.hashes[entry];
  }

  slotOf(entry: number): number {
    return this.slots[entry];
  }

  /**
   * The events of the last LIMITS.topWindowMs. The window's first minute counts proportionally.
   *
   * @param passed how much of this minute is over, from 0 to 1
   */
  recent(entry: number, event: Event, passed: number): number {
    let sum = 0;
    for (let i = 0; i < WINDOW_MINUTES; i++) sum += this.counts[this.countAt(entry, event, this.minute - i)];
    const first = this.counts[this.countAt(entry, event, this.minute - WINDOW_MINUTES)];
    return sum + Math.round((1 - passed) * first);
  }

  /** The events by minute, the oldest first. */
  history(entry: number, event: Event): number[] {
    return Array.from(
      { length: MINUTES },
      (_, i) => this.counts[this.countAt(entry, event, this.minute + 1 + i)],
    );
  }

  private countAt(entry: number, event: Event, minute: number): number {
    return (entry * EVENTS.length + event) * MINUTES + (minute % MINUTES);
  }

  /**
   * Tries to give an entry to an untracked lock. Returns the entry, or -1 if the lock gets none
   * this time.
   */
  private admit({ slot, hash, bytes, keyAt, keyLength }: NamedLock, count: number): number {
    const first = GROUP_ENTRIES * ((hash >>> 0) % GROUPS);
    let entry = first;
    for (let i = first + 1; i < first + GROUP_ENTRIES; i++)
      if (this.weights[i] < this.weights[entry]) entry = i;
    const least = this.weights[entry];
    if (least > 0 && this.random() * (least + count) >= count) return -1;
    this.keys[entry] = latin1(bytes, keyAt, keyLength);
    this.hashes[entry] = hash;
    this.slots[entry] = slot;
    this.counts.fill(0, entry * EVENTS.length * MINUTES, (entry + 1) * EVENTS.length * MINUTES);
    return entry;
  }
}
