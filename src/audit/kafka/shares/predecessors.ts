/**
 * Finds out what became of the records that a parked slot lacks:
 *
 *   a stored head covers them            they are in Kafka, and the chain continues from that head
 *   another shard still has some         that shard's publisher goes first
 *   neither                              they are lost, and the chain gets a `gap`
 *
 * Heads are stored before their entries are deleted, so a loss is proven by reading the entries first and the heads
 * last. A slot waits only for its own lower numbers, so no two shards wait for each other.
 */
import { JournalError } from '../../../lock/journal/codec.ts';
import { readTrail, type TrailRecord } from '../../../lock/journal/trail.ts';
import { LIMITS } from '../../../platform/limits.ts';
import {
  CLUSTER_KEY,
  decodeSlotRecord,
  movedKey,
  PUBLISHING_HEADS_PREFIX,
  slotKey,
} from '../../../storage/slots/records.ts';
import { getMany, type KeyValue, type ShardStore } from '../../../storage/store.ts';
import { readPublished } from '../../../storage/trail/publishers.ts';
import type { Gap } from '../../chain.ts';
import type { Head } from '../../heads.ts';
import { Outbox } from '../../outbox.ts';
import { inGroups, latestOf, readHeads } from '../stored-heads.ts';
import type { Summarizer } from '../summary/summarizer.ts';

export interface WaitingSlot {
  readonly slot: number;
  /** Of the record that has no predecessor. */
  readonly number: number;
  /** It has waited so long that the entries of other shards are worth reading. */
  readonly isOverdue: boolean;
}

/** For the shard's entries up to `revision`: no other shard has unpublished records of the slot below `number`. */
export interface LossProof {
  readonly revision: number;
  readonly number: number;
}

export interface Predecessor {
  readonly slot: number;
  readonly head: Head | undefined;
  /** Present if records after `head` are lost. */
  readonly proof?: LossProof;
}

/** Another shard that has had some of the slots. */
interface Origin {
  readonly store: ShardStore;
  /** Its later entries have no records of them. */
  readonly lastRevision: number;
}

type HeadsBySlot = ReadonlyMap<number, Head>;

export class Predecessors {
  private readonly store: ShardStore;
  private readonly summarizer: Summarizer;

  constructor(store: ShardStore, summarizer: Summarizer) {
    this.store = store;
    this.summarizer = summarizer;
  }

  /**
   * Returns the slots that can continue, and the failure that may hold up the others.
   *
   * @param stores all shards
   * @throws ShardError if this shard can't be read
   */
  async search(
    waiting: readonly WaitingSlot[],
    stores: readonly ShardStore[],
  ): Promise<{ found: Predecessor[]; failure: Error | undefined }> {
    const { revision } = await this.store.range(CLUSTER_KEY, `${CLUSTER_KEY}\0`, {
      limit: 1,
      keysOnly: true,
    });
    const records = await readSlotRecords(this.store, waiting);
    const hasMoved = ({ slot }: WaitingSlot): boolean => {
      const record = records.get(slotKey(slot));
      return record === undefined || decodeSlotRecord(record.value).epoch > 1;
    };
    const others = stores.filter((store) => store !== this.store);
    const moved = waiting.filter(hasMoved);
    const failures: Error[] = [];
    const origins = (
      await succeeding(
        others.map((store) => findOrigin(store, moved)),
        failures,
      )
    ).flat();
    const knowsOrigins = failures.length === 0;
    const heads = latestOf(await succeeding(this.readHeads(origins), failures));
    const isCovered = ({ slot, number }: WaitingSlot): boolean => number <= nextNumber(heads.get(slot));
    const found: Predecessor[] = waiting
      .filter(isCovered)
      .map(({ slot }) => ({ slot, head: heads.get(slot) }));
    const suspects = waiting.filter(
      (one) => !isCovered(one) && (!hasMoved(one) || (knowsOrigins && one.isOverdue)),
    );
    if (suspects.length > 0) {
      const losses = this.proveLosses(suspects, suspects.some(hasMoved) ? origins : [], heads, revision);
      found.push(...(await succeeding([losses], failures)).flat());
    }
    return { found, failure: found.length < waiting.length ? failures[0] : undefined };
  }

  /** @throws Error if a record in one of the gaps has been published, or if that is unknown */
  async confirmUnpublished(gaps: readonly Gap[]): Promise<void> {
    const heads = latestOf(await Promise.all(this.readHeads([])));
    if (gaps.some(({ slot, from }) => nextNumber(heads.get(slot)) > from))
      throw new Error('another process has published this share');
  }

  private async proveLosses(
    suspects: readonly WaitingSlot[],
    origins: readonly Origin[],
    known: HeadsBySlot,
    revision: number,
  ): Promise<Predecessor[]> {
    const lowest = await findUnpublished(suspects, origins, known);
    const heads = latestOf(await Promise.all(this.readHeads(origins)));
    return suspects
      .filter(({ slot, number }) => number <= lowest.get(slot)!)
      .map(({ slot }) => ({ slot, head: heads.get(slot), proof: { revision, number: lowest.get(slot)! } }));
  }

  /** The summary has the heads of removed shards and those that versions up to 0.4.0 stored. */
  private readHeads(origins: readonly Origin[]): Promise<HeadsBySlot>[] {
    const stores = [this.store, ...origins.map(({ store }) => store)];
    const summarized = this.summarizer.readProgress().then(({ heads }) => heads);
    return [summarized, ...stores.map((store) => readHeads(store, PUBLISHING_HEADS_PREFIX))];
  }
}

/** The number of the record that follows a head. */
function nextNumber(head: Head | undefined): number {
  return head === undefined ? 1 : head.number + (head.unfinished ? 0 : 1);
}

/** Returns the results of the calls that succeed, and adds the errors of the others to `failures`. */
async function succeeding<Result>(calls: readonly Promise<Result>[], failures: Error[]): Promise<Result[]> {
  const results: Result[] = [];
  for (const outcome of await Promise.allSettled(calls)) {
    if (outcome.status === 'fulfilled') results.push(outcome.value);
    else failures.push(outcome.reason as Error);
  }
  return results;
}

/** Returns the slot and move records by key. A shard that has ever had a slot has one of the two at any revision. */
async function readSlotRecords(
  store: ShardStore,
  slots: readonly WaitingSlot[],
): Promise<Map<string, KeyValue>> {
  const records = new Map<string, KeyValue>();
  for (const group of inGroups(slots, LIMITS.txnOpsMax >> 1)) {
    const keys = group.flatMap(({ slot }) => [slotKey(slot), movedKey(slot)]);
    for (const entry of await getMany(store, keys)) records.set(entry.key, entry);
  }
  return records;
}

/** Returns an empty list if the shard has never had any of the slots. */
async function findOrigin(store: ShardStore, slots: readonly WaitingSlot[]): Promise<Origin[]> {
  const records = await readSlotRecords(store, slots);
  if (records.size === 0) return [];
  const hasOne = slots.some(({ slot }) => records.has(slotKey(slot)));
  const revisions = Array.from(records.values(), ({ modRevision }) => modRevision);
  return [{ store, lastRevision: hasOne ? Infinity : Math.max(...revisions) }];
}

/**
 * Returns the lowest number of each slot that the origins have and `heads` don't cover, or Infinity. It stops early
 * once all slots are known to have an unpublished predecessor.
 */
async function findUnpublished(
  slots: readonly WaitingSlot[],
  origins: readonly Origin[],
  heads: HeadsBySlot,
): Promise<Map<number, number>> {
  const lowest = new Map(slots.map(({ slot }) => [slot, Infinity]));
  const visit = ({ slot, number }: TrailRecord, revision: number): void => {
    if (number >= (lowest.get(slot) ?? 0)) return;
    const head = heads.get(slot);
    const isCovered =
      number < nextNumber(head) || (number === head?.number && revision <= (head.revision ?? 0));
    if (!isCovered) lowest.set(slot, number);
  };
  for (const { store, lastRevision } of origins) {
    const outbox = new Outbox(store, await readPublished(store));
    await outbox.refresh();
    do {
      for (const { value, modRevision } of await outbox.next()) {
        try {
          readTrail(value, (record) => visit(record, modRevision));
        } catch (error) {
          // The origin's publisher meets the same record, and reports it.
          if (!(error instanceof JournalError)) throw error;
        }
      }
      if (slots.every(({ slot, number }) => lowest.get(slot)! < number)) return lowest;
    } while (outbox.complete < Math.min(outbox.seen, lastRevision));
  }
  return lowest;
}
