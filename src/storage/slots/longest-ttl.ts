/**
 * Each shard records how long clients may rely on the locks of the other shards. The slots of a lost
 * shard must not be served until that time has passed (docs/internals/journal.md, "Longest TTLs").
 *
 *   a TTL up to LIMITS.ttlUnrecordedMs   needs no record
 *   a longer one                      `askedMs` is raised in two shards ──► `notedMs` in both
 *                                       ──► requests with such TTLs are let through
 *
 * So a process that finds a TTL as `notedMs` in any one shard can be sure that a second shard has it as
 * `askedMs`, and can accept that TTL even while all other shards are down. The records don't cover locks from
 * before they were kept, as in the data of 0.1.0 or after a recovery. `keptMs` says how long ago that was.
 */
import { Buffer } from 'node:buffer';
import { LIMITS, ttlPadMs } from '../../platform/limits.ts';
import type { ShardStore } from '../store.ts';

const TTL_RECORD_KEY = 'holdfast/longest-ttl';
/**
 * TTLs are recorded in classes, each twice as long as the previous one, so a cluster raises the record at
 * most eleven times.
 */
const CLASS_FACTOR = 2;
/** If one of these shards is lost, the other still has the record. */
const SHARDS_THAT_KNOW = 2;

export interface TtlRecord {
  /** No process accepts a longer TTL. */
  readonly askedMs: number;
  /** A second shard has at least this value as its `askedMs`. */
  readonly notedMs: number;
  /** How long TTLs have been recorded without a gap, up to `keptMsMax()`. */
  readonly keptMs: number;
}

export interface SeenTtlRecord {
  readonly record: TtlRecord;
  readonly modRevision: number;
}

const EMPTY_TTL_RECORD: TtlRecord = { askedMs: 0, notedMs: 0, keptMs: 0 };

/** How long a lock that was just granted with this TTL can remain held. */
export function untilFreeMs(ttlMs: number): number {
  return ttlMs + Math.ceil(ttlPadMs(ttlMs));
}

/** Upper bound on the lifetime of locks whose TTLs were not recorded. */
export function keptMsMax(): number {
  return untilFreeMs(LIMITS.ttlMsMax + LIMITS.lockDelayMsMax);
}

/** Returns the value to record for `ttlMs`: the upper end of its class. */
export function classOf(ttlMs: number): number {
  let classMs: number = LIMITS.ttlUnrecordedMs;
  while (classMs < ttlMs) classMs *= CLASS_FACTOR;
  return Math.min(classMs, LIMITS.ttlMsMax);
}

/**
 * Returns the TTL to record for any claim with a lock delay. From this class on, `promisedMs` includes the
 * longest lock delay.
 */
export function classOfDelays(): number {
  return classOf(LIMITS.ttlUnrecordedMs + 1);
}

/**
 * How long clients may still rely on a lock of another shard, provided that all its processes recorded
 * their TTLs.
 */
export function promisedMs({ askedMs }: TtlRecord): number {
  const isShort = askedMs <= LIMITS.ttlUnrecordedMs;
  return untilFreeMs(isShort ? LIMITS.ttlUnrecordedMs : askedMs + LIMITS.lockDelayMsMax);
}

export async function readTtlRecord(store: ShardStore): Promise<SeenTtlRecord> {
  const entry = await store.get(TTL_RECORD_KEY);
  if (entry === undefined) return { record: EMPTY_TTL_RECORD, modRevision: 0 };
  const record = JSON.parse(Buffer.from(entry.value).toString('utf8')) as TtlRecord;
  return { record, modRevision: entry.modRevision };
}

/**
 * Records in a shard of a new cluster, before it is served, that no lock was ever granted without a TTL
 * record.
 */
export async function recordBootstrap(store: ShardStore): Promise<void> {
  await replaceTtlRecord(
    store,
    { record: EMPTY_TTL_RECORD, modRevision: 0 },
    { ...EMPTY_TTL_RECORD, keptMs: keptMsMax() },
  );
}

/** Replaces the record that was read. Returns undefined if another writer has changed it since. */
export async function replaceTtlRecord(
  store: ShardStore,
  { modRevision }: SeenTtlRecord,
  record: TtlRecord,
): Promise<SeenTtlRecord | undefined> {
  const compares = [{ key: TTL_RECORD_KEY, modRevision }];
  const changes = [{ put: TTL_RECORD_KEY, value: Buffer.from(JSON.stringify(record)) }];
  const { succeeded, revision } = await store.txn({ compares, changes });
  return succeeded ? { record, modRevision: revision } : undefined;
}

/** @param change returns the same object if nothing is to be written */
export async function changeTtlRecord(
  store: ShardStore,
  change: (record: TtlRecord) => TtlRecord,
): Promise<SeenTtlRecord> {
  for (;;) {
    const seen = await readTtlRecord(store);
    const next = change(seen.record);
    const written = next === seen.record ? seen : await replaceTtlRecord(store, seen, next);
    if (written !== undefined) return written;
  }
}

/** Merges the records of several shards, taking the longest TTLs and the shortest `keptMs`. */
export function mergeTtlRecords(records: readonly TtlRecord[]): TtlRecord {
  if (records.length === 0) return EMPTY_TTL_RECORD;
  return {
    askedMs: Math.max(...records.map(({ askedMs }) => askedMs)),
    notedMs: Math.max(...records.map(({ notedMs }) => notedMs)),
    keptMs: Math.min(...records.map(({ keptMs }) => keptMs)),
  };
}

/** Raises the TTLs of the record to at least these values. Returns the same object if nothing changes. */
export function withTtls(record: TtlRecord, askedMs: number, notedMs: number): TtlRecord {
  if (record.askedMs >= askedMs && record.notedMs >= notedMs) return record;
  return {
    ...record,
    askedMs: Math.max(record.askedMs, askedMs),
    notedMs: Math.max(record.notedMs, notedMs),
  };
}

/**
 * Records that clients are about to rely on locks for `ttlMs`. Returns the longest TTL that is now
 * allowed.
 * @param places the shards, grouped by place. Each place needs its own records, because its recovery
 * reads only its own shards
 * @throws Error if too few shards respond
 */
export async function recordTtl(places: readonly (readonly ShardStore[])[], ttlMs: number): Promise<number> {
  const classMs = classOf(ttlMs);
  const isRecorded = async (store: ShardStore): Promise<void> => {
    const { record } = await readTtlRecord(store);
    if (record.notedMs < classMs) throw new Error(`shard ${store.name} has not recorded the TTL`);
  };
  const write = async (): Promise<void> => {
    await changeInTwo(places, (record) => withTtls(record, classMs, 0));
    await changeInTwo(places, (record) => withTtls(record, classMs, classMs));
  };
  // A single shard with the TTL as `notedMs` is enough, even if all others are down.
  await Promise.any([write(), ...places.flat().map(isRecorded)]);
  return classMs;
}

/**
 * Resolves when each place has the change in two shards, or in its only shard. Slower shards get the
 * change later.
 */
async function changeInTwo(
  places: readonly (readonly ShardStore[])[],
  change: (record: TtlRecord) => TtlRecord,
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
