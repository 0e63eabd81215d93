/**
 * The earliest and the latest event time of each group, so that a query for some times reads only their groups. The
 * times of successive groups need not rise, because clocks differ and step.
 *
 *   block := (firstMs:f64 lastMs:f64){64}      for 64 successive groups; zeros while a group's times are unknown
 *
 * Versions up to 0.10.0 ignore these keys. The log fills in their groups when it is opened again.
 */
import { Buffer } from 'node:buffer';
import type { RootDatabase } from 'lmdb';
import { timesKey } from './keys.ts';

const BLOCK_GROUPS = 64;
const SPAN_BYTES = 16;

/** Inclusive, in ms since the epoch. */
export interface TimeSpan {
  readonly firstMs: number;
  readonly lastMs: number;
}

export class TimeIndex {
  private readonly db: RootDatabase<Buffer, Buffer>;

  constructor(db: RootDatabase<Buffer, Buffer>) {
    this.db = db;
  }

  /** Call in a transaction. */
  put(group: number, { firstMs, lastMs }: TimeSpan): void {
    const key = timesKey(blockOf(group));
    const block = this.db.getBinary(key) ?? Buffer.alloc(BLOCK_GROUPS * SPAN_BYTES);
    block.writeDoubleBE(firstMs, offsetOf(group));
    // Never 0, which means unknown.
    block.writeDoubleBE(lastMs || 1, offsetOf(group) + 8);
    void this.db.put(key, block);
  }

  /** The keys that are no longer needed once this group and all older ones are deleted. */
  keysUpTo(group: number): Buffer[] {
    return [...this.db.getKeys({ start: timesKey(0), end: timesKey(blockOf(group + 1)) })];
  }

  /**
   * The newest group up to `group` whose times are unknown or overlap `span`. Deleted groups are unknown, and so is
   * group 0, which ends the search.
   */
  newest(group: number, span?: TimeSpan): number {
    const { firstMs = Infinity, lastMs = -Infinity } = span ?? {};
    for (;;) {
      const block = this.db.getBinaryFast(timesKey(blockOf(group)));
      if (block === undefined) return group;
      for (let at = offsetOf(group); at >= 0; at -= SPAN_BYTES, group--) {
        const endMs = block.readDoubleBE(at + 8);
        if (endMs === 0 || (endMs >= firstMs && block.readDoubleBE(at) <= lastMs)) return group;
      }
    }
  }
}

function blockOf(group: number): number {
  return Math.floor(group / BLOCK_GROUPS);
}

function offsetOf(group: number): number {
  return (group % BLOCK_GROUPS) * SPAN_BYTES;
}
