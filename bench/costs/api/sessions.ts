/** `npm run bench -- sessions`: the server's CPU time per op for locks in sessions, against plain locks. */
import { Option } from 'commander';
import { runProgram } from '../../load/driver.ts';
import { holdfastCores } from '../../load/load.ts';
import { compareVersions, type Metrics } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { programsOption } from '../../runner/versions.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';
import type { CallersResult, CallersSettings, Usage } from './session-callers.ts';
import { coresByPart } from '../../../loadtest/cpu.ts';

const CALLERS = new URL('./session-callers.ts', import.meta.url);
const USAGES: readonly Usage[] = ['plain', 'session', 'short'];

interface Options extends Omit<CallersSettings, 'url' | 'usage'> {
  readonly only: readonly Usage[];
  readonly runs: number;
  readonly secured?: true;
  readonly program: string;
}

const command = scenarioCommand('sessions')
  .addOption(
    new Option('--only <usage...>', 'no session, one per client, or a new one for every 20 locks')
      .choices(USAGES)
      .default(USAGES),
  )
  .option('--clients <n>', 'TypeScript clients, each with one socket', number, 4)
  .option('--callers <n>', 'concurrent callers of each client', number, 500)
  .option('--wait <ms>', 'waitMs of the acquires, which all find their lock free', number, 0)
  .option('--seconds <s>', 'measured time of each run', number, 10)
  .option('--warmup <s>', 'warm-up before each run', number, 5)
  .option('--runs <n>', 'runs of each usage', number, 3)
  .option('--secured', 'with TLS, an API key, a rate limit and quotas')
  .addOption(programsOption())
  .parse();
const options = command.opts<Options>();

async function measure({ targets, pids }: RunningSystem, usage: Usage): Promise<Metrics> {
  const [{ wsUrl: url, caFile }] = targets;
  const settings: CallersSettings = { ...options, url, usage };
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: caFile };
  const { result, cpu } = await runProgram<CallersResult>(
    CALLERS,
    [JSON.stringify(settings)],
    pids,
    undefined,
    env,
  );
  const { ops, fromWallMs, toWallMs } = result;
  const opsPerSecond = (1_000 * ops) / (toWallMs - fromWallMs);
  const cores = coresByPart(cpu);
  const us = (used: number): number => (1e6 * used) / opsPerSecond;
  return { opsPerSecond, us: us(holdfastCores(cores)), mainUs: us(cores.front), workerUs: us(cores.lanes) };
}

await runScenario(command, async (cluster) => {
  const { only, secured, runs } = options;
  const rows = await compareVersions(only, options.program, runs, async (usage, program) => {
    const system = await startSystem(cluster, { secured, program });
    const metrics = await measure(system, usage);
    await system.cluster.kill();
    return metrics;
  });
  return { rows };
});
