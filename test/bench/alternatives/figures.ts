/** Synthetic runs for the tests of tables and reports. */
import type { Measured } from '../../../bench/alternatives/child.ts';
import { ALTERNATIVES } from '../../../bench/alternatives/list.ts';
import type { AlternativeRuns } from '../../../bench/alternatives/session.ts';
import { newResult } from '../../loadtest/slo/found.ts';

/** A run as a load process reports it. */
export function measured(opsPerSecond: number, extra: Partial<Measured> = {}): Measured {
  const rates = { achieved: opsPerSecond, offered: opsPerSecond };
  return { ...newResult(), ...rates, cores: { server: 0.5, load: 0.25 }, ...extra };
}

/** Runs of a real alternative with synthetic rates. */
export function runs(
  key: string,
  rates: readonly number[],
  extra: Partial<AlternativeRuns> = {},
): AlternativeRuns {
  return {
    peer: ALTERNATIVES.find((peer) => peer.key === key)!,
    sweep: [{ concurrency: 8, opsPerSecond: 10 }],
    concurrency: 8,
    saturated: rates.map((rate) => measured(rate)),
    paced: rates.map(() => measured(500)),
    missing: undefined,
    ...extra,
  };
}
