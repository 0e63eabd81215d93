/**
 * Finds where the recovery of each slot starts: at the checkpoint and the segments that its record names,
 * or later if a former owner has left a group checkpoint (worker/term/checkpoints/group-checkpoints.ts).
 */
import { JournalError } from '../../../lock/journal/codec.ts';
import { decodeGroup, type GroupCheckpoint, GROUPS } from '../../../lock/journal/group-checkpoint.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { groupCheckpointKey, groupCheckpointPrefix, type Segment } from '../../../storage/slots/records.ts';
import type { KeyValue, Reader } from '../../../storage/store.ts';
import { eachEntryInPages, type SlotSegments } from './journal-reads.ts';
import type { TakenSlot } from './takeover.ts';

export interface StartingPoint extends TakenSlot, SlotSegments {
  /** The slot's state from a group checkpoint. If it is missing, the record's checkpoint applies. */
  readonly chunk: Uint8Array | undefined;
}

/** Called for a group checkpoint that is ignored because it can't be decoded. */
export type OnDamaged = (key: string, error: JournalError) => void;

export function describeDamaged(key: string, error: JournalError): string {
  return `group checkpoint ${key} is damaged (${error.message}), so the journal is replayed instead`;
}

/** Leaves out the journal of `ownTerm`. @throws ShardError */
export async function readStartingPoints(
  store: Reader,
  taken: readonly TakenSlot[],
  ownTerm: string,
  onDamaged?: OnDamaged,
): Promise<StartingPoint[]> {
  const byTerm = new Map<string, (GroupCheckpoint | undefined)[]>();
  const points: StartingPoint[] = [];
  for (const { slot, record, direct } of taken) {
    let chunk: Uint8Array | undefined;
    let segments: Segment[] = [];
    for (const { term, from, to } of record.segments) {
      if (term === ownTerm) continue;
      if (!byTerm.has(term)) byTerm.set(term, await readGroups(store, term, onDamaged));
      const group = byTerm.get(term)![slot % GROUPS];
      // The move finisher names a whole journal, so the group may have the slot's state from an earlier stay.
      const mayBeOutdated = record.epoch > 1 && from === 1 && group?.chunks.has(slot) === true;
      const applies = group !== undefined && group.seq >= from && to === null && !mayBeOutdated;
      if (applies && group.chunks.has(slot)) {
        chunk = group.chunks.get(slot);
        segments = [];
      }
      segments.push({ term, from: applies ? group.seq + 1 : from, to });
    }
    points.push({ slot, record, direct, chunk, segments });
  }
  return points;
}

/** Reads the pages in parallel, because a round trip is slow while a takeover competes with the load. */
async function readGroups(store: Reader, term: string, onDamaged?: OnDamaged): Promise<GroupCheckpoint[]> {
  const groups: GroupCheckpoint[] = [];
  const prefix = groupCheckpointPrefix(term);
  const visit = ({ key, value }: KeyValue): void => {
    try {
      groups[Number(key.slice(prefix.length))] = decodeGroup(value);
    } catch (error) {
      if (!(error instanceof JournalError)) throw error;
      onDamaged?.(key, error);
    }
  };
  const step = LIMITS.takeoverFirstPageEntries;
  const keyOf = (page: number): string => groupCheckpointKey(term, page * step);
  const readPage = (page: number): Promise<void> =>
    eachEntryInPages(store, keyOf(page), keyOf(page + 1), visit);
  await Promise.all(Array.from({ length: Math.ceil(GROUPS / step) }, (_, page) => readPage(page)));
  return groups;
}
