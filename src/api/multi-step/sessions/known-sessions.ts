/**
 * A cache of sessions whose requests passed through this process. An entry is either a
 * guess that the slots correct, or a bound that stays true:
 *
 *   active slots    the session has a stub there, so an acquire can go straight to the
 *                   lock. If the slot has no such stub, it says so, and the entry is removed
 *   wide            the session is wide, so an acquire can go straight to the lock in any slot
 *   joined          the slots that this process has joined one by one since it last widened the session
 *   promised until  every stub of the session lasts at least until then. Reported when one
 *                   of them cannot be reached
 *   full            the session had its maximum of locks when it was last renewed through
 *                   this process. So it can exceed the maximum by the locks acquired since
 *                   then or through other processes
 *
 * The size is limited: the most recently used sessions are kept.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { placeOf } from '../../../storage/slots/places.ts';
import type { SessionName } from './session-name.ts';

interface Known {
  /** A sparse bit set of slots: `slot >> 5` → the bits of 32 slots. */
  readonly active: Map<number, number>;
  isWide: boolean;
  joined: number[] | undefined;
  promisedUntil: number;
  full: boolean;
}

function bitOf(slot: number): number {
  return 1 << (slot & 31);
}

export class KnownSessions {
  private readonly slotsMax: number;
  /** Ordered by last use, oldest first. */
  private readonly sessions = new Map<string, Known>();
  /** Number of sessions plus number of entries in their sets of slots. */
  private count = 0;
  /** The entry that was used last. Consecutive acquires share a session, and reordering a Map is slow. */
  private newest: Known | undefined;
  private newestName: SessionName | undefined;

  constructor(slotsMax: number = LIMITS.knownSessionSlotsMax) {
    this.slotsMax = slotsMax;
  }

  get size(): number {
    return this.count;
  }

  isActive(name: SessionName, slot: number): boolean {
    const known = this.use(name);
    return known !== undefined && (known.isWide || ((known.active.get(slot >> 5) ?? 0) & bitOf(slot)) !== 0);
  }

  isWide(name: SessionName): boolean {
    return this.use(name)?.isWide ?? false;
  }

  isFull(name: SessionName): boolean {
    return this.use(name)?.full ?? false;
  }

  /** Returns a time on the monotonic clock, or 0 if none is known. */
  promisedUntil(name: SessionName): number {
    return this.use(name)?.promisedUntil ?? 0;
  }

  activated(name: SessionName, slot: number): void {
    const { active, isWide } = this.make(name);
    if (isWide) return;
    const bits = active.get(slot >> 5);
    if (bits === undefined) this.count++;
    active.set(slot >> 5, (bits ?? 0) | bitOf(slot));
    this.evict();
  }

  widened(name: SessionName): void {
    const known = this.make(name);
    known.isWide = true;
    this.count -= known.active.size;
    known.active.clear();
    this.evict();
  }

  narrowed(name: SessionName): void {
    const known = this.use(name);
    if (known !== undefined) known.isWide = false;
  }

  /** Records that an acquire has to join this slot. Returns true if the session should be widened instead. */
  joins(name: SessionName, slot: number): boolean {
    const known = this.make(name);
    const joined = (known.joined ??= []);
    this.evict();
    if (joined.includes(slot)) return false;
    joined.push(slot);
    if (joined.filter((other) => placeOf(other) === placeOf(slot)).length <= LIMITS.narrowSessionSlotsMax)
      return false;
    known.joined = undefined;
    return true;
  }

  /**
   * Records that the session and all its stubs last until `until`, after it was opened or renewed in all its
   * slots.
   */
  promised(name: SessionName, until: number): void {
    this.make(name).promisedUntil = until;
    this.evict();
  }

  counted(name: SessionName, locks: number): void {
    this.make(name).full = locks >= LIMITS.sessionLocksMax;
    this.evict();
  }

  forgetSlot(name: SessionName, slot: number): void {
    const active = this.sessions.get(name.text)?.active;
    if (active?.has(slot >> 5)) active.set(slot >> 5, active.get(slot >> 5)! & ~bitOf(slot));
  }

  forget(name: SessionName): void {
    this.drop(name.text);
  }

  private use(name: SessionName): Known | undefined {
    if (name === this.newestName) return this.newest;
    const known = this.sessions.get(name.text);
    if (known === undefined) return undefined;
    this.newestName = name;
    this.newest = known;
    // The order matters only for evictions.
    if (2 * this.count < this.slotsMax) return known;
    this.sessions.delete(name.text);
    this.sessions.set(name.text, known);
    return known;
  }

  private make(name: SessionName): Known {
    let known = this.use(name);
    if (known === undefined) {
      known = { active: new Map(), isWide: false, joined: undefined, promisedUntil: 0, full: false };
      this.sessions.set(name.text, known);
      this.newest = known;
      this.newestName = name;
      this.count++;
    }
    return known;
  }

  private evict(): void {
    while (this.count > this.slotsMax) this.drop(this.sessions.keys().next().value!);
  }

  private drop(text: string): void {
    const known = this.sessions.get(text);
    if (known === undefined) return;
    if (known === this.newest) this.newestName = undefined;
    this.sessions.delete(text);
    this.count -= 1 + known.active.size;
  }
}
