/**
 * `npm run bench -- 100k`: takes and releases 100,000 different locks over binary
 * WebSockets and two etcd shards, and reports how evenly the shards are used. It
 * exits with 1 when an op failed or a shard got less than 40 % of the ops.
 */
import { failuresOf } from '../../../loadtest/results/result.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { applyLoad } from '../../load/load.ts';
import { recordText } from '../../../loadtest/report/report.ts';
import { sum } from '../../../loadtest/results/statistics.ts';
import { valuesOf } from '../../system/scrape.ts';
import { startSystem } from '../../system/system.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';

const OPS_PER_FRAME = 50;
const RATE = 50_000;
const SHARE_MIN = 0.4;

/** Each shard's part of a metric. */
function sharesOf(metrics: string, metric: string): Record<string, number> {
  const values = valuesOf(metrics, metric);
  const total = sum(values.values());
  return Object.fromEntries([...values].map(([labels, n]) => [/shard="(.*?)"/.exec(labels)![1], n / total]));
}

async function run(cluster: Cluster, locks: number): Promise<object> {
  const system = await startSystem(cluster, { shards: 2 });
  // Each arrival takes the next block of names, so every lock is taken exactly once.
  const times = { rate: RATE, seconds: (2 * locks) / RATE, warmupSeconds: 0, holdMs: 500 };
  const { result } = await applyLoad(system, {
    ...times,
    workload: 'acquire-release',
    names: locks,
    opsPerFrame: OPS_PER_FRAME,
  });
  const metrics = await system.targets[0].get('/metrics');
  const [slots, ops] = ['holdfast_slots_owned', 'holdfast_commit_ops_sum'].map((name) =>
    sharesOf(metrics, name),
  );
  const { errors, byOp, latency } = result;
  const taken = byOp['acquire'].count;
  const failed = failuresOf(result);
  console.log(`${taken} different locks taken, all released, ${failed} failures ${JSON.stringify(errors)}`);
  console.log(`p50 ${latency.p50Ms.toFixed(2)} ms, p95 ${latency.p95Ms.toFixed(2)} ms`);
  console.log(`share of the slots: ${recordText(slots)}\nshare of the ops: ${recordText(ops)}`);
  const smallestShare = Math.min(...Object.values(slots), ...Object.values(ops));
  process.exitCode = taken === locks && failed === 0 && smallestShare >= SHARE_MIN ? 0 : 1;
  return { taken, failed, smallestShare };
}

const command = scenarioCommand('100k').option('--locks <n>', 'different locks', number, 100_000).parse();
await runScenario(command, (cluster) => run(cluster, command.opts<{ locks: number }>().locks));
