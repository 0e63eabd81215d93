/**
 * The names whose states were given to the cache of some process a moment ago. The
 * cache of this process gets each later state of these locks, as a watcher (watches.ts),
 * and writes it to Redis.
 *
 * An entry in Redis can be read for LIMITS.cachedAgeMsMax after its state was asked for.
 * So a name is forgotten after once to twice that time, unless it is asked for again. The
 * next owner of a slot doesn't know its names: their entries are replaced when they are
 * too old.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { Slot } from '../../lock/slot.ts';
import type { Op } from '../../platform/op.ts';
import type { Watches } from './watches.ts';

export class CachedNames {
  private readonly watches: Watches;
  /** The cache's connection; 0: this process has none. */
  private readonly connection: number;
  /** By slot and key: ends the report of changes. */
  private recent = new Map<string, () => void>();
  private older = new Map<string, () => void>();
  private turnedAt = 0;

  constructor(watches: Watches, connection: number) {
    this.watches = watches;
    this.connection = connection;
  }

  /** The state that `op` reads is about to be written to the cache. */
  add(slot: Slot, op: Op): void {
    if (this.connection === 0 || this.recent.size >= LIMITS.cachedNamesMax / 2) return;
    const key = `${slot.number} ${op.hash}`;
    if (this.recent.has(key)) return;
    this.recent.set(key, this.watches.addCache(slot, op, this.connection));
    this.older.delete(key);
  }

  /** Forgets names whose time is over. To be called now and then. */
  sweep(now: number): void {
    if (now - this.turnedAt < LIMITS.cachedAgeMsMax) return;
    this.turnedAt = now;
    for (const end of this.older.values()) end();
    this.older = this.recent;
    this.recent = new Map();
  }
}
