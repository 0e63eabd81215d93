/**
 * Computes which living term should own each slot. All processes get the same result from the same
 * records. They may read the records at different times, which is harmless, because a transaction decides
 * every change of owner.
 */
import { LIMITS } from '../../platform/limits.ts';
import { writableFormats } from './formats.ts';
import type { TermRecord } from './records.ts';
import { successorOf, ownerOf } from './rendezvous.ts';

export class Placement {
  private terms: readonly string[] = [];
  /** The terms, keyed by the names that rendezvous hashing uses for them. */
  private byName: ReadonlyMap<string, string> = new Map();
  private names: readonly string[] = [];
  private changedAt = -Infinity;
  /** The target owner of each slot, computed on first use. */
  private readonly owners = new Map<number, string | undefined>();
  /** A takeover asks for the successor of the same term once per slot. */
  private readonly successors = new Map<string, string | undefined>();

  /**
   * Sets the terms that may own slots, at monotonic time `now`.
   * @param names the name to hash for each term instead of its id; see `workerNames`
   */
  update(terms: readonly string[], now: number, names: ReadonlyMap<string, string> = new Map()): void {
    const byName = new Map(terms.filter((term) => !names.has(term)).map((term) => [term, term]));
    for (const [term, name] of names) if (terms.includes(term)) byName.set(name, term);
    this.setNames(byName);
    const sorted = [...terms].sort();
    if (sorted.length === this.terms.length && sorted.every((term, i) => term === this.terms[i])) return;
    this.terms = sorted;
    this.changedAt = now;
    this.successors.clear();
    this.owners.clear();
  }

  /** True if the terms have not changed for a while. Only then may slots be handed over for balance. */
  isStable(now: number, forMs: number = LIMITS.rebalanceDelayMs): boolean {
    return now - this.changedAt >= forMs;
  }

  /** Returns undefined if there are no terms. */
  ownerOf(slot: number): string | undefined {
    if (!this.owners.has(slot)) this.owners.set(slot, this.byName.get(ownerOf(slot, this.names) ?? ''));
    return this.owners.get(slot);
  }

  private setNames(byName: ReadonlyMap<string, string>): void {
    const isSame =
      byName.size === this.byName.size && [...byName].every(([name, term]) => this.byName.get(name) === term);
    if (isSame) return;
    this.byName = byName;
    this.names = [...byName.keys()];
    this.owners.clear();
  }

  /** Returns the one term that takes over all slots of a dead term. */
  successorOf(dead: string): string | undefined {
    if (!this.successors.has(dead)) this.successors.set(dead, successorOf(dead, this.terms));
    return this.successors.get(dead);
  }
}

/**
 * Names each term after its worker, so that a worker owns the same slots whichever shard they are in: a
 * slot that moves to another shard stays with its worker. Versions without moves hash the term ids
 * instead. While such a process lives, all processes must hash the ids, or they would hand slots back and
 * forth. The result lists the oldest terms first, so that the newer of two terms of one worker wins.
 */
export function workerNames(living: ReadonlyMap<string, TermRecord>): ReadonlyMap<string, string> {
  const names = new Map<string, string>();
  if (writableFormats(living.values()).moves === 0) return names;
  const byAge = [...living].sort(([a, x], [b, y]) => x.born - y.born || (a < b ? -1 : 1));
  for (const [id, { process, lane: worker }] of byAge) names.set(id, `${process}/${worker}`);
  return names;
}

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
