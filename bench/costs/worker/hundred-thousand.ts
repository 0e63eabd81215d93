/**
 * `npm run bench:100k`: takes and releases 100,000 different locks over binary
 * WebSockets and two etcd shards, and reports how evenly the shards are used. It
 * exits with 1 when an op failed or a shard got less than 40 % of the ops.
 */
import { failuresOf } from '../../../loadtest/results/result.ts';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { runLoadDriver } from '../../load/driver.ts';
import { scrape } from '../../system/scrape.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';

const OPS_PER_FRAME = 50;
const RATE = 50_000;
const SHARE_MIN = 0.4;

/** Each shard's part of a metric, between two scrapes. */
function shares(after: Map<string, number>, before = new Map<string, number>()): Map<string, number> {
  const grown = [...after].map(([labels, value]): [string, number] => [
    labels,
    value - (before.get(labels) ?? 0),
  ]);
  const total = grown.reduce((sum, [, value]) => sum + value, 0);
  return new Map(
    grown.map(([labels, value]) => [/shard="([^"]*)"/.exec(labels)?.[1] ?? labels, value / total]),
  );
}

function shown(parts: ReadonlyMap<string, number>): string {
  return [...parts].map(([shard, share]) => `${shard} ${(share * 100).toFixed(1)} %`).join(', ');
}

async function run(cluster: Cluster, locks: number): Promise<object> {
  await cluster.startShards(2);
  const server = await cluster.startHoldfast();
  const before = await scrape(server.url, 'holdfast_commit_ops_sum');
  // Each arrival takes the next block of names, so every lock is taken exactly once.
  const seconds = (2 * locks) / RATE;
  const settings = {
    url: server.wsUrl,
    workload: 'acquire-release',
    rate: RATE,
    seconds,
    warmupSeconds: 0,
  } as const;
  const { result } = await runLoadDriver(
    { ...settings, names: locks, opsPerFrame: OPS_PER_FRAME, holdMs: 500 },
    new Map(),
  );
  const slots = shares(await scrape(server.url, 'holdfast_slots_owned'));
  const ops = shares(await scrape(server.url, 'holdfast_commit_ops_sum'), before);
  const { errors, byOp, latency } = result;
  const taken = byOp['acquire'].count;
  const failed = failuresOf(result);
  const lines = [
    `${taken} different locks taken, all released, ${failed} failures ${JSON.stringify(errors)}`,
    `p50 ${latency.p50Ms.toFixed(2)} ms, p95 ${latency.p95Ms.toFixed(2)} ms`,
    `slots: ${shown(slots)}`,
    `ops: ${shown(ops)}`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
  const smallestShare = Math.min(...slots.values(), ...ops.values());
  process.exitCode = taken === locks && failed === 0 && smallestShare >= SHARE_MIN ? 0 : 1;
  return { taken, failed, smallestShare };
}

const command = scenarioCommand('100k').option('--locks <n>', 'different locks', number, 100_000).parse();
await runScenario(command, (cluster) => run(cluster, command.opts<{ locks: number }>().locks));
