/** Two programs that contend for one lock, and report on a shared clock when they held it. */
import { expect } from 'vitest';
import { Contender, overlapsOf } from './contenders.ts';
import { until } from '../../../harness/patience.ts';

export const TTL_MS = 1_000;
export const WAIT = { timeout: 60_000, interval: 10 };
const TIMES = { ttlMs: TTL_MS, holdMs: 1.5 * TTL_MS };

export class Pair {
  readonly first: Contender;
  readonly second: Contender;
  readonly both: readonly Contender[];

  /** @param firstHoldMs for how long the first program keeps its first grant */
  constructor(lock: string, urls: readonly [string, string], firstHoldMs = TIMES.holdMs) {
    this.first = new Contender('program 0', urls[0], lock, { ...TIMES, firstHoldMs });
    this.second = new Contender('program 1', urls[1], lock, TIMES);
    this.both = [this.first, this.second];
  }

  /** The second program got the lock after the first one's last grant. */
  async passesOn(): Promise<void> {
    await until(() => this.second.fencingToken > this.first.fencingToken, WAIT);
  }

  /** Each program acquired the lock twice more, and they never held it at the same time. */
  async expectWell(): Promise<void> {
    const before = this.both.map(({ beliefs }) => beliefs.length);
    await until(() => this.both.every(({ beliefs }, i) => beliefs.length >= before[i] + 2), WAIT);
    expect(overlapsOf(this.both)).toEqual([]);
    expect(this.both.every(({ isRunning }) => isRunning)).toBe(true);
  }

  async stop(): Promise<void> {
    await Promise.all(this.both.map((one) => one.stop()));
  }
}
