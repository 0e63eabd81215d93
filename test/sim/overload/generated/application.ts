/**
 * A healthy application in virtual time. Like the clients of 0.7.0, it sends upkeep and new work in the same frames.
 * It renews after a third of the TTL, retries errors, and gives a lock up when its TTL has passed.
 */
import type { ApplicationKind } from './kinds.ts';
import { type Call, type Request, tokenOf, type Wire } from './wire.ts';

/** It sends at most this much new work per second, including retries. */
export const WORK_RATE_MAX = 5_000;
const OPEN_JOBS_MAX = 32_768;
const FRAME_OPS_MAX = 256;
const RETRY_MS = 250;
/** Renewals that are due within this time are sent together. */
const GRID_MS = 500;
const PERMITS = 20;
const UPKEEP = ['renew', 'release', 'session.keepalive'];

export interface Failure {
  readonly op: string;
  readonly isUpkeep: boolean;
  /** An error code, `closed`, or `lost`. */
  readonly outcome: string;
  readonly from: number;
  readonly to: number;
}

/** A lock or session that it renews. */
interface Lease {
  readonly renewal: Request;
  /** When the last request that succeeded was sent. */
  from: number;
  isRenewing: boolean;
}

interface Task {
  readonly request: Request;
  readonly done: (sentAt: number) => void;
}

export class Application {
  readonly kind: ApplicationKind;
  readonly failures: Failure[] = [];
  /** The long-lived claims that it was granted. */
  readonly claims: { readonly name: string; readonly lockToken: string }[] = [];
  /** The longest time that a request without a wait took. */
  slowestMs = 0;
  private readonly name: string;
  private readonly wire: Wire;
  private readonly leases = new Set<Lease>();
  private readonly work: Task[] = [];
  private readonly upkeep: Task[] = [];
  private readonly retries: { readonly at: number; readonly task: Task }[] = [];
  private now = 0;
  private tokens = 0;
  private dueJobs = 0;
  private openJobs = 0;

  constructor(kind: ApplicationKind, name: string, wire: Wire) {
    this.kind = kind;
    this.name = name;
    this.wire = wire;
    const { holds, locks, ttlMs } = kind;
    const size = { locks: 1, permits: 1, session: locks, sessions: 4 }[holds];
    for (let first = 0; first < locks; first += size) {
      const sessionId = this.newToken();
      if (holds === 'locks' || holds === 'permits') this.hold(first, { ttlMs });
      else
        this.call({ op: 'session.open', sessionId, ttlMs }, (from) => {
          this.leases.add({ renewal: { op: 'session.keepalive', sessionId }, from, isRenewing: false });
          for (let i = first; i < Math.min(locks, first + size); i++) this.hold(i, { sessionId });
        });
    }
  }

  step(now: number, stepMs: number): void {
    this.now = now;
    if (now % GRID_MS < stepMs) for (const lease of this.leases) this.keep(lease);
    const notDue = this.retries.findIndex(({ at }) => at > now);
    for (const { task } of this.retries.splice(0, notDue < 0 ? Infinity : notDue)) this.enqueue(task);
    for (this.dueJobs += (this.kind.jobRate * stepMs) / 1_000; this.dueJobs >= 1; this.dueJobs--)
      if (this.openJobs < OPEN_JOBS_MAX) this.runJob();
    const { workRate = WORK_RATE_MAX } = this.kind;
    const tasks = [...this.work.splice(0, (workRate * stepMs) / 1_000), ...this.upkeep.splice(0)];
    for (let at = 0; at < tasks.length; at += FRAME_OPS_MAX)
      this.wire(tasks.slice(at, at + FRAME_OPS_MAX).map((task) => this.callOf(task)));
  }

  /** Renews everything at once, due or not, as a client does that has changed servers. */
  renewAll(): void {
    for (const lease of this.leases) if (!lease.isRenewing) this.renew(lease);
  }

  private hold(i: number, lifetime: Pick<Request, 'ttlMs' | 'sessionId'>): void {
    const isPermit = this.kind.holds === 'permits';
    const limit = Math.min(PERMITS, this.kind.locks);
    const mode = isPermit && ({ mode: 'semaphore', limit } as const);
    const claim = {
      name: `${this.name}/${isPermit ? Math.floor(i / limit) : i}`,
      lockToken: this.newToken(),
    };
    const wait = (): void =>
      this.call({ op: 'acquire', ...claim, ...mode, lockToken: this.newToken(), waitMs: 1_000 }, wait);
    this.call({ op: 'acquire', ...claim, ...mode, ...lifetime }, (from) => {
      this.claims.push(claim);
      if (lifetime.ttlMs) this.leases.add({ renewal: { op: 'renew', ...claim }, from, isRenewing: false });
      // Earlier, a waiter could get one of its permits.
      if (this.claims.length === this.kind.locks) for (let n = 0; n < this.kind.waiters; n++) wait();
    });
  }

  private runJob(): void {
    const lockToken = this.newToken();
    const claim = { name: lockToken, lockToken };
    this.openJobs++;
    this.call({ op: 'acquire', ...claim }, () =>
      this.call({ op: 'release', ...claim }, () => this.openJobs--),
    );
  }

  private keep(lease: Lease): void {
    const { renewal, from } = lease;
    if (this.now >= from + this.kind.ttlMs) {
      this.leases.delete(lease);
      this.failures.push({ op: renewal.op, isUpkeep: true, outcome: 'lost', from, to: this.now });
    } else if (!lease.isRenewing && this.now + GRID_MS > from + this.kind.ttlMs / 3) this.renew(lease);
  }

  private renew(lease: Lease): void {
    lease.isRenewing = true;
    this.call(lease.renewal, (sentAt) => Object.assign(lease, { from: sentAt, isRenewing: false }));
  }

  private call(request: Request, done: Task['done']): void {
    this.enqueue({ request, done });
  }

  private enqueue(task: Task): void {
    (UPKEEP.includes(task.request.op) ? this.upkeep : this.work).push(task);
  }

  private callOf(task: Task): Call {
    const { op, waitMs } = task.request;
    const from = this.now;
    const onResponse = (outcome: string): void => {
      if (waitMs === undefined) this.slowestMs = Math.max(this.slowestMs, this.now - from);
      if (outcome === 'ok' || outcome === 'wait_timeout') return task.done(from);
      this.failures.push({ op, isUpkeep: UPKEEP.includes(op), outcome, from, to: this.now });
      if (outcome === 'not_held' || outcome === 'session_ended') return;
      // A retry would find these ended, if they took effect.
      const isUnknown = outcome === 'closed' || outcome === 'outcome_unknown';
      if (isUnknown && (op === 'release' || waitMs !== undefined)) task.done(from);
      else this.retries.push({ at: this.now + RETRY_MS, task });
    };
    return [task.request, onResponse];
  }

  private newToken(): string {
    return tokenOf(`${this.name}-${this.tokens++}`);
  }
}
