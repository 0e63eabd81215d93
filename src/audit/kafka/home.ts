/**
 * Finds and moves the publishers' home: the shard that stores their records and the heads of the chains. It is the
 * first shard by name, until that shard is drained. A move copies first and deletes last, so an interrupted move
 * leaves two homes, and never none.
 */
import { PUBLISHER_HEADS_PREFIX, PUBLISHER_KEY } from '../../storage/slots/records.ts';
import { type Change, eachEntry, prefixEnd, type ShardStore } from '../../storage/store.ts';
import { type Publishers, putRecord, readPublishers } from '../../storage/trail/publishers.ts';
import { positionIn } from '../../storage/trail/readers.ts';
import { inTransactions } from './stored-heads.ts';

export function firstByName(stores: readonly ShardStore[]): ShardStore {
  return stores.reduce((first, store) => (store.name < first.name ? store : first));
}

/** @throws ShardError if no shard has the record and one cannot be read */
export async function findHome(stores: readonly ShardStore[]): Promise<Publishers> {
  // A move between the reads of two shards can hide the record once.
  const found = (await findRecord(stores)) ?? (await findRecord(stores));
  return found ?? readPublishers(firstByName(stores));
}

async function findRecord(stores: readonly ShardStore[]): Promise<Publishers | undefined> {
  const results = await Promise.allSettled(stores.map(readPublishers));
  const [best, ...outdated] = results
    .flatMap((result) => (result.status === 'fulfilled' && result.value.record ? [result.value] : []))
    .sort((a, b) => lead(b, a) - lead(a, b) || (a.home.name < b.home.name ? -1 : 1));
  if (best === undefined) for (const result of results) if (result.status === 'rejected') throw result.reason;
  for (const one of outdated)
    if (!(await vacate(one)))
      throw new Error(`shards ${best.home.name} and ${one.home.name} both have a publisher`);
  return best;
}

/** The number of shards in which `one` has come further than `other`. */
function lead(one: Publishers, other: Publishers): number {
  const { positions } = one.record!.value;
  const isAhead = ([shard, revision]: [string, number]): boolean =>
    revision > positionIn(other.record!.value, shard).revision;
  return Object.entries(positions).filter(isAhead).length;
}

/**
 * Only the leader calls this. Heads that members record meanwhile are left behind, which causes duplicates only.
 *
 * @throws ShardError
 */
export async function moveHome(from: Publishers, to: ShardStore): Promise<void> {
  const heads: Change[] = [];
  await eachEntry(from.home, PUBLISHER_HEADS_PREFIX, {}, ({ key, value }) => {
    heads.push({ put: key, value, unwatched: true });
  });
  const record = putRecord({ ...from.record!.value, sharing: undefined });
  for (const changes of [...inTransactions(heads), [record]])
    if (!(await to.txn({ compares: [{ key: PUBLISHER_KEY, modRevision: 0 }], changes })).succeeded) return;
  await vacate(from);
}

/** Deletes the record, the reports and the heads. Returns false if the record has changed. */
async function vacate({ home, record }: Publishers): Promise<boolean> {
  const { succeeded } = await home.txn({
    compares: [{ key: PUBLISHER_KEY, modRevision: record!.modRevision }],
    changes: [{ delete: PUBLISHER_KEY, upTo: prefixEnd(PUBLISHER_HEADS_PREFIX), unwatched: true }],
  });
  return succeeded;
}
