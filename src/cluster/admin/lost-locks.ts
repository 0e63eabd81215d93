/**
 * For how long clients may still rely on locks that a shard has lost: as the operator says, or as
 * the other shards have noted (cluster/longest-ttl/records.ts).
 */
import { eachEntry, type ShardStore } from '../../storage/store.ts';
import { decodeTermRecord, TERM_PREFIX, type TermRecord } from '../../storage/slots/records.ts';
import {
  changeTtlRecord,
  hasOlderOwner,
  recordsTtls,
  keptMsMax,
  mergeTtlRecords,
  promisedMs,
  readTtlRecord,
  untilFreeMs,
  withTtls,
} from '../longest-ttl/records.ts';

export interface Wait {
  readonly waitMs: number;
  /**
   * - stated: by the operator
   * - noted: no client was promised more
   * - unnoted: it is not known what was promised in the last day, so it may be the longest TTL
   */
  readonly waitFrom: 'stated' | 'noted' | 'unnoted';
}

/**
 * To be called when nothing is granted in the shard any more.
 * @param store gets the notes of the others: its own may be old, or gone
 * @param siblings the other shards of its place: no others know anything of it
 * @param statedMs the longest TTL, if the operator says it
 */
export async function waitForLocks(
  store: ShardStore,
  siblings: readonly ShardStore[],
  statedMs: number | undefined,
): Promise<Wait> {
  const notes = await Promise.all(siblings.map(async (sibling) => (await readTtlRecord(sibling)).note));
  const known = mergeTtlRecords(notes);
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

/** False if a program that notes nothing works on the shard, or had slots there that nobody has taken over yet. */
async function isComplete(store: ShardStore): Promise<boolean> {
  const living = new Map<string, TermRecord>();
  await eachEntry(store, TERM_PREFIX, {}, ({ key, value }) => {
    living.set(key.slice(TERM_PREFIX.length), decodeTermRecord(value));
  });
  return [...living.values()].every(recordsTtls) && !(await hasOlderOwner(store, new Set(living.keys())));
}
