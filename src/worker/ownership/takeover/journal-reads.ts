/**
 * Reads each journal that the slot records name once, and sorts its effects into groups of slots. A
 * journal interleaves the effects of all slots, so no slot is complete until the whole journal has been
 * read.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { EffectList } from '../../../lock/journal/effect-list.ts';
import { readEffects } from '../../../lock/journal/effects.ts';
import type { Pager } from '../../../storage/pager.ts';
import { type KeyValue, type Page, pagerOf, prefixEnd, type Reader } from '../../../storage/store.ts';
import { journalKey, journalPrefix, type Segment, seqOfJournalKey } from '../../../storage/slots/records.ts';

/** A slot, and the parts of journals that follow its checkpoint. */
export interface SlotSegments {
  readonly slot: number;
  readonly segments: readonly Segment[];
}

export interface JournalGroup {
  readonly taken: readonly SlotSegments[];
  /** Receives the effects that follow the checkpoints of the group's slots. */
  readonly effects: EffectList;
}

/** The part of one journal that has to be read. */
interface Needed {
  segment: Segment;
  /**
   * Both indexed by slot: the seq of the first entry that is needed, and the list that receives the
   * effects.
   */
  readonly from: number[];
  readonly lists: (EffectList | undefined)[];
}

/** @throws ShardError, JournalError */
export async function readJournals(store: Reader, groups: Iterable<JournalGroup>): Promise<void> {
  for (const { segment, from, lists } of neededOf(groups)) {
    const { term } = segment;
    const to = segment.to === null ? prefixEnd(journalPrefix(term)) : journalKey(term, segment.to + 1);
    await eachEntryInPages(store, journalKey(term, segment.from), to, ({ key, value }) => {
      const seq = seqOfJournalKey(key);
      readEffects(value, 0, value.length, (effect) => {
        if (seq >= from[effect.slot]) lists[effect.slot]?.add(effect);
      });
    });
  }
}

function neededOf(groups: Iterable<JournalGroup>): Iterable<Needed> {
  const byTerm = new Map<string, Needed>();
  for (const { taken, effects } of groups) {
    for (const { slot, segments } of taken) {
      for (const segment of segments) {
        const needed = byTerm.get(segment.term) ?? { segment, from: [], lists: [] };
        byTerm.set(segment.term, needed);
        needed.segment = widest(needed.segment, segment);
        needed.from[slot] = Math.min(needed.from[slot] ?? Infinity, segment.from);
        needed.lists[slot] = effects;
      }
    }
  }
  return byTerm.values();
}

function widest(a: Segment, b: Segment): Segment {
  const to = a.to === null || b.to === null ? null : Math.max(a.to, b.to);
  return { term: a.term, from: Math.min(a.from, b.from), to };
}

/** Visits the entries of [from, to), read in pages of about LIMITS.pageBytesMax. */
export async function eachEntryInPages(
  store: Pick<Reader, 'range'>,
  from: string,
  to: string,
  visit: (entry: KeyValue) => void,
): Promise<void> {
  for await (const page of pagesOf(store, from, to, LIMITS.takeoverFirstPageEntries)) page.forEach(visit);
}

/** Yields the entries of [from, to): at most `firstLimit` at first, then about LIMITS.pageBytesMax at a time. */
export async function* pagesOf(
  store: Pick<Reader, 'range'>,
  from: string,
  to: string,
  firstLimit: number,
): AsyncGenerator<readonly KeyValue[]> {
  const pager = pagerOf(store, from, to);
  let next: Promise<Page> | undefined = readPage(pager, firstLimit);
  while (next !== undefined) {
    const { entries, more }: Page = await next;
    const bytes = entries.reduce((sum, entry) => sum + entry.value.length, 1);
    const fits = Math.floor((entries.length * LIMITS.pageBytesMax) / bytes);
    const limit = Math.max(1, Math.min(fits, entries.length * 4, 1_000));
    // Read the next page while this page is being visited.
    next = more && entries.length > 0 ? readPage(pager, limit) : undefined;
    next?.catch(() => undefined);
    yield entries;
  }
}

async function readPage(pager: Pager<Page>, limit: number): Promise<Page> {
  try {
    return await pager.next(limit);
  } catch (error) {
    // Entries differ in size by a factor of 10,000, so a page may be too large for one reply.
    if (limit === 1) throw error;
    return readPage(pager, Math.ceil(limit / 8));
  }
}
