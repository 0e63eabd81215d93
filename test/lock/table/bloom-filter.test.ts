import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import {
  addTo,
  clearGeneration,
  emptyFilter,
  mayHave,
  NO_FILTER,
  capacityOf,
} from '../../../src/lock/table/bloom-filter.ts';

function fingerprints(seed: string, count: number): [low: number, high: number][] {
  const bytes = createHash('shake128', { outputLength: 8 * count })
    .update(seed)
    .digest();
  return Array.from({ length: count }, (_, i) => [bytes.readInt32LE(8 * i), bytes.readInt32LE(8 * i + 4)]);
}

function fullFilter(entries: number) {
  const filter = emptyFilter(entries, NO_FILTER);
  const added = fingerprints('added', capacityOf(filter));
  for (const one of added) addTo(filter, 0, ...one);
  return { filter, added };
}

describe('a Bloom filter', () => {
  it.each([0, 17, 30_000])('for %i entries has all that were added', (entries) => {
    const { filter, added } = fullFilter(entries);
    expect(added.length).toBeGreaterThanOrEqual(Math.max(1, entries));
    expect(added.filter((one) => !mayHave(filter, ...one))).toEqual([]);
  });

  it('that is full has fewer than 1 false positive in 200', () => {
    const { filter } = fullFilter(30_000);
    const found = fingerprints('others', 100_000).filter((one) => mayHave(filter, ...one));
    expect(found.length).toBeLessThan(500);
  });

  it('forgets one generation and keeps the other', () => {
    const { filter, added } = fullFilter(30_000);
    const later = fingerprints('later', capacityOf(filter));
    for (const one of later) addTo(filter, 1, ...one);
    expect([...added, ...later].every((one) => mayHave(filter, ...one))).toBe(true);
    clearGeneration(filter, 0);
    expect(later.every((one) => mayHave(filter, ...one))).toBe(true);
    expect(added.filter((one) => mayHave(filter, ...one)).length).toBeLessThan(added.length / 200);
  });

  it('is cleared and reused if it has the right size', () => {
    const { filter, added } = fullFilter(100);
    expect(emptyFilter(110, filter)).toBe(filter);
    expect(added.filter((one) => mayHave(filter, ...one) || mayHave(NO_FILTER, ...one))).toEqual([]);
  });
});
