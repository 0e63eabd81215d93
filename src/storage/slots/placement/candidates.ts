/** Selects the living terms of a shard that may get slots. */
import type { TermRecord } from '../records.ts';

/**
 * Returns the terms that may get slots: those that are serving, or all if none is.
 * @param regions the regions of the shard's place, if any; only the first region with serving terms is
 * used
 */
export function candidates(
  living: ReadonlyMap<string, TermRecord>,
  regions: readonly string[] = [],
): string[] {
  const serving = servingElsewhere(living, '', regions);
  return serving.length > 0 ? serving : [...living.keys()];
}

/**
 * Returns the serving terms of all processes except `process`. With `regions`, returns only the terms of
 * the first region that has any.
 */
export function servingElsewhere(
  living: ReadonlyMap<string, TermRecord>,
  process: string,
  regions: readonly string[] = [],
): string[] {
  const terms: string[] = [];
  for (const [id, term] of living) if (term.state === 'serving' && term.process !== process) terms.push(id);
  for (const region of regions) {
    const there = terms.filter((id) => living.get(id)!.region === region);
    if (there.length > 0) return there;
  }
  return terms;
}
