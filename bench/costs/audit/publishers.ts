/**
 * Measures what publishing to a real broker costs the audit threads, with one process and with three. It includes
 * reading from etcd, sending and trimming.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { ticksOf } from '../../../loadtest/cpu.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import type { TestKafka } from '../../../harness/servers/kafka.ts';
import { applyLoad } from '../../load/load.ts';
import { compare, type Metrics } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { sum } from '../../../loadtest/results/statistics.ts';
import { startSystem, totalsOf } from '../../system/system.ts';
import { auditLagFromNow, startKafka } from '../../system/audit-lag.ts';

const command = scenarioCommand('publishers')
  .argument('[ops/s]', 'offered rate', number, 66_667)
  .argument('[seconds]', 'measured time of each run', number, 15)
  .option('--warmup <s>', 'warm-up before each run', number, 15)
  .option('--runs <n>', 'runs for each number of processes', number, 3)
  .parse();
const [rate, seconds] = command.processedArgs as number[];
const { warmup: warmupSeconds, runs } = command.opts<{ warmup: number; runs: number }>();
const PUBLISHED = 'holdfast_audit_published_total';
/** Of a thread's stat file in /proc. */
const NICE_FIELD = 16;
const US_PER_TICK = 10_000;

/** The audit thread is the only one with a lower priority than the main thread. */
function auditThreadOf(pid: number): string {
  const niceOf = (path: string): number => {
    const stat = readFileSync(path, 'latin1');
    return Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[NICE_FIELD]);
  };
  const paths = readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/stat`);
  const found = paths.find((path) => niceOf(path) > niceOf(`/proc/${pid}/stat`));
  if (found === undefined) throw new Error(`process ${pid} has no thread with a lowered priority`);
  return found;
}

async function measure(parent: Cluster, kafka: TestKafka, processes: number): Promise<Metrics> {
  const system = await startSystem(parent, { processes, kafka });
  const lagAfter = await auditLagFromNow(system);
  const threads = system.targets.map(({ server }) => auditThreadOf(server.pid));
  const sample = async (): Promise<{ ticks: number; events: number[] }> => ({
    ticks: sum(threads.map((path) => ticksOf(path) ?? 0)),
    events: (await Promise.all(system.targets.map((one) => totalsOf([one], [PUBLISHED])))).flat(),
  });
  const [from, { result }] = await Promise.all([
    pause(1_000 * warmupSeconds).then(sample),
    applyLoad(system, { workload: 'client-example', rate, seconds, warmupSeconds, sockets: 9 }),
  ]);
  // On a saturated machine the threads fall behind, so their time counts until the last event is published.
  const lagMs = (await lagAfter(result.toWallMs))!;
  const to = await sample();
  await system.cluster.stop();
  const shares = to.events.map((events, i) => events - from.events[i]);
  const cpuUsPerEvent = (US_PER_TICK * (to.ticks - from.ticks)) / sum(shares);
  const {
    achieved,
    latency: { p50Ms, p95Ms },
  } = result;
  return { cpuUsPerEvent, largestShare: Math.max(...shares) / sum(shares), achieved, p50Ms, p95Ms, lagMs };
}

await runScenario(command, async (cluster) => {
  const kafka = await startKafka(cluster);
  return { rows: await compare(['1', '3'], runs, (processes) => measure(cluster, kafka, Number(processes))) };
});
