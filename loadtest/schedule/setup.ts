/**
 * The time before the load, in which an engine runs the workload's `before` steps at the setup's rate, and then
 * keeps their locks alive.
 *
 *   preparing ─► waiting for the start ⇄ renewing
 *       └────────────┴─ a failure, a stop or the start ─► over
 */
import { setTimeout as pause } from 'node:timers/promises';
import { CALLER_LIMITS } from '../results/result.ts';
import type { LoadSettings } from '../settings.ts';
import { setupTtlMs } from '../steps.ts';
import type { EngineHooks } from './clock.ts';

/** Longer than the longest wait for a lock. */
const PATIENCE_SECONDS = 320;
const TURN_MS = 10;
/** No renewal is sent this close to the start, so that the clients are free by then. */
const QUIET_MS = 40;
const RENEWALS_PER_TTL = 3;

export class Setup {
  private readonly settings: LoadSettings;
  private failure: string | undefined;
  private isStopped = false;
  private endAt = Infinity;
  /** When the rate allows the next ops. */
  private nextAt = -Infinity;

  constructor(settings: LoadSettings) {
    this.settings = settings;
  }

  get isOver(): boolean {
    return this.isStopped || this.failure !== undefined || performance.now() >= this.endAt;
  }

  /** How long to wait for a server that makes no progress. */
  get patienceSeconds(): number {
    return this.isOver ? this.settings.drainSeconds : PATIENCE_SECONDS;
  }

  /** Resolves to the start time, or to undefined after a failure. */
  async run(
    hooks: EngineHooks,
    prepare: () => Promise<void>,
    renew: () => Promise<void>,
  ): Promise<number | undefined> {
    const periodMs = setupTtlMs(this.settings.workload) / RENEWALS_PER_TTL;
    let renewAt = performance.now() + periodMs;
    await prepare();
    if (this.failure !== undefined) return undefined;
    const ready = hooks.ready().then((startAt) => {
      this.endAt = startAt - QUIET_MS;
      return startAt;
    });
    while (renewAt !== Infinity && !this.isOver) {
      if (performance.now() < renewAt) {
        await pause(TURN_MS);
        continue;
      }
      renewAt = performance.now() + periodMs;
      await renew();
    }
    return this.failure === undefined ? ready : undefined;
  }

  /** Whether the rate allows `ops` more ops now. If so, they count as sent. */
  take(ops: number, now: number): boolean {
    if (now < this.nextAt) return false;
    // A stall is not made up for.
    this.nextAt = Math.max(this.nextAt, now - TURN_MS) + (1000 * ops) / (this.settings.setupRate ?? Infinity);
    return true;
  }

  /** @param cause an error code, or a description */
  fail(cause: string): void {
    if (!this.isStopped) this.failure ??= cause;
  }

  stop(): void {
    this.isStopped = true;
  }

  throwIfFailed(): void {
    const { failure } = this;
    if (failure === undefined) return;
    const limit = CALLER_LIMITS.get(failure);
    throw new Error(
      `the workload's setup failed: ${limit === undefined ? failure : `${failure} (${limit})`}`,
    );
  }
}
