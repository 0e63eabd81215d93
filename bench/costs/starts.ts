/** `npm run bench -- starts`: the CPU time of a server's start and of short commands, with all their threads and children. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Option } from 'commander';
import { spawnHoldfast, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { compareVersions } from '../runner/interleave.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../runner/scenario.ts';
import { programsOption } from '../runner/versions.ts';

const COMMANDS = { ls: ['ls'], status: ['status'], run: ['run', 'job', '--', 'true'] } as const;
const STARTS = ['serve', 'ls', 'status', 'run'] as const;
type Start = (typeof STARTS)[number];

/** The kernel counts in ticks of 10 ms, so a run is the mean of several starts. */
const MS_PER_TICK = 10;
const STARTS_PER_RUN = 3;

const command = scenarioCommand('starts')
  .option('--runs <n>', `runs of ${STARTS_PER_RUN} starts each`, number, 7)
  .option('--only <name,…>', STARTS.join(', '), namesAmong(STARTS), [...STARTS])
  .addOption(
    new Option('--cache <state>', 'the cache of compiled code')
      .choices(['warm', 'empty', 'none'])
      .default('warm'),
  )
  .addOption(programsOption())
  .parse();
const options = command.opts<{
  runs: number;
  only: Start[];
  cache: 'warm' | 'empty' | 'none';
  program: string;
}>();

/** Counts the children that have ended: `cutime` and `cstime` in proc_pid_stat(5). */
function childrenCpuMs(): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ');
  return (Number(fields[13]) + Number(fields[14])) * MS_PER_TICK;
}

/** A server has an empty data folder, and is killed once it listens. */
async function start(name: Start, program: string, folder: string, url: string): Promise<void> {
  const fresh = mkdtempSync(join(folder, 'start-'));
  const env = { XDG_CACHE_HOME: { warm: folder, empty: fresh, none: '/dev/null' }[options.cache] };
  if (name === 'serve') {
    const server = await spawnHoldfast({ folder: fresh, program, env });
    await server.listening().finally(() => server.kill());
    return;
  }
  const child = spawn(join(program, 'dist/cli/main.js'), COMMANDS[name], {
    env: { ...process.env, ...env, HOLDFAST_URL: url },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const [code] = await once(child, 'exit');
  if (code !== 0) throw new Error(`holdfast ${name} exited with ${code}`);
}

await runScenario(command, async () => {
  const folder = await temporaryFolder();
  const server = await startHoldfast({ folder: folder.path });
  const warmed = new Set<string>();
  try {
    const rows = await compareVersions(options.only, options.program, options.runs, async (name, program) => {
      if (!warmed.has(name + program)) await start(name, program, folder.path, server.url);
      warmed.add(name + program);
      const beforeMs = childrenCpuMs();
      for (let i = 0; i < STARTS_PER_RUN; i++) await start(name, program, folder.path, server.url);
      return { cpuMs: (childrenCpuMs() - beforeMs) / STARTS_PER_RUN };
    });
    return { rows };
  } finally {
    await server.stop();
    await folder.remove();
  }
});
