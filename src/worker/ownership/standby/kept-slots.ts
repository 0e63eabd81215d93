/**
 * The slots that a worker served when its term ended. It keeps them, because after an outage of the shard its next
 * term retakes them.
 *
 *   served ──undo all effects that are not known to be committed──► a copy ───taken, and complete───► served
 *                                                                      └──another term takes it──► dropped
 *
 * From there on the rules are those of a standby copy (follower.ts). So an effect whose commit had an unknown
 * outcome returns only if it is in the journal.
 */
import { UndoLog } from '../../../lock/journal/undo.ts';
import type { Reader } from '../../../storage/store.ts';
import type { JournalEnd } from '../../ops/round-trips.ts';
import type { SlotView } from '../../shard/view/slot-view.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';
import type { Recovered } from '../takeover/recovery.ts';
import type { TakenSlot } from '../takeover/takeover.ts';
import type { Follower } from './follower.ts';
import { SlotCopy } from './slot-copy.ts';

type Records = SlotView['records'];

export class KeptSlots {
  private readonly follower: Follower;
  private readonly ready: Promise<void>;

  /** @param follower a new one, for the term that has ended */
  constructor(follower: Follower, slots: readonly OwnedSlot[], end: JournalEnd, records: Records) {
    this.follower = follower;
    for (const { slot, record, checkpointCounter } of slots) {
      const copy = new SlotCopy(slot, record.epoch);
      if (record.checkpoint !== null && checkpointCounter >= 0)
        copy.checkpointRead(record.checkpoint, checkpointCounter);
      // The slot's own record may be one that was never committed.
      const { segments } = records.get(slot.number)?.record ?? record;
      const own = segments.findIndex(({ term }) => term === follower.term);
      copy.coveredTerms = segments.slice(0, Math.max(0, own)).map(({ term }) => term);
      follower.copy.keep(copy, end.confirmedSeq + 1);
    }
    this.ready = Promise.resolve().then(() => this.rewind(end.decided));
    // `promote` throws the failure, if the slots are ever needed.
    this.ready.catch(() => undefined);
  }

  get term(): string {
    return this.follower.term;
  }

  /** Whether any of the slots may still be taken. A slot names `ownTerm` if taking it had no response. */
  canBeRetaken(records: Records, ownTerm: string): boolean {
    for (const [
      slot,
      {
        record: { owner },
      },
    ] of records)
      if (owner === this.term || (owner === ownTerm && this.follower.copy.slots.has(slot))) return true;
    return false;
  }

  /** See `Follower.promote`. */
  async promote(store: Reader, taken: readonly TakenSlot[]): Promise<Recovered[]> {
    await this.ready;
    return this.follower.promote(store, taken);
  }

  /** The arenas are left to the garbage collector, because other copies or a load may share them. */
  close(): void {
    this.follower.close();
  }

  private rewind(decided: JournalEnd['decided']): void {
    const { copy } = this.follower;
    const log = new UndoLog(decided);
    for (const { slot } of copy.slots.values()) {
      if (log.undo(slot)) slot.forgetTimes();
      else copy.drop(slot.number);
    }
  }
}
