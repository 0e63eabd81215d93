/**
 * Takes slots for a term with transactions on their records. A worker may take a slot in four cases:
 *
 *   the record                           the transaction compares
 *   was handed to this term              the record's revision
 *   names a dead term whose successor    the record's revision, and that the
 *     is this term                         dead term's key is absent
 *   names this worker's last term        the same
 *   has never had an owner, and this     the record's revision
 *     term should own the slot
 *
 * So two workers can't both take a slot, and no worker can take a slot from a living owner.
 *
 * Instead of taking a dead term's slot, its successor may hand it to the desired owner (arrival.ts).
 *
 * If the transactions have to cross regions, only a few are sent at a time. Slots that requests are waiting for are
 * taken first, and are served before the next slots are taken.
 *
 * If the response to a transaction was lost, the record names this term although the worker
 * does not serve the slot. The next call finds such slots.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { Placement } from '../../../storage/slots/placement/placement.ts';
import {
  encodeRecord,
  slotKey,
  termKey,
  type SlotRecord,
  type TermRecord,
} from '../../../storage/slots/records.ts';
import type { Change, Compare, ShardStore } from '../../../storage/store.ts';
import type { SeenRecord, SlotView } from '../../shard/view/slot-view.ts';

export interface TakenSlot {
  readonly slot: number;
  readonly record: SlotRecord;
  /** True if its owner handed the slot to this term. Its locks then keep their remaining time. */
  readonly direct: boolean;
}

export interface TakenSlotAt extends TakenSlot {
  /** The store's revision when the record was written. */
  readonly revision: number;
}

interface Takeable extends SeenRecord {
  readonly slot: number;
  readonly direct: boolean;
}

/** Half of txnOpsMax: each slot needs one compare, and its dead owner may need another. */
const SLOTS_PER_TXN = LIMITS.txnOpsMax / 2 - 1;

export interface NewOwner {
  readonly term: string;
  /** Further conditions of every transaction. */
  readonly onlyIf: readonly Compare[];
  readonly living: ReadonlyMap<string, TermRecord>;
  readonly placement: Placement;
  /** Take no slots as a successor or as their first owner, since other workers are about to begin. */
  readonly onlyHandedOver: boolean;
  /** The term whose slots this worker has kept, if it may own slots. */
  readonly lastTerm?: string | undefined;
  /** Whether a slot of a dead term goes to its desired owner. */
  shares?(slot: number): boolean;
  /** Slots that requests wait for. */
  readonly wanted: ReadonlySet<number>;
  /** How many transactions may be under way. */
  readonly txnsAtOnce: number;
  /** The lowest seq that the next effect can have in the journal. */
  nextSeq(): number;
  isServing(slot: number): boolean;
  isHandingOver(slot: number): boolean;
}

/**
 * Takes every slot that this worker may and should own. Returns all slots whose record now names its
 * term and that it does not serve yet. `complete` is false if a transaction failed or another worker changed a
 * record in the meantime. `more` is true if slots are left for the next call. `error` is the cause of a
 * transaction that failed.
 */
export async function takeSlots(
  store: ShardStore,
  me: NewOwner,
  view: SlotView,
): Promise<{ taken: TakenSlotAt[]; complete: boolean; more: boolean; error: unknown }> {
  const taken: TakenSlotAt[] = [];
  const takeable: Takeable[] = [];
  for (const [slot, { record, modRevision }] of view.records) {
    // Never take a slot that is being served. If its record names another owner or none, this term is
    // over and has not noticed yet.
    if (me.isServing(slot)) continue;
    if (record.owner === me.term) {
      if (!me.isHandingOver(slot)) taken.push({ slot, record, direct: false, revision: modRevision });
    } else if (mayTake(slot, record, me)) {
      takeable.push({
        slot,
        record,
        modRevision,
        direct: record.next === me.term && record.segments.length === 0,
      });
    }
  }
  // Use separate transactions, so that a conflict on a dead term's slots can't hold up
  // handed-over slots.
  const direct = takeable.filter((slot) => slot.direct);
  const wanted = takeable.filter((slot) => !slot.direct && me.wanted.has(slot.slot));
  const others = takeable.filter((slot) => !slot.direct && !me.wanted.has(slot.slot));
  const groups = [...groupForTxns(direct), ...groupForTxns([...wanted, ...others])];
  const txns = groups.slice(0, me.txnsAtOnce).map((slots) => takeGroup(store, me, view, slots));
  let complete = true;
  let error: unknown;
  for (const txn of await Promise.allSettled(txns)) {
    if (txn.status === 'fulfilled' && txn.value !== undefined) taken.push(...txn.value);
    else complete = false;
    if (txn.status === 'rejected') error = txn.reason;
  }
  return { taken, complete, more: txns.length < groups.length, error };
}

function groupForTxns(slots: readonly Takeable[]): Takeable[][] {
  const groups: Takeable[][] = [];
  for (let at = 0; at < slots.length; at += SLOTS_PER_TXN) groups.push(slots.slice(at, at + SLOTS_PER_TXN));
  return groups;
}

function mayTake(slot: number, record: SlotRecord, me: NewOwner): boolean {
  const last = record.owner ?? record.next;
  if (record.owner === null && last === me.term) return true;
  if (last === me.lastTerm && !me.living.has(last)) return true;
  if (me.onlyHandedOver) return false;
  if (last === null) return me.placement.ownerOf(slot) === me.term;
  return !me.living.has(last) && me.placement.successorOf(last) === me.term;
}

/** Returns the record that hands the slot to another term, if that one should load it. */
function sharedRecord(slot: number, record: SlotRecord, me: NewOwner): SlotRecord | undefined {
  // Without a segment, the receiver would take it for a direct handover.
  if (record.segments.length === 0 || record.next === me.term || record.owner === me.lastTerm)
    return undefined;
  const next = me.shares?.(slot) ? me.placement.ownerOf(slot) : undefined;
  return next === undefined || next === me.term ? undefined : { ...record, owner: null, next };
}

/** Takes `slots` in one transaction. Returns undefined when one of the records has changed meanwhile. */
async function takeGroup(
  store: ShardStore,
  me: NewOwner,
  view: SlotView,
  slots: readonly Takeable[],
): Promise<TakenSlotAt[] | undefined> {
  const from = me.nextSeq();
  const compares = [...me.onlyIf];
  const changes: Change[] = [];
  const taken: TakenSlot[] = [];
  const dead = new Set<string>();
  /** All new slots share one record object, so its replacement is built and encoded only once. */
  const writes = new Map<SlotRecord, { after: SlotRecord; value: Uint8Array }>();
  for (const { slot, record, modRevision, direct } of slots) {
    const shared = sharedRecord(slot, record, me);
    let write = shared ? { after: shared, value: encodeRecord(shared) } : writes.get(record);
    if (write === undefined) {
      const segments = [...record.segments, { term: me.term, from, to: null }];
      const after = { ...record, owner: me.term, next: null, segments };
      write = { after, value: encodeRecord(after) };
      writes.set(record, write);
    }
    compares.push({ key: slotKey(slot), modRevision });
    changes.push({ put: slotKey(slot), value: write.value });
    taken.push({ slot, record: write.after, direct });
    const last = record.owner ?? record.next;
    if (last !== null && last !== me.term) dead.add(last);
  }
  for (const term of dead) compares.push({ key: termKey(term), modRevision: 0 });
  const result = await store.txn({ compares, changes });
  if (!result.succeeded) return undefined;
  view.recordsWritten(taken, result.revision);
  return taken
    .filter(({ record }) => record.owner === me.term)
    .map((slot) => ({ ...slot, revision: result.revision }));
}
