/**
 * The position of a shard: how far its commits had got, as recorded outside it (docs/internals/journal.md,
 * "Positions").
 */
import { Buffer } from 'node:buffer';
import { eachEntry, getMany, prefixEnd, type ShardStore } from '../store.ts';
import {
  decodeSlotRecord,
  journalKey,
  journalPrefix,
  movedKey,
  type Position,
  SLOT_PREFIX,
  slotKey,
} from './records.ts';
import { compareMarks, type RestoreMark } from './restore-mark.ts';

export const SHARD_ID_KEY = 'holdfast/shard-id';

/**
 * A copy from before a grant lacks one of these writes. Its revision can hide that, because expiring leases
 * and `--bump-revision` raise it. Older versions record neither write.
 */
export interface LastWrites {
  /** The newest journal entry of a term that owns slots. */
  readonly entry?: Position | undefined;
  /** The newest slot record or move record. */
  readonly record?: { readonly slot: number; readonly modRevision: number } | undefined;
}

export interface ShardPosition extends RestoreMark, LastWrites {
  /** Identifies the shard's data. A new shard that reuses the name gets a different id. */
  readonly id: string;
  /** Revision of the last commit. */
  readonly revision: number;
}

export function positionKey(shard: string): string {
  return `holdfast/position/${shard}`;
}

export function encodePosition(position: ShardPosition): Uint8Array {
  return Buffer.from(JSON.stringify(position));
}

export function decodePosition(value: Uint8Array): ShardPosition {
  return JSON.parse(Buffer.from(value).toString('utf8')) as ShardPosition;
}

/** Returns the id of the shard's data. If it has none yet, `next` is stored as its id. */
export async function shardId(store: ShardStore, next: string): Promise<string> {
  const { succeeded, found } = await store.txn({
    compares: [{ key: SHARD_ID_KEY, modRevision: 0 }],
    changes: [{ put: SHARD_ID_KEY, value: Buffer.from(next) }],
    orElseGet: [SHARD_ID_KEY],
  });
  return succeeded ? next : Buffer.from(found[0].value).toString('utf8');
}

/** True if a shard at `now` is an older copy of what it was at `before`. */
export function isOlder(now: ShardPosition, before: ShardPosition): boolean {
  return (compareMarks(now, before) || now.revision - before.revision) < 0;
}

/** Describes a write that the store has lost, or returns undefined if it has lost none. @throws ShardError */
export async function findLostWrite(
  store: ShardStore,
  { entry, record }: LastWrites,
): Promise<string | undefined> {
  if (entry !== undefined && (await isEntryLost(store, entry)))
    return `the journal of term ${entry.term} has lost entry ${entry.seq}`;
  if (record === undefined) return undefined;
  // Each of the two keys is deleted only by a transaction that writes the other.
  const found = await getMany(store, [slotKey(record.slot), movedKey(record.slot)]);
  if (found.some(({ modRevision }) => modRevision >= record.modRevision)) return undefined;
  return `the record of slot ${record.slot} has lost its write at revision ${record.modRevision}`;
}

/** An empty entry 0. With it, a copy from before a term's first commit has a journal that lacks that commit. */
export function putJournalStart(term: string): { put: string; value: Uint8Array } {
  return { put: journalKey(term, 0), value: Uint8Array.of(1) };
}

/** A journal keeps its last entry until the janitor deletes all of it, which may happen between the reads. */
async function isEntryLost(store: ShardStore, { term, seq }: Position): Promise<boolean> {
  const prefix = journalPrefix(term);
  const hasKeysFrom = async (from: string): Promise<boolean> =>
    (await store.range(from, prefixEnd(prefix), { limit: 1, keysOnly: true })).entries.length > 0;
  if ((await hasKeysFrom(journalKey(term, seq))) || !(await hasKeysFrom(prefix))) return false;
  // Once an operator has accepted the copy, no slot refers to its journals.
  let isInUse = false;
  await eachEntry(store, SLOT_PREFIX, {}, ({ value }) => {
    isInUse ||= decodeSlotRecord(value).segments.some((segment) => segment.term === term);
  });
  return isInUse;
}
