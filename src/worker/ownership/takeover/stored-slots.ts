/** Loads the state of a shard's slots without owning them, for checks and repairs. It writes nothing. */
import type { Slot } from '../../../lock/slot.ts';
import { Arenas } from '../../../lock/table/arena.ts';
import { RowKind } from '../../../lock/table/row-kinds.ts';
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { decodeSlotRecord, SLOT_PREFIX } from '../../../storage/slots/records.ts';
import { eachEntry, newestReader, type ShardStore } from '../../../storage/store.ts';
import { type Recovered, recoverInSteps } from './recovery.ts';
import type { OnDamaged } from './starting-points.ts';
import type { TakenSlot } from './takeover.ts';

/** Slots that a check or a repair has in memory at a time. Each such group reads the journals once. */
const SLOTS_LOADED_AT_ONCE_MAX = 1_024;

export type StoredSlot = Pick<TakenSlot, 'slot' | 'record'>;

/** @throws ShardError */
export async function readSlotRecords(store: ShardStore): Promise<StoredSlot[]> {
  const slots: StoredSlot[] = [];
  await eachEntry(store, SLOT_PREFIX, {}, ({ key, value }) => {
    slots.push({ slot: Number(key.slice(SLOT_PREFIX.length)), record: decodeSlotRecord(value) });
  });
  return slots;
}

/** Yields the slots in their order. @throws ShardError, JournalError, RecoveryError */
export async function* loadSlots(
  store: ShardStore,
  slots: readonly StoredSlot[],
  clock: Pick<Clock, 'now' | 'wallMs'>,
  onDamaged: OnDamaged,
): AsyncGenerator<Recovered> {
  const me = {
    term: '',
    endedKeepMs: LIMITS.idempotencyWindowMs,
    now: () => clock.now(),
    wallMs: () => clock.wallMs(),
    onDamaged,
  };
  for (let at = 0; at < slots.length; at += SLOTS_LOADED_AT_ONCE_MAX) {
    const some = slots.slice(at, at + SLOTS_LOADED_AT_ONCE_MAX);
    const taken = some.map(({ slot, record }) => ({ slot, record, direct: false }));
    const successor = { ...me, arenas: new Arenas() };
    // A repair rewrites the slots that it gets, so the reads for all of `some` come first.
    const loaded: Recovered[] = [];
    for await (const step of recoverInSteps(newestReader(store), taken, successor, () => 0))
      loaded.push(...step);
    yield* loaded;
  }
}

/** The longest TTL, plus lock delay, of the slot's claims, waiters and sessions. */
export function longestTtlIn({ claims }: Slot): number {
  let longestMs = 0;
  for (const row of claims.rows()) {
    const kind = claims.kind(row);
    if (kind === RowKind.batch || kind === RowKind.delay) continue;
    longestMs = Math.max(longestMs, claims.effectiveTtlMs(row) + claims.lockDelayMs(row));
  }
  return longestMs;
}
