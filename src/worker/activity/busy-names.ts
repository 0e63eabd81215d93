/**
 * Counts events by lock and minute, for the locks that have most of them: a sketch of
 * fixed size, like the table of the algorithm "space-saving".
 *
 *   unknown ─► counted ─► replaced by another lock, the likelier the fewer events it had
 *
 * The hash of a lock chooses a group of PLACES places. When these are taken, the lock
 * replaces the one with the least weight, with a probability that makes up for all events
 * that were not counted before. So a busy lock gets a place soon, and keeps it however many
 * others are taken once. Weights fade, so that the locks of an hour ago make room.
 *
 * Locks are told apart by their hash of 32 bits and their slot. Another lock with the same
 * ones is counted as the first, which happens to one of some hundred million pairs.
 */
import { LIMITS } from '../../platform/limits.ts';
import { latin1 } from '../../lock/table/latin1.ts';

/** What happens to locks. */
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
const PLACES = 8;
const GROUPS = LIMITS.topNamesMax / PLACES;
/** What is left of a weight after a minute: half after five. */
const FADING = 0.87;
/** A lock with less had no event for more than an hour. */
const WEIGHT_MIN = FADING ** (MINUTES + 1);

export class BusyNames {
  /** By place: the lock, '' = none. */
  private readonly keys = new Array<string>(LIMITS.topNamesMax).fill('');
  private readonly hashes = new Int32Array(LIMITS.topNamesMax);
  private readonly slots = new Uint16Array(LIMITS.topNamesMax);
  private readonly weights = new Float64Array(LIMITS.topNamesMax);
  /** By place, event and minute, as a ring. */
  private readonly counts = new Uint32Array(LIMITS.topNamesMax * EVENTS.length * MINUTES);
  private minute = 0;
  private readonly random: () => number;

  /** @param random returns a number from 0 to less than 1 */
  constructor(random: () => number) {
    this.random = random;
  }

  /** Counts `count` events of the lock, if it has a place or gets one. */
  add(lock: NamedLock, event: Event, count: number): void {
    let place = this.find(lock.slot, lock.hash);
    if (place < 0) place = this.admit(lock, count);
    if (place < 0) return;
    this.weights[place] += count;
    this.counts[this.countAt(place, event, this.minute)] += count;
  }

  /** The same for a lock that is only counted if it has a place already. */
  addToKnown({ slot, hash }: NamedLock, event: Event, count: number): void {
    const place = this.find(slot, hash);
    if (place >= 0) this.counts[this.countAt(place, event, this.minute)] += count;
  }

  /** Begins a new minute, if it is one. Minutes count from 1970. */
  turn(minute: number): void {
    const passed = minute - this.minute;
    if (passed <= 0) return;
    for (let place = 0; place < LIMITS.topNamesMax; place++) {
      if (this.keys[place] === '') continue;
      this.weights[place] *= FADING ** passed;
      if (this.weights[place] < WEIGHT_MIN) {
        this.weights[place] = 0;
        this.keys[place] = '';
        continue;
      }
      for (let i = Math.max(this.minute, minute - MINUTES) + 1; i <= minute; i++) {
        for (const event of EVENTS) this.counts[this.countAt(place, event, i)] = 0;
      }
    }
    this.minute = minute;
  }

  /** The places that are taken. */
  *places(): IterableIterator<number> {
    for (let place = 0; place < LIMITS.topNamesMax; place++) if (this.keys[place] !== '') yield place;
  }

  /** Returns the lock's place; -1: it has none. */
  find(slot: number, hash: number): number {
    const first = PLACES * ((hash >>> 0) % GROUPS);
    for (let place = first; place < first + PLACES; place++) {
      if (this.hashes[place] === (hash | 0) && this.slots[place] === slot && this.weights[place] > 0)
        return place;
    }
    return -1;
  }

  keyOf(place: number): string {
    return this.keys[place];
  }

  hashOf(place: number): number {
    return this.hashes[place];
  }

  slotOf(place: number): number {
    return this.slots[place];
  }

  /**
   * The events of the last LIMITS.topWindowMs. Of the minute in which it began, a part counts.
   *
   * @param passed how much of this minute is over, from 0 to 1
   */
  recent(place: number, event: Event, passed: number): number {
    let sum = 0;
    for (let i = 0; i < WINDOW_MINUTES; i++) sum += this.counts[this.countAt(place, event, this.minute - i)];
    const first = this.counts[this.countAt(place, event, this.minute - WINDOW_MINUTES)];
    return sum + Math.round((1 - passed) * first);
  }

  /** The events by minute, the oldest first. */
  history(place: number, event: Event): number[] {
    return Array.from(
      { length: MINUTES },
      (_, i) => this.counts[this.countAt(place, event, this.minute + 1 + i)],
    );
  }

  private countAt(place: number, event: Event, minute: number): number {
    return (place * EVENTS.length + event) * MINUTES + (minute % MINUTES);
  }

  /** Gives a place to a lock that has none. Returns it; -1: it gets none this time. */
  private admit({ slot, hash, bytes, keyAt, keyLength }: NamedLock, count: number): number {
    const first = PLACES * ((hash >>> 0) % GROUPS);
    let place = first;
    for (let i = first + 1; i < first + PLACES; i++) if (this.weights[i] < this.weights[place]) place = i;
    const least = this.weights[place];
    if (least > 0 && this.random() * (least + count) >= count) return -1;
    this.keys[place] = latin1(bytes, keyAt, keyLength);
    this.hashes[place] = hash;
    this.slots[place] = slot;
    this.counts.fill(0, place * EVENTS.length * MINUTES, (place + 1) * EVENTS.length * MINUTES);
    return place;
  }
}
