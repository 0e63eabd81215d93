/** `npm run bench -- caller`: the TypeScript client sends one op at a time, so each op is a commit. */
import { Holdfast } from '../../../src/client/index.ts';
import { compare } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { median, quantile, sum } from '../../../loadtest/results/statistics.ts';
import { startSystem } from '../../system/system.ts';

/** Returns the latency of each acquire and each release, in ms. */
async function call(holdfast: Holdfast, seconds: number): Promise<number[]> {
  const times: number[] = [];
  for (const until = performance.now() + seconds * 1_000; performance.now() < until;) {
    const from = performance.now();
    const lock = await holdfast.acquire('order-3', { ttlMs: 10_000, waitMs: 5_000 });
    const grantedAt = performance.now();
    await lock.release();
    times.push(grantedAt - from, performance.now() - grantedAt);
  }
  return times;
}

const command = scenarioCommand('caller')
  .option('--runs <n>', 'runs', number, 3)
  .option('--seconds <s>', 'measured time of each run', number, 3)
  .option('--warmup <s>', 'warm-up before the first run', number, 8)
  .parse();
const { runs, seconds, warmup } = command.opts<Record<'runs' | 'seconds' | 'warmup', number>>();
await runScenario(command, async (cluster) => {
  const { targets } = await startSystem(cluster);
  await using holdfast = new Holdfast({ url: targets[0].server.url });
  await call(holdfast, warmup);
  const rows = await compare(['caller'], runs, async () => {
    const ms = await call(holdfast, seconds);
    return { achieved: (1_000 * ms.length) / sum(ms), p50Ms: median(ms), p95Ms: quantile(ms, 0.95) };
  });
  return { rows };
});
