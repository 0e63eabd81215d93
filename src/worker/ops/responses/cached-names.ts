/**
 * The names whose states were recently sent to the cache of some process. This process's cache
 * watches these locks (watches.ts) and writes each later state to Redis.
 *
 * An entry in Redis is readable for LIMITS.cachedAgeMsMax after its state was requested. So a name
 * is forgotten after one to two times that period, unless it is requested again. The next owner of
 * a slot doesn't know these names; their entries are replaced once they are too old.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { Slot } from '../../../lock/slot.ts';
import type { Op } from '../../../platform/op.ts';
import type { Watches } from './watches.ts';

/**
 * Names for which a worker pushes every change to the cache. Entries for other names are replaced only when
 * they get too old.
 */
const CACHED_NAMES_MAX = 65_536;

export class CachedNames {
  private readonly watches: Watches;
  /** The cache's connection; 0: this process has none. */
  private readonly connection: number;
  /** By slot and key hash: the function that stops reporting the lock's changes. */
  private recent = new Map<string, () => void>();
  private older = new Map<string, () => void>();
  private turnedAt = 0;

  constructor(watches: Watches, connection: number) {
    this.watches = watches;
    this.connection = connection;
  }

  /** The state that `op` reads is about to be written to the cache. */
  add(slot: Slot, op: Op): void {
    if (this.connection === 0 || this.recent.size >= CACHED_NAMES_MAX / 2) return;
    const key = `${slot.number} ${op.hash}`;
    if (this.recent.has(key)) return;
    this.recent.set(key, this.watches.addCache(slot, op, this.connection));
    this.older.delete(key);
  }

  /** Forgets names that have not been requested recently. Call periodically. */
  sweep(now: number): void {
    if (now - this.turnedAt < LIMITS.cachedAgeMsMax) return;
    this.turnedAt = now;
    for (const end of this.older.values()) end();
    this.older = this.recent;
    this.recent = new Map();
  }
}
