/** Reads values from a server's Prometheus metrics. */

export const CACHED_READS = ['holdfast_cache_hits_total', 'holdfast_cache_misses_total'];

/** The sum of one sample name over all label sets; 0 if it is absent. */
export async function scrapeSum(url: string, sample: string): Promise<number> {
  return sumOf(await metricsOf(url), sample);
}

/** Like `scrapeSum`, for metrics that have already been fetched. */
export function sumOf(text: string, sample: string): number {
  return [...valuesOf(text, sample).values()].reduce((sum, value) => sum + value, 0);
}

/** Values by label set (`{shard="s0"}`, or '' without labels). */
export async function scrape(url: string, sample: string): Promise<Map<string, number>> {
  return valuesOf(await metricsOf(url), sample);
}

async function metricsOf(url: string): Promise<string> {
  return (await fetch(`${url}/metrics`)).text();
}

/** Like `scrape`, for metrics that have already been fetched. */
export function valuesOf(text: string, sample: string): Map<string, number> {
  const values = new Map<string, number>();
  for (const line of text.split('\n')) {
    const match = /^([a-z_:]+)(\{.*\})? (\S+)$/.exec(line);
    if (match?.[1] === sample) values.set(match[2] ?? '', Number(match[3]));
  }
  return values;
}
