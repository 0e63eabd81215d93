/**
 * Takes slots over for this worker: claims them, reads their state from the shard,
 * and lets the worker serve them.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { Placement } from '../../storage/slots/placement.ts';
import type { TermRecord } from '../../storage/slots/records.ts';
import { newestReader } from '../../storage/store.ts';
import type { OwnedSlot } from '../ownership/owned-slot.ts';
import { ReadAhead } from './read-ahead.ts';
import { successorIn, type Recovered, recoverInSteps } from './recovery.ts';
import { describeDamaged, type OnDamaged } from './starting-points.ts';
import type { SlotView } from '../ownership/slot-view.ts';
import { type Claim, type Claimant, claimSlots } from './takeover.ts';
import type { Term } from '../ownership/term.ts';
import type { ServingShard } from '../serving-shard.ts';
import type { WorkerHost } from '../worker-host.ts';

export class SlotClaimer {
  /** How often slots were taken over. */
  takeovers = 0;
  private readonly shard: ServingShard;
  private readonly host: WorkerHost;
  private readonly view: SlotView;
  private readonly readAhead: ReadAhead;
  /** There may be slots to claim that were not there before, or a claim has failed. */
  private due = true;
  private stopped = false;

  constructor(shard: ServingShard, host: WorkerHost, view: SlotView) {
    this.shard = shard;
    this.host = host;
    this.view = view;
    this.readAhead = new ReadAhead(shard, host, view);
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
    this.readAhead.drop();
  }

  /**
   * Prepares to take over from terms that seem about to end. Call this after each read of the living
   * terms.
   */
  prepare(term: Term, living: ReadonlyMap<string, TermRecord>): void {
    if (!this.stopped) this.readAhead.update(term.id, living, this.due);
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
    const loaded = await this.readAhead.take(term.id, claimed);
    if (shard.currentTerm !== term) return false;
    const isWanted = (slot: number): boolean => host.wanted.has(slot);
    const onDamaged: OnDamaged = (key, error) =>
      shard.report.log('warn', describeDamaged(key, error), undefined, { key });
    const successor = { ...successorIn(term.id, host, shard.arenas), onDamaged };
    let claims = 0;
    for await (const step of recoverInSteps(reader, claimed, successor, loaded, isWanted)) {
      if (shard.currentTerm !== term || this.stopped) return false;
      for (const { slot } of step) claims += slot.claims.held;
      this.takeovers++;
      shard.serve(step.map(toOwnedSlot));
    }
    shard.report.log(claimed[0].direct ? 'debug' : 'info', 'slots taken over', undefined, {
      slots: claimed.length,
      claims,
      ...(loaded.length > 0 && { readAhead: loaded.length }),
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
