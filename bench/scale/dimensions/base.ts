/** The baseline configuration. Each dimension varies one of its settings. */
import type { Load, System } from '../point.ts';

export const BASE_SYSTEM: System = { store: 'etcd', shards: 1, processes: 1, lanes: 1, distanceMs: 0 };

/** The rate of the `steady` service level, in lock ops/s. */
export const BASE_RATE = 66_667;
/** Well above the base rate, but still sustainable on two cores. */
export const HIGH_RATE = 200_000;
/** The rate of a smoke test. */
export const QUICK_RATE = 4_000;

export const BASE_LOAD: Load = {
  workload: 'acquire-release',
  rate: BASE_RATE,
  sockets: 8,
  opsPerFrame: 64,
  names: 131_072,
  owner: 'any',
};

export function perSecond(rate: number): string {
  return `${rate.toLocaleString('en-US')} ops/s`;
}

/** The rates at which a dimension is measured, one series each. */
export function ratesOf({ isQuick }: { readonly isQuick: boolean }): number[] {
  return isQuick ? [QUICK_RATE] : [BASE_RATE, HIGH_RATE];
}
