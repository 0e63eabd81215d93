/**
 * The ceiling: the best that any lock service could do with this etcd. This program commits Holdfast-sized
 * journal entries at the offered rate, without sockets, locks or decisions. Each shard has one commit in
 * flight, and the ops that arrive meanwhile form the next entry. The difference between its latency and
 * Holdfast's is the cost of Holdfast itself.
 *
 * It is a child process of `npm run bench` and `npm run slo` (see children.ts). Its argument is a
 * CeilingSettings as JSON, and it prints its result as one line of JSON.
 */
import type { Histogram } from 'hdr-histogram-js';
import { latencyOf, newHistogram, type Latency } from '../../../loadtest/results/latency.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { Chain, type Arrivals } from './chain.ts';
import { until } from '../../../test/patience.ts';

export interface CeilingSettings {
  /** Endpoints by shard. */
  readonly shards: readonly (readonly string[])[];
  /** The total rate over all shards, in ops/s. Half of the ops are acquires and half are releases. */
  readonly rate: number;
  readonly opsPerFrame: number;
  readonly warmupSeconds: number;
  readonly seconds: number;
}

export interface CeilingResult {
  readonly offered: number;
  readonly achieved: number;
  readonly latency: Latency;
  readonly sendLag: Latency;
  readonly commitsPerSecond: number;
  readonly bytesPerEntry: number;
  readonly cpuSeconds: number;
  /** The measured time, in ms since 1970. */
  readonly fromWallMs: number;
  readonly toWallMs: number;
}

const LEASE_MARGIN_MS = 60_000;

/** Collects the measurements of all shards of a run. */
class Measure implements Arrivals {
  readonly latency: Histogram = newHistogram();
  readonly lag: Histogram = newHistogram();
  readonly from: number;
  readonly to: number;
  offered = 0;
  onTime = 0;
  commits = 0;
  bytes = 0;
  failure: unknown;

  constructor(from: number, to: number) {
    this.from = from;
    this.to = to;
  }

  committed(intendedAt: number, now: number, ops: number): void {
    if (intendedAt < this.from || intendedAt >= this.to) return;
    if (now < this.to) this.onTime += ops;
    this.latency.recordValueWithCount(Math.round((now - intendedAt) * 1000), Math.max(1, Math.round(ops)));
  }

  wrote(now: number, bytes: number): void {
    if (now < this.from) return;
    this.commits++;
    this.bytes += bytes;
  }

  failed(error: unknown): void {
    this.failure ??= error;
  }
}

async function runCeiling(settings: CeilingSettings): Promise<CeilingResult> {
  const { shards, rate, opsPerFrame, warmupSeconds, seconds } = settings;
  const stores = shards.map((endpoints, i) =>
    openEtcdStore({ name: `s${i}`, engine: 'etcd', endpoints, weight: 1 }),
  );
  const startAt = performance.now() + 200;
  const measure = new Measure(startAt + warmupSeconds * 1000, startAt + (warmupSeconds + seconds) * 1000);
  const chains = stores.map((store) => new Chain(store, measure));
  for (const chain of chains) await chain.begin((warmupSeconds + seconds) * 1000 + LEASE_MARGIN_MS);
  const cpuSeconds = await offer(chains, measure, startAt, (opsPerFrame * 1000) / rate, opsPerFrame);
  for (const chain of chains) {
    await until(() => chain.idle);
    if (measure.failure !== undefined) throw measure.failure;
    await chain.end();
  }
  return {
    offered: measure.offered / seconds,
    achieved: measure.onTime / seconds,
    latency: latencyOf(measure.latency),
    sendLag: latencyOf(measure.lag),
    commitsPerSecond: measure.commits / seconds,
    bytesPerEntry: measure.bytes / Math.max(1, measure.commits),
    cpuSeconds,
    fromWallMs: performance.timeOrigin + measure.from,
    toWallMs: performance.timeOrigin + measure.to,
  };
}

/**
 * Offers frames on schedule, each split evenly over the shards. Returns the CPU seconds of the measured time.
 */
function offer(
  chains: Chain[],
  measure: Measure,
  startAt: number,
  everyMs: number,
  ops: number,
): Promise<number> {
  let nextAt = startAt;
  let cpu: NodeJS.CpuUsage | undefined;
  return new Promise((resolve) => {
    const tick = (): void => {
      const now = performance.now();
      for (; nextAt <= now && nextAt < measure.to; nextAt += everyMs) {
        if (nextAt >= measure.from) {
          cpu ??= process.cpuUsage();
          measure.offered += ops;
          measure.lag.recordValue(Math.round((now - nextAt) * 1000));
        }
        for (const chain of chains) chain.arrived(nextAt, ops / chains.length);
      }
      if (now < measure.to) {
        setTimeout(tick, 1);
      } else {
        const used = process.cpuUsage(cpu);
        resolve((used.user + used.system) / 1e6);
      }
    };
    tick();
  });
}

if (process.argv[2] !== undefined) {
  const result = await runCeiling(JSON.parse(process.argv[2]) as CeilingSettings);
  process.stdout.write(`${JSON.stringify(result)}\n`);
}
