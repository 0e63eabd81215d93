/**
 * Finds and moves the summary's home. It begins in the first shard by name.
 * A move copies first and deletes last, so an interrupted move leaves two homes, and never none.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { SUMMARY_HEADS_PREFIX, SUMMARY_KEY } from '../../../storage/slots/records.ts';
import { type Change, eachEntry, prefixEnd, type ShardStore } from '../../../storage/store.ts';
import { replaceStored } from '../../../storage/trail/publishers.ts';
import { readSummary, type Summary } from '../../../storage/trail/summary.ts';
import { positionIn } from '../../../storage/trail/readers.ts';
import { inGroups } from '../stored-heads.ts';

export function firstByName(stores: readonly ShardStore[]): ShardStore {
  return stores.reduce((first, store) => (store.name < first.name ? store : first));
}

/** @throws ShardError if no shard has the record and one cannot be read */
export async function findHome(stores: readonly ShardStore[]): Promise<Summary> {
  // A move between the reads of two shards can hide the record once.
  const found = (await findRecord(stores)) ?? (await findRecord(stores));
  return found ?? readSummary(firstByName(stores));
}

async function findRecord(stores: readonly ShardStore[]): Promise<Summary | undefined> {
  const results = await Promise.allSettled(stores.map(readSummary));
  const [best, ...outdated] = results
    .flatMap((result) => (result.status === 'fulfilled' && result.value.record ? [result.value] : []))
    .sort((a, b) => lead(b, a) - lead(a, b) || (a.home.name < b.home.name ? -1 : 1));
  if (best === undefined) for (const result of results) if (result.status === 'rejected') throw result.reason;
  for (const one of outdated)
    if (!(await vacate(one)))
      throw new Error(`shards ${best.home.name} and ${one.home.name} both have a summary`);
  return best;
}

/** The number of shards in which `one` has come further than `other`. */
function lead(one: Summary, other: Summary): number {
  const { positions } = one.record!.value;
  const isAhead = ([shard, revision]: [string, number]): boolean =>
    revision > positionIn(other.record!.value, shard).revision;
  return Object.entries(positions).filter(isAhead).length;
}

/**
 * Only the holder of the record calls this. Heads that are left behind are collected again.
 *
 * @throws ShardError
 */
export async function moveHome(from: Summary, to: ShardStore): Promise<void> {
  const heads: Change[] = [];
  await eachEntry(from.home, SUMMARY_HEADS_PREFIX, {}, ({ key, value }) => {
    heads.push({ put: key, value, unwatched: true });
  });
  for (const changes of inGroups(heads, LIMITS.publisherHeadsPerTxn))
    if (!(await to.txn({ compares: [{ key: SUMMARY_KEY, modRevision: 0 }], changes })).succeeded) return;
  if (await replaceStored(to, SUMMARY_KEY, undefined, from.record!.value)) await vacate(from);
}

/** Deletes the record and the heads. Returns false if the record has changed. */
async function vacate({ home, record }: Summary): Promise<boolean> {
  const { succeeded } = await home.txn({
    compares: [{ key: SUMMARY_KEY, modRevision: record!.modRevision }],
    changes: [{ delete: SUMMARY_KEY, upTo: prefixEnd(SUMMARY_HEADS_PREFIX), unwatched: true }],
  });
  return succeeded;
}
