/** All slots that a worker has in memory without serving them: its standby copies, and those of its last term. */
import type { TermRecord } from '../../../storage/slots/records.ts';
import { type Reader, ShardError } from '../../../storage/store.ts';
import type { JournalEnd } from '../../ops/round-trips.ts';
import { TaskHealth } from '../../shard/task-health.ts';
import type { SlotView } from '../../shard/view/slot-view.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';
import type { Term } from '../../term/term.ts';
import type { Recovered } from '../takeover/recovery.ts';
import type { TakenSlot } from '../takeover/takeover.ts';
import { Follower, followerHost } from './follower.ts';
import { KeptSlots } from './kept-slots.ts';
import { Standby, type StandbyHost, type StandbyShard } from './standby.ts';

const STANDBY_CONSEQUENCE = 'standby copies are not current, so a failover takes longer';

export class Copies {
  standby: Standby | undefined;
  kept: KeptSlots | undefined;

  private readonly shard: StandbyShard;
  private readonly host: StandbyHost;
  private readonly view: SlotView;
  private readonly health: TaskHealth;
  private ownTerm = '';

  constructor(shard: StandbyShard, host: StandbyHost, view: SlotView) {
    this.shard = shard;
    this.host = host;
    this.view = view;
    this.health = new TaskHealth('standby', STANDBY_CONSEQUENCE, host.clock, shard.report);
  }

  termBegun(term: Term): void {
    this.ownTerm = term.id;
    this.standby?.resume(term);
    if (this.host.standbyMemory)
      this.standby ??= new Standby(term, this.shard, this.host, this.view, this.health);
  }

  /** @param slots no longer served. Without any, the slots of the term before stay */
  termEnded(slots: readonly OwnedSlot[], end: JournalEnd): void {
    if (slots.length === 0) return;
    const host = followerHost(
      this.shard.store,
      this.host,
      () => this.ownTerm,
      () => false,
    );
    this.dropKept();
    this.kept = new KeptSlots(new Follower(this.ownTerm, host), slots, end, this.view.records);
  }

  /** Call this after each read of the living terms. */
  update(living: ReadonlyMap<string, TermRecord>): void {
    if (this.kept?.canBeRetaken(this.view.records, this.ownTerm) === false) this.dropKept();
    this.standby?.update(living);
  }

  /** See `Follower.promote`. @throws ShardError, after which the slots are still kept */
  async promoteKept(store: Reader, taken: readonly TakenSlot[]): Promise<Recovered[]> {
    const { kept } = this;
    try {
      return (await kept?.promote(store, taken)) ?? [];
    } catch (error) {
      if (error instanceof ShardError || kept !== this.kept) throw error;
      this.shard.report.log('warn', 'the slots of the last term have to be loaded again', error);
      this.dropKept();
      return [];
    }
  }

  /** Call this when the worker stops, and when its memory or the shard's history can't be trusted. */
  dropAll(): void {
    this.dropKept();
    this.standby?.close();
    this.standby = undefined;
  }

  private dropKept(): void {
    this.kept?.close();
    this.kept = undefined;
  }
}
