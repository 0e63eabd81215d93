/**
 * Decides how many values to request at once. etcd limits a page only by its
 * number of keys, and values have from 100 bytes (slot records) to 1 MiB
 * (journal). So the size of the last values with the same kind of key determines
 * the next page.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { KeyValue } from '../store.ts';

/** The limit before any size is known: at most 10 MB. */
const FIRST_LIMIT = 8;

export class PageSizer {
  /** Average bytes of a value by kind of key: its first two parts, `holdfast/journal`. */
  private readonly averages = new Map<string, number>();

  limit(from: string, wanted: number): number {
    const average = this.averages.get(kindOf(from));
    if (average === undefined) return Math.min(wanted, FIRST_LIMIT);
    return Math.min(wanted, Math.max(1, Math.floor(LIMITS.pageBytesMax / average)));
  }

  /**
   * Learns the average size. The next page can grow at most by a factor of 8, in
   * case small values are followed by large ones.
   */
  learn(from: string, entries: readonly KeyValue[]): void {
    if (entries.length === 0) return;
    let bytes = 0;
    for (const entry of entries) bytes += entry.value.length + entry.key.length;
    const before = this.averages.get(kindOf(from)) ?? LIMITS.pageBytesMax / FIRST_LIMIT;
    this.averages.set(kindOf(from), Math.max(bytes / entries.length, before / 8));
  }
}

function kindOf(key: string): string {
  return key.split('/', 2).join('/');
}
