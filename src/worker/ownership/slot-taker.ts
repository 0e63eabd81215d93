/**
 * Takes slots for this worker: writes their records, promotes their copies in memory or loads their state from
 * the shard, and lets the worker serve them.
 */
import type { Arenas } from '../../lock/table/arena.ts';
import { sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { candidates } from '../../storage/slots/placement/candidates.ts';
import type { Placement } from '../../storage/slots/placement/placement.ts';
import type { TermRecord, SlotRecord } from '../../storage/slots/records.ts';
import { newestReader, type Reader } from '../../storage/store.ts';
import type { SlotRegistry } from '../ops/slots/slot-registry.ts';
import type { BackgroundBudget } from '../shard/background-budget.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import { TaskHealth } from '../shard/task-health.ts';
import type { SlotView } from '../shard/view/slot-view.ts';
import { type OwnedSlot, cleanSlot } from '../term/owned-slot.ts';
import type { ShardWith } from '../term/shard-with.ts';
import type { Term } from '../term/term.ts';
import type { Handovers } from './handover/handovers.ts';
import { Copies } from './standby/copies.ts';
import type { StandbyHost, StandbyShard } from './standby/standby.ts';
import { Arrival } from './takeover/arrival.ts';
import { type Recovered, recoverInSteps } from './takeover/recovery.ts';
import { describeDamaged, type OnDamaged } from './takeover/starting-points.ts';
import { type TakenSlotAt, type NewOwner, takeSlots } from './takeover/takeover.ts';

/**
 * Concurrent transactions, each taking up to 63 slots, on a multi-region shard. They cover the 512 slots of such
 * a place in one round trip. If all 4,096 of a converted cluster were sent at once, some would time out.
 */
const FAR_TXNS_AT_ONCE = 9;

export interface TakingShard
  extends StandbyShard, ShardWith<'currentTerm' | 'nextSeq' | 'ownedSlots' | 'serve'> {
  readonly arenas: Arenas;
  readonly handovers: Handovers;
}

export interface TakingHost extends WorkerWith<'clock' | 'requestTimeoutMs'> {
  readonly dependencies: Omit<StandbyHost, 'budget'>;
  readonly budget: BackgroundBudget;
  readonly wanted: ReadonlySet<number>;
  readonly renewing: ReadonlySet<number>;
  readonly slots: Pick<SlotRegistry, 'keeps'>;
}

type Living = ReadonlyMap<string, TermRecord>;

const TAKEOVER_CONSEQUENCE = 'slots are not taken or loaded, so their locks are unavailable';

export class SlotTaker {
  readonly copies: Copies;
  readonly arrival: Arrival;

  private readonly shard: TakingShard;
  private readonly host: TakingHost;
  private readonly view: SlotView;
  private readonly health: TaskHealth;
  /** The slots that each running load has yet to serve, and its term. */
  private readonly loading = new Map<Set<number>, Term>();
  /** Why a load in the background has failed, until the next attempt reports it. */
  private loadError: unknown;
  /** There may be slots to take that were not there before, or an attempt has failed. */
  private due = true;
  private stopped = false;

  constructor(shard: TakingShard, host: TakingHost, view: SlotView) {
    this.shard = shard;
    this.host = host;
    this.view = view;
    this.copies = new Copies(shard, { ...host.dependencies, budget: host.budget }, view);
    this.arrival = new Arrival(host.clock);
    this.health = new TaskHealth('takeover', TAKEOVER_CONSEQUENCE, host.clock, shard.report);
  }

  get isDue(): boolean {
    return this.due;
  }

  /** Requests another attempt to take slots. */
  request(): void {
    this.due = true;
  }

  /** Prevents any further slot from being served, even one that is being taken. */
  stop(): void {
    this.stopped = true;
    this.copies.dropAll();
  }

  /** The shard is going to be restored, so what the workers have in memory may never have happened. */
  halted(): void {
    this.copies.dropAll();
    this.arrival.reset();
  }

  /** Keeps the copies up to date. Call this after each read of the living terms. */
  prepare(living: Living): void {
    if (this.loading.size > 0) this.copies.standby?.rest(LIMITS.standbyQuietMs);
    this.copies.update(living);
  }

  /**
   * Takes all slots that this worker should have, and serves them. Large loads continue in the background, so that
   * slots that are taken later need not wait for them.
   * @param areWorkersMissing other workers of the process are about to begin their terms
   * @throws ShardError, JournalError, RecoveryError if slots can't be loaded
   */
  async take(term: Term, living: Living, placement: Placement, areWorkersMissing: boolean): Promise<void> {
    const { loadError } = this;
    this.loadError = undefined;
    try {
      if (loadError !== undefined) throw loadError;
      const error = await this.takeAll(term, this.newOwnerOf(term, living, placement, areWorkersMissing));
      if (error !== undefined) this.health.failed(error);
      else if (this.loading.size === 0 && this.loadError === undefined) this.health.succeeded();
    } catch (error) {
      this.health.failed(error);
      throw error;
    }
  }

  private newOwnerOf(term: Term, living: Living, placement: Placement, areWorkersMissing: boolean): NewOwner {
    const { shard, host, copies } = this;
    const orphans = () =>
      Array.from(this.view.records, ([slot, { record }]) => ({ slot, record })).filter(
        ({ slot, record }) =>
          !living.has(record.owner ?? record.next ?? '') && !copies.standby?.hasCopy(slot),
      );
    const phase = shard.store.engine.isShared
      ? this.arrival.phase(() => checkpointBytesOf(orphans()))
      : 'alone';
    return {
      term: term.id,
      // After an outage, leases expire one by one. Taking slots late would cost another worker its kept ones.
      onlyIf: term.whileLeased,
      living,
      placement,
      onlyHandedOver: areWorkersMissing || phase === 'wait',
      lastTerm: candidates(living, shard.regions).includes(term.id) ? copies.kept?.term : undefined,
      shares: (slot) => phase === 'share' && !copies.standby?.hasCopy(slot),
      wanted: host.wanted,
      txnsAtOnce: shard.regions.length > 1 ? FAR_TXNS_AT_ONCE : Infinity,
      nextSeq: () => shard.nextSeq,
      isServing: (slot) => shard.ownedSlots.has(slot) || this.isLoading(term, slot),
      isHandingOver: (slot) => shard.handovers.isOpen(slot) || host.slots.keeps(slot),
    };
  }

  /** Returns the error if a transaction has failed. */
  private async takeAll(term: Term, newOwner: NewOwner): Promise<unknown> {
    const { shard, host, view } = this;
    this.due = newOwner.onlyHandedOver;
    for (let hasMore = true; hasMore && this.isCurrent(term);) {
      const startedAt = host.clock.now();
      const { taken, complete, more, error } = await takeSlots(shard.store, newOwner, view);
      if (!complete) {
        this.due = true;
        view.distrust();
      }
      // Slots that were handed over need no journal.
      for (const isDirect of [true, false]) {
        const group = taken.filter(({ direct }) => direct === isDirect);
        if (group.length > 0 && this.isCurrent(term)) await this.recover(term, group, startedAt);
      }
      if (error !== undefined) return error;
      hasMore = more && complete;
    }
    return undefined;
  }

  private async recover(term: Term, taken: readonly TakenSlotAt[], startedAt: number): Promise<void> {
    const { shard, host, copies } = this;
    const revision = Math.max(...taken.map((slot) => slot.revision));
    const reader = shard.store.readerFrom?.(revision) ?? newestReader(shard.store);
    const left = new Map(taken.map((one) => [one.slot, one]));
    let claims = 0;
    const serve = (step: readonly Recovered[]): boolean => {
      for (const { slot } of step) {
        claims += slot.claims.held;
        left.delete(slot.number);
      }
      return this.serve(term, step);
    };

    const kept = await copies.promoteKept(reader, taken);
    if (!serve(kept)) return;
    const promoted = (await copies.standby?.promote(reader, [...left.values()])) ?? [];
    if (!serve(promoted)) return;
    const unloaded = [...left.values()];
    const loaded = this.load(term, reader, unloaded, serve).then(() => {
      if (!this.isCurrent(term)) return;
      shard.report.log(taken[0].direct ? 'debug' : 'info', 'slots taken over', undefined, {
        slots: taken.length,
        claims,
        ...(kept.length > 0 && { fromLastTerm: kept.length }),
        ...(promoted.length > 0 && { fromStandby: promoted.length }),
        ms: Math.round(host.clock.now() - startedAt),
      });
    });
    if (taken[0].direct || checkpointBytesOf(unloaded) < LIMITS.largeLoadBytesMin) return loaded;
    void loaded.catch((error: unknown) => (this.loadError = error)).finally(() => this.request());
  }

  /** @param serve returns false to end the load */
  private async load(
    term: Term,
    reader: Reader,
    taken: readonly TakenSlotAt[],
    serve: (step: readonly Recovered[]) => boolean,
  ): Promise<void> {
    const { shard, host, loading } = this;
    // A late renewal loses its lock, whereas other requests only wait.
    const urgencyOf = (slot: number): number => (host.renewing.has(slot) ? 2 : Number(host.wanted.has(slot)));
    const onDamaged: OnDamaged = (key, error) =>
      shard.report.log('warn', describeDamaged(key, error), undefined, { key });
    const successor = {
      term: term.id,
      endedKeepMs: 2 * host.requestTimeoutMs,
      arenas: shard.arenas,
      now: () => host.clock.now(),
      wallMs: () => host.clock.wallMs(),
      pause: () => sleep(host.clock, 0),
      onDamaged,
    };
    const slots = new Set(taken.map(({ slot }) => slot));
    loading.set(slots, term);
    try {
      for await (const step of recoverInSteps(reader, taken, successor, urgencyOf)) {
        for (const { slot } of step) slots.delete(slot.number);
        if (!serve(step)) return;
      }
    } finally {
      loading.delete(slots);
    }
  }

  /** Returns false when the term is over. */
  private serve(term: Term, step: readonly Recovered[]): boolean {
    // Their arenas may live on with the slots that the worker keeps.
    if (!this.isCurrent(term)) for (const { slot } of this.stopped ? [] : step) slot.dispose();
    else if (step.length > 0) {
      this.shard.serve(step.map(toOwnedSlot));
      this.copies.standby?.dropIfShortOfMemory();
    }
    return this.isCurrent(term);
  }

  private isLoading(term: Term, slot: number): boolean {
    for (const [slots, of] of this.loading) if (of === term && slots.has(slot)) return true;
    return false;
  }

  private isCurrent(term: Term): boolean {
    return this.shard.currentTerm === term && !this.stopped;
  }
}

function checkpointBytesOf(slots: readonly { readonly record: SlotRecord }[]): number {
  return slots.reduce((sum, { record }) => sum + (record.checkpoint?.bytes ?? 0), 0);
}

function toOwnedSlot({ taken, slot, checkpointCounter, checkpointBytes }: Recovered): OwnedSlot {
  return cleanSlot(slot, taken.record, checkpointCounter, checkpointBytes);
}
