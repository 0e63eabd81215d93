/** `npm run bench -- http`: acquires and releases over HTTP, sent by wrk. The load driver would be the bottleneck. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { compareVersions, type Metrics } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { programsOption } from '../../runner/versions.ts';
import { startSystem } from '../../system/system.ts';
import { Threads } from '../../system/threads.ts';

const command = scenarioCommand('http')
  .option('--runs <n>', 'runs of each front end', number, 3)
  .option('--seconds <s>', 'measured time of each run', number, 10)
  .option('--warmup <s>', 'warm-up before each run', number, 5)
  .option('--connections <n>', 'each has one open request', number, 256)
  .addOption(programsOption())
  .parse();
const options = command.opts<
  Record<'runs' | 'seconds' | 'warmup' | 'connections', number> & { program: string }
>();
const { path: wrk } = await provideTool('wrk');

async function drive(url: string, seconds: number, namePrefix: string): Promise<Metrics> {
  const script = join(ROOT, 'bench/costs/api/http.lua');
  const flags = ['-t1', `-c${options.connections}`, `-d${Math.max(1, Math.ceil(seconds))}`, '-s', script];
  const { stdout } = await promisify(execFile)(wrk, [...flags, url, namePrefix]);
  return JSON.parse(stdout.slice(stdout.lastIndexOf('{'))) as Metrics;
}

await runScenario(command, async (cluster) => ({
  rows: await compareVersions(['uws', 'node'], options.program, options.runs, async (front, program) => {
    const system = await startSystem(cluster, { lanes: 1, program, args: ['--front', front] });
    const { url, pid } = system.targets[0].server;
    await drive(url, options.warmup, 'warm-');
    const threads = new Threads(pid);
    const figures = await drive(url, options.seconds, 'order-');
    const mainCores = threads.use().find(({ name }) => name === 'main')!.cores;
    await system.cluster.kill();
    return { ...figures, mainCores };
  }),
}));
