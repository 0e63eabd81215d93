/** Runs the stages of stages.ts. `.ci/run` starts it after the install. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { Argument, Option, program } from 'commander';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideFor } from '../../test/servers/needs.ts';
import { readDurations, secondsOfStage, withResults, writeDurations } from './durations.ts';
import { type Level, LEVELS, type TestFile } from './file-name.ts';
import { type Outcome, runStage } from './run-stage.ts';
import { filesOfStage, type Stage, STAGES } from './stages.ts';
import { type StageResult, summaryOf } from './summary.ts';
import { listTestFiles } from './test-files.ts';

type Plan = readonly { readonly stage: Stage; readonly files: readonly TestFile[] }[];

program
  .name('.ci/run')
  .addArgument(new Argument('[stage...]', 'run only these stages').choices(STAGES.map(({ name }) => name)))
  .addOption(new Option('--level <level>', 'run the stages up to this level').choices(LEVELS).default('ci'))
  .option('--only <text...>', 'run only the test files whose paths contain one of these strings')
  .option('--record', 'write the times of what has passed to tools/ci/durations.json')
  .option('--list', 'print the stages and their files with their recorded times, and run nothing')
  .option('--provide', 'install the programs that the stages need, and run nothing')
  .parse();
const options = program.opts<{ level: Level; only?: string[]; record?: true; list?: true; provide?: true }>();
const { only } = options;
const all = listTestFiles();

if (options.list) printPlan(makePlan());
else await run(makePlan());

function isSelected({ name, level }: Stage): boolean {
  return program.args.length > 0
    ? program.args.includes(name)
    : LEVELS.indexOf(level) <= LEVELS.indexOf(options.level);
}

function makePlan(): Plan {
  const isWanted = ({ path }: TestFile): boolean => only?.some((text) => path.includes(text)) ?? true;
  const plan = STAGES.filter(isSelected)
    .map((stage) => ({ stage, files: filesOfStage(stage, all).filter(isWanted) }))
    .filter(({ files }) => only === undefined || files.length > 0);
  if (plan.length === 0) program.error(`no test file of these stages matches ${only!.join(' or ')}`);
  return plan;
}

function printPlan(plan: Plan): void {
  const durations = readDurations();
  for (const { stage, files } of plan) {
    const seconds = Math.round(secondsOfStage(stage, files, durations));
    console.log(`${stage.name} (${stage.level}${seconds > 0 ? `, ${seconds} s` : ''}): ${stage.purpose}`);
    for (const { path } of stage.isCheck ? [] : files)
      console.log(`${String(durations[path] ?? '').padStart(8)}  ${path}`);
  }
}

async function run(plan: Plan): Promise<void> {
  // Exiting runs the handler that ends the current stage's processes.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => process.exit(128 + constants.signals[signal]));
  const results = await runPlan(plan);
  mkdirSync(join(ROOT, 'reports'), { recursive: true });
  writeFileSync(join(ROOT, 'reports', 'ci.json'), `${JSON.stringify(results, null, 2)}\n`);
  if (options.record) writeDurations(withResults(readDurations(), results, all));
  console.log(summaryOf(results));
  process.exitCode = results.some(({ failure }) => failure !== undefined) ? 1 : 0;
}

/** A failed stage does not stop the later ones, so that one run shows all failures. */
async function runPlan(plan: Plan): Promise<StageResult[]> {
  const installSeconds = process.env['HOLDFAST_TEST_INSTALL_SECONDS'];
  const results: StageResult[] = installSeconds
    ? [{ name: 'install', ms: Number(installSeconds) * 1_000, failure: undefined, files: [] }]
    : [];
  results.push(
    await timed('programs', async () => {
      console.log('== programs: whatever the tests need is installed first');
      await provideFor(plan.flatMap(({ files }) => files.map(({ path }) => path)));
      return { failure: undefined, files: [] };
    }),
  );
  for (const { stage, files } of options.provide ? [] : plan)
    results.push(await timed(stage.name, () => runStage(stage, files, only !== undefined)));
  return results;
}

async function timed(name: string, run: () => Promise<Outcome>): Promise<StageResult> {
  const startedAt = performance.now();
  const outcome = await run().catch((error: Error) => ({ failure: error.message, files: [] }));
  const ms = performance.now() - startedAt;
  const verdict = outcome.failure === undefined ? 'passed' : `FAILED: ${outcome.failure},`;
  console.log(`== ${name} ${verdict} in ${Math.round(ms / 1_000)} s\n`);
  return { name, ms, ...outcome };
}
