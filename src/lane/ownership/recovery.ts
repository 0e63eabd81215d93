/**
 * Reads the state of slots after a take-over: first their checkpoints, then the
 * journals that their records name. The effects of a slot are numbered without
 * gaps. If an effect comes too early, another journal has to be replayed first, so
 * the journals are read again until no effect is early.
 */
import { LIMITS } from '../../limits.ts';
import { Arena, SLOTS_PER_ARENA } from '../../lock/table/arena.ts';
import { loadCheckpoint } from '../../lock/journal/checkpoint.ts';
import { replayEntry } from '../../lock/journal/replay.ts';
import { Slot } from '../../lock/slot.ts';
import type { KeyValue, Page, Reader } from '../../shard/store.ts';
import { journalKey, journalPrefix, type Segment } from '../../slots/records.ts';
import { prefixEnd } from '../../shard/store.ts';
import { CheckpointReads } from './checkpoint-reads.ts';
import type { Claimed } from './takeover.ts';

/** A journal gets as large as the checkpoints, and its effects are a little more than their records. */
const JOURNAL_GROWTH = 2.5;
/** From this size of checkpoints on it takes long to let an arena grow step by step. */
const LARGE_BYTES = 16 * 1024;

export interface Recovered {
  readonly claimed: Claimed;
  readonly slot: Slot;
  /** The slot's counter in its checkpoint, and the size of that checkpoint. */
  readonly checkpointCounter: number;
  readonly checkpointBytes: number;
}

/** Checkpoints or journal entries are missing, so the slot can't be served. */
export class RecoveryError extends Error {
  override readonly name = 'RecoveryError';
}

/** The term that reads. */
interface Heir {
  readonly term: string;
  readonly endedKeepMs: number;
  now(): number;
}

/**
 * @param loaded those of the slots whose checkpoints are loaded already
 * @throws ShardError, JournalError, RecoveryError
 */
export async function recover(
  store: Reader,
  claimed: readonly Claimed[],
  me: Heir,
  loaded: readonly Recovered[] = [],
): Promise<Recovered[]> {
  const recovered = [...loaded];
  const known = new Set(loaded.map(({ slot }) => slot.number));
  const others = claimed.filter(({ slot }) => !known.has(slot));
  for await (const slot of loadCheckpoints(store, others, me)) recovered.push(slot);
  await replayJournals(store, recovered, me);
  return recovered;
}

/** Yields each slot with the state of its checkpoint. @throws ShardError, JournalError, RecoveryError */
export async function* loadCheckpoints(
  store: Reader,
  claimed: readonly Claimed[],
  me: Heir,
): AsyncGenerator<Recovered> {
  const checkpoints = new CheckpointReads(store, claimed);
  let arena = new Arena();
  for (const [i, claim] of claimed.entries()) {
    const { slot: number, record, direct } = claim;
    const hasJournal = record.segments.some((segment) => segment.term !== me.term);
    if (i % SLOTS_PER_ARENA === 0) arena = new Arena();
    // After the first slot of an arena, the sizes of the checkpoints say how much the others need.
    if (i % SLOTS_PER_ARENA === 1) {
      const [first = 0, ...others] = claimed.slice(i - 1, i - 1 + SLOTS_PER_ARENA).map(checkpointBytesOf);
      if (first > 0)
        arena.reserve(
          others.reduce((sum, bytes) => sum + bytes, first) / first,
          hasJournal && first > LARGE_BYTES ? JOURNAL_GROWTH : 1,
        );
    }
    const slot = new Slot(number, me.endedKeepMs, arena);
    const chunks = await checkpoints.chunksOf(number);
    if (chunks.length !== (record.checkpoint?.chunks ?? 0)) {
      throw new RecoveryError(
        `slot ${number} has ${chunks.length} checkpoint chunks, but its record names ${record.checkpoint?.chunks ?? 0}`,
      );
    }
    // If journal entries follow the checkpoint, its times are older than their effects and don't count.
    const timed = direct && !hasJournal;
    if (chunks.length > 0) loadCheckpoint(slot, chunks, me.now(), timed);
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    yield { claimed: claim, slot, checkpointCounter: slot.counter, checkpointBytes: bytes };
  }
}

const checkpointBytesOf = ({ record }: Claimed): number => record.checkpoint?.bytes ?? 0;

async function replayJournals(store: Reader, recovered: readonly Recovered[], me: Heir): Promise<void> {
  const slots: (Slot | undefined)[] = [];
  const segments = new Map<string, Segment>();
  for (const { claimed, slot } of recovered) {
    slots[claimed.slot] = slot;
    for (const segment of claimed.record.segments) {
      if (segment.term !== me.term) segments.set(segment.term, widest(segments.get(segment.term), segment));
    }
  }
  const slotOf = (slot: number): Slot | undefined => slots[slot];
  for (let pass = 0; ; pass++) {
    let applied = 0;
    let early = 0;
    for (const segment of segments.values()) {
      const to =
        segment.to === null
          ? prefixEnd(journalPrefix(segment.term))
          : journalKey(segment.term, segment.to + 1);
      await eachEntryInPages(store, journalKey(segment.term, segment.from), to, (entry) => {
        const result = replayEntry(entry.value, 0, entry.value.length, slotOf, me.now());
        applied += result.applied;
        early += result.early;
      });
    }
    if (early === 0) return;
    if (applied === 0)
      throw new RecoveryError(
        `entries are missing in the journals of the terms ${[...segments.keys()].join(', ')}`,
      );
  }
}

function widest(a: Segment | undefined, b: Segment): Segment {
  if (a === undefined) return b;
  const to = a.to === null || b.to === null ? null : Math.max(a.to, b.to);
  return { term: a.term, from: Math.min(a.from, b.from), to };
}

/** Visits the entries of [from, to), read in pages of about LIMITS.pageBytesMax. */
async function eachEntryInPages(
  store: Reader,
  from: string,
  to: string,
  visit: (entry: KeyValue) => void,
): Promise<void> {
  let next: Promise<Page> | undefined = readPage(store, from, to, 4);
  while (next !== undefined) {
    const { entries, more }: Page = await next;
    const last = entries.at(-1);
    const bytes = entries.reduce((sum, entry) => sum + entry.value.length, 1);
    const fits = Math.floor((entries.length * LIMITS.pageBytesMax) / bytes);
    const limit = Math.max(1, Math.min(fits, entries.length * 4, 1_000));
    // The store reads the next page while this one is visited.
    next = more && last !== undefined ? readPage(store, `${last.key}\0`, to, limit) : undefined;
    next?.catch(() => undefined);
    for (const entry of entries) visit(entry);
  }
}

async function readPage(store: Reader, from: string, to: string, limit: number): Promise<Page> {
  try {
    return await store.range(from, to, { limit });
  } catch (error) {
    // Entries differ in size by a factor of 10,000, so a page may be too large for one reply.
    if (limit === 1) throw error;
    return readPage(store, from, to, Math.ceil(limit / 8));
  }
}
