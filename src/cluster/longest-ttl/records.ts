/**
 * How long clients may rely on locks, as each shard remembers it for the others: when one of them
 * is lost, its slots must not be served before (docs/internals/journal.md, "Longest TTLs").
 *
 *   a TTL up to LIMITS.ttlUnnotedMs   needs no note
 *   a longer one                      `askedMs` is raised in two shards ──► `notedMs` in both
 *                                       ──► requests with such TTLs are let through
 *
 * So whoever reads `notedMs` in any one shard knows that another one has it as `askedMs`, and can
 * go on while all others are down. Programs of older versions note nothing. `keptMs` is the time
 * for which there was none of them.
 */
import { Buffer } from 'node:buffer';
import { LIMITS, ttlPadMs } from '../../platform/limits.ts';
import { eachEntry, type ShardStore } from '../../storage/store.ts';
import { writableFormats } from '../../storage/slots/formats.ts';
import {
  decodeSlotRecord,
  journalKey,
  SLOT_PREFIX,
  type SlotRecord,
  type TermRecord,
} from '../../storage/slots/records.ts';

const TTL_RECORD_KEY = 'holdfast/longest-ttl';
/** TTLs are noted in classes, each twice as long as the one before: a cluster makes at most eleven notes in its life. */
const CLASS_FACTOR = 2;
/** With one of them lost, another one still has the note. */
const SHARDS_THAT_KNOW = 2;

export interface TtlRecord {
  /** Nobody lets a longer TTL through, except programs that note nothing. */
  readonly askedMs: number;
  /** Another shard has this, or more, as `askedMs`. */
  readonly notedMs: number;
  /** For how long all programs have kept these notes; at most `keptMsMax()`. */
  readonly keptMs: number;
}

export interface SeenTtlRecord {
  readonly note: TtlRecord;
  readonly modRevision: number;
}

const EMPTY_TTL_RECORD: TtlRecord = { askedMs: 0, notedMs: 0, keptMs: 0 };

/** How long a lock can still be held that was granted until now with this TTL. */
export function untilFreeMs(ttlMs: number): number {
  return ttlMs + Math.ceil(ttlPadMs(ttlMs));
}

/** Whatever a program has granted that notes nothing is over after this time. */
export function keptMsMax(): number {
  return untilFreeMs(LIMITS.ttlMsMax + LIMITS.lockDelayMsMax);
}

/** The TTL to note for one of `ttlMs`: the end of its class. */
export function classOf(ttlMs: number): number {
  let classMs: number = LIMITS.ttlUnnotedMs;
  while (classMs < ttlMs) classMs *= CLASS_FACTOR;
  return Math.min(classMs, LIMITS.ttlMsMax);
}

/** The TTL to note for any claim with a lock delay: from here on `promisedMs` has room for the longest one. */
export function classOfDelays(): number {
  return classOf(LIMITS.ttlUnnotedMs + 1);
}

/** How long clients may still rely on a lock of another shard, if all its programs kept these notes. */
export function promisedMs({ askedMs }: TtlRecord): number {
  const isShort = askedMs <= LIMITS.ttlUnnotedMs;
  return untilFreeMs(isShort ? LIMITS.ttlUnnotedMs : askedMs + LIMITS.lockDelayMsMax);
}

export async function readTtlRecord(store: ShardStore): Promise<SeenTtlRecord> {
  const entry = await store.get(TTL_RECORD_KEY);
  if (entry === undefined) return { note: EMPTY_TTL_RECORD, modRevision: 0 };
  const note = JSON.parse(Buffer.from(entry.value).toString('utf8')) as TtlRecord;
  return { note, modRevision: entry.modRevision };
}

/** Notes in a shard of a new cluster, which nobody serves yet, that no program has ever granted anything. */
export async function recordBootstrap(store: ShardStore): Promise<void> {
  await replaceTtlRecord(
    store,
    { note: EMPTY_TTL_RECORD, modRevision: 0 },
    { ...EMPTY_TTL_RECORD, keptMs: keptMsMax() },
  );
}

/** Replaces the note that was seen. Returns undefined if somebody else has done that. */
export async function replaceTtlRecord(
  store: ShardStore,
  { modRevision }: SeenTtlRecord,
  note: TtlRecord,
): Promise<SeenTtlRecord | undefined> {
  const compares = [{ key: TTL_RECORD_KEY, modRevision }];
  const changes = [{ put: TTL_RECORD_KEY, value: Buffer.from(JSON.stringify(note)) }];
  const { succeeded, revision } = await store.txn({ compares, changes });
  return succeeded ? { note, modRevision: revision } : undefined;
}

/** @param change returns the same object if nothing is to be written */
export async function changeTtlRecord(
  store: ShardStore,
  change: (note: TtlRecord) => TtlRecord,
): Promise<SeenTtlRecord> {
  for (;;) {
    const seen = await readTtlRecord(store);
    const next = change(seen.note);
    const written = next === seen.note ? seen : await replaceTtlRecord(store, seen, next);
    if (written !== undefined) return written;
  }
}

/** What several shards know together. */
export function mergeTtlRecords(notes: readonly TtlRecord[]): TtlRecord {
  if (notes.length === 0) return EMPTY_TTL_RECORD;
  return {
    askedMs: Math.max(...notes.map(({ askedMs }) => askedMs)),
    notedMs: Math.max(...notes.map(({ notedMs }) => notedMs)),
    keptMs: Math.min(...notes.map(({ keptMs }) => keptMs)),
  };
}

/** The same note with these TTLs, or longer ones if it had them. */
export function withTtls(note: TtlRecord, askedMs: number, notedMs: number): TtlRecord {
  if (note.askedMs >= askedMs && note.notedMs >= notedMs) return note;
  return { ...note, askedMs: Math.max(note.askedMs, askedMs), notedMs: Math.max(note.notedMs, notedMs) };
}

/**
 * Notes that clients are about to rely on locks for so long. Returns the longest TTL that they may have now.
 * @param places the shards of each place: those of the others know nothing of the slots there
 * @throws Error: too few shards answer
 */
export async function recordTtl(places: readonly (readonly ShardStore[])[], ttlMs: number): Promise<number> {
  const classMs = classOf(ttlMs);
  const isRecorded = async (store: ShardStore): Promise<void> => {
    const { note } = await readTtlRecord(store);
    if (note.notedMs < classMs) throw new Error(`shard ${store.name} has no note`);
  };
  const write = async (): Promise<void> => {
    await changeInTwo(places, (note) => withTtls(note, classMs, 0));
    await changeInTwo(places, (note) => withTtls(note, classMs, classMs));
  };
  // One shard that knows it is enough, whoever else is down.
  await Promise.any([write(), ...places.flat().map(isRecorded)]);
  return classMs;
}

/** Resolves when two shards of each place have the change, or its only one. The others get it when they answer. */
async function changeInTwo(
  places: readonly (readonly ShardStore[])[],
  change: (note: TtlRecord) => TtlRecord,
): Promise<void> {
  await Promise.all(
    places.map((stores) => {
      const needed = Math.min(SHARDS_THAT_KNOW, stores.length);
      return settleSome(
        needed,
        stores.map((store) => changeTtlRecord(store, change)),
      );
    }),
  );
}

/** Resolves when `needed` of the promises are fulfilled, and rejects when that can't happen any more. */
function settleSome(needed: number, all: readonly Promise<unknown>[]): Promise<void> {
  return new Promise((resolve, reject) => {
    let left = needed;
    let spare = all.length - needed;
    for (const one of all)
      one.then(
        () => --left === 0 && resolve(),
        (error: unknown) => spare-- === 0 && reject(error as Error),
      );
  });
}

// ---- which programs keep notes

export function recordsTtls(term: Pick<TermRecord, 'formats'>): boolean {
  return writableFormats([term]).ttls > 0;
}

/**
 * Written when a term begins whose program keeps notes: an entry without effects, before the first
 * one of its journal. It tells about the term when that is over, for as long as a slot names it.
 */
export function putKeeper(term: string): { put: string; value: Uint8Array } {
  return { put: journalKey(term, 0), value: Uint8Array.of(1) };
}

/** The term that served a slot last, or was to serve it, if only its journal tells whether it kept notes. */
export function ownerToLookUp({ owner, next, notesTtls }: SlotRecord): string | undefined {
  const last = owner ?? next ?? undefined;
  return last === notesTtls ? undefined : last;
}

/** Returns those of the terms that are over whose programs kept no notes, or whose journals are gone. */
export async function withoutTtlRecords(store: ShardStore, terms: Iterable<string>): Promise<string[]> {
  const all = [...terms];
  const entries = await Promise.all(all.map((term) => store.get(journalKey(term, 0))));
  return all.filter((_, i) => entries[i] === undefined);
}

/**
 * Whether a slot was last served by a program that kept no notes.
 * @param judged terms that need not be looked at
 */
export async function hasOlderOwner(store: ShardStore, judged: ReadonlySet<string>): Promise<boolean> {
  for (let before: readonly string[] = []; ;) {
    const owners = new Set<string>();
    await eachEntry(store, SLOT_PREFIX, {}, ({ value }) => {
      const last = ownerToLookUp(decodeSlotRecord(value));
      if (last !== undefined && !judged.has(last)) owners.add(last);
    });
    const found = await withoutTtlRecords(store, owners);
    // The journal of a term can be deleted once no slot names it, perhaps since its name was read.
    if (found.length === 0 || found.some((term) => before.includes(term))) return found.length > 0;
    before = found;
  }
}
