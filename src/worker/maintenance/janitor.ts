/** Deletes the journals and checkpoints of dead terms that no slot record names. */
import { type Clock, sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import {
  CHECKPOINT_PREFIX,
  type CheckpointRef,
  checkpointPrefix,
  decodeMovedRecord,
  decodeSlotRecord,
  GROUP_CHECKPOINT_PREFIX,
  FOLLOWED_PREFIX,
  JOURNAL_PREFIX,
  journalKey,
  journalPrefix,
  MOVED_PREFIX,
  seqOfJournalKey,
  SLOT_PREFIX,
  termKey,
} from '../../storage/slots/records.ts';
import { eachEntry, prefixEnd, type ShardStore } from '../../storage/store.ts';
import { TermFinder } from '../../storage/term-finder.ts';
import { readTerms } from '../shard/view/term-changes.ts';

export class Janitor {
  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly finders: readonly TermFinder[];

  constructor(store: ShardStore, clock: Clock) {
    this.store = store;
    this.clock = clock;
    this.finders = [GROUP_CHECKPOINT_PREFIX, JOURNAL_PREFIX].map((parent) => new TermFinder(store, parent));
  }

  /**
   * Deletes journals and checkpoints that are no longer needed. The order of the reads matters: first
   * which terms have a journal or checkpoint, then which terms are living, and last what the records
   * name. A term that has a journal and is not living stays dead, so no record can start to name it
   * later.
   */
  async sweep(): Promise<void> {
    const { store, clock } = this;
    const journals: string[] = [];
    for (const finder of this.finders) journals.push(...(await finder.find()).terms.keys());
    const prefixes = await checkpointPrefixes(store);
    const { living } = await readTerms(store);
    const deadJournals = journals.filter((prefix) => !living.has(termOfJournal(prefix)));
    const deadCheckpoints = [...prefixes].filter((prefix) => !living.has(termOfCheckpoint(prefix)));
    if (deadJournals.length === 0 && deadCheckpoints.length === 0) return;
    const named = await readNamedInRecords(store);
    for (const prefix of deadJournals) {
      const term = termOfJournal(prefix);
      if (named.terms.has(term)) continue;
      if (prefix === journalPrefix(term)) await trimJournal(store, clock, term);
      await deleteOf(store, term, prefix);
    }
    for (const prefix of deadCheckpoints)
      if (!named.checkpoints.has(prefix)) await deleteOf(store, termOfCheckpoint(prefix), prefix);
  }
}

/** Deletes a journal step by step. The reads are of short ranges, because etcd counts all keys of a range. */
async function trimJournal(store: ShardStore, clock: Clock, term: string): Promise<void> {
  const prefix = journalPrefix(term);
  // Truncation leaves a gap between entry 0, which stays, and the other entries.
  const first = await firstKey(store, journalKey(term, 1), prefixEnd(prefix));
  if (first === undefined) return;
  await deleteOf(store, term, prefix, first);
  for (let seq = seqOfJournalKey(first); ; seq += LIMITS.sweepStepEntries) {
    const [from, to] = [journalKey(term, seq), journalKey(term, seq + LIMITS.sweepStepEntries)];
    if ((await firstKey(store, from, to)) === undefined) return;
    await deleteOf(store, term, from, to);
    await sleep(clock, LIMITS.sweepPauseMs);
  }
}

async function firstKey(store: ShardStore, from: string, to: string): Promise<string | undefined> {
  return (await store.range(from, to, { limit: 1, keysOnly: true })).entries.at(0)?.key;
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
  await eachEntry(store, FOLLOWED_PREFIX, {}, ({ key, value }) => {
    if (key.startsWith(MOVED_PREFIX)) {
      const { term, checkpoint } = decodeMovedRecord(value);
      terms.add(term);
      return name(key.slice(MOVED_PREFIX.length), checkpoint);
    }
    if (!key.startsWith(SLOT_PREFIX)) return;
    const record = decodeSlotRecord(value);
    for (const { term } of record.segments) terms.add(term);
    name(key.slice(SLOT_PREFIX.length), record.checkpoint);
  });
  return { terms, checkpoints };
}

/** Finds the prefixes of all checkpoints, including incomplete ones. */
async function checkpointPrefixes(store: ShardStore): Promise<Set<string>> {
  const prefixes = new Set<string>();
  await eachEntry(store, CHECKPOINT_PREFIX, { keysOnly: true }, ({ key }) => {
    prefixes.add(key.slice(0, key.lastIndexOf('/') + 1));
  });
  return prefixes;
}

/** The term of the journal, or of the group checkpoints, with this prefix. */
function termOfJournal(prefix: string): string {
  return prefix.split('/').at(-2)!;
}

/** The term that made the checkpoint with this prefix. */
function termOfCheckpoint(prefix: string): string {
  return prefix.slice(prefix.indexOf('/', CHECKPOINT_PREFIX.length) + 1, prefix.lastIndexOf('-'));
}
