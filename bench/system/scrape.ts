/** Reads values from a server's Prometheus metrics. */

export const CACHED_READS = ['holdfast_cache_hits_total', 'holdfast_cache_misses_total'];

/** The sum of one sample name over all label sets; 0 if it is absent. */
export async function scrapeSum(url: string, sample: string): Promise<number> {
  return sumOf(await (await fetch(`${url}/metrics`)).text(), sample);
}

/** Like `scrapeSum`, for metrics that have already been fetched. */
export function sumOf(text: string, sample: string): number {
  return [...valuesOf(text, sample).values()].reduce((sum, value) => sum + value, 0);
}

/** Values by label set (`{shard="s0"}`, or '' without labels). */
export function valuesOf(text: string, sample: string): Map<string, number> {
  const values = new Map<string, number>();
  for (const line of text.split('\n')) {
    const match = /^([a-z_:]+)(\{.*\})? (\S+)$/.exec(line);
    if (match?.[1] === sample) values.set(match[2] ?? '', Number(match[3]));
  }
  return values;
}
