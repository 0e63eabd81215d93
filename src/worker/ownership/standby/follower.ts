/**
 * Reads one term's checkpoints and journal into a `TermCopy`.
 *
 *   following ──this worker has taken slots of the term──► promoting ──► closed
 *       └───────────────── the copies are no longer wanted, or in doubt ─────┘
 *
 * A promotion doesn't wait for a background read, which may hang. So the background work checks after
 * each `await` that it may still touch the copies.
 */
import { readCheckpointCounter } from '../../../lock/journal/checkpoint-reader.ts';
import type { Arena } from '../../../lock/table/arena.ts';
import { type Clock, sleep } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { journalKey, journalPrefix, seqOfJournalKey } from '../../../storage/slots/records.ts';
import { prefixEnd, type Reader, type ShardStore, newestReader } from '../../../storage/store.ts';
import type { BackgroundBudget } from '../../shard/background-budget.ts';
import { oneAtATime } from '../../shard/contract.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import { CheckpointReads } from '../takeover/checkpoint-reads.ts';
import { pagesOf } from '../takeover/journal-reads.ts';
import { type Recovered, RecoveryError } from '../takeover/recovery.ts';
import { readStartingPoints } from '../takeover/starting-points.ts';
import type { StoredSlot } from '../takeover/stored-slots.ts';
import type { TakenSlot } from '../takeover/takeover.ts';
import { TermCopy } from './term-copy.ts';

/** A standby that lags more than this is not shown as current. */
const STANDBY_LAG_MS_MAX = 2_000;

export interface FollowerHost {
  /** This worker's latest term. */
  ownTerm(): string;
  readonly store: Reader;
  readonly clock: Clock;
  readonly budget: BackgroundBudget;
  /** The number of slots in the cluster. */
  readonly slots: number;
  readonly endedKeepMs: number;
  /** Whether there is memory for more copies. */
  mayGrow(owner: string): boolean;
}

export function followerHost(
  store: ShardStore,
  {
    clock,
    budget,
    slots,
    requestTimeoutMs,
  }: WorkerWith<'clock' | 'slots' | 'requestTimeoutMs'> & Pick<FollowerHost, 'budget'>,
  ownTerm: FollowerHost['ownTerm'],
  mayGrow: FollowerHost['mayGrow'],
): FollowerHost {
  return {
    ownTerm,
    store: newestReader(store),
    clock,
    budget,
    slots,
    endedKeepMs: 2 * requestTimeoutMs,
    mayGrow,
  };
}

export class Follower {
  term: string;
  readonly copy: TermCopy;
  private readonly host: FollowerHost;
  private readonly alone = oneAtATime('Follower.follow');
  private state: 'following' | 'promoting' | 'closed' = 'following';
  /** The term's slots that had no copy at the end of the last check. */
  private missing = new Set<number>();
  /** How many slots the term had at the last check. */
  private slotCount = Infinity;
  /** Since when the copies are known to lack something (monotonic ms). */
  private behindSince: number | undefined;
  private bytesSincePause = 0;

  constructor(term: string, host: FollowerHost) {
    this.term = term;
    this.host = host;
    this.copy = new TermCopy(host.slots, host.endedKeepMs);
    this.behindSince = host.clock.now();
  }

  get lagMs(): number {
    return this.behindSince === undefined ? 0 : this.host.clock.now() - this.behindSince;
  }

  get isCurrent(): boolean {
    return this.copy.slots.size >= this.slotCount && this.lagMs <= STANDBY_LAG_MS_MAX;
  }

  get isFollowing(): boolean {
    return this.state === 'following';
  }

  /**
   * Brings the copies up to date. It reads nothing if nothing has changed.
   * @param seq the term's last entry, as far as the caller knows
   * @param owned the term's slots, if the copies are due to be checked against their records
   * @throws ShardError, JournalError, RecoveryError; ContractViolation if calls overlap
   */
  follow(seq: number, owned?: readonly StoredSlot[]): Promise<void> {
    return this.alone(() => this.update(seq, owned));
  }

  private async update(seq: number, owned?: readonly StoredSlot[]): Promise<void> {
    this.behindSince ??= this.host.clock.now();
    if (seq < this.copy.nextSeq && this.isFollowing) this.copy.settle();
    await this.catchUp(seq);
    if (owned !== undefined && this.isFollowing) {
      this.slotCount = owned.length;
      await this.dropOutdated(owned);
      await this.loadMissing(owned.filter((slot) => this.isOnlyWriter(slot)));
      await this.catchUp(seq);
    }
    if (this.copy.slots.size >= this.slotCount) this.behindSince = undefined;
  }

  /**
   * Returns the complete copies among the taken slots, and drops the others.
   * @param store must show that they were taken. The term had ended by then, so its journal is final
   * @throws ShardError, JournalError, RecoveryError
   */
  async promote(store: Reader, taken: readonly TakenSlot[]): Promise<Recovered[]> {
    const { copy, host } = this;
    for (const stored of taken) if (!this.hasCopyOf(stored)) copy.drop(stored.slot);
    const copied = taken.filter(({ slot }) => copy.slots.has(slot));
    if (copied.length === 0) return [];
    this.state = 'promoting';
    await this.readFinalEntries(store);
    await this.readCounters(store, copied);
    const promoted: Recovered[] = [];
    for (const stored of copied) {
      const one = copy.slots.get(stored.slot);
      if (one === undefined || copy.compareWith(stored) !== 'reached') {
        copy.drop(stored.slot);
        continue;
      }
      copy.promote(one);
      one.slot.forgetEnded(host.clock.now());
      promoted.push({
        taken: stored,
        slot: one.slot,
        checkpointCounter: one.checkpointCounter(stored.record) ?? -1,
        checkpointBytes: stored.record.checkpoint?.bytes ?? 0,
      });
    }
    return promoted;
  }

  /**
   * Follows the term that has taken the slots since the followed one ended.
   * @throws ShardError, JournalError, RecoveryError
   */
  async continueWith(term: string, owned: readonly StoredSlot[]): Promise<void> {
    const { copy, host } = this;
    const inherited = owned.filter((slot) => this.hasCopyOf(slot, term));
    await this.readFinalEntries(host.store);
    if (this.isFollowing) await this.readCounters(host.store, inherited);
    if (!this.isFollowing) return;
    // The others are of use only if the new term has written their checkpoints, which they must reach.
    for (const { slot, record } of inherited.filter((one) => copy.compareWith(one) === 'reached'))
      copy.slots.get(slot)!.coveredTerms = record.segments.slice(0, -1).map((segment) => segment.term);
    copy.beginJournal();
    this.term = term;
  }

  /** Returns the arenas that nothing uses any more. */
  close(): Arena[] {
    this.state = 'closed';
    return this.copy.dropAll();
  }

  /** Whether all effects since the slot's checkpoint are in the followed journal. */
  private isOnlyWriter({ slot, record }: StoredSlot, newOwner = this.host.ownTerm()): boolean {
    const segments = this.copy.slots.get(slot)?.segmentsOf(record) ?? record.segments;
    if (segments[0]?.term !== this.term || segments[0].to !== null) return false;
    return segments.every(({ term }, i) => i === 0 || term === newOwner);
  }

  private hasCopyOf(stored: StoredSlot, newOwner?: string): boolean {
    return (
      this.copy.slots.get(stored.slot)?.epoch === stored.record.epoch && this.isOnlyWriter(stored, newOwner)
    );
  }

  private async catchUp(seq: number): Promise<void> {
    const { nextSeq } = this.copy;
    if (this.isFollowing && seq >= nextSeq) await this.readJournal(this.host.store, nextSeq);
  }

  /** Reads the newest known entry again. A journal always keeps its last entry, unless it was restored. */
  private async readFinalEntries(store: Reader): Promise<void> {
    const { nextSeq, newestSeq } = this.copy;
    const last = await this.readJournal(store, Math.min(nextSeq, newestSeq));
    if (last < newestSeq)
      throw new RecoveryError(`the journal of term ${this.term} ends before entry ${newestSeq}`);
  }

  /** Applies entries until the journal ends or the state changes. Returns the last seq, 0 = none. */
  private async readJournal(store: Reader, from: number): Promise<number> {
    const { term, state, copy, host } = this;
    const end = prefixEnd(journalPrefix(term));
    let seq = 0;
    for await (const page of pagesOf(store, journalKey(term, from), end, LIMITS.standbyPageEntries)) {
      for (const { key, value } of page) {
        if (this.state !== state) return seq;
        seq = seqOfJournalKey(key);
        copy.apply(seq, value, host.clock.now(), host.clock.wallMs());
        if (this.isPauseDue(value.length)) await sleep(host.clock, 0);
      }
    }
    return seq;
  }

  /** Only slots without an effect since a new checkpoint need this read. */
  private async readCounters(store: Reader, slots: readonly StoredSlot[]): Promise<void> {
    const { state } = this;
    const unknown = slots.filter((slot) => this.copy.compareWith(slot) === 'unknown');
    const reads = new CheckpointReads(store, unknown);
    for (const { slot, record } of unknown) {
      const chunks = await reads.chunksOf(slot);
      if (this.state !== state) return;
      if (chunks.length === record.checkpoint!.chunks)
        this.copy.slots.get(slot)?.checkpointRead(record.checkpoint!, readCheckpointCounter(chunks));
    }
  }

  /** Does the checks of a promotion in advance, so that a takeover has little to read and to load. */
  private async dropOutdated(owned: readonly StoredSlot[]): Promise<void> {
    const { copy, host } = this;
    const kept = owned.filter((slot) => this.hasCopyOf(slot));
    // A record can be newer than the entries that were read so far.
    const comparable = kept.filter(({ record }) => record.segments.at(-1)!.from <= copy.nextSeq);
    await this.readCounters(host.store, comparable);
    const valid = new Set(kept.map(({ slot }) => slot));
    for (const stored of comparable) if (copy.compareWith(stored) === 'behind') valid.delete(stored.slot);
    for (const { slot } of copy.slots.values()) {
      if (!this.isFollowing) return;
      if (valid.has(slot.number)) continue;
      const { sizeBytes } = slot;
      host.budget.spend(() => copy.drop(slot.number));
      if (this.isPauseDue(sizeBytes)) await host.budget.rest();
    }
  }

  /** Loads a slot only when a second check misses it, so as not to compete with its handover or takeover. */
  private async loadMissing(usable: readonly StoredSlot[]): Promise<void> {
    const missing = usable.filter(({ slot }) => !this.copy.slots.has(slot));
    const due = missing.filter(({ slot }) => this.missing.has(slot));
    this.missing = new Set(missing.map(({ slot }) => slot));
    if (due.length > 0 && this.isFollowing && this.host.mayGrow(this.term)) await this.load(due);
  }

  private async load(slots: readonly StoredSlot[]): Promise<void> {
    const { copy, host } = this;
    const taken = slots.map((slot) => ({ ...slot, direct: false }));
    const points = await readStartingPoints(host.store, taken, host.ownTerm());
    const reads = new CheckpointReads(
      host.store,
      points.filter(({ chunk }) => chunk === undefined),
    );
    let incomplete = 0;
    for (const point of points) {
      const { slot, record, chunk } = point;
      const chunks = chunk === undefined ? await reads.chunksOf(slot) : [chunk];
      if (!this.isFollowing) return;
      if (chunk === undefined && chunks.length !== (record.checkpoint?.chunks ?? 0)) incomplete++;
      else host.budget.spend(() => copy.add(point, chunks, host.clock.now(), host.clock.wallMs()));
      if (!this.isPauseDue(chunks.reduce((sum, { length }) => sum + length, 0))) continue;
      await host.budget.rest();
      if (!host.mayGrow(this.term)) return;
    }
    // This happens now and then, because the owner replaces its checkpoints. It is reported if it persists.
    if (incomplete > 0) throw new RecoveryError(`${incomplete} checkpoints of term ${this.term} lack chunks`);
  }

  /** Counts work, and returns true when requests should get their turn. */
  private isPauseDue(bytes: number): boolean {
    this.bytesSincePause += bytes;
    if (this.bytesSincePause < (this.isFollowing ? LIMITS.standbyStepBytes : LIMITS.takeoverStepBytes))
      return false;
    this.bytesSincePause = 0;
    return true;
  }
}
