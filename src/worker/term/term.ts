/**
 * A term: one worker's right to write to one shard, from the creation of its key
 * until that key is gone. Its commits form a chain: each one succeeds only if the
 * term key still has the revision that the last commit gave it.
 *
 * A commit ends in one of three ways:
 *   committed    the entry is in the journal, so its responses may be sent
 *   lost         the term is over, and the entry is certainly not in the journal
 *   lostUnknown  the term is over, and the entry may have taken effect
 *
 * A commit that gets no reply may still reach the store later. The term first sends it once more, which
 * is safe because only one of two commits on the same revision can succeed. If the outcome is still
 * unknown, a transaction rewrites the term key, on condition that its revision is unchanged. If that
 * transaction succeeds, the late commit can no longer succeed, and the entry is sent again. If the
 * revision has changed, the seq in the term key shows whether the commit arrived. Merely reading the key
 * would prove nothing, because the commit could arrive after the read.
 *
 * A commit may also be sent early, before its predecessor has returned (pipeline.ts). It can't know
 * that revision, so it compares the value of the term key, which contains the predecessor's seq. Rewriting
 * the key does not stop such an attempt: until the entry is found, it may always have arrived.
 *
 * If more attempts are useless (failure-streak.ts), the term resigns.
 */
import { backoffMs } from '../../platform/backoff.ts';
import { type Clock, sleep } from '../../platform/clock.ts';
import { failureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import { READABLE_FORMATS } from '../../storage/slots/formats.ts';
import { putJournalStart } from '../../storage/slots/positions.ts';
import {
  begunKey,
  decodeTermRecord,
  encodeTermRecord,
  HALTED_KEY,
  journalKey,
  patchTermSeq,
  patchTermState,
  termKey,
  type TermRecord,
  type TermState,
} from '../../storage/slots/records.ts';
import {
  type Change,
  type Compare,
  type Commit,
  type LeaseKeeper,
  type ShardStore,
  ShardError,
} from '../../storage/store.ts';
import type { ProcessIdentity } from '../channel/messages.ts';
import { oneAtATime } from '../shard/contract.ts';
import { FailureStreak } from './failure-streak.ts';

export type CommitEnd = 'committed' | 'lost' | 'lostUnknown';

/** The outcome of an attempt that was sent before the previous round trip had ended. */
export interface EarlyReply {
  /** When the first attempt was sent (monotonic ms). */
  readonly sentAt: number;
  readonly succeeded: boolean;
  /** The revision of the term key, if the attempt succeeded. */
  readonly revision: number;
  readonly fault?: ShardError;
}

/**
 * What the attempts so far may have done with an entry:
 *   none        nothing: each was rejected, or can no longer succeed
 *   unanswered  one got no reply. Rewriting the term key reveals it or stops it
 *   early       one was sent early. Nothing stops it, so this state is final
 */
type OpenAttempt = 'none' | 'unanswered' | 'early';

type Resolution = 'committed' | 'gone' | 'resend' | 'unknown';

/** The journal entry of a commit: `buffer[at, end)`, with COMMIT_HEADROOM bytes free before `at`. */
export interface EntryBytes {
  readonly buffer: Uint8Array;
  readonly at: number;
  readonly end: number;
  readonly changes: readonly Change[];
}

/**
 * Is notified when a commit or read fails, so that the worker stops deciding ops until the doubt is
 * resolved.
 */
export interface TermObserver {
  doubt(cause: ShardError): void;
  resolved(): void;
  /** The store was replaced by an older copy, so the term is over. */
  older(how: string): void;
  /** The term ends itself, because a round trip can never succeed. */
  resigned(cause: ShardError): void;
}

/** Thrown by a term's calls after `abandon`. */
export class TermAbandoned extends Error {
  override readonly name = 'TermAbandoned';
}

export class Term {
  readonly id: string;
  readonly key: string;
  readonly lease: string;
  /** Conditions that hold until the lease ends. Unlike the term key's revision, no commit changes them. */
  readonly whileLeased: readonly Compare[];
  /** Seq of the last entry known to be committed. */
  seq = 0;
  /** When the last successful round trip was sent (monotonic ms). */
  sentAt = 0;

  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly value: Uint8Array;
  private readonly observer: TermObserver;
  private readonly failures = new FailureStreak();
  private readonly alone = oneAtATime('Term.commit and Term.confirm');
  private revision: number;
  /** The seq that the term key had at `revision`, if that is above `seq`: early commits have got so far. */
  private foundSeq = 0;
  /** Seq of the last entry that was sent early. */
  private earlySeq = 0;
  private abandoned = false;
  /** True when the term key is known to be gone, or the term has resigned. */
  private over = false;

  private constructor(
    store: ShardStore,
    clock: Clock,
    observer: TermObserver,
    id: string,
    lease: string,
    value: Uint8Array,
    revision: number,
  ) {
    this.store = store;
    this.clock = clock;
    this.observer = observer;
    this.id = id;
    this.key = termKey(id);
    this.lease = lease;
    this.whileLeased = lease === '' ? [] : [{ key: begunKey(id), modRevision: revision }];
    this.value = value;
    this.revision = revision;
  }

  /**
   * Begins a new term. If the reply is lost, the term key may be left behind. It then expires with its
   * lease or, in a store without leases, is deleted by abandoned-terms.ts.
   * @throws ShardError
   */
  static async begin(
    store: ShardStore,
    clock: Clock,
    observer: TermObserver,
    keeper: LeaseKeeper,
    identity: {
      process: ProcessIdentity;
      worker: number;
      id: string;
      state?: TermState;
      onlyIf?: readonly Compare[];
    },
  ): Promise<Term> {
    const { process, worker, id, state = 'serving', onlyIf = [] } = identity;
    const startedAt = clock.now();
    const { revision: born } = await store.range(termKey(''), termKey('0'), { limit: 1, keysOnly: true });
    const readAt = clock.now();
    const lease = await store.grantLease(failureTimes(process.failureTimeoutMs).leaseMs);
    // The faster call shows the distance. The other may have waited for a connection or for the CPU.
    const roundTripMs = Math.round(Math.min(readAt - startedAt, clock.now() - readAt));
    const record: TermRecord = {
      process: process.id,
      address: process.address,
      version: process.version,
      ...(process.commit !== undefined && { commit: process.commit }),
      lane: worker,
      born,
      formats: READABLE_FORMATS,
      ...(process.tls && { tls: true }),
      ...(process.region !== undefined && { region: process.region }),
      ...(roundTripMs > 0 && { roundTripMs }),
      ...(process.failureTimeoutMs !== undefined && { failureTimeoutMs: process.failureTimeoutMs }),
      ...(process.allowsRollback && { allowsRollback: true }),
      state,
      seq: 0,
    };
    const value = encodeTermRecord(record);
    const key = termKey(id);
    // An eviction deletes the term key but leaves the lease, so a late copy of this transaction could
    // create the key again. The second key prevents that for as long as the lease lives.
    const puts: Change[] =
      lease === ''
        ? [{ put: key, value }]
        : [
            { put: key, value, lease },
            { put: begunKey(id), value: new Uint8Array(0), lease },
          ];
    const result = await store.txn({
      compares: [
        ...[key, begunKey(id), HALTED_KEY].map((absent) => ({ key: absent, modRevision: 0 })),
        ...onlyIf,
      ],
      changes: [...puts, putJournalStart(id)],
    });
    if (!result.succeeded)
      throw new ShardError(
        'rejected',
        `the shard has just been halted or changed, or term ${id} already exists`,
      );
    if (lease !== '') keeper.keep(store.name, lease);
    return new Term(store, clock, observer, id, lease, value, result.revision);
  }

  /** The revision of the term key after the last round trip, or 0 if the key is gone. */
  get keyRevision(): number {
    return this.revision;
  }

  /** How long a call to the store took when the term began. */
  get roundTripMs(): number {
    return decodeTermRecord(this.value).roundTripMs ?? 0;
  }

  /** The next commit writes the new state. */
  setState(state: TermState): void {
    patchTermState(this.value, state);
  }

  /** Stops waiting for the shard: pending and later calls reject with TermAbandoned. */
  abandon(): void {
    this.abandoned = true;
  }

  /** Only shared stores compare values, and only they are far enough away for it to matter. */
  get canSendEarly(): boolean {
    return this.store.engine.isShared && !this.abandoned && !this.over;
  }

  /** Sends the entry `seq` once. Never rejects. Pass the reply to `commit` when it is that entry's turn. */
  async commitEarly(entry: EntryBytes, seq: number, sentAt: number): Promise<EarlyReply> {
    const [expectedValue, termValue] = [new Uint8Array(this.value), new Uint8Array(this.value)];
    patchTermSeq(expectedValue, seq - 1);
    patchTermSeq(termValue, seq);
    this.earlySeq = Math.max(this.earlySeq, seq);
    try {
      return {
        sentAt,
        ...(await this.store.commit({ ...this.commitOf(entry, seq), termValue, expectedValue })),
      };
    } catch (error) {
      return { sentAt, succeeded: false, revision: 0, fault: asShardError(error) };
    }
  }

  /** Reads the term key once. Never rejects. Pass the reply to `confirm` when earlier commits have ended. */
  async confirmEarly(sentAt: number): Promise<EarlyReply> {
    const known = this.revision;
    try {
      const revision = await this.store.confirm(this.key);
      // A lower revision means that the key is gone, or that the store is an older copy.
      return { sentAt, succeeded: revision >= known, revision };
    } catch (error) {
      return { sentAt, succeeded: false, revision: 0, fault: asShardError(error) };
    }
  }

  /**
   * Writes the next journal entry. Retries until the outcome is known, or can no longer be determined.
   * @throws ContractViolation if calls of `commit` and `confirm` overlap
   */
  commit(entry: EntryBytes, early?: EarlyReply): Promise<CommitEnd> {
    return this.alone(() => this.writeEntry(entry, early));
  }

  private async writeEntry(entry: EntryBytes, early?: EarlyReply): Promise<CommitEnd> {
    if (early !== undefined && this.acceptEarly(early)) return 'committed';
    let open: OpenAttempt = early === undefined ? 'none' : 'early';
    /** When the first attempt that may have arrived was sent. Times reported to clients count from then. */
    let firstSentAt = early?.sentAt ?? 0;
    for (let attempt = this.countFault(early); ; attempt++) {
      this.throwIfAbandoned();
      if (this.over) return open === 'early' ? 'lostUnknown' : 'lost';
      if (this.failures.permanent !== undefined) {
        await this.resign(this.failures.permanent);
        return open === 'none' ? 'lost' : 'lostUnknown';
      }
      patchTermSeq(this.value, this.seq + 1);
      const sentAt = this.clock.now();
      try {
        const result = await this.store.commit(this.commitOf(entry, this.seq + 1));
        if (result.succeeded) {
          this.advance(result.revision, sentAt, attempt > 0);
          return 'committed';
        }
      } catch (error) {
        const fault = asShardError(error);
        this.doubt(fault);
        if (fault.outcome === 'rejected') {
          await this.pause(attempt);
          // After several rejections, rewriting the term key shows whether the store rejects only this commit.
          if (attempt < LIMITS.commitFailuresMin || fault.noSpace || this.failures.permanent) continue;
        } else if (open === 'none') {
          open = 'unanswered';
          firstSentAt = sentAt;
          continue;
        } else if (attempt >= LIMITS.commitFailuresMin) await this.pause(attempt);
      }
      const end = await this.resolveOutcome(open === 'none' ? sentAt : firstSentAt);
      if (end === 'gone') return open === 'none' ? 'lost' : 'lostUnknown';
      if (end === 'committed') return end;
      if (open !== 'early') open = end === 'unknown' ? 'unanswered' : 'none';
    }
  }

  /**
   * Reads the term key linearizably, and returns true if the term still exists. Retries until the shard
   * responds; `sentAt` becomes the time at which the successful read was sent.
   */
  confirm(early?: EarlyReply): Promise<boolean> {
    return this.alone(() => this.readKey(early));
  }

  private async readKey(early?: EarlyReply): Promise<boolean> {
    if (early?.succeeded) {
      this.sentAt = early.sentAt;
      return true;
    }
    for (let attempt = this.countFault(early); ; attempt++) {
      this.throwIfAbandoned();
      if (this.failures.permanent !== undefined) await this.resign(this.failures.permanent);
      if (this.over) return false;
      const sentAt = this.clock.now();
      try {
        const revision = await this.store.confirm(this.key);
        this.sentAt = sentAt;
        this.failures.reset();
        if (attempt > 0) this.resolved();
        if (revision !== 0) this.reportIfOlder(revision, this.seq);
        const isOvertaken = this.earlySeq > this.seq && revision > this.revision;
        return revision !== 0 && (revision === this.revision || isOvertaken);
      } catch (error) {
        this.doubt(asShardError(error));
        await this.pause(attempt);
      }
    }
  }

  private commitOf(entry: EntryBytes, seq: number): Commit {
    return {
      termKey: this.key,
      expectedRevision: this.revision,
      termValue: this.value,
      journalKey: journalKey(this.id, seq),
      buffer: entry.buffer,
      entryAt: entry.at,
      entryEnd: entry.end,
      changes: entry.changes,
    };
  }

  /** Advances if the next entry is known to be committed: by its reply, or because a later one was found. */
  private acceptEarly({ succeeded, revision, sentAt }: EarlyReply): boolean {
    const isFound = this.foundSeq > this.seq;
    if (isFound || succeeded) this.advance(isFound ? this.revision : revision, sentAt, false);
    return isFound || succeeded;
  }

  /** Reports the fault of an early attempt, if there was one. Returns the number of faults. */
  private countFault(early: EarlyReply | undefined): number {
    if (early?.fault === undefined) return 0;
    this.doubt(early.fault);
    return 1;
  }

  /**
   * Ends the term: the next entry can never be written, but its effects are already applied in memory.
   * Deleting the key lets a successor begin at once. If that fails, the key ends with its lease or, in a store
   * without leases, is deleted by abandoned-terms.ts.
   */
  private async resign(cause: ShardError): Promise<void> {
    this.over = true;
    this.observer.resigned(cause);
    const compares = [{ key: this.key, modRevision: this.revision }];
    await this.store.txn({ compares, changes: [{ delete: this.key }] }).catch(() => undefined);
  }

  private advance(revision: number, sentAt: number, wasInDoubt: boolean): void {
    this.revision = revision;
    this.seq++;
    this.failures.reset();
    this.sentAt = sentAt;
    if (wasInDoubt) this.resolved();
  }

  /**
   * Determines the outcome of the commit of seq + 1. Besides `committed`, it can be:
   *   resend   it is not in the journal and never will be
   *   gone     the term is over, and the entry was not found
   *   unknown  more attempts to find out are useless
   */
  private async resolveOutcome(sentAt: number): Promise<Resolution> {
    for (let attempt = 0; ; attempt++) {
      this.throwIfAbandoned();
      if (this.failures.permanent !== undefined) return 'unknown';
      try {
        return await this.resolveOnce(sentAt);
      } catch (error) {
        this.doubt(asShardError(error));
        await this.pause(attempt);
      }
    }
  }

  private async resolveOnce(sentAt: number): Promise<Resolution> {
    patchTermSeq(this.value, this.seq);
    const put = { put: this.key, value: this.value, ...(this.lease !== '' && { lease: this.lease }) };
    const result = await this.store.txn({
      compares: [{ key: this.key, modRevision: this.revision }],
      changes: [put],
      orElseGet: [this.key],
    });
    if (result.succeeded) {
      this.revision = result.revision;
      this.failures.otherWriteSucceeded();
      this.resolved();
      return 'resend';
    }
    const current = result.found[0];
    const seq = current === undefined ? this.seq : decodeTermRecord(current.value).seq;
    if (this.reportIfOlder(current?.modRevision ?? result.revision, seq)) return 'gone';
    if (current === undefined) {
      const entry = await this.store.get(journalKey(this.id, this.seq + 1));
      if (entry === undefined) return 'gone';
      // The entry arrived before the term ended. No later one can.
      this.advance(0, sentAt, true);
      this.over = true;
      return 'committed';
    }
    if (seq > this.seq) {
      this.foundSeq = seq;
      this.advance(current.modRevision, sentAt, true);
      return 'committed';
    }
    this.revision = current.modRevision;
    this.resolved();
    return 'resend';
  }

  /** Checks whether the store has an older state than this term wrote, and if so notifies the observer. */
  private reportIfOlder(revision: number, seq: number): boolean {
    const isOlder = revision < this.revision || seq < this.seq;
    if (isOlder && !this.abandoned)
      this.observer.older(
        `term ${this.id} left entry ${this.seq} at revision ${this.revision}, and found entry ${seq} at revision ${revision}`,
      );
    return isOlder;
  }

  /** A call of an abandoned term may fail much later. That failure must not put the next term in doubt. */
  private doubt(fault: ShardError): void {
    this.throwIfAbandoned();
    this.observer.doubt(fault);
    this.failures.add(fault, this.clock.now());
  }

  private resolved(): void {
    if (!this.abandoned) this.observer.resolved();
  }

  private throwIfAbandoned(): void {
    if (this.abandoned) throw new TermAbandoned(`term ${this.id} was abandoned`);
  }

  private async pause(attempt: number): Promise<void> {
    await sleep(this.clock, backoffMs(attempt, 20, 500));
    this.throwIfAbandoned();
  }
}

function asShardError(error: unknown): ShardError {
  if (error instanceof ShardError) return error;
  if (error instanceof TermAbandoned) throw error;
  return new ShardError('unknown', error instanceof Error ? error.message : String(error), { cause: error });
}
