/** Holdfast's objectives under contention. Pure. */
import type { LoopRow } from './closed-loop.ts';
import type { GrowthRow } from './growth.ts';
import type { PairRow, Rival } from './pairs.ts';
import type { PatternName } from './patterns.ts';

/** The least that Holdfast's rate ÷ each rival's should be. Those for `release` refer to 0.14.0. */
export const PAIR_RATIOS_MIN: Partial<Record<PatternName, PairRow['ratios']>> = {
  'default-1': { redis: 0.65 },
  'default-16': { redis: 1.1 },
  'default-500': { redis: 2.4 },
  'default-hot': { release: 0.95, redis: 0.8 },
  'python-8': { redis: 0.55 },
  'c-1000': { release: 0.95 },
  'slow-1': { release: 1.7, redis: 1.3 },
  'slow-16': { release: 1.7, redis: 1.8 },
  'slow-hot': { release: 0.95 },
  'slow-c-1': { release: 1.7, redis: 1.3 },
  'slow-c-8': { release: 1.7, redis: 1.8 },
  'slow-c-64': { release: 1.4, redis: 1.5 },
  'slow-c-1000': { release: 0.95 },
  'slow-python-1': { release: 1.5, redis: 1 },
  'slow-go-1': { release: 1.5, redis: 1 },
  'slow-java-1': { release: 1.5 },
  'replicated-1': { etcd: 1.5 },
};

export interface Results {
  readonly rows: readonly LoopRow[];
  readonly growth: readonly GrowthRow[];
  readonly pairs?: readonly PairRow[];
}

interface Objective {
  readonly what: string;
  readonly value: number;
  readonly objective: string;
  readonly isMet: boolean;
}

/** Leaves out the objectives whose rows were not measured. */
export function objectivesOf({ rows, growth, pairs = [] }: Results): Objective[] {
  const objectives: Objective[] = [];
  const add = (what: string, value: number | undefined, sign: '≤' | '≥', bound: number): void => {
    if (value === undefined) return;
    const isMet = sign === '≤' ? value <= bound : value >= bound;
    objectives.push({ what, value, objective: `${sign} ${bound}`, isMet });
  };
  const ours = (name: PatternName) => rows.find((row) => row.name === name && row.library === 'holdfast');
  const ratio = (name: PatternName, baseName: PatternName, of: (row: LoopRow) => number) => {
    const [row, base] = [ours(name), ours(baseName)];
    return row && base && of(row) / of(base);
  };
  const cpu = ratio('semaphore', 'free', (row) => row.clientUs + row.serverUs);
  const rate = ratio('busy-pool', 'pool', (row) => row.perSecond);
  const time = ratio('group', 'single', (row) => row.p50Ms);
  add('CPU time without etcd: waited-for permit ÷ free lock', cpu, '≤', 2.5);
  add('rate of 1,000 permits: with ÷ without waiters', rate, '≥', 0.8);
  add('P50: group of 100 ÷ one lock', time, '≤', 10);
  add('rounds of two rivals without one winner', ours('rivals')?.failed, '≤', 0);
  add('unserved callers among 1,500', ours('turns')?.unserved, '≤', 0);
  const [worst] = growth.toSorted((a, b) => b.ratio - a.ratio);
  if (worst) add(`worst growth of CPU time per item (${worst.name})`, worst.ratio, '≤', 2);
  for (const { name, ratios } of pairs)
    for (const [rival, bound] of Object.entries(PAIR_RATIOS_MIN[name] ?? {}))
      add(`rate of ${name}: Holdfast ÷ ${rival}`, ratios[rival as Rival], '≥', bound);
  return objectives;
}
