/** Runs the stages of stages.ts. `.ci/run` starts it after the install. */
import { randomInt } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { Argument, program } from 'commander';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideFor } from '../servers/needs.ts';
import { type Outcome, runStage } from './run-stage.ts';
import { filesOfStage, STAGES } from './stages.ts';
import { type StageResult, summaryOf } from './summary.ts';
import { listTestFiles } from './test-files.ts';

program
  .name('.ci/run')
  .addArgument(new Argument('[stage...]', 'run only these stages').choices(STAGES.map(({ name }) => name)))
  .option('--full', 'run both levels, with a new seed for the property tests')
  .option('--only <text...>', 'run only the test files whose paths contain one of these strings')
  .option('--list', 'print the stages and their files, and run nothing')
  .option('--provide', 'install the programs that the stages need, and run nothing')
  .parse();
const names = program.args;
const { full, only, list, provide } = program.opts<{
  full?: true;
  only?: string[];
  list?: true;
  provide?: true;
}>();

const all = listTestFiles();
const plan = STAGES.filter(({ name, level }) =>
  names.length > 0 ? names.includes(name) : full || level === 'ci',
)
  .map((stage) => ({
    stage,
    files: filesOfStage(stage, all).filter(({ path }) => only?.some((text) => path.includes(text)) ?? true),
  }))
  .filter(({ files }) => only === undefined || files.length > 0);
if (plan.length === 0) program.error(`no test file of these stages matches ${only!.join(' or ')}`);

if (list) {
  for (const { stage, files } of plan) {
    console.log(`${stage.name} (${stage.level}): ${stage.purpose}`);
    if (stage.script === undefined) for (const { path } of files) console.log(`  ${path}`);
  }
} else {
  // Exiting runs the handler that ends the current stage's processes.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => process.exit(128 + constants.signals[signal]));
  const seed = full && (process.env['HOLDFAST_TEST_SEED'] ??= String(randomInt(1_000_000_000)));
  if (seed) console.log(`== HOLDFAST_TEST_SEED=${seed}`);
  // Each release takes a minute to build, and the first level needs only the latest.
  if (plan.every(({ stage }) => stage.level === 'ci')) process.env['HOLDFAST_TEST_RELEASES'] = 'latest';
  const results = await runPlan();
  mkdirSync(join(ROOT, 'reports'), { recursive: true });
  writeFileSync(join(ROOT, 'reports', 'ci.json'), `${JSON.stringify(results, null, 2)}\n`);
  console.log(summaryOf(results));
  if (seed) console.log(`To repeat this run, set HOLDFAST_TEST_SEED=${seed}`);
  process.exitCode = results.some(({ failure }) => failure !== undefined) ? 1 : 0;
}

/** A failed stage does not stop the later ones, so that one run shows all failures. */
async function runPlan(): Promise<StageResult[]> {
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
  for (const { stage, files } of provide ? [] : plan)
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
