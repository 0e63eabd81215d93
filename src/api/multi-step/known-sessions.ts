/**
 * A cache of sessions whose requests passed through this process. An entry is either a
 * guess that the slots correct, or a bound that stays true:
 *
 *   active slots    the session has a stub there, so an acquire can go straight to the
 *                   lock. If the slot has no such stub, it says so, and the entry is removed
 *   promised until  every stub of the session lasts at least until then. Reported when one
 *                   of them cannot be reached
 *   full            the session had its maximum of locks when it was last renewed through
 *                   this process. So it can exceed the maximum by the locks acquired since
 *                   then or through other processes
 *
 * The size is limited: the most recently used sessions are kept.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { SessionName } from './session-name.ts';

interface Known {
  /** A sparse bit set of slots: `slot >> 5` → the bits of 32 slots. */
  readonly active: Map<number, number>;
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
  /** The last entry of `sessions`. Consecutive acquires share a session, and reordering a Map is slow. */
  private newest: Known | undefined;
  private newestName: SessionName | undefined;

  constructor(slotsMax: number = LIMITS.knownSessionSlotsMax) {
    this.slotsMax = slotsMax;
  }

  get size(): number {
    return this.count;
  }

  isActive(name: SessionName, slot: number): boolean {
    return ((this.use(name)?.active.get(slot >> 5) ?? 0) & bitOf(slot)) !== 0;
  }

  isFull(name: SessionName): boolean {
    return this.use(name)?.full ?? false;
  }

  /** Returns a time on the monotonic clock, or 0 if none is known. */
  promisedUntil(name: SessionName): number {
    return this.use(name)?.promisedUntil ?? 0;
  }

  activated(name: SessionName, slot: number): void {
    const { active } = this.make(name);
    const bits = active.get(slot >> 5);
    if (bits === undefined) this.count++;
    active.set(slot >> 5, (bits ?? 0) | bitOf(slot));
    this.evict();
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
    this.sessions.delete(name.text);
    this.sessions.set(name.text, known);
    return known;
  }

  private make(name: SessionName): Known {
    let known = this.use(name);
    if (known === undefined) {
      known = { active: new Map(), promisedUntil: 0, full: false };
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
