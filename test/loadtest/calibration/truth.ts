/** What a scripted server saw of a load, counted from its log. It shares no code with the driver. */
import type { LoggedOp, Period } from './scripted-server.ts';

/** A cycle is an acquire, then perhaps a renewal, and a release, each after the same hold time. */
export interface Cycle {
  readonly holdMs: number;
  readonly renews: boolean;
  /** The share of the ops that are reads, beside the cycles. */
  readonly reads: number;
  readonly expectsHeld: boolean;
}

export interface Truth {
  /** The ops that were due, whether they arrived or were ruled out by a rejected acquire. */
  readonly due: number;
  /** Those of them that were expected rejections, or would have followed one. */
  readonly excused: number;
  readonly inTime: number;
  readonly failed: number;
  /** Of the ops that got an expected response, in ascending order. */
  readonly latencies: readonly number[];
}

export function workloadOf({ holdMs, renews, reads, expectsHeld }: Cycle): object {
  const cycle = ['acquire', { hold: holdMs }, ...(renews ? ['renew', { hold: holdMs }] : []), 'release'];
  const mix = [
    { weight: 1 - reads, cycle },
    { weight: reads, cycle: ['get'] },
  ];
  return {
    about: 'drawn',
    ttlMs: 60_000,
    expect: expectsHeld ? ['lock_held'] : [],
    ...(reads > 0 ? { mix } : { cycle }),
  };
}

/** @param measured the measured time of each run */
export function truthOf(log: readonly LoggedOp[], cycle: Cycle, measured: readonly Period[]): Truth {
  const delays = { renew: cycle.holdMs, release: cycle.holdMs * (cycle.renews ? 2 : 1) };
  // The driver sends an op at the first whole millisecond at which it is due.
  const periodOf = (at: number) => measured.find(({ from, to }) => at >= from && at < to);
  const truth = { due: 0, excused: 0, inTime: 0, failed: 0, latencies: [] as number[] };
  for (const { kind, receivedAt, respondedAt, acquiredAt, code } of log) {
    const isExpected = code === 'lock_held' && cycle.expectsHeld;
    // The acquire's rejection has already accounted for this op.
    if (code === 'not_held') continue;
    if (code !== undefined) {
      const followers = [...(cycle.renews ? [delays.renew] : []), delays.release];
      const lost = followers.filter((delay) => periodOf(receivedAt + delay)).length;
      truth.due += lost;
      if (isExpected) truth.excused += lost;
    }
    const period = periodOf(kind === 'renew' || kind === 'release' ? acquiredAt! + delays[kind] : receivedAt);
    if (period === undefined) continue;
    truth.due++;
    if (isExpected) truth.excused++;
    if (code === undefined && respondedAt < period.to) truth.inTime++;
    if (code === undefined || isExpected) truth.latencies.push(respondedAt - receivedAt);
    else truth.failed++;
  }
  truth.latencies.sort((a, b) => a - b);
  return truth;
}

export function percentileOf({ latencies }: Truth, share: number): number {
  return latencies[Math.max(0, Math.min(latencies.length, Math.ceil(share * latencies.length)) - 1)];
}
