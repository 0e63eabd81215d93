/** Finds the entries of the audit trail in a shard. Each term writes its own, with rising revisions. */
import { LIMITS } from '../../platform/limits.ts';
import { TRAIL_PREFIX } from '../slots/records.ts';
import { prefixEnd, type ShardStore } from '../store.ts';

export interface TrailTerms {
  /** The revision of each term's oldest entry, by the prefix of its keys. */
  readonly terms: ReadonlyMap<string, number>;
  /** A term that is missing has no entries up to this revision. */
  readonly revision: number;
}

/** Takes one small read for each term. @throws ShardError */
export async function findTerms(store: ShardStore): Promise<TrailTerms> {
  const terms = new Map<string, number>();
  let from = TRAIL_PREFIX;
  let revision: number | undefined;
  for (;;) {
    const page = await store.range(from, prefixEnd(TRAIL_PREFIX), { limit: 1, keysOnly: true });
    revision ??= page.revision;
    if (page.entries.length === 0) return { terms, revision };
    const { key, modRevision } = page.entries[0];
    const prefix = key.slice(0, key.lastIndexOf('/') + 1);
    terms.set(prefix, modRevision);
    if (!page.more) return { terms, revision };
    from = prefixEnd(prefix);
  }
}

/**
 * Passes over a term's entries up to `revision` without reading their values. For each page of them, it yields
 * the key at which the later entries begin.
 *
 * @throws ShardError
 */
export async function* passEntries(
  store: ShardStore,
  prefix: string,
  revision: number,
): AsyncGenerator<string> {
  for (let from = prefix; ;) {
    const page = await store.range(from, prefixEnd(prefix), { limit: LIMITS.trailPageKeys, keysOnly: true });
    const last = page.entries.findLast(({ modRevision }) => modRevision <= revision);
    if (last === undefined) return;
    from = `${last.key}\0`;
    yield from;
    if (!page.more || last !== page.entries.at(-1)) return;
  }
}
