/** Finds a position among a term's entries of the audit trail, whose revisions rise with their keys. */
import { LIMITS } from '../../platform/limits.ts';
import { pagerOf, prefixEnd, type ShardStore } from '../store.ts';

/**
 * Passes over a term's entries up to `revision` without reading their values. For each page of them, it yields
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
  const end = prefixEnd(firstKey.slice(0, firstKey.lastIndexOf('/') + 1));
  const pager = pagerOf(store, firstKey, end, { keysOnly: true, expectsMore: true });
  for (;;) {
    const page = await pager.next(LIMITS.trailPageKeys);
    const last = page.entries.findLast(({ modRevision }) => modRevision <= revision);
    if (last === undefined) return;
    yield `${last.key}\0`;
    if (!page.more || last !== page.entries.at(-1)) return;
  }
}
