/** Holdfast's objectives under contention. Pure. */
import type { LoopRow } from './closed-loop.ts';
import type { GrowthRow } from './growth.ts';
import type { PatternName } from './patterns.ts';

/** The default server, with its embedded shard, and redis-semaphore or redis-py, measured in turns. */
export interface PairRow {
  readonly name: PatternName;
  /** Of the turns per second: the median over the pairs of runs. */
  readonly ratio: number;
  readonly holdfast: LoopRow;
  readonly redis: LoopRow;
  /** If the libraries include etcd: one process of Holdfast on etcd, and etcd's own locks, in the same turns. */
  readonly holdfastOnEtcd?: LoopRow;
  readonly etcd?: LoopRow;
}

const PAIR_RATIOS_MIN: Partial<Record<PatternName, number>> = {
  'default-1': 0.65,
  'default-16': 1.1,
  'default-500': 2.4,
  'default-hot': 0.8,
  'python-8': 0.55,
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
  for (const { name, ratio: value } of pairs) {
    const bound = PAIR_RATIOS_MIN[name];
    if (bound !== undefined) add(`rate of ${name}: Holdfast ÷ Redis`, value, '≥', bound);
  }
  return objectives;
}
