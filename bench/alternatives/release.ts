/** `--release`: compares this version at saturation with the latest release and with the bare journal. */
import { THIS_AND_LATEST } from './adapters/holdfast/holdfast.ts';
import { JOURNAL } from './adapters/journal.ts';
import type { Alternative } from './alternative.ts';
import type { Figures } from './table.ts';

/** Without a sweep, the second concurrency is used: 16,384 ops in flight saturate all three. */
export const AGAINST_RELEASE: readonly Alternative[] = [...THIS_AND_LATEST, JOURNAL].map((alternative) => ({
  ...alternative,
  concurrencies: [64, 256, 512],
}));

export const RELEASE_TIMES = {
  runs: 5,
  seconds: 3,
  sweepSeconds: 0,
  warmupSeconds: 2,
  rateSeconds: 0,
} as const;

/** Bounds on the ratio of this version's figure to the figure of the row `than`. */
const TARGETS = [
  { figure: 'workerUs', what: 'worker CPU time per op in µs', than: 'release', sign: '≤', bound: 0.6 },
  { figure: 'opsPerSecond', what: 'ops/s', than: 'release', sign: '≥', bound: 1.6 },
  { figure: 'opsPerSecond', what: 'ops/s', than: 'ceiling', sign: '≥', bound: 0.45 },
] as const;

/** One line for each target. */
export function releaseVerdicts(rows: readonly Figures[]): string[] {
  const rowOf = (key: string) => rows.find((row) => row.key === key && row.missing === undefined);
  return TARGETS.map(({ figure, what, than, sign, bound }) => {
    const [own, other] = [rowOf('holdfast'), rowOf(than)];
    const target = `${what} ${sign} ${bound} × ${than}`;
    if (own === undefined || other === undefined) return `not judged  ${target}`;
    const ratio = own[figure] / other[figure];
    const isMet = sign === '≤' ? ratio <= bound : ratio >= bound;
    const values = [own, other].map((row) => row[figure].toFixed(figure === 'workerUs' ? 2 : 0));
    return `${isMet ? 'met   ' : 'MISSED'}  ${target}: ${ratio.toFixed(2)} × (${values.join(' and ')})`;
  });
}
