/** Starts the guard (guard.ts), and sends it the command's new deadline after each renewal of the lock. */
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Lock } from '../../../client/locks/lock.ts';
import { Assistant } from './assistant.ts';
import { Descendants, type Lineage } from './descendants.ts';
import { momentIn, msUntil } from './moment.ts';
import { type Limit, TimeLimit } from './time-limit.ts';

export interface GuardOrder {
  readonly lineage: Lineage;
  readonly limit: Limit;
}

export interface GuardTerms {
  readonly ttlMs: number;
  readonly graceMs: number;
  /** The caller's file descriptors. */
  readonly descriptors: readonly number[];
}

const GUARD = fileURLToPath(new URL(`./guard${extname(import.meta.url)}`, import.meta.url));
/** The lock is checked for a renewal this many times per TTL, and at least once per second. */
const CHECKS_PER_TTL = 20;
const CHECK_MS_MAX = 1_000;
/** The time that a killed command may need to exit: this fraction of the TTL, up to the maximum below. */
const KILL_EARLY = 0.05;
const KILL_EARLY_MS_MAX = 500;
/** With less than this time left until `termAt`, a new limit may reach the guard too late. */
const TOO_LATE_MS = 30;

export class Guarding {
  readonly descendants = new Descendants();
  private readonly lock: Lock;
  private readonly graceMs: number;
  private readonly killEarlyMs: number;
  private readonly guard: Assistant;
  private readonly timer: NodeJS.Timeout;
  /** Enforces the limit in this process if the guard has died. */
  private own: TimeLimit | undefined;
  private lineage: Lineage = {};
  private limit: Limit;
  private hasTimedOut = false;
  private isStopped = false;

  constructor(lock: Lock, { ttlMs, graceMs, descriptors }: GuardTerms) {
    this.lock = lock;
    this.graceMs = graceMs;
    this.killEarlyMs = Math.min(KILL_EARLY_MS_MAX, ttlMs * KILL_EARLY);
    this.limit = this.next();
    this.guard = new Assistant(process.execPath, [GUARD], { detached: true, descriptors });
    void this.guard.exited.then(() => this.replaceGuard());
    this.timer = setInterval(() => this.check(), Math.min(CHECK_MS_MAX, ttlMs / CHECKS_PER_TTL));
  }

  /** Sets the processes to end. */
  follow(lineage: Lineage): void {
    this.lineage = lineage;
    this.descendants.add(lineage);
    this.send();
  }

  /** Whether the command got SIGTERM because its lock could not be renewed. */
  get isOver(): boolean {
    this.hasTimedOut ||= msUntil(this.limit.termAt) <= 0;
    return this.hasTimedOut;
  }

  /** Whether the time for SIGKILL has come. */
  get isGraceOver(): boolean {
    return msUntil(this.limit.killAt) <= 0;
  }

  stop(): Promise<void> {
    this.isStopped = true;
    clearInterval(this.timer);
    this.own?.stop();
    return this.guard.stop();
  }

  private next(): Limit {
    const leftMs = this.lock.remainingMs();
    return {
      termAt: momentIn(leftMs - Math.max(this.graceMs, this.killEarlyMs)),
      killAt: momentIn(leftMs - this.killEarlyMs),
    };
  }

  private check(): void {
    if (this.hasTimedOut) return;
    if (msUntil(this.limit.termAt) < TOO_LATE_MS) {
      this.hasTimedOut = true;
      return;
    }
    const next = this.next();
    // A smaller difference comes from rounding, not from a renewal.
    if (next.termAt.monotonicMs - this.limit.termAt.monotonicMs >= TOO_LATE_MS) {
      this.limit = next;
      this.send();
    }
    // Without a mark, an orphan is found only if it was seen while its parent lived.
    if (this.lineage.mark === undefined) this.descendants.list();
  }

  private send(): void {
    const order: GuardOrder = { lineage: this.lineage, limit: this.limit };
    if (this.own === undefined) this.guard.writeLine(JSON.stringify(order));
    else this.own.set(this.limit);
  }

  private replaceGuard(): void {
    if (this.isStopped) return;
    this.own = new TimeLimit(this.descendants);
    this.own.set(this.limit);
  }
}
