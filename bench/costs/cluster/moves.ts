/**
 * `npm run bench:moves`: measures how long slots pause while they move to another shard, how long commits
 * take meanwhile, and what clients notice. Under constant load, slots move to a third shard and back. The
 * servers and the load share this machine.
 */
import { processors } from '../../../loadtest/report/machine.ts';
import { aligned } from '../../../loadtest/report/text.ts';
import { failuresOf } from '../../../loadtest/results/result.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { pause } from '../../../test/servers/holdfast.ts';
import { runLoadDriver } from '../../load/driver.ts';
import { number, numbers, runScenario, scenarioCommand } from '../../runner/scenario.ts';

interface Options {
  readonly rates: readonly number[];
  readonly speed: number;
  readonly seconds: number;
}

const PAUSES = /^holdfast_slot_move_seconds_bucket\{le="(.*?)"\} (\d+)$/gm;
/** Matches the commit buckets of all shards. */
const COMMITS = /^holdfast_commit_duration_seconds_bucket\{.*?le="(.*?)".*?\} (\d+)$/gm;
const WARMUP_SECONDS = 2;

/** A cumulative histogram of slot pauses or commit durations: counts by upper bound in ms. */
type Times = ReadonlyMap<number, number>;

async function timesOf(url: string): Promise<{ pauses: Times; commits: Times }> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const read = (histogram: RegExp): Times => {
    const times = new Map<number, number>();
    for (const [, le, count] of text.matchAll(histogram)) {
      const ms = le === '+Inf' ? Infinity : Number(le) * 1_000;
      times.set(ms, (times.get(ms) ?? 0) + Number(count));
    }
    return times;
  };
  return { pauses: read(PAUSES), commits: read(COMMITS) };
}

/** The bucket bounds of P50, P90 and P99. */
function boundsOf(before: Times, after: Times): string {
  const all = after.get(Infinity)! - before.get(Infinity)!;
  const boundOf = (part: number): number => {
    for (const [ms, count] of after) if (count - before.get(ms)! >= part * all) return ms;
    return Infinity;
  };
  return [0.5, 0.9, 0.99].map(boundOf).join(' / ');
}

async function call(url: string, path: string, body?: object): Promise<{ slotsToMove: number }> {
  const response = await fetch(`${url}/v1/shards${path}`, {
    method: body === undefined ? 'GET' : 'POST',
    ...(body !== undefined && {
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }),
  });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as { slotsToMove: number };
}

async function run({ rates, speed, seconds }: Options, cluster: Cluster): Promise<object> {
  await cluster.startShards(3);
  const { url } = await cluster.startHoldfast({ etcd: cluster.endpoints.slice(0, 2) });
  const rows: string[][] = [
    ['ops/s', 'slots', 'pause P50 / P90 / P99 ≤ ms', 'commits ≤ ms', 'latency P50', 'P99 ms', 'failed'],
  ];
  for (const [i, rate] of rates.entries()) {
    say(`${rate} ops/s, ${speed} slots/s`);
    const load = { url, workload: 'acquire-release', rate, seconds, warmupSeconds: WARMUP_SECONDS };
    const loaded = runLoadDriver(load, new Map());
    await pause(WARMUP_SECONDS * 1_000);
    const before = await timesOf(url);
    const shards = cluster.endpoints.map((endpoints, shard) => {
      return { name: `s${shard}`, engine: 'etcd', endpoints, weight: shard === 2 && i % 2 === 1 ? 0 : 1 };
    });
    await call(url, '/apply', { shards, movesPerSecond: speed });
    const { result } = await loaded;
    const { p50Ms, p99Ms } = result.latency;
    while ((await call(url, '?brief=true')).slotsToMove > 0) await pause(100);
    const after = await timesOf(url);
    const times = [boundsOf(before.pauses, after.pauses), boundsOf(before.commits, after.commits)];
    const slots = String(after.pauses.get(Infinity)! - before.pauses.get(Infinity)!);
    const responses = [p50Ms.toFixed(1), p99Ms.toFixed(1), String(failuresOf(result))];
    rows.push([String(rate), slots, ...times, ...responses]);
  }
  process.stdout.write(`${aligned(rows)}\n${processors()}\n`);
  return { head: rows[0], rows: rows.slice(1) };
}

const command = scenarioCommand('moves')
  .option('--rates <ops/s,…>', 'load rates; the slots move once per rate', numbers, [1_000, 10_000, 50_000])
  .option('--speed <n>', 'maximum slots moved per second', number, 200)
  .option('--seconds <s>', 'duration of each load', number, 8)
  .parse();
const options = command.opts<Options>();
await runScenario(command, (cluster) => run(options, cluster));
