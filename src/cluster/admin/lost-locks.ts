/**
 * Determines how long clients may still rely on the locks that a shard has lost, from the operator's
 * input or from the TTL records of the other shards (storage/slots/longest-ttl.ts).
 */
import type { ShardStore } from '../../storage/store.ts';
import { decodeHalted, HALTED_KEY } from '../../storage/slots/records.ts';
import {
  changeTtlRecord,
  keptMsMax,
  mergeTtlRecords,
  promisedMs,
  readTtlRecord,
  untilFreeMs,
  withTtls,
} from '../../storage/slots/longest-ttl.ts';

export interface Wait {
  readonly waitMs: number;
  /**
   * - stated: the operator supplied the longest TTL
   * - noted: the TTL records cover every lock that was granted
   * - unnoted: the TTL records don't cover the whole last day, so a lock may have the maximum TTL
   */
  readonly waitFrom: 'stated' | 'noted' | 'unnoted';
}

/**
 * Call this only once the shard has stopped granting locks.
 * @param store receives the merged TTL records of its siblings, because its own record may be outdated or
 * gone
 * @param siblings the other shards of its place, which are the only ones with records about it
 * @param statedMs the longest TTL, if the operator supplied it
 */
export async function waitForLocks(
  store: ShardStore,
  siblings: readonly ShardStore[],
  statedMs: number | undefined,
): Promise<Wait> {
  const records = await Promise.all(siblings.map(async (sibling) => (await readTtlRecord(sibling)).record));
  const known = mergeTtlRecords(records);
  const areComplete = await Promise.all(siblings.map(isComplete));
  const keptMs = areComplete.includes(false) ? 0 : known.keptMs;
  await changeTtlRecord(store, (own) => ({ ...withTtls(own, known.askedMs, known.notedMs), keptMs }));
  if (statedMs !== undefined) return { waitMs: untilFreeMs(statedMs), waitFrom: 'stated' };
  const notedMs = promisedMs(known);
  const unnotedMs = keptMsMax() - keptMs;
  return unnotedMs > notedMs
    ? { waitMs: unnotedMs, waitFrom: 'unnoted' }
    : { waitMs: notedMs, waitFrom: 'noted' };
}

/** False if the shard is itself an older copy that has not been accepted. */
async function isComplete(store: ShardStore): Promise<boolean> {
  const halted = await store.get(HALTED_KEY);
  const halt = halted && decodeHalted(halted.value);
  return halt === undefined || (halt.waitMs ?? halt.emptyWaitMs) !== undefined;
}
