/** Deletes the journals and checkpoints of dead terms that no slot record names. */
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
  MOVED_PREFIX,
  SLOT_PREFIX,
  termKey,
} from '../../storage/slots/records.ts';
import { ownerToLookUp } from '../../storage/slots/longest-ttl.ts';
import { readTerms } from '../takeover/takeover.ts';

/**
 * Deletes journals and checkpoints that are no longer needed. The order of the reads matters: first
 * which terms have a journal or checkpoint, then which terms are living, and last what the records
 * name. A term that has a journal and is not living stays dead, so no record can start to name it
 * later.
 */
export async function sweep(store: ShardStore): Promise<void> {
  const journals = [
    ...(await termPrefixes(store, GROUP_CHECKPOINT_PREFIX)),
    ...(await termPrefixes(store, JOURNAL_PREFIX)),
  ];
  const prefixes = await checkpointPrefixes(store);
  const { living } = await readTerms(store);
  const deadTerms = journals.filter(([term]) => !living.has(term));
  const deadCheckpoints = [...prefixes].filter((prefix) => !living.has(termOfCheckpoint(prefix)));
  if (deadTerms.length === 0 && deadCheckpoints.length === 0) return;
  const named = await readNamedInRecords(store);
  for (const [term, prefix] of deadTerms) if (!named.terms.has(term)) await deleteOf(store, term, prefix);
  for (const prefix of deadCheckpoints)
    if (!named.checkpoints.has(prefix)) await deleteOf(store, termOfCheckpoint(prefix), prefix);
}

/** Deletes the keys with this prefix, unless `term` is living. */
async function deleteOf(store: ShardStore, term: string, prefix: string): Promise<void> {
  await store.txn({
    compares: [{ key: termKey(term), modRevision: 0 }],
    changes: [{ delete: prefix, upTo: prefixEnd(prefix) }],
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

/** Finds the terms that have keys under `parent`, and their prefixes, with one small read for each. */
async function termPrefixes(store: ShardStore, parent: string): Promise<Map<string, string>> {
  const prefixes = new Map<string, string>();
  for (let from = parent; ;) {
    const page = await store.range(from, prefixEnd(parent), { limit: 1, keysOnly: true });
    if (page.entries.length === 0) return prefixes;
    const { key } = page.entries[0];
    const prefix = key.slice(0, key.lastIndexOf('/') + 1);
    prefixes.set(prefix.slice(parent.length, -1), prefix);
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
