/**
 * Takes slots over for this worker: claims them, promotes their standby copies or loads their state from
 * the shard, and lets the worker serve them.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { Placement } from '../../storage/slots/placement/placement.ts';
import type { TermRecord } from '../../storage/slots/records.ts';
import { newestReader } from '../../storage/store.ts';
import { TaskHealth } from '../maintenance/task-health.ts';
import type { OwnedSlot } from '../ownership/owned-slot.ts';
import { Standby } from '../standby/standby.ts';
import { successorIn, type Recovered, recoverInSteps } from './recovery.ts';
import { describeDamaged, type OnDamaged } from './starting-points.ts';
import type { SlotView } from '../ownership/slot-view.ts';
import { type Claim, type Claimant, claimSlots } from './takeover.ts';
import type { Term } from '../ownership/term.ts';
import type { ServingShard } from '../serving-shard.ts';
import type { WorkerHost } from '../worker-host.ts';

const STANDBY_EFFECT = 'standby copies are not current, so a failover takes longer';

export class SlotClaimer {
  /** How often slots were taken over. */
  takeovers = 0;
  private readonly shard: ServingShard;
  private readonly host: WorkerHost;
  private readonly view: SlotView;
  private readonly standbyHealth: TaskHealth;
  private standby: Standby | undefined;
  /** There may be slots to claim that were not there before, or a claim has failed. */
  private due = true;
  private stopped = false;

  constructor(shard: ServingShard, host: WorkerHost, view: SlotView) {
    this.shard = shard;
    this.host = host;
    this.view = view;
    this.standbyHealth = new TaskHealth('standby', STANDBY_EFFECT, host.clock, shard.report);
  }

  get isDue(): boolean {
    return this.due;
  }

  /** Requests another attempt to claim slots. */
  request(): void {
    this.due = true;
  }

  /** Prevents any further slot from being served, even one whose claim is in progress. */
  stop(): void {
    this.stopped = true;
    this.dropStandby();
  }

  /** Call this when the term is over. */
  dropStandby(): void {
    this.standby?.close();
    this.standby = undefined;
  }

  /** Keeps the standby copies up to date. Call this after each read of the living terms. */
  prepare(term: Term, living: ReadonlyMap<string, TermRecord>): void {
    const { shard, host, view } = this;
    const memory = host.dependencies.standbyMemory;
    if (memory === undefined || this.stopped || shard.currentTerm !== term) return;
    if (this.standby?.term !== term) this.dropStandby();
    this.standby ??= new Standby(term, { shard, host, view, memory, health: this.standbyHealth });
    this.standby.update(living);
  }

  /**
   * Claims and serves all slots that this worker should have. Returns the error if a claim has failed.
   * @param onlyHandedOver claim only slots that were handed to this term, because other workers of the
   * process are about to begin their terms
   */
  async claim(
    term: Term,
    living: ReadonlyMap<string, TermRecord>,
    successors: Placement,
    onlyHandedOver: boolean,
  ): Promise<unknown> {
    const { shard, host, view } = this;
    const claimant: Claimant = {
      term: term.id,
      living,
      placement: successors,
      onlyHandedOver,
      wanted: host.wanted,
      claimsAtOnce: shard.regions.length > 1 ? LIMITS.farClaimsAtOnce : Infinity,
      nextSeq: () => shard.nextSeq,
      isServing: (slot) => shard.ownedSlots.has(slot),
      isHandingOver: (slot) => shard.handovers.isOpen(slot) || host.slots.keeps(slot),
    };
    this.due = onlyHandedOver;
    for (let hasMore = true; hasMore;) {
      const startedAt = host.clock.now();
      const { claimed, complete, more, error } = await claimSlots(shard.store, claimant, view);
      if (!complete) {
        this.due = true;
        view.distrust();
      }
      // Slots that were handed over need no journal.
      for (const isDirect of [true, false]) {
        const group = claimed.filter(({ direct }) => direct === isDirect);
        if (group.length > 0 && !(await this.recoverAndServe(term, group, startedAt))) return undefined;
      }
      if (error !== undefined) return error;
      hasMore = more && complete;
    }
    return undefined;
  }

  /** Returns false when the term is over. */
  private async recoverAndServe(term: Term, claimed: readonly Claim[], startedAt: number): Promise<boolean> {
    const { shard, host } = this;
    const revision = Math.max(...claimed.map((claim) => claim.revision));
    const reader = shard.store.readerFrom?.(revision) ?? newestReader(shard.store);
    let claims = 0;
    const serve = (step: readonly Recovered[]): boolean => {
      if (shard.currentTerm !== term || this.stopped) return false;
      for (const { slot } of step) claims += slot.claims.held;
      this.takeovers++;
      shard.serve(step.map(toOwnedSlot));
      this.standby?.yieldMemory();
      return true;
    };
    const promoted = this.standby?.term === term ? await this.standby.promote(reader, claimed) : [];
    if (promoted.length > 0) serve(promoted);
    if (shard.currentTerm !== term || this.stopped) return false;
    const served = new Set(promoted.map(({ slot }) => slot.number));
    const unloaded = claimed.filter(({ slot }) => !served.has(slot));
    const isWanted = (slot: number): boolean => host.wanted.has(slot);
    const onDamaged: OnDamaged = (key, error) =>
      shard.report.log('warn', describeDamaged(key, error), undefined, { key });
    const successor = { ...successorIn(term.id, host, shard.arenas), onDamaged };
    for await (const step of recoverInSteps(reader, unloaded, successor, isWanted))
      if (!serve(step)) return false;
    shard.report.log(claimed[0].direct ? 'debug' : 'info', 'slots taken over', undefined, {
      slots: claimed.length,
      claims,
      ...(promoted.length > 0 && { fromStandby: promoted.length }),
      ms: Math.round(host.clock.now() - startedAt),
    });
    return true;
  }
}

function toOwnedSlot({ claimed, slot, checkpointCounter, checkpointBytes }: Recovered): OwnedSlot {
  return {
    slot,
    record: claimed.record,
    dirtySince: 0,
    dirtyAtBytes: 0,
    inherited: false,
    checkpointCounter,
    checkpointBytes,
  };
}
