/**
 * The records of the firings in one slot. They are not rows, so nothing that counts or lists locks sees them.
 *
 *                granted            released with an outcome
 *     no record ────────► running ──────────────────────────► succeeded, or failed
 *         ▲                ▲   └───── any other end ────────► lost ── a late success ──► succeeded
 *         │                └───────── granted again ◄──────── failed, lost
 *         └── its keep is over, it is reset, or room is short
 *
 * An admin's skip leads from every other state to `succeeded`, with `isSkipped`.
 *
 * Strings have one character per byte. Keeps count on the table's clock, which runs only while a worker serves the
 * slot. So a restart doesn't renew them, and the wall clock can't end them.
 */
import { RunningClock } from '../../platform/running-time.ts';
import { Buffer } from 'node:buffer';
import type { ContendedLock } from './contended-lock.ts';

export const FIRING_OUTCOMES = ['running', 'succeeded', 'failed', 'lost'] as const;
export type FiringOutcome = (typeof FIRING_OUTCOMES)[number];

/** How long a record is kept if its acquire has no `keepMs`. */
export const KEEP_MS_DEFAULT = 86_400_000;
/** Without a `keepMs`, this many of a job's newest records also stay after that, while there is room. */
export const FIRINGS_RETAINED = 100;
/** Skips are counted apart, because a skipped firing may still be ahead when hundreds of others have run. */
export const SKIPS_RETAINED = 1_000;

/** Approximate memory of a job and of a record, without their strings. */
const JOB_HEAP_BYTES = 224;
const FIRING_HEAP_BYTES = 288;
/** The same in a checkpoint. */
const JOB_STORED_BYTES = 10;
const FIRING_STORED_BYTES = 40;
/** A job with fewer records is searched without an index, which would double the memory of most jobs. */
const INDEXED_FIRINGS_MIN = 16;

/** What is stored about a firing. Owner, times and tokens are those of its latest attempt, or of a skip without one. */
export interface FiringRecord {
  readonly key: string;
  readonly outcome: FiringOutcome;
  /** An admin has marked it as succeeded. Always true if `attempts` is 0. */
  readonly isSkipped: boolean;
  readonly owner: string;
  readonly attempts: number;
  /** The number of the effect that began the attempt. It orders the records of a job. */
  readonly number: number;
  /** Ms since 1970, only for display. `endedAt` is 0 while the outcome is `running`. */
  readonly startedAt: number;
  readonly endedAt: number;
  /** 0: none was given. */
  readonly keepMs: number;
  /** When the keep ends, on the table's clock. 0 while the firing runs. */
  readonly keptUntil: number;
  /** The fencing token of the claim, or 0 once that has ended. A skipped firing may still have its claim. */
  readonly fencingToken: number;
  /** A fingerprint of the lock token and principal of the ended claim, to recognize a retried release. 0 = none. */
  readonly tokenFingerprint: number;
}

/** What is stored about a job besides its records. */
export interface JobRecord {
  /** The key of the job's lock. */
  readonly key: string;
  /** Ms since 1970, 0 = never. */
  readonly lastSuccessAt: number;
  /** Attempts that have failed or were lost. */
  readonly failures: number;
}

/** Decodes the key of a job. The default namespace is undefined. */
export function splitJobKey(key: string): { namespace: string | undefined; name: string } {
  const [name, namespace] = Buffer.from(key, 'latin1').toString().split('\0').reverse();
  return { namespace, name };
}

/** A record in its job's list. */
export interface Firing extends FiringRecord {
  readonly job: Job;
  older: Firing | undefined;
  newer: Firing | undefined;
}

/** A job exists while it has a record. */
export class Job implements JobRecord {
  readonly key: string;
  lastSuccessAt = 0;
  failures = 0;
  size = 0;
  newest: Firing | undefined = undefined;
  oldest: Firing | undefined = undefined;
  private index: Map<string, Firing> | undefined = undefined;
  /** Exists only once a job with many records has had a late or retried release, which few ever do. */
  private byToken: Map<number, Firing> | undefined = undefined;

  constructor(key: string) {
    this.key = key;
  }

  find(key: string): Firing | undefined {
    if (this.index !== undefined) return this.index.get(key);
    let firing = this.newest;
    while (firing !== undefined && firing.key !== key) firing = firing.older;
    return firing;
  }

  /** The newest record whose ended claim had this token. */
  findEnded(tokenFingerprint: number): Firing | undefined {
    if (this.byToken === undefined && this.index !== undefined) {
      this.byToken = new Map();
      for (const firing of this.index.values()) this.indexToken(firing);
    }
    if (this.byToken !== undefined) return this.byToken.get(tokenFingerprint);
    let firing = this.newest;
    while (firing !== undefined && firing.tokenFingerprint !== tokenFingerprint) firing = firing.older;
    return firing;
  }

  /** The newest record that is not a skip without an attempt. If the job is running, this is its record. */
  get latestAttempt(): Firing | undefined {
    return firstAttempted(this.newest);
  }

  /** The newest record that has failed or was lost. */
  get newestFailure(): Firing | undefined {
    let firing = this.newest;
    while (firing?.outcome === 'succeeded' || firing?.outcome === 'running') firing = firing.older;
    return firing;
  }

  /** Whether the latest attempt that has ended did not succeed. So a job keeps failing while it runs again. */
  get isFailing(): boolean {
    const latest = this.latestAttempt;
    const ended =
      latest?.outcome === 'running' && latest.attempts === 1 ? firstAttempted(latest.older) : latest;
    return ended !== undefined && ended.outcome !== 'succeeded';
  }

  /** Inserts the record in the order of the numbers. Its position is nearly always at the end. */
  insert(record: FiringRecord): Firing {
    let newer: Firing | undefined;
    let older = this.newest;
    for (; older !== undefined && older.number > record.number; older = older.older) newer = older;
    const firing = linked(record, this, older, newer);
    this.link(older, firing);
    this.link(firing, newer);
    if (++this.size >= INDEXED_FIRINGS_MIN && this.index === undefined) {
      this.index = new Map();
      for (let one = this.newest; one !== undefined; one = one.older) this.index.set(one.key, one);
    }
    this.index?.set(firing.key, firing);
    this.indexToken(firing);
    return firing;
  }

  remove(firing: Firing): void {
    this.link(firing.older, firing.newer);
    this.index?.delete(firing.key);
    if (this.byToken?.get(firing.tokenFingerprint) === firing) this.byToken.delete(firing.tokenFingerprint);
    this.size--;
  }

  private indexToken(firing: Firing): void {
    const { byToken } = this;
    if (byToken === undefined || firing.tokenFingerprint === 0) return;
    if (firing.number > (byToken.get(firing.tokenFingerprint)?.number ?? 0))
      byToken.set(firing.tokenFingerprint, firing);
  }

  private link(older: Firing | undefined, newer: Firing | undefined): void {
    if (older === undefined) this.oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.newest = older;
    else newer.older = older;
  }
}

function firstAttempted(from: Firing | undefined): Firing | undefined {
  let firing = from;
  while (firing?.attempts === 0) firing = firing.older;
  return firing;
}

/** Lists the fields instead of spreading them, so that V8 stores them inline. */
function linked(record: FiringRecord, job: Job, older?: Firing, newer?: Firing): Firing {
  return {
    key: record.key,
    outcome: record.outcome,
    isSkipped: record.isSkipped,
    owner: record.owner,
    attempts: record.attempts,
    number: record.number,
    startedAt: record.startedAt,
    endedAt: record.endedAt,
    keepMs: record.keepMs,
    keptUntil: record.keptUntil,
    fencingToken: record.fencingToken,
    tokenFingerprint: record.tokenFingerprint,
    job,
    older,
    newer,
  };
}

/** Its clock times the keeps. It starts when a worker begins to serve the slot, and `clockMs` is what was last stored. */
export class JobTable extends RunningClock {
  /** By the key of the lock. */
  readonly jobs = new Map<string, Job>();
  /** The firings that have a claim, by its fencing token. */
  readonly claimed = new Map<number, Firing>();
  /** The number of records, and their approximate size. */
  count = 0;
  memoryBytes = 0;
  storedBytes = 0;

  // ---- in memory only
  /** Locks whose queues may have waiters for a firing that has succeeded. */
  readonly untold = new WeakSet<ContendedLock>();
  /** No record has to go before this time on the table's clock. */
  dueAtMs = Infinity;
  /** No keep that is still running is shorter. */
  shortestKeepMs = Infinity;

  /** Whether the record's own keep is over, so that it no longer counts although it has not been dropped yet. */
  isGone({ keepMs, keptUntil, fencingToken }: FiringRecord, now: number): boolean {
    return keepMs !== 0 && fencingToken === 0 && keptUntil <= this.clockAt(now);
  }

  find(jobKey: string, key: string, now: number): Firing | undefined {
    const firing = this.jobs.get(jobKey)?.find(key);
    return firing === undefined || this.isGone(firing, now) ? undefined : firing;
  }

  /** Adds a record, or replaces the one with its key. */
  put({ key, lastSuccessAt, failures }: JobRecord, record: FiringRecord): void {
    const old = this.jobs.get(key)?.find(record.key);
    if (old !== undefined) this.remove(old);
    const job = this.jobs.get(key) ?? this.addJob(key);
    job.lastSuccessAt = lastSuccessAt;
    job.failures = failures;
    const firing = job.insert(record);
    this.countFiring(firing, 1);
    if (firing.fencingToken !== 0) this.claimed.set(firing.fencingToken, firing);
    else this.expects(firing);
    if (job.size > FIRINGS_RETAINED && job.oldest!.fencingToken === 0) this.expects(job.oldest!);
  }

  /** The end of this record's keep will need a sweep. */
  expects({ keptUntil, keepMs }: FiringRecord): void {
    this.dueAtMs = Math.min(this.dueAtMs, keptUntil);
    this.shortestKeepMs = Math.min(this.shortestKeepMs, keepMs || KEEP_MS_DEFAULT);
  }

  drop(firing: Firing): void {
    const { job } = firing;
    this.remove(firing);
    if (job.size > 0) return;
    this.jobs.delete(job.key);
    this.countJob(job, -1);
  }

  private addJob(key: string): Job {
    const job = new Job(key);
    this.jobs.set(key, job);
    this.countJob(job, 1);
    return job;
  }

  private remove(firing: Firing): void {
    firing.job.remove(firing);
    this.claimed.delete(firing.fencingToken);
    this.countFiring(firing, -1);
  }

  private countJob({ key }: Job, sign: 1 | -1): void {
    this.memoryBytes += sign * (JOB_HEAP_BYTES + key.length);
    this.storedBytes += sign * (JOB_STORED_BYTES + key.length);
  }

  private countFiring({ key, owner }: Firing, sign: 1 | -1): void {
    this.count += sign;
    this.memoryBytes += sign * (FIRING_HEAP_BYTES + key.length + owner.length);
    this.storedBytes += sign * (FIRING_STORED_BYTES + key.length + owner.length);
  }
}
