/**
 * Keeps passive copies of the slots that a term would take over if another process died. It has one
 * `Follower` for each term that it would succeed, and no timer: it works when the living terms were read.
 *
 * A copy is only a cache of the shard. In any doubt it is dropped, and a takeover loads the slot instead
 * (worker/ownership/takeover/recovery.ts). Copies outlive this worker's term, and that of their owner if
 * it retakes its slots (kept-slots.ts).
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { ProcessMemory } from '../../../platform/resources/process-memory.ts';
import { Successors, isSameWorker } from '../../../storage/slots/placement/successors.ts';
import type { TermRecord } from '../../../storage/slots/records.ts';
import { type Reader, ShardError } from '../../../storage/store.ts';
import type { BackgroundBudget } from '../../shard/background-budget.ts';
import { ContractViolation } from '../../shard/contract.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import { copiedSlotsEntry, writeStandbyRecord } from '../../shard/owners/standby-records.ts';
import type { TaskHealth } from '../../shard/task-health.ts';
import type { SlotView } from '../../shard/view/slot-view.ts';
import type { ShardWith } from '../../term/shard-with.ts';
import type { Term } from '../../term/term.ts';
import { type Recovered, RecoveryError } from '../takeover/recovery.ts';
import type { StoredSlot } from '../takeover/stored-slots.ts';
import type { TakenSlot } from '../takeover/takeover.ts';
import { Follower, followerHost } from './follower.ts';

/** How often a standby warns that it lacks memory. */
const STANDBY_WARN_MS = 3_600_000;

/** Locks at their watermark count as this part of the memory, so that copies are dropped before an op is rejected. */
const WATERMARK_SHARE = 0.8;

export type StandbyShard = ShardWith<'store' | 'index' | 'regions' | 'report' | 'loseTerm'>;
export type StandbyHost = WorkerWith<
  'clock' | 'counters' | 'process' | 'slots' | 'requestTimeoutMs' | 'standbyMemory'
> & { readonly budget: BackgroundBudget };

type SlotsByTerm = Map<string, StoredSlot[]>;
type Living = ReadonlyMap<string, TermRecord>;

const SHORT_OF_MEMORY =
  'there is too little memory for standby copies, so a failover takes longer: ' +
  'give the process more memory, or set --standby off';

export class Standby {
  private term: Term;
  private readonly shard: StandbyShard;
  private readonly host: StandbyHost;
  private readonly view: Pick<SlotView, 'records' | 'newest'>;
  private readonly memory: ProcessMemory;
  private readonly health: TaskHealth;
  /** By the followed term. */
  private readonly followers = new Map<string, Follower>();
  private living: Living = new Map();
  /** A single process never has to measure its memory. */
  private hasFollowed = false;
  private isMemoryKnown = true;
  private isFollowing = false;
  private isPublishing = false;
  private isClosed = false;
  /** The entries of this term's standby record; undefined if the last write has an unknown outcome. */
  private published: string | undefined = '';
  /** The newest slot record and the living terms at the last check, serialised for comparison. */
  private checkedFor = '';
  // Monotonic ms.
  private checkedAt = -Infinity;
  private agedAt = -Infinity;
  private warnedAt = -Infinity;
  private restUntil = -Infinity;

  constructor(term: Term, shard: StandbyShard, host: StandbyHost, view: SlotView, health: TaskHealth) {
    this.term = term;
    this.shard = shard;
    this.host = host;
    this.view = view;
    this.memory = host.standbyMemory!;
    this.health = health;
  }

  /** Call this when the worker has begun another term. */
  resume(term: Term): void {
    this.term = term;
    this.published = '';
    // Until all workers are back, it may seem that this one should follow other terms.
    if (this.followers.size > 0) this.checkedAt = this.host.clock.now() + LIMITS.retakeMs;
  }

  hasCopy(slot: number): boolean {
    return [...this.followers.values()].some(({ copy }) => copy.slots.has(slot));
  }

  /** Call this after each read of the living terms. */
  update(living: Living): void {
    // A takeover changes who follows whom, and new copies must not compete with it.
    if ([...this.living.keys()].some((term) => !living.has(term))) this.rest(LIMITS.standbyQuietMs);
    this.living = living;
    this.dropIfShortOfMemory();
    this.report();
    if (!this.isFollowing) void this.follow(living);
  }

  /**
   * Returns the taken slots that can be served from their copies. Never rejects.
   * @param store must show that they were taken
   */
  async promote(store: Reader, taken: readonly TakenSlot[]): Promise<Recovered[]> {
    const promotions = Array.from(this.followers.values(), (follower) =>
      follower.promote(store, taken).catch((error: unknown) => {
        this.discard(follower, error);
        return [];
      }),
    );
    return (await Promise.all(promotions)).flat();
  }

  /** Drops all copies if the process is short of memory, because the slots that it serves come first. */
  dropIfShortOfMemory(): void {
    if (!this.hasFollowed || (this.usedMemoryShare() ?? 0) < LIMITS.standbyDropMemoryShare) return;
    const followers = [...this.followers.values()].filter(({ copy }) => copy.slots.size > 0);
    if (followers.length === 0) return;
    for (const follower of followers) this.remove(follower);
    this.rest(LIMITS.standbyRestMs);
    this.warnOfMemory();
  }

  close(): void {
    this.isClosed = true;
    for (const follower of this.followers.values()) this.remove(follower);
    this.health.clear();
    this.host.counters.setStandby(this.shard.index, { slots: 0, lagMs: 0 });
  }

  private async follow(living: Living): Promise<void> {
    const owned = this.checkIfDue(living);
    this.isFollowing = true;
    const errors: unknown[] = [];
    const runs = Array.from(this.followers.values(), async (follower) => {
      const record = living.get(follower.term);
      try {
        if (record !== undefined) await follower.follow(record.seq, owned?.get(follower.term));
        else if (owned !== undefined) await this.followNextTerm(follower, owned);
      } catch (error) {
        if (error instanceof ContractViolation && !this.isClosed) return this.shard.loseTerm(error);
        errors.push(error);
        if (error instanceof ShardError || error instanceof RecoveryError) return;
        this.discard(follower, error);
        this.rest(LIMITS.standbyRestMs);
      }
    });
    await Promise.all(runs);
    this.isFollowing = false;
    if (this.isClosed) return;
    if (errors.length > 0) this.health.failed(errors[0]);
    else if (owned !== undefined && this.published !== undefined && this.isMemoryKnown)
      this.health.succeeded();
    this.report();
  }

  /** Starts and ends followers. Returns the slots of each followed term, or undefined if no check was due. */
  private checkIfDue(living: Living): SlotsByTerm | undefined {
    const now = this.host.clock.now();
    if (now - this.checkedAt < LIMITS.standbyCheckMs) return undefined;
    const states = Array.from(living, ([id, { state }]) => id + state);
    const inputs = `${this.view.newest?.modRevision} ${states.join()}`;
    const isSettled =
      inputs === this.checkedFor && [...this.followers.values()].every((one) => one.isCurrent);
    if (isSettled && now - this.checkedAt < LIMITS.standbySettledCheckMs) return undefined;
    this.checkedFor = inputs;
    this.checkedAt = now;
    const owned = this.slotsToFollow(living);
    const unfollowed = new Set(owned.keys());
    for (const follower of this.followers.values()) {
      const terms = [follower.term, this.nextTermOf(follower, owned) ?? ''];
      if (terms.filter((term) => unfollowed.delete(term)).length === 0) this.remove(follower);
    }
    for (const term of unfollowed) this.add(term);
    if (now - this.agedAt >= this.host.requestTimeoutMs) {
      this.agedAt = now;
      for (const { copy } of this.followers.values()) copy.forgetEndedTokens(now);
    }
    return owned;
  }

  /** If the followed term has ended, returns the term in which its worker owns slots again. */
  private nextTermOf({ term, isFollowing, copy }: Follower, owned: SlotsByTerm): string | undefined {
    if (this.living.has(term) || !isFollowing || copy.slots.size === 0) return undefined;
    return [...owned.keys()].find((next) => isSameWorker(term, next) && !this.followers.has(next));
  }

  private async followNextTerm(follower: Follower, owned: SlotsByTerm): Promise<void> {
    const { term } = follower;
    const next = this.nextTermOf(follower, owned);
    if (next === undefined || owned.has(term)) return;
    try {
      await follower.continueWith(next, owned.get(next)!);
    } catch (error) {
      if (!(error instanceof RecoveryError)) throw error;
      return this.discard(follower, error);
    }
    if (this.followers.delete(term)) this.followers.set(follower.term, follower);
  }

  /** The copies of a term that has ended are kept until its slots have been taken. */
  private slotsToFollow(living: Living): SlotsByTerm {
    const { term, followers, shard, host } = this;
    const owned = new Map<string, StoredSlot[]>();
    if (followers.size === 0 && [...living.values()].every(({ process }) => process === host.process.id))
      return owned;
    const successors = new Successors(living, shard.regions);
    const skipped = new Set<string>();
    const isFollowed = (owner: string): boolean =>
      living.has(owner) ? successors.standbyOf(owner) === term.id : followers.has(owner);
    for (const [slot, { record }] of this.view.records) {
      const { owner } = record;
      if (owner === null || skipped.has(owner)) continue;
      if (owned.has(owner)) owned.get(owner)!.push({ slot, record });
      else if (isFollowed(owner)) owned.set(owner, [{ slot, record }]);
      else skipped.add(owner);
    }
    return owned;
  }

  private add(term: string): void {
    const host = followerHost(
      this.shard.store,
      this.host,
      () => this.term.id,
      (owner) => this.mayGrow(owner),
    );
    this.followers.set(term, new Follower(term, host));
    this.hasFollowed = true;
  }

  private remove(follower: Follower): void {
    for (const arena of follower.close()) if (arena.hasOwnBuffer) this.memory.free(arena.bytes.buffer);
    this.followers.delete(follower.term);
  }

  private discard(follower: Follower, error: unknown): void {
    if (this.followers.get(follower.term) !== follower) return;
    this.remove(follower);
    const message = 'standby copies were dropped, so their slots have to be loaded again';
    this.shard.report.log('warn', message, error, { owner: follower.term });
  }

  /** Loads no further copies for this long. */
  rest(ms: number): void {
    this.restUntil = Math.max(this.restUntil, this.host.clock.now() + ms);
  }

  private mayGrow(owner: string): boolean {
    // A term that is not serving is giving its slots away, so loading them would be wasted.
    if (this.host.clock.now() < this.restUntil || this.living.get(owner)?.state !== 'serving') return false;
    // The handover of a stopping process has a time limit, so it gets the CPU time.
    if ([...this.living.values()].some(({ state }) => state === 'leaving')) return false;
    const share = this.usedMemoryShare();
    if (share === undefined) return false;
    if (share < LIMITS.standbyLoadMemoryShare) return true;
    this.warnOfMemory();
    return false;
  }

  /** Returns undefined if it can't be measured. The copies then stay, and no more are loaded. */
  private usedMemoryShare(): number | undefined {
    try {
      const share = Math.max(this.memory.usedShare(), WATERMARK_SHARE * this.host.counters.memoryUse.ratio);
      this.isMemoryKnown = true;
      return share;
    } catch (error) {
      this.isMemoryKnown = false;
      this.health.failed(error);
      return undefined;
    }
  }

  private warnOfMemory(): void {
    const now = this.host.clock.now();
    if (now - this.warnedAt < STANDBY_WARN_MS) return;
    this.warnedAt = now;
    this.shard.report.log('warn', SHORT_OF_MEMORY);
  }

  private report(): void {
    const followers = [...this.followers.values()];
    this.host.counters.setStandby(this.shard.index, {
      slots: followers.reduce((sum, { copy }) => sum + copy.slots.size, 0),
      lagMs: Math.max(0, ...followers.map(({ lagMs }) => lagMs)),
    });
    const entries = followers.filter(({ isCurrent }) => isCurrent).map(({ term }) => term);
    for (const { term, copy } of followers)
      if (this.living.get(term)?.state === 'leaving') entries.push(copiedSlotsEntry(term, copy.slots.keys()));
    if (entries.join() !== this.published && !this.isPublishing) void this.publish(entries);
  }

  private async publish(entries: readonly string[]): Promise<void> {
    const { term } = this;
    this.isPublishing = true;
    try {
      await writeStandbyRecord(this.shard.store, term, entries);
      if (term === this.term) this.published = entries.join();
    } catch (error) {
      this.published = undefined;
      if (!this.isClosed) this.health.failed(error);
    }
    this.isPublishing = false;
  }
}
