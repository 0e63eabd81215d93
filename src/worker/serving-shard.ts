/** A ShardWorker as its parts see it. They can't import the class, because it imports them. */
import type { Arenas } from '../lock/table/arena.ts';
import type { TimeLimits } from '../platform/limits.ts';
import type { TermRecord } from '../storage/slots/records.ts';
import type { ShardStore } from '../storage/store.ts';
import type { Handovers } from './handover/handovers.ts';
import type { MovingSlot, OwnedSlot } from './ownership/owned-slot.ts';
import type { OwnerMapPublisher } from './ownership/owner-map-publisher.ts';
import type { SeenRecord } from './ownership/slot-view.ts';
import type { Term, TermObserver } from './ownership/term.ts';
import type { ShardReport } from './shard-report.ts';

export interface ServingShard {
  readonly store: ShardStore;
  /** The shard's number in this process. */
  readonly index: number;
  /** The shard's place and its regions, home region first. Undefined and empty if there are no places. */
  readonly place: string | undefined;
  readonly regions: readonly string[];
  readonly limits: TimeLimits;
  readonly report: ShardReport;
  /** Publishes the map of owners; undefined when another worker of the process does. */
  readonly publisher: OwnerMapPublisher | undefined;
  readonly isStopping: boolean;

  // ---- the term

  readonly currentTerm: Term | undefined;
  /** The living terms of the shard, as of this worker's last read. */
  readonly living: ReadonlyMap<string, TermRecord>;
  /** The lowest seq that the next effect can have in the journal. */
  readonly nextSeq: number;
  readonly observer: TermObserver;
  begin(term: Term): void;
  /** Triggers a commit, which rewrites the term key. */
  commitTermRecord(): void;
  loseTerm(): void;
  giveUp(): Promise<void>;
  stop(): Promise<void>;

  // ---- slots

  /** The records of all slots of the shard, as far as this worker has seen them. */
  readonly slotRecords: ReadonlyMap<number, SeenRecord>;
  readonly ownedSlots: Map<number, OwnedSlot>;
  readonly arenas: Arenas;
  readonly handovers: Handovers;
  /** Number of slots whose records still name dead terms. */
  readonly inheritedLeft: number;
  /** The shard is available and has space, and no slot is waiting for a commit there. */
  readonly isReadyForSlots: boolean;
  /** Lets the worker decide ops on these slots. */
  serve(ownedSlots: readonly OwnedSlot[]): void;
  /** The commit at `revision` gave these slots to other terms. */
  gaveAway(slots: readonly OwnedSlot[], revision: number): void;
  moveIn(moving: readonly MovingSlot[]): void;
  isArriving(slot: number): boolean;
  /** Resolves once every slot that has moved into this shard has a record here, or the term is over. */
  settled(): Promise<void>;

  // ---- ops

  /** Decides waiting ops and sends what is due. */
  proceed(now: number): void;
  sendDue(): void;
  expire(owned: OwnedSlot, row: number, now: number): number;
}
