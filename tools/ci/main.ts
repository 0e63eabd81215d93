/** Runs the stages of stages.ts. `.ci/run` starts it after the install. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { Argument, Option, program } from 'commander';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideFor } from '../../test/servers/needs.ts';
import { baseOfChange, changedPaths } from './change.ts';
import { readDurations, secondsOfStage, withResults, writeDurations } from './durations.ts';
import { type Level, LEVELS, type TestFile } from './file-name.ts';
import { Passes } from './passes.ts';
import { CI_MINUTES, runSelection, slowdownOf } from './run-selection.ts';
import { type Outcome, runFiles, runStage } from './run-stage.ts';
import { selectFiles, type Selection } from './selection.ts';
import { CHANGED_FILES, filesOfStage, type Stage, STAGES, stagesOfLevel } from './stages.ts';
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
const durations = readDurations();
const installSeconds = Number(process.env['HOLDFAST_TEST_INSTALL_SECONDS'] ?? 0);
const passes = new Passes();
/** A whole release skips the stages that have passed on this code, and fails unless all have. */
const isRelease = options.level === 'release' && program.args.length === 0 && only === undefined;

if (options.list) printPlan(makePlan());
else await run(makePlan());

function selectedStages(): Stage[] {
  if (program.args.length > 0) return STAGES.filter(({ name }) => program.args.includes(name));
  const passed = isRelease ? passes.stages() : [];
  if (passed.length > 0) console.log(`== these stages have passed on this code: ${passed.join(', ')}`);
  return stagesOfLevel(options.level).filter(({ name }) => !passed.includes(name));
}

function makePlan(): Plan {
  const isWanted = ({ path }: TestFile): boolean => only?.some((text) => path.includes(text)) ?? true;
  const plan = selectedStages()
    .map((stage) => ({ stage, files: filesOfStage(stage, all).filter(isWanted) }))
    .filter(({ files }) => only === undefined || files.length > 0);
  if (only !== undefined && plan.length === 0)
    program.error(`no test file of these stages matches ${only.join(' or ')}`);
  return plan;
}

function selection(): Selection {
  const base = baseOfChange();
  const { required, wanted } = selectFiles(changedPaths(base), all, durations);
  console.log(`${required.length} required and ${wanted.length} further files for the changes since ${base}`);
  return { required, wanted };
}

function printPlan(plan: Plan): void {
  for (const { stage, files } of plan) {
    const seconds = Math.round(secondsOfStage(stage, files, durations));
    console.log(`${stage.name} (${stage.level}${seconds > 0 ? `, ${seconds} s` : ''}): ${stage.purpose}`);
    const { required = [], wanted = files } = stage === CHANGED_FILES ? selection() : {};
    for (const { path } of stage.isCheck ? [] : [...required, ...wanted])
      console.log(`${String(durations[path] ?? '').padStart(8)}  ${path}`);
  }
}

async function run(plan: Plan): Promise<void> {
  // Exiting runs the handler that ends the current stage's processes.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => process.exit(128 + constants.signals[signal]));
  if (isRelease && passes.tree === undefined) program.error('commit all changes before a release');
  const results = await runPlan(plan);
  mkdirSync(join(ROOT, 'reports'), { recursive: true });
  writeFileSync(join(ROOT, 'reports', 'ci.json'), `${JSON.stringify(results, null, 2)}\n`);
  if (options.record) writeDurations(withResults(durations, results, all));
  console.log(summaryOf(results));
  process.exitCode = results.some(({ failure }) => failure !== undefined) ? 1 : 0;
}

/** A failed stage does not stop the later ones, so that one run shows all failures. */
async function runPlan(plan: Plan): Promise<StageResult[]> {
  const results: StageResult[] = installSeconds
    ? [{ name: 'install', ms: installSeconds * 1_000, failure: undefined, files: [] }]
    : [];
  results.push(
    await timed('programs', async () => {
      console.log('== programs: whatever the tests need is installed first');
      await provide(plan.flatMap(({ files }) => files));
      return { failure: undefined, files: [] };
    }),
  );
  if (options.provide) return results;
  for (const { stage, files } of plan) {
    const result = await timed(stage.name, () =>
      stage === CHANGED_FILES ? runChangedFiles(results) : runStage(stage, files, only !== undefined),
    );
    results.push(result);
    if (stage.followsChange) continue;
    if (result.failure !== undefined) passes.record(stage.name, 'failed');
    else if (only === undefined) passes.record(stage.name, 'passed');
  }
  if (isRelease) results.push(await timed('release', async () => releaseOutcome()));
  return results;
}

function provide(files: readonly TestFile[]): Promise<void> {
  return provideFor(files.map(({ path }) => path));
}

function runChangedFiles(earlier: readonly Outcome[]): Promise<Outcome> {
  console.log(`== ${CHANGED_FILES.name}: ${CHANGED_FILES.purpose}`);
  return runSelection(selection(), durations, {
    secondsLeft: () => CI_MINUTES * 60 - installSeconds - process.uptime(),
    slowdown: slowdownOf(earlier, durations),
    provide,
    run: runFiles,
  });
}

function releaseOutcome(): Outcome {
  const passed = passes.stages();
  const missing = stagesOfLevel('release').filter(({ name }) => !passed.includes(name));
  const names = missing.map(({ name }) => name).join(', ');
  return { failure: names === '' ? undefined : `these have not passed on this code: ${names}`, files: [] };
}

async function timed(name: string, run: () => Promise<Outcome>): Promise<StageResult> {
  const startedAt = performance.now();
  const outcome = await run().catch((error: Error) => ({ failure: error.message, files: [] }));
  const ms = performance.now() - startedAt;
  const verdict = outcome.failure === undefined ? 'passed' : `FAILED: ${outcome.failure},`;
  console.log(`== ${name} ${verdict} in ${Math.round(ms / 1_000)} s\n`);
  return { name, ms, ...outcome };
}
