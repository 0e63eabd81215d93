/**
 * Decides how a place other than the first begins. Its slots are new, but its names may have had fencing
 * tokens already:
 *
 * - in the first place, before the cluster was converted to places;
 * - in this very place, if the first place was restored from a time before this one existed.
 *
 * In both cases its counters start at the floor of a restore (restore-mark.ts). While the first place is
 * halted, clients may even hold such locks, so the new place is halted in the same way.
 */
import { encodeEmptyCheckpoint } from '../../lock/journal/checkpoint.ts';
import type { ShardStore } from '../store.ts';
import { asUnreachable, ClusterMismatch, type FirstState } from './bootstrap.ts';
import {
  checkpointKey,
  CLUSTER_KEY,
  type ClusterRecord,
  decodeClusterRecord,
  decodeHalted,
  encodeRecord,
  HALTED_KEY,
  type HaltedRecord,
  NEW_SLOT,
  slotKey,
} from './records.ts';
import { ClockTooFarAhead, nextMark, readMark, replaceMark, type RestoreMark } from './restore-mark.ts';

const REASON = 'its place was created while the first place was halted, and may have existed before';

/**
 * Call this before the slots of a place are created. Several processes may do so at once.
 *
 * @param id unique, for the keys of the checkpoints
 * @returns undefined if the counters can start at 0
 * @throws ClusterMismatch, ClusterUnreachable
 */
export async function preparePlace(
  stores: readonly ShardStore[],
  firstStores: readonly ShardStore[],
  { alwaysPlaced }: Pick<ClusterRecord, 'alwaysPlaced'>,
  wallMs: number,
  id: string,
): Promise<FirstState | undefined> {
  const marks: RestoreMark[] = [];
  const halts: HaltedRecord[] = [];
  for (const store of firstStores) {
    const halted = await asUnreachable(store, store.get(HALTED_KEY));
    if (halted !== undefined) halts.push(decodeHalted(halted.value));
    marks.push((await asUnreachable(store, readMark(store))).mark);
  }
  if (alwaysPlaced && halts.length === 0 && marks.every(({ restores }) => restores === 0)) return undefined;
  if (halts.length > 0) for (const store of stores) await asUnreachable(store, haltNew(store, halts));
  const counter = await recordFloor(stores, markAfter(marks, wallMs));
  const position = { term: id, seq: 0 };
  return (slot) => {
    const chunk = encodeEmptyCheckpoint(slot, counter);
    const checkpoint = { ...position, chunks: 1, bytes: chunk.length };
    return [
      { put: checkpointKey(slot, position, 0), value: chunk },
      { put: slotKey(slot), value: encodeRecord({ ...NEW_SLOT, checkpoint }) },
    ];
  };
}

/** A halt that no operator has accepted yet has no wait, and then the new shard must be accepted too. */
async function haltNew(store: ShardStore, halts: readonly HaltedRecord[]): Promise<void> {
  const cluster = (await store.get(CLUSTER_KEY))!;
  // A faster process has finished, and the shard may be served already.
  if (decodeClusterRecord(cluster.value).born) return;
  const waitMs = Math.max(...halts.map((halt) => halt.waitMs ?? halt.emptyWaitMs ?? Infinity));
  await store.txn({
    compares: [{ key: CLUSTER_KEY, modRevision: cluster.modRevision }],
    changes: [
      { put: HALTED_KEY, value: encodeRecord({ reason: REASON, ...(waitMs < Infinity && { waitMs }) }) },
    ],
  });
}

function markAfter(marks: readonly RestoreMark[], wallMs: number): RestoreMark {
  try {
    return nextMark(marks, wallMs);
  } catch (error) {
    throw error instanceof ClockTooFarAhead ? new ClusterMismatch(error.message) : error;
  }
}

/**
 * Gives all shards one mark, so that a later restore knows the floor even if its clock is wrong. The mark that
 * the first shard by name gets first wins. Returns its floor.
 */
async function recordFloor(stores: readonly ShardStore[], proposed: RestoreMark): Promise<number> {
  let mark = proposed;
  for (const store of stores.toSorted((a, b) => (a.name < b.name ? -1 : 1)))
    if (!(await asUnreachable(store, replaceMark(store, 0, mark))))
      ({ mark } = await asUnreachable(store, readMark(store)));
  return mark.floor ?? proposed.floor!;
}
