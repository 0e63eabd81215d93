/** Deletes the journals and checkpoints of dead terms that no slot record names. */
import { type Clock, sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { eachEntry, prefixEnd, type ShardStore } from '../../storage/store.ts';
import {
  CHECKPOINT_PREFIX,
  type CheckpointRef,
  checkpointPrefix,
  decodeMovedRecord,
  decodeSlotRecord,
  GROUP_CHECKPOINT_PREFIX,
  HOMES_PREFIX,
  JOURNAL_PREFIX,
  journalKey,
  MOVED_PREFIX,
  seqOfJournalKey,
  SLOT_PREFIX,
  termKey,
} from '../../storage/slots/records.ts';
import { ownerToLookUp } from '../../storage/slots/longest-ttl.ts';
import { readTerms } from '../takeover/takeover.ts';

/** The journal of a term, or its group checkpoints. */
interface TermKeys {
  readonly prefix: string;
  readonly first: string;
  /** Too many for one transaction. Only a journal can be. */
  readonly isLong: boolean;
}

/**
 * Deletes journals and checkpoints that are no longer needed. The order of the reads matters: first
 * which terms have a journal or checkpoint, then which terms are living, and last what the records
 * name. A term that has a journal and is not living stays dead, so no record can start to name it
 * later.
 */
export async function sweep(store: ShardStore, clock: Clock): Promise<void> {
  const journals = [
    ...(await keysByTerm(store, GROUP_CHECKPOINT_PREFIX)),
    ...(await keysByTerm(store, JOURNAL_PREFIX)),
  ];
  const prefixes = await checkpointPrefixes(store);
  const { living } = await readTerms(store);
  const deadTerms = journals.filter(([term]) => !living.has(term));
  const deadCheckpoints = [...prefixes].filter((prefix) => !living.has(termOfCheckpoint(prefix)));
  if (deadTerms.length === 0 && deadCheckpoints.length === 0) return;
  const named = await readNamedInRecords(store);
  for (const [term, { prefix, first, isLong }] of deadTerms) {
    if (named.terms.has(term)) continue;
    if (isLong) await trimJournal(store, clock, term, seqOfJournalKey(first));
    await deleteOf(store, term, prefix);
  }
  for (const prefix of deadCheckpoints)
    if (!named.checkpoints.has(prefix)) await deleteOf(store, termOfCheckpoint(prefix), prefix);
}

/** Deletes a journal step by step. The reads are of short ranges, because etcd counts all keys of a range. */
async function trimJournal(store: ShardStore, clock: Clock, term: string, first: number): Promise<void> {
  for (let seq = first; ; seq += LIMITS.sweepStepEntries) {
    const [from, to] = [journalKey(term, seq), journalKey(term, seq + LIMITS.sweepStepEntries)];
    if ((await store.range(from, to, { limit: 1, keysOnly: true })).entries.length === 0) return;
    await deleteOf(store, term, from, to);
    await sleep(clock, LIMITS.sweepPauseMs);
  }
}

/** Deletes a range of keys, by default those with the prefix `from`, unless `term` is living. */
async function deleteOf(
  store: ShardStore,
  term: string,
  from: string,
  upTo: string = prefixEnd(from),
): Promise<void> {
  await store.txn({
    compares: [{ key: termKey(term), modRevision: 0 }],
    changes: [{ delete: from, upTo }],
  });
}

/**
 * Reads which terms and checkpoints the slot records name. The records may come from different
 * revisions. That is safe, because a record can stop naming a dead term during the read, but can't
 * start to. A slot that moves to another shard keeps its checkpoint here until it has one there.
 */
async function readNamedInRecords(
  store: ShardStore,
): Promise<{ terms: Set<string>; checkpoints: Set<string> }> {
  const terms = new Set<string>();
  const checkpoints = new Set<string>();
  const name = (slot: string, checkpoint: CheckpointRef | null): void => {
    if (checkpoint !== null) checkpoints.add(checkpointPrefix(Number(slot), checkpoint));
  };
  await eachEntry(store, HOMES_PREFIX, {}, ({ key, value }) => {
    if (key.startsWith(MOVED_PREFIX)) {
      const { term, checkpoint } = decodeMovedRecord(value);
      terms.add(term);
      return name(key.slice(MOVED_PREFIX.length), checkpoint);
    }
    if (!key.startsWith(SLOT_PREFIX)) return;
    const record = decodeSlotRecord(value);
    for (const { term } of record.segments) terms.add(term);
    // Keep the journal of the last owner: its first entry shows whether that version recorded TTLs.
    terms.add(ownerToLookUp(record) ?? '');
    name(key.slice(SLOT_PREFIX.length), record.checkpoint);
  });
  return { terms, checkpoints };
}

/** Finds the terms that have keys under `parent`, with one read for each. */
async function keysByTerm(store: ShardStore, parent: string): Promise<Map<string, TermKeys>> {
  const terms = new Map<string, TermKeys>();
  const limit = LIMITS.sweepStepEntries + 1;
  for (let from = parent; ;) {
    const { entries } = await store.range(from, prefixEnd(parent), { limit, keysOnly: true });
    if (entries.length === 0) return terms;
    const first = entries[0].key;
    const prefix = first.slice(0, first.lastIndexOf('/') + 1);
    const isLong = entries.at(limit - 1)?.key.startsWith(prefix) === true;
    terms.set(prefix.slice(parent.length, -1), { prefix, first, isLong });
    from = prefixEnd(prefix);
  }
}

/** Finds the prefixes of all checkpoints, including incomplete ones. */
async function checkpointPrefixes(store: ShardStore): Promise<Set<string>> {
  const prefixes = new Set<string>();
  await eachEntry(store, CHECKPOINT_PREFIX, { keysOnly: true }, ({ key }) => {
    prefixes.add(key.slice(0, key.lastIndexOf('/') + 1));
  });
  return prefixes;
}

/** The term that made the checkpoint with this prefix. */
function termOfCheckpoint(prefix: string): string {
  return prefix.slice(prefix.indexOf('/', CHECKPOINT_PREFIX.length) + 1, prefix.lastIndexOf('-'));
}
