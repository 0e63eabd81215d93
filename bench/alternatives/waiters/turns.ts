/**
 * What the lock services of `npm run bench:waiters` have in common: each lets
 * clients queue for one lock, and records when each client got and released it.
 */
import { quantile } from '../../../loadtest/results/statistics.ts';

/** When one client held the lock, in ms of the monotonic clock. */
export interface Turn {
  /** The client's position in the queue, from 1. */
  readonly position: number;
  readonly grantedAt: number;
  /** When its release was sent. */
  readonly releasedAt: number;
}

export interface LockService {
  readonly name: string;
  /** Whether the lock is on disk when the client receives the grant. */
  readonly durability: string;
  /** Lets `clients` clients queue for the lock, until each has held it once. */
  run(clients: number, holdMs: number): Promise<readonly Turn[]>;
}

export interface ServiceResult {
  readonly name: string;
  readonly durability: string;
  readonly served: number;
  readonly inOrder: boolean;
  /** How often two clients held the lock at the same time. */
  readonly overlaps: number;
  readonly seconds: number;
  readonly handOffsPerSecond: number;
  /** The time from sending a release to receiving the next grant, in ms. */
  readonly p50Ms: number;
  readonly p95Ms: number;
}

/** Figures of one run. */
export function judge(service: LockService, turns: readonly Turn[]): ServiceResult {
  const byTime = turns.toSorted((a, b) => a.grantedAt - b.grantedAt);
  const pauses: number[] = [];
  let overlaps = 0;
  let inOrder = true;
  for (let i = 1; i < byTime.length; i++) {
    const pause = byTime[i].grantedAt - byTime[i - 1].releasedAt;
    if (pause < 0) overlaps++;
    pauses.push(pause);
    if (byTime[i].position < byTime[i - 1].position) inOrder = false;
  }
  const seconds = (byTime[byTime.length - 1].releasedAt - byTime[0].grantedAt) / 1_000;
  return {
    name: service.name,
    durability: service.durability,
    served: new Set(turns.map(({ position }) => position)).size,
    inOrder,
    overlaps,
    seconds,
    handOffsPerSecond: pauses.length / seconds,
    p50Ms: quantile(pauses, 0.5),
    p95Ms: quantile(pauses, 0.95),
  };
}

/** Waits for `holdMs` without a timer, which would fire up to a millisecond late. */
export function hold(holdMs: number): Promise<void> {
  const until = performance.now() + holdMs;
  return new Promise((resolve) => {
    const look = (): void => {
      if (performance.now() >= until) resolve();
      else setImmediate(look);
    };
    look();
  });
}
