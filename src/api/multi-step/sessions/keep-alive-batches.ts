/**
 * Starts the keep-alives of wide sessions in batches. Each takes three round trips to the shards, and a round
 * trip costs far more than an op in it. So a thousand keep-alives per second should not each have their own.
 *
 *   idle ──a keep-alive starts at once──► collecting ──BATCH_MS pass: the collected ones start──┐
 *     ▲──────────── there were none ◄────────┴──────────────────────────────────────────────────┘
 */
import type { Clock } from '../../../platform/clock.ts';

const BATCH_MS = 10;

export class KeepAliveBatches {
  private readonly clock: Clock;
  /** undefined while idle. */
  private collected: (() => void)[] | undefined;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  add(start: () => void): void {
    if (this.collected === undefined) this.start([start]);
    else this.collected.push(start);
  }

  private start(batch: readonly (() => void)[]): void {
    this.collected = batch.length === 0 ? undefined : [];
    if (batch.length > 0) this.clock.after(BATCH_MS, () => this.start(this.collected!));
    for (const start of batch) start();
  }
}
