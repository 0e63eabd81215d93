/** Synthetic runs for the tests of tables and reports. */
import type { Measured } from '../../../bench/alternatives/child.ts';
import { ALTERNATIVES } from '../../../bench/alternatives/list.ts';
import type { AlternativeRuns } from '../../../bench/alternatives/session.ts';

/** A run as a load process reports it. */
export function measured(opsPerSecond: number, extra: Partial<Measured> = {}): Measured {
  const latency = { count: 1, p50Ms: 1, p95Ms: 2, p99Ms: 3, p999Ms: 4, maxMs: 5 };
  const window = { fromWallMs: 0, toWallMs: 1_000 };
  const cores = { server: 0.5, load: 0.25 };
  const common = { offeredPerSecond: opsPerSecond, failures: {}, withoutResponse: 0, refused: 0, cores };
  return { opsPerSecond, latency, ...window, ...common, ...extra };
}

/** Runs of a real alternative with synthetic rates. */
export function runs(
  key: string,
  rates: readonly number[],
  extra: Partial<AlternativeRuns> = {},
): AlternativeRuns {
  return {
    peer: ALTERNATIVES.find((peer) => peer.key === key)!,
    sweep: [{ concurrency: 8, opsPerSecond: 10, p95Ms: 2 }],
    concurrency: 8,
    saturated: rates.map((rate) => measured(rate)),
    paced: rates.map(() => measured(500)),
    missing: undefined,
    ...extra,
  };
}
