/** The statistics of all scenarios. Pure. */

/** Interpolates between the two nearest values. Returns NaN for an empty list. */
export function quantile(values: readonly number[], share: number): number {
  if (values.length === 0) return NaN;
  const sorted = values.toSorted((a, b) => a - b);
  const at = share * (sorted.length - 1);
  const [low, high] = [sorted[Math.floor(at)], sorted[Math.ceil(at)]];
  return low === high ? low : low + (at % 1) * (high - low);
}

export function median(values: readonly number[]): number {
  return quantile(values, 0.5);
}

export function sum(values: Iterable<number>): number {
  return [...values].reduce((total, value) => total + value, 0);
}

/** The median of each numeric field. Other fields are those of the first run. */
export function mediansOf<T extends object>(runs: readonly T[]): T {
  const fields = Object.entries(runs[0] ?? {}).map(([name, value]) => [
    name,
    typeof value === 'number' ? median(runs.map((run) => run[name as keyof T] as number)) : value,
  ]);
  return Object.fromEntries(fields) as T;
}

/** Divides only runs of the same turn by each other, because the machine's speed drifts. */
export function medianRatio<T>(runs: readonly T[], base: readonly T[], of: (run: T) => number): number {
  return median(runs.map((run, turn) => of(run) / of(base[turn])));
}
