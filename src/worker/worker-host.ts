/** What a ShardWorker needs from its worker. */
import type { Slot } from '../lock/slot.ts';
import type { PlaceRegions } from '../storage/slots/places.ts';
import type { Op } from '../platform/op.ts';
import type { WorkerCounters } from '../platform/metrics/counters.ts';
import type { Buffers } from './channel/buffers.ts';
import type { Rejected } from './channel/rejected.ts';
import type { ServedSlots } from './fast-path/served-slots.ts';
import type { Delivery } from './responses/delivery.ts';
import type { Activity } from './activity/activity.ts';
import type { MovingSlot, OwnedSlot, ServingShard } from './ownership/owned-slot.ts';
import type { WorkerMessage } from './channel/messages.ts';
import type { UndecidedOps } from './undecided-ops.ts';
import type { Quotas } from './quotas.ts';
import type { MovesHost, MovingShard } from './handover/shard-moves.ts';
import type { TermLoopHost } from './ownership/term-loop.ts';

export interface WorkerHost extends TermLoopHost, MovesHost {
  shardNamed(name: string): MovingShard | undefined;
  /** The place of the shard with this name; undefined: there are no places. */
  placeOf(shard: string): PlaceRegions | undefined;
  readonly served: ServedSlots;
  readonly delivery: Delivery;
  readonly counters: WorkerCounters;
  /** undefined: no quotas are configured. */
  readonly quotas: Quotas | undefined;
  readonly buffers: Buffers;
  /** See WorkerStart. */
  readonly cacheConnection: number;
  /** Commits carry the records of the audit trail. */
  readonly hasTrail: boolean;
  /** See WorkerStart. */
  readonly trailsRenewals: boolean;
  /** Requests that were rejected with `lock_held`. */
  readonly rejected: Rejected;
  readonly activity: Activity;
  /** Publishes the number of decided ops to the front. Call after queued ops were decided or dropped. */
  publishDecided(): void;
  emit(message: WorkerMessage): void;
  /** The worker serves these slots from now on. */
  serve(shard: ServingShard, ownedSlots: readonly OwnedSlot[]): void;
  /** The shard's term is over: the worker serves none of its slots any more. */
  dropTerm(shard: ServingShard, term: string): void;
  /** These slots accept no more ops, but responses about them may still be in flight. */
  freeze(shard: ServingShard, ownedSlots: readonly OwnedSlot[]): void;
  /** The last responses about a frozen slot were sent, so its memory can be freed. */
  forget(owned: OwnedSlot): void;
  /** The slot has moved from one shard to another, where this worker will serve it. */
  moveIn(moving: readonly MovingSlot[]): void;
  /** Makes the worker call `expire` for this row at `at` (monotonic ms). */
  scheduleExpiry(slot: Slot, row: number, at: number): void;
  /** Sends ops back to the front, which routes them again. */
  bounceAll(undecided: UndecidedOps): void;
  bounceOne(op: Op): void;
  flushBounced(): void;
}
