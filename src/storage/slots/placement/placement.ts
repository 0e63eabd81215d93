/**
 * Computes which living term should own each slot of a shard (docs/internals/architecture.md, "Placement").
 *
 * All inputs are records of that one shard, so its workers agree, whatever they can see of other shards. They
 * may read the records at different times, which is harmless, because a transaction decides every change of
 * owner.
 */
import type { TermRecord } from '../records.ts';
import { addressHash, type Candidate, ownerOf, shardOf, weightedOwnerOf } from '../rendezvous.ts';
import { divideShards } from './shares.ts';

/** Determines which term may take a slot that has no living owner. Both return undefined if no term lives. */
export interface Placement {
  ownerOf(slot: number): string | undefined;
  successorOf(dead: string): string | undefined;
}

type Entry = readonly [id: string, record: TermRecord];

export class TargetOwners {
  private readonly living: ReadonlyMap<string, TermRecord>;
  private readonly terms: readonly string[];
  private readonly shards: readonly Candidate[];
  /** Both are computed on first use, which never comes in most shards of a large cluster. */
  private rule: Placement['ownerOf'] | undefined;
  private readonly owners = new Map<number, string | undefined>();

  /**
   * @param terms those of `living` that may own slots
   * @param shards the shards of the place, with their weights
   */
  constructor(
    living: ReadonlyMap<string, TermRecord>,
    terms: readonly string[],
    shards: readonly Candidate[],
  ) {
    this.living = living;
    this.terms = terms;
    this.shards = shards;
  }

  /** Returns undefined if there are no terms. */
  ownerOf(slot: number): string | undefined {
    if (this.terms.length === 0) return undefined;
    this.rule ??= this.chooseRule();
    if (!this.owners.has(slot)) this.owners.set(slot, this.rule(slot));
    return this.owners.get(slot);
  }

  /** The previous release must get the same result, or the two would hand slots back and forth. */
  private chooseRule(): Placement['ownerOf'] {
    const { living, terms, shards } = this;
    const workers = byWorker(terms.map((id) => [id, living.get(id)!]));
    if (shards.length === 0) {
      const names = [...workers.keys()];
      return (slot) => workers.get(ownerOf(slot, names)!)![0];
    }
    const named = byAddress(workers);
    const shares = divideShards([...named.keys()], shards);
    // The shard that should hold the slot counts, so a slot keeps its worker when it moves there.
    return (slot) => named.get(weightedOwnerOf(slot, shares.get(shardOf(slot, shards))!));
  }
}

/** Returns the newest term of each worker, by process id and worker number, oldest worker first. */
function byWorker(terms: readonly Entry[]): Map<string, Entry> {
  const byAge = terms.toSorted(([a, x], [b, y]) => x.born - y.born || (a < b ? -1 : 1));
  return new Map(byAge.map(([id, record]) => [`${record.process}/${record.lane}`, [id, record]]));
}

/**
 * Names the workers after their addresses, so that a restarted process gets the same slots again. Of
 * processes with one address, all but the newest keep their names.
 */
function byAddress(workers: ReadonlyMap<string, Entry>): Map<string, string> {
  const named = new Map<string, string>();
  for (const [uniqueName, [id, { address, lane: worker }]] of [...workers].reverse()) {
    const name = `${addressHash(address)}/${worker}`;
    named.set(named.has(name) ? uniqueName : name, id);
  }
  return named;
}
