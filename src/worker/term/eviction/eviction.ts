/**
 * Ends the terms of a suspected process on one shard before their leases expire. That is safe at any
 * time, because every commit and every response of a term depends on its key. The rules here only keep
 * wrong evictions rare.
 *
 *   write a vote ─► wait ─► read the terms ─┬─ the suspect has written since the vote ─► vote once more,
 *                             ▲             │                                            then give up
 *                             └── too few ──┴─ enough votes ─► delete its term keys
 *
 * The vote is also a challenge: a living worker that sees a vote against its process commits, which
 * changes its term key (worker/term/eviction/eviction-defence.ts). A vote counts only if it is newer than every term
 * key of the suspect. One vote is enough if the suspect has lost its address. Otherwise a majority of the
 * other processes must vote. An `unresponsive` suspect can't rebut, because its commits don't help anybody
 * whose requests don't reach it.
 *
 * The time for a rebuttal grows with the suspect's own distance from the store and with its failure timeout,
 * which its term records give.
 * A process that has outlived an eviction for a lost address gets as long as a silent one in all.
 *
 * Links between regions pause for seconds. So in a shard that spans regions, the suspect must also have been
 * silent for as long as its lease lasts, unless a process in its own region has seen it leave its address.
 * Votes are cast and counted during that time, because each call to such a shard crosses regions.
 *
 * The evicting transaction requires the counted votes, and deletes the suspect's vote against the
 * evictor. So if two processes suspect each other, at most one of them is evicted.
 */
import { sleep } from '../../../platform/clock.ts';
import { type FailureTimes, failureTimes, longestFailureTimes } from '../../../platform/failure-times.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { EvictionCause } from '../../../platform/metrics/counters.ts';
import {
  encodeRecord,
  evictedKey,
  termKey,
  type TermRecord,
  usagePrefix,
  voteKey,
  votePrefix,
} from '../../../storage/slots/records.ts';
import { type Change, type Compare, eachEntry, prefixEnd } from '../../../storage/store.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import { Pause } from '../../shard/view/pause.ts';
import { readTerms } from '../../shard/view/term-changes.ts';
import type { ShardWith } from '../shard-with.ts';
import type { Term } from '../term.ts';

/** How long the record of an eviction is kept for the evicted process to read. */
const EVICTION_RECORD_MS = 60_000;

type Shard = ShardWith<'store' | 'regions' | 'report' | 'currentTerm'>;
type Host = WorkerWith<'clock' | 'process'>;

interface SeenTerm extends TermRecord {
  readonly id: string;
  readonly modRevision: number;
}

/** A commit that the suspect sent just before it died can arrive after the first vote. */
const VOTES_MAX = 2;
/** A rebuttal takes two: the vote arrives, a commit in flight returns, and the next one reaches the store. */
const REBUTTAL_ROUND_TRIPS = 3;
const POLL_MS = 50;
const RETRY_MS = 200;
/** The transaction has a few more operations than one for each term. */
const TERMS_MAX = LIMITS.txnOpsMax - 8;
const NO_VALUE = new Uint8Array(0);

export interface Suspicion {
  readonly suspect: string;
  readonly cause: EvictionCause;
  /** The suspect was already evicted because it seemed to have left its address. */
  readonly wasPresumedDead: boolean;
}

export function hasLeftAddress(cause: string): boolean {
  return cause === 'connection_refused' || cause === 'address_reused' || cause === 'restarted';
}

/** One attempt to evict one process. */
export class Eviction {
  private readonly shard: Shard;
  private readonly host: Host;
  /** The evictor's term. The attempt ends with it, so an evicted process never strikes back. */
  private readonly term: Term;
  private readonly suspect: string;
  readonly cause: EvictionCause;
  private readonly wasPresumedDead: boolean;
  private readonly voteKey: string;
  private readonly pause: Pause;
  private readonly beganAt: number;
  private endsAt: number;
  /** Ids of the terms that the suspect had at first. */
  private suspectTerms: readonly string[] | undefined;
  /** The revision of this process's vote, or 0 if it has not voted. */
  private votedAt = 0;
  private rebuttals = 0;
  /** The lease for the record of the eviction. It is granted while the suspect has time for a rebuttal. */
  private recordLease: string | undefined;

  constructor(shard: Shard, host: Host, term: Term, { suspect, cause, wasPresumedDead }: Suspicion) {
    this.shard = shard;
    this.host = host;
    this.term = term;
    this.suspect = suspect;
    this.cause = cause;
    this.wasPresumedDead = wasPresumedDead;
    this.voteKey = voteKey(suspect, host.process.id);
    this.pause = new Pause(host.clock);
    this.beganAt = host.clock.now();
    this.endsAt = this.beganAt + LIMITS.evictionMsMax;
  }

  /** Withdraws the vote without delay, so that it no longer counts for other evictors. */
  cancel(): void {
    this.endsAt = -Infinity;
    this.pause.end();
  }

  /** Never rejects. If the attempt fails, the leases still end the terms of a dead process. */
  async run(): Promise<void> {
    let hasFailed = false;
    for (let isDone = false; !isDone && this.isOpen;) {
      try {
        isDone = await this.challenge();
      } catch (error) {
        this.shard.report.evictionFailed(this.suspect, error, !hasFailed);
        hasFailed = true;
        await sleep(this.host.clock, RETRY_MS);
      }
    }
    await this.withdrawVote();
  }

  private get isOpen(): boolean {
    return this.shard.currentTerm === this.term && this.host.clock.now() < this.endsAt;
  }

  private get spansRegions(): boolean {
    return this.shard.regions.length > 1;
  }

  private get mayRebut(): boolean {
    return this.cause !== 'unresponsive';
  }

  /** Votes once and acts on the result. Returns false if another vote is needed. @throws ShardError */
  private async challenge(): Promise<boolean> {
    const { clock, process } = this.host;
    const before = this.termsOfSuspect(await this.readLiving());
    if (before.length === 0 || !this.isOpen) return true;
    this.suspectTerms ??= before.map(({ id }) => id);
    // A stopping process closes its port on purpose, and its successor may already use that port.
    const isStopping = before.some(({ state }) => state === 'leaving');
    // From another region, a refused connection may be a fault of the network.
    const isGone = hasLeftAddress(this.cause) && before[0].region === process.region;
    const needsMajority = !isGone || isStopping;
    const times = longestFailureTimes([process, ...before]);
    this.endsAt = this.beganAt + LIMITS.evictionMsMax + VOTES_MAX * times.extraMs;
    const voteMs = await this.vote();
    // A slow store, or a busy machine, also delays the suspect's watch and its commit.
    const roundTripMs = Math.min(LIMITS.commitTimeoutMs, ...before.map((term) => term.roundTripMs ?? 0));
    const delayMs = Math.max(2 * voteMs, REBUTTAL_ROUND_TRIPS * roundTripMs);
    const rebutBy = clock.now() + (this.mayRebut ? this.graceMs(isGone, isStopping, times) + delayMs : 0);
    const dueAt = isGone ? rebutBy : Math.max(rebutBy, this.outlastsLeaseAt(times));
    const recordMs = EVICTION_RECORD_MS + VOTES_MAX * times.extraMs;
    this.recordLease ??= await this.shard.store.grantLease(recordMs);
    // Between regions, the reads end by the time that the eviction is due. It fails if they are outdated.
    await this.waitUntil(this.spansRegions ? dueAt - 2 * voteMs : dueAt);
    for (; this.isOpen; await sleep(clock, POLL_MS)) {
      const [living, cast] = await Promise.all([
        this.readLiving(),
        this.spansRegions ? this.readVotes() : undefined,
      ]);
      const terms = this.termsOfSuspect(living);
      if (terms.length === 0 || !living.some(({ id }) => id === this.term.id)) return true;
      const wroteAt = this.mayRebut ? Math.max(...terms.map(({ modRevision }) => modRevision)) : 0;
      const hasNewTerm = terms.some(({ id }) => !this.suspectTerms!.includes(id));
      if (hasNewTerm || wroteAt > this.votedAt) return this.rebutted(hasNewTerm);
      const votes = needsMajority
        ? this.majorityAmong(cast ?? (await this.readVotes()), living, wroteAt)
        : [];
      if (votes === undefined) continue;
      await this.waitUntil(dueAt);
      return this.evict(terms, votes, this.recordLease);
    }
    return true;
  }

  /** When the suspect will have been silent for as long as its lease lasts, if the shard spans regions. */
  private outlastsLeaseAt({ leaseMs }: FailureTimes): number {
    if (!this.spansRegions) return -Infinity;
    const silentMs = this.cause === 'silent' ? this.ownSilenceMs : 0;
    return this.beganAt - silentMs + leaseMs;
  }

  /** How long the front has waited before it reported a silent suspect. Only its own setting decides that. */
  private get ownSilenceMs(): number {
    return failureTimes(this.host.process.failureTimeoutMs).silenceMs;
  }

  private async waitUntil(at: number): Promise<void> {
    const waitMs = at - this.host.clock.now();
    if (this.isOpen && waitMs > 0) await this.pause.wait(waitMs);
  }

  private graceMs(isGone: boolean, isStopping: boolean, { silenceMs, graceMs }: FailureTimes): number {
    if (!isGone) return silenceMs + graceMs - this.ownSilenceMs;
    return isStopping || this.wasPresumedDead ? silenceMs + graceMs : LIMITS.goneGraceMs;
  }

  /** Returns how long the write took, in ms. */
  private async vote(): Promise<number> {
    const sentAt = this.host.clock.now();
    const put = { put: this.voteKey, value: NO_VALUE, lease: this.term.lease };
    this.votedAt = (await this.shard.store.txn({ compares: [], changes: [put] })).revision;
    return this.host.clock.now() - sentAt;
  }

  /** The suspect has shown a sign of life. Returns true if that ends the attempt. */
  private rebutted(isCertain: boolean): boolean {
    if (++this.rebuttals < VOTES_MAX && !isCertain) return false;
    const fields = { process: this.suspect, cause: this.cause };
    this.shard.report.log(
      'info',
      'a suspected process still writes, so it is not evicted',
      undefined,
      fields,
    );
    return true;
  }

  private async readVotes(): Promise<Compare[]> {
    const votes: Compare[] = [];
    await eachEntry(this.shard.store, votePrefix(this.suspect), {}, ({ key, modRevision }) => {
      votes.push({ key, modRevision });
    });
    return votes;
  }

  /** Returns the votes that count, if they are a majority. */
  private majorityAmong(
    cast: readonly Compare[],
    living: readonly SeenTerm[],
    wroteAt: number,
  ): Compare[] | undefined {
    const others = living.filter(({ process }) => process !== this.suspect);
    const voters = new Set(others.map(({ process }) => voteKey(this.suspect, process)));
    const votes = cast.filter(({ key, modRevision }) => modRevision > wroteAt && voters.has(key));
    return 2 * votes.length > voters.size ? votes : undefined;
  }

  /** Returns false if a term key or a vote has changed since it was read. */
  private async evict(
    all: readonly SeenTerm[],
    counted: readonly Compare[],
    lease: string,
  ): Promise<boolean> {
    const { store, report } = this.shard;
    const { suspect, cause } = this;
    const { id: evictor, address } = this.host.process;
    const terms = all.slice(0, TERMS_MAX);
    const ids = terms.map(({ id }) => id);
    if (!this.isOpen) return true;
    const usage = usagePrefix(suspect);
    const votes = votePrefix(suspect);
    const changes: Change[] = [
      ...ids.map((id) => ({ delete: termKey(id) })),
      // These keys would stay until the leases expire, and count the successors' locks twice.
      { delete: usage, upTo: prefixEnd(usage) },
      { delete: voteKey(evictor, suspect) },
      // The other voters must not evict the suspect a second time.
      { delete: votes, upTo: prefixEnd(votes) },
      { put: evictedKey(suspect), value: encodeRecord({ by: address, cause, terms: ids }), lease },
    ];
    const unchanged = this.mayRebut
      ? terms.map(({ id, modRevision }) => ({ key: termKey(id), modRevision }))
      : [];
    const compares = [{ key: this.voteKey, modRevision: this.votedAt }, ...unchanged];
    // In a very large cluster, not all votes fit.
    compares.push(...counted.slice(0, LIMITS.txnOpsMax - compares.length));
    const { succeeded } = await store.txn({ compares, changes });
    if (succeeded) report.evicted(cause, { process: suspect, address: terms[0].address, terms: ids });
    return succeeded;
  }

  /** The compare protects the vote of a later attempt. A vote that is left behind ends with the lease. */
  private async withdrawVote(): Promise<void> {
    if (this.votedAt === 0) return;
    const compares = [{ key: this.voteKey, modRevision: this.votedAt }];
    try {
      await this.shard.store.txn({ compares, changes: [{ delete: this.voteKey }] });
    } catch (error) {
      this.shard.report.log('debug', 'a vote against a process could not be withdrawn', error);
    }
  }

  private async readLiving(): Promise<SeenTerm[]> {
    const { living, committed } = await readTerms(this.shard.store);
    return Array.from(living, ([id, record]) => ({ ...record, id, modRevision: committed.get(id)! }));
  }

  private termsOfSuspect(living: readonly SeenTerm[]): SeenTerm[] {
    return living.filter(({ process }) => process === this.suspect);
  }
}
