/** Finds what Kafka's publishers still need from a shard that is being removed. The removal would lose it. */
import { LIMITS } from '../../platform/limits.ts';
import { prefixEnd, type ShardStore } from '../../storage/store.ts';
import { TRAIL_PREFIX } from '../../storage/slots/records.ts';
import { TermFinder } from '../../storage/term-finder.ts';
import { passEntries } from '../../storage/trail/entries.ts';
import { hasPublishers } from '../../storage/trail/publishers.ts';
import { KAFKA_READER, passedIn, readHistory, readReaders } from '../../storage/trail/readers.ts';
import { readSummary } from '../../storage/trail/summary.ts';

/**
 * Returns why the shard is still needed, or undefined if it is not.
 *
 * @throws ShardError
 */
export async function whyPublishersNeed(
  removed: ShardStore,
  others: readonly ShardStore[],
  wallMs: number,
): Promise<string | undefined> {
  const stores = [removed, ...others];
  const records = await Promise.all(
    stores.map(async (store) => (await readReaders(store)).get(KAFKA_READER)),
  );
  const times = records.flatMap((record) => record?.at ?? []);
  const isRecent =
    times.length > 0 ? wallMs - Math.max(...times) < LIMITS.trailReaderMs : await hasSummary(stores);
  // The times may only seem old, after a step of a wall clock. Publishers that stop remove their reports.
  if (!isRecent && !(await Promise.all(stores.map(hasPublishers))).includes(true)) return undefined;
  if (await hasEntriesAfter(removed, passedIn(await readHistory(removed), records[0])))
    return `shard ${removed.name} has audit events that are not in Kafka yet: try again when they are published`;
  if ((await readSummary(removed)).record === undefined) return undefined;
  return `shard ${removed.name} has the progress of publishing the audit trail to Kafka: give it weight 0 and apply that, while a process with --kafka runs`;
}

/** The first publisher writes the summary's record before any position, and may die in between. */
async function hasSummary(stores: readonly ShardStore[]): Promise<boolean> {
  return (await Promise.all(stores.map(readSummary))).some(({ record }) => record !== undefined);
}

async function hasEntriesAfter(store: ShardStore, revision: number): Promise<boolean> {
  for (const [prefix, oldest] of (await new TermFinder(store, TRAIL_PREFIX).find()).terms) {
    let from = prefix;
    for await (const key of passEntries(store, oldest.key, revision)) from = key;
    const { entries } = await store.range(from, prefixEnd(prefix), { limit: 1, keysOnly: true });
    if (entries.length > 0) return true;
  }
  return false;
}
