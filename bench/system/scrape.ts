/** Reads values from a server's Prometheus metrics. */
import { valuesOf } from '../../loadtest/diagnosis/metrics.ts';

export { valuesOf };

export const CACHED_READS = ['holdfast_cache_hits_total', 'holdfast_cache_misses_total'];

/** The sum of one sample name over all label sets; 0 if it is absent. */
export async function scrapeSum(url: string, sample: string): Promise<number> {
  return sumOf(await (await fetch(`${url}/metrics`)).text(), sample);
}

/** Like `scrapeSum`, for metrics that have already been fetched. */
export function sumOf(text: string, sample: string): number {
  return [...valuesOf(text, sample).values()].reduce((sum, value) => sum + value, 0);
}
