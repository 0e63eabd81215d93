/**
 * Keeps a list of the living terms current by reading only the term keys that were written since. Terms
 * without slots don't commit, so they add nothing to such a read.
 *
 * Two checks make the result equal to that of a complete read, which is made if either fails:
 * - The number of term keys shows whether a term has ended.
 * - The newest write that is already known must be returned again. An older copy of the store lacks it.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { decodeTermRecord, TERM_PREFIX, termKey, type TermRecord } from '../../../storage/slots/records.ts';
import {
  eachChangedAfter,
  type KeyValue,
  prefixEnd,
  type Reader,
  type ShardStore,
} from '../../../storage/store.ts';

export interface SeenTerms {
  readonly living: Map<string, TermRecord>;
  /** The store's revision. */
  readonly revision: number;
  /** By term: the revision of its last commit. */
  readonly committed: Map<string, number>;
}

interface WrittenTerm {
  readonly id: string;
  readonly record: TermRecord;
  readonly modRevision: number;
}

/** The living terms at `revision` whose keys were written after `after`. */
export interface TermChanges {
  readonly after: number;
  readonly revision: number;
  readonly written: readonly WrittenTerm[];
  /** The number of all living terms. */
  readonly total: number;
}

export const NO_TERMS: SeenTerms = { living: new Map(), committed: new Map(), revision: 0 };

/** Linearizable. @throws ShardError */
export async function readTerms(store: ShardStore): Promise<SeenTerms> {
  return withChanges(NO_TERMS, await readAll(store))!;
}

/** Linearizable. Pass NO_TERMS for a complete read. @throws ShardError */
export async function readTermChanges(
  store: ShardStore,
  known: SeenTerms,
): Promise<{ terms: SeenTerms; changes: TermChanges }> {
  const changes = known.living.size === 0 ? await readAll(store) : await readSince(store, known);
  const terms = changes && withChanges(known, changes);
  return changes && terms ? { terms, changes } : readTermChanges(store, NO_TERMS);
}

/**
 * Reads the terms from a reader that shows `revision`. Returns undefined if they don't fit into one page.
 * @throws ShardError
 */
export async function readTermsAt(
  reader: Reader,
  revision: number,
): Promise<{ terms: SeenTerms; changes: TermChanges } | undefined> {
  const limit = LIMITS.changedTermsMax;
  const { entries, more } = await reader.range(TERM_PREFIX, prefixEnd(TERM_PREFIX), { limit });
  const changes = { after: 0, revision, written: entries.map(decode), total: entries.length };
  return more ? undefined : { terms: withChanges(NO_TERMS, changes)!, changes };
}

/**
 * Returns undefined if `changes` is not enough to update `known`. If no term has changed, the result shares
 * its maps with `known`.
 */
export function withChanges(known: SeenTerms, changes: TermChanges): SeenTerms | undefined {
  const { after, revision, written, total } = changes;
  if (after > known.revision) return undefined;
  const isKnown = ({ id, modRevision }: WrittenTerm): boolean => known.committed.get(id) === modRevision;
  if (total === known.living.size && written.every(isKnown)) return { ...known, revision };
  const base = written.length === total ? NO_TERMS : known;
  const living = new Map(base.living);
  const committed = new Map(base.committed);
  for (const { id, record, modRevision } of written) {
    living.set(id, record);
    committed.set(id, modRevision);
  }
  if (living.size !== total) return undefined;
  if (total === base.living.size) return { living, committed, revision };
  // All workers list the terms in the order of their keys, whenever they learned of them.
  return { living: new Map([...living].sort(([a], [b]) => (a < b ? -1 : 1))), committed, revision };
}

async function readAll(store: ShardStore): Promise<TermChanges> {
  const written: WrittenTerm[] = [];
  const revision = await eachChangedAfter(store, TERM_PREFIX, 0, (entry) => written.push(decode(entry)));
  return { after: 0, revision, written, total: written.length };
}

async function readSince(store: ShardStore, known: SeenTerms): Promise<TermChanges | undefined> {
  const [newest, writtenAt] = [...known.committed].reduce((a, b) => (b[1] > a[1] ? b : a));
  // After a read of several pages, `writtenAt` can be higher than the revision up to which all is known.
  const after = Math.min(writtenAt - 1, known.revision);
  const page = await store.changedAfter(TERM_PREFIX, prefixEnd(TERM_PREFIX), after, LIMITS.changedTermsMax);
  const { entries, revision, more, total } = page;
  if (more || total === undefined || !entries.some(({ key }) => key === termKey(newest))) return undefined;
  return { after, revision, written: entries.map(decode), total };
}

function decode({ key, value, modRevision }: KeyValue): WrittenTerm {
  return { id: key.slice(TERM_PREFIX.length), record: decodeTermRecord(value), modRevision };
}
