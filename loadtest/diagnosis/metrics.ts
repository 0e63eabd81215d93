/**
 * Reads the servers' metrics before and after a load. A scrape costs a main thread some milliseconds, so there is
 * none in the time that is judged.
 */
import type { ProcessDelays, ServerMetrics } from '../results/result.ts';
import { sum } from '../results/statistics.ts';
import { query, rejectionText, type Server } from '../transport/target.ts';

/** A balancer chooses the process, so an address is scraped in rounds until one finds no new process. */
const SCRAPES_PER_ROUND = 3;
const ROUNDS_MAX = 16;
/** A thread reports its event loop delay this often, unless it is blocked for longer. */
const LOOP_SAMPLE_MS = 100;

/** The metrics page of each process. */
type Pages = Map<string, string>;
/** The counts of a histogram, by the middle of each bucket. */
type Buckets = readonly { readonly ms: number; readonly count: number }[];

export class MetricsWindow {
  private readonly servers: readonly Server[];
  private before: Promise<Pages> = Promise.resolve(new Map());
  private failure: string | undefined;
  private readonly embedded = new Set<string>();

  constructor(servers: readonly Server[]) {
    this.servers = servers;
  }

  /** Starts the window, or starts it again. It never rejects. */
  async open(): Promise<void> {
    // Under load, a balancer may avoid a busy process. That process keeps its earlier start.
    this.before = this.before.then(async (earlier) => new Map([...earlier, ...(await this.read())]));
    await this.before;
  }

  async close(): Promise<ServerMetrics> {
    const before = await this.before;
    const after = before.size === 0 ? [] : [...(await this.read())];
    const processes = after.flatMap(([id, page]) =>
      before.has(id) ? { ...delaysOf(id, before.get(id)!, page), isEmbedded: this.embedded.has(id) } : [],
    );
    return { processes, failure: this.failure };
  }

  private async read(): Promise<Pages> {
    const pages: Pages = new Map();
    for (let round = 0, known = -1; round < ROUNDS_MAX && pages.size > known; round++) {
      known = pages.size;
      const servers = this.servers.flatMap((server) => Array<Server>(SCRAPES_PER_ROUND).fill(server));
      for (const scraped of await Promise.allSettled(servers.map(scrape))) {
        if (scraped.status === 'rejected') {
          this.failure = (scraped.reason as Error).message;
          continue;
        }
        const { id, page, isEmbedded } = scraped.value;
        pages.set(id, page);
        if (isEmbedded) this.embedded.add(id);
      }
    }
    return pages;
  }
}

async function scrape(server: Server): Promise<{ id: string; page: string; isEmbedded: boolean }> {
  const { status, headers, text } = await query(server, '/metrics');
  if (status === 403) throw new Error('the API key lacks the right "read"');
  if (status !== 200) throw new Error(`/metrics responded with ${rejectionText(status, text)}`);
  // The metrics don't name their process, but its request ids share a prefix, unless a proxy supplies them.
  const prefix = /^([\w-]{8})-\w+$/.exec(String(headers['x-request-id']))?.[1];
  const traits = ['process_start_time_seconds', 'holdfast_slots_owned'];
  const id = prefix ?? traits.flatMap((name) => [...valuesOf(text, name).values()]).join('-');
  return { id, page: text, isEmbedded: headers['holdfast-storage'] === 'embedded' };
}

export function delaysOf(id: string, before: string, after: string): ProcessDelays {
  const growthOf = (sample: string): [labels: string, count: number][] => {
    const earlier = valuesOf(before, sample);
    return [...valuesOf(after, sample)].map(([labels, count]) => [
      labels,
      count - (earlier.get(labels) ?? 0),
    ]);
  };
  const histogram = (name: string, label: string, ...values: string[]): Buckets =>
    bucketsOf(
      growthOf(`holdfast_${name}_seconds_bucket`).filter(([labels]) =>
        values.includes(labelOf(labels, label)),
      ),
    );
  const [slowest] = growthOf('holdfast_commit_duration_seconds_count')
    .map(([labels]) => labelOf(labels, 'shard'))
    .map((shard) => ({ shard, commitMs: typicalMs(histogram('commit_duration', 'shard', shard), 0) }))
    .sort((a, b) => b.commitMs - a.commitMs);
  const workers = histogram('event_loop_delay', 'thread', 'lane');
  const overloaded = growthOf('holdfast_overloaded_total').filter(([, count]) => count > 0);
  return {
    id,
    isGateway: workers.length === 0,
    mainMs: typicalMs(histogram('event_loop_delay', 'thread', 'main'), LOOP_SAMPLE_MS),
    workerMs: typicalMs(workers, LOOP_SAMPLE_MS),
    ...(slowest ?? { shard: '', commitMs: 0 }),
    responseMs: p95Of(histogram('op_duration', 'op', 'release', 'renew', 'get')),
    overloaded: Object.fromEntries(overloaded.map(([labels, count]) => [labelOf(labels, 'reason'), count])),
  };
}

function labelOf(labels: string, name: string): string {
  return new RegExp(`[{,]${name}="([^"]*)"`).exec(labels)?.[1] ?? '';
}

/** Adds up series of cumulative buckets, and leaves out the empty buckets. */
function bucketsOf(samples: readonly [labels: string, count: number][]): Buckets {
  const upTo = new Map<number, number>();
  for (const [labels, count] of samples) {
    const boundMs = 1000 * Number(labelOf(labels, 'le').replace('+Inf', 'Infinity'));
    upTo.set(boundMs, (upTo.get(boundMs) ?? 0) + count);
  }
  return [...upTo]
    .map(([boundMs, total], i, all) => {
      const [lowerMs, below] = all[i - 1] ?? [0, 0];
      return { ms: boundMs === Infinity ? lowerMs : (lowerMs + boundMs) / 2, count: total - below };
    })
    .filter(({ count }) => count > 0);
}

/** The mean, weighted by time: one commit of 200 ms delays as many requests as a hundred commits of 2 ms. */
function typicalMs(buckets: Buckets, sampleMs: number): number {
  const times = buckets.map(({ ms, count }) => count * Math.max(ms, sampleMs));
  return buckets.length === 0 ? 0 : sum(buckets.map(({ ms }, i) => ms * times[i])) / sum(times);
}

function p95Of(buckets: Buckets): number {
  let left = 0.95 * sum(buckets.map(({ count }) => count));
  return buckets.find(({ count }) => (left -= count) <= 0)?.ms ?? 0;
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
