/** A slot that this worker serves, and the interface of the work on its shard. */
import type { Slot } from '../../lock/slot.ts';
import type { MovedRecord, SlotRecord } from '../../storage/slots/records.ts';
import type { Op } from '../../platform/op.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { Term } from './term.ts';

/** A slot on its way to another shard, with its state as a checkpoint. */
export interface MovingSlot {
  readonly slot: number;
  readonly record: MovedRecord;
  readonly chunks: readonly Uint8Array[];
  /** Since when the slot takes no ops (monotonic ms). */
  readonly frozenAt: number;
}

export interface OwnedSlot {
  readonly slot: Slot;
  /** The worker's work on the slot's shard; undefined until the worker serves the slot. */
  shard: ServingShard | undefined;
  /** Number of the announcement that told the front about this slot. */
  announcement: number;
  /** The slot record as it is in the shard, or will be after the commits in flight. */
  record: SlotRecord;
  /** Number of the round with the slot's last effect (round-trips.ts). */
  changedIn: number;
  /** Seq of this term's oldest journal entry with an effect that no checkpoint covers; 0: none. */
  dirtySince: number;
  /** Bytes that the term had written when the slot became dirty. */
  dirtyAtBytes: number;
  /** The record names journals of earlier terms, so the slot needs a checkpoint soon. */
  inherited: boolean;
  /** The slot's counter in its last checkpoint; 0: no checkpoint. While it equals the slot's, the checkpoint is complete. */
  checkpointCounter: number;
  /** Size of the last checkpoint. */
  checkpointBytes: number;
  /** Since when the slot took no ops, if it came from another shard and is not served yet. */
  frozenAt?: number | undefined;
  /** It came from another shard, and only the next commit creates its record: until then it can't go to another term. */
  lacksRecord?: boolean;
  /** Set once a commit is planned that moves the slot to another shard. */
  moving?: MovingSlot;
}

/** The work on one shard, as the worker and its slots use it. */
export interface ServingShard {
  /** The shard's number in this process. */
  readonly index: number;
  readonly store: ShardStore;
  readonly ownedSlots: ReadonlyMap<number, OwnedSlot>;
  readonly currentTerm: Term | undefined;
  readonly intake: { take(op: Op, owned: OwnedSlot, now: number): void };
  expire(owned: OwnedSlot, row: number, now: number): number;
  /** The term there is over, or to be given up. */
  loseTerm(): void;
  detach(connection: number, now: number): void;
}
