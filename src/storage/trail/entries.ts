/** Finds a position among a term's entries of the audit trail, whose revisions rise with their keys. */
import { LIMITS } from '../../platform/limits.ts';
import { seqOfJournalKey, TRAIL_PREFIX, trailKey } from '../slots/records.ts';
import { type KeyValue, prefixEnd, type ShardStore } from '../store.ts';

/**
 * Passes over a term's entries up to `revision` without listing them. For each page of them, it yields
 * the key at which the later entries begin.
 *
 * @param firstKey the key of the term's oldest entry, from a TermFinder
 * @throws ShardError
 */
export async function* passEntries(
  store: ShardStore,
  firstKey: string,
  revision: number,
): AsyncGenerator<string> {
  const prefix = firstKey.slice(0, firstKey.lastIndexOf('/') + 1);
  const term = prefix.slice(TRAIL_PREFIX.length, -1);
  for (let from = firstKey; ;) {
    const pageEnd = trailKey(term, seqOfJournalKey(from) + LIMITS.trailPageKeys);
    // etcd walks every key of a range, so a wider one is read only after a gap.
    const first =
      (await findFirst(store, from, `${from}\0`)) ??
      (await findFirst(store, from, pageEnd)) ??
      (await findFirst(store, from, prefixEnd(prefix)));
    if (first === undefined || first.modRevision > revision) return;
    const seq = seqOfJournalKey(first.key);
    // Each commit of the term takes a revision.
    const count = Math.min(LIMITS.trailPageKeys, revision - first.modRevision + 1);
    from = trailKey(term, (await findLastPassed(store, term, seq, seq + count, revision)) + 1);
    yield from;
  }
}

/**
 * Bisects the seqs [first, end) for the last entry up to `revision`. The keys of unbatched ops are as large as their
 * entries, so listing them would read half of the trail again.
 */
async function findLastPassed(
  store: ShardStore,
  term: string,
  first: number,
  end: number,
  revision: number,
): Promise<number> {
  let [low, high] = [first, end];
  // In a long backlog, the first probe shows that the whole page has been passed.
  for (let seq = high - 1; high - low > 1; seq = Math.floor((low + high) / 2)) {
    const entry = await findFirst(store, trailKey(term, seq), trailKey(term, high));
    if (entry !== undefined && entry.modRevision <= revision) low = seqOfJournalKey(entry.key);
    else high = seq;
  }
  return low;
}

async function findFirst(store: ShardStore, from: string, to: string): Promise<KeyValue | undefined> {
  return (await store.range(from, to, { limit: 1, keysOnly: true })).entries.at(0);
}
