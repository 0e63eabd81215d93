/**
 * `npm run bench:moves`: measures how long slots pause while they move to another shard, how long commits
 * take meanwhile, and what clients notice. Under constant load, slots move to a third shard and back.
 */
import { failuresOf } from '../../../loadtest/results/result.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { applyLoad } from '../../load/load.ts';
import { recordsText } from '../../../loadtest/report/report.ts';
import { number, numbers, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { valuesOf } from '../../system/scrape.ts';
import { applyWeights } from '../../system/shards.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';

const WARMUP_SECONDS = 2;

const command = scenarioCommand('moves')
  .option('--rates <ops/s,…>', 'load rates; the slots move once per rate', numbers, [1_000, 10_000, 50_000])
  .option('--speed <n>', 'maximum slots moved per second', number, 200)
  .option('--seconds <s>', 'duration of each load', number, 8)
  .parse();
const { rates, speed, seconds } = command.opts<{ rates: number[]; speed: number; seconds: number }>();

/** What a histogram has recorded between two scrapes: the count, and the bucket bounds of P50, P90 and P99 in ms. */
function recorded(histogram: string, before: string, after: string): [count: number, bounds: string] {
  const earlier = valuesOf(before, `${histogram}_bucket`);
  const counts = new Map<number, number>();
  for (const [labels, count] of valuesOf(after, `${histogram}_bucket`)) {
    const ms = 1_000 * Number(/le="(.*?)"/.exec(labels)![1].replace('Inf', 'Infinity'));
    counts.set(ms, (counts.get(ms) ?? 0) + count - (earlier.get(labels) ?? 0));
  }
  const all = counts.get(Infinity)!;
  const bounds = [0.5, 0.9, 0.99].map((share) => [...counts].find(([, count]) => count >= share * all)![0]);
  return [all, bounds.join(' / ')];
}

async function move(system: RunningSystem, rate: number, thirdWeight: number): Promise<object> {
  const [target] = system.targets;
  const [{ result }, before] = await Promise.all([
    applyLoad(system, { workload: 'acquire-release', rate, seconds, warmupSeconds: WARMUP_SECONDS }),
    pause(WARMUP_SECONDS * 1_000).then(async () => {
      const metrics = await target.get('/metrics');
      await applyWeights(system, [1, 1, thirdWeight], speed);
      return metrics;
    }),
  ]);
  const after = await target.get('/metrics');
  const [slots, pauseMs] = recorded('holdfast_slot_move_seconds', before, after);
  const [, commitMs] = recorded('holdfast_commit_duration_seconds', before, after);
  const { p50Ms, p99Ms } = result.latency;
  return { rate, slots, pauseMs, commitMs, p50Ms, p99Ms, failed: failuresOf(result) };
}

await runScenario(command, async (cluster) => {
  const system = await startSystem(cluster, { shards: 2 });
  await system.cluster.startShards(1);
  const rows: object[] = [];
  for (const [i, rate] of rates.entries()) rows.push(await move(system, rate, i % 2 === 0 ? 1 : 0));
  console.log(`${recordsText(rows)}\nPauses and commits show the upper bounds of P50 / P90 / P99.`);
  return { rows };
});
