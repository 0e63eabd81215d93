/** Runs the stages of stages.ts. `.ci/run` starts it after the install. */
import { randomInt } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { Argument, Option, program } from 'commander';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideFor } from '../../test/servers/needs.ts';
import type { TestFile } from './file-name.ts';
import { Records } from './records.ts';
import { type Outcome, runStage } from './run-stage.ts';
import { filesOfStage, type Stage, STAGES } from './stages.ts';
import { type StageResult, summaryOf } from './summary.ts';
import { listTestFiles } from './test-files.ts';

type Plan = readonly { readonly stage: Stage; readonly files: readonly TestFile[] }[];

program
  .name('.ci/run')
  .addArgument(new Argument('[stage...]', 'run only these stages').choices(STAGES.map(({ name }) => name)))
  .option('--full', 'run both levels, with a new seed for the property tests')
  .option('--only <text...>', 'run only the test files whose paths contain one of these strings')
  .addOption(
    new Option('--resume', 'run only the stages that have not passed on this commit').conflicts('only'),
  )
  .option('--status', "print each stage's result and time on this commit, and run nothing")
  .option('--list', 'print the stages and their files, and run nothing')
  .option('--names', 'print the names of the stages as JSON, and run nothing')
  .option('--provide', 'install the programs that the stages need, and run nothing')
  .parse();
const options = program.opts<{
  full?: true;
  only?: string[];
  resume?: true;
  status?: true;
  list?: true;
  names?: true;
  provide?: true;
}>();
const { full, only } = options;

const records = new Records(ROOT);
const selected = STAGES.filter(({ name, level }) =>
  program.args.length > 0 ? program.args.includes(name) : full || level === 'ci',
).map(({ name }) => name);
const due = options.resume ? records.notPassed(requireCommit(), selected) : selected;

if (options.names) console.log(JSON.stringify(due));
else if (options.status || due.length === 0) console.log(records.status(requireCommit(), selected));
else if (options.list) printPlan(makePlan());
else await run(makePlan());

function requireCommit(): string {
  return records.commit() ?? program.error('results are recorded by commit, and this is not a Git checkout');
}

function makePlan(): Plan {
  const all = listTestFiles();
  const isWanted = ({ path }: TestFile): boolean => only?.some((text) => path.includes(text)) ?? true;
  const plan = STAGES.filter(({ name }) => due.includes(name))
    .map((stage) => ({ stage, files: filesOfStage(stage, all).filter(isWanted) }))
    .filter(({ files }) => only === undefined || files.length > 0);
  if (plan.length === 0) program.error(`no test file of these stages matches ${only!.join(' or ')}`);
  return plan;
}

function printPlan(plan: Plan): void {
  for (const { stage, files } of plan) {
    console.log(`${stage.name} (${stage.level}): ${stage.purpose}`);
    if (stage.script === undefined) for (const { path } of files) console.log(`  ${path}`);
  }
}

async function run(plan: Plan): Promise<void> {
  // Exiting runs the handler that ends the current stage's processes.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => process.exit(128 + constants.signals[signal]));
  const seed = full && (process.env['HOLDFAST_TEST_SEED'] ??= String(randomInt(1_000_000_000)));
  if (seed) console.log(`== HOLDFAST_TEST_SEED=${seed}`);
  const results = await runPlan(plan);
  mkdirSync(join(ROOT, 'reports'), { recursive: true });
  writeFileSync(join(ROOT, 'reports', 'ci.json'), `${JSON.stringify(results, null, 2)}\n`);
  console.log(summaryOf(results));
  if (seed) console.log(`To repeat this run, set HOLDFAST_TEST_SEED=${seed}`);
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
  for (const { stage, files } of options.provide ? [] : plan) {
    // A part of a stage says nothing about the whole.
    const commit = only === undefined ? records.commit() : undefined;
    const result = await timed(stage.name, () => runStage(stage, files, only !== undefined));
    results.push(result);
    if (commit !== undefined && !records.add(commit, result))
      console.log(`== ${stage.name} is not recorded, because the checkout changed while it ran\n`);
  }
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
