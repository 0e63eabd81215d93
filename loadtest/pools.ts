/**
 * Lays out the lock names of one driver process. Names are numbers here. The workload's names come first, and then
 * those of each part that has its own. Pure.
 */
import { NAMES } from './flags.ts';
import type { LoadSettings } from './settings.ts';
import { namesAtOnce, type Part, type Popularity } from './steps.ts';

/** The names from which some parts pick. */
export interface Pool {
  readonly parts: readonly Part[];
  readonly popularity: Popularity;
  readonly first: number;
  readonly count: number;
}

type Sized = Pick<LoadSettings, 'workload' | 'names' | 'clients' | 'areNamesShared' | 'processes'>;

/** @param settings those of one process */
export function poolsOf(settings: Sized): Pool[] {
  const { workload, names, clients, areNamesShared, processes } = settings;
  const usual = workload.parts.filter(({ pool }) => pool === undefined);
  const pools: Pool[] = [];
  if (usual.length > 0) pools.push({ parts: usual, popularity: workload.popularity, first: 0, count: names });
  for (const part of workload.parts) {
    if (part.pool === undefined) continue;
    const { popularity, names: all = NAMES } = part.pool;
    const given = areNamesShared ? all : Math.ceil(all / processes);
    const needed = popularity === 'own' ? clients * sharersOf(settings) * namesAtOnce([part]) : 1;
    pools.push({ parts: [part], popularity, first: sizeOfPools(pools), count: Math.max(given, needed) });
  }
  return pools;
}

export function sizeOfPools(pools: readonly Pool[]): number {
  return pools.reduce((sum, { count }) => sum + count, 0);
}

/** The number of processes for which the same number means the same lock. */
export function sharersOf({ areNamesShared, processes }: Sized): number {
  return areNamesShared ? processes : 1;
}
