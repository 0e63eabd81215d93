/**
 * `npm run slo`: checks the service levels of loadtest/slo.yaml, or with `--stretch` its stretch goals. It
 * exits with 0 if every target was met, 1 if a target was missed or a run died, and 78 if the settings are
 * invalid. If it is interrupted, it reports the completed runs and exits with 130 or 143.
 */
import { mkdir } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { ConfigError, EXIT_CONFIG } from '../../src/platform/config/error.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { Cluster } from '../../harness/servers/cluster.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { serverRuntime } from '../../harness/servers/runtime.ts';
import { machine } from '../../loadtest/report/machine.ts';
import { versionsOf } from './facts.ts';
import { readArguments, type Plan } from './options.ts';
import { outcomeOf, readOutcome, type Outcome } from '../../loadtest/slo/outcome.ts';
import { writeSloReport } from '../../loadtest/slo/report.ts';
import { runProfiles } from './runner.ts';
import { setupText, tableText } from '../../loadtest/slo/words.ts';
import { writeResults } from '../runner/scenario.ts';
import { exitCodeOf, interruption } from '../../loadtest/interruption.ts';

const EXIT_FAILED = 1;

async function main(args: readonly string[]): Promise<number> {
  const task = readArguments(args, ROOT);
  if (task === undefined) return 0;
  if ('redraw' in task) {
    const outcome = await readOutcome(task.redraw);
    process.stdout.write(`report: ${writeSloReport(outcome, task.out)}\n`);
    return 0;
  }
  const { plan } = task;
  await mkdir(plan.out, { recursive: true });
  const stopped = interruption();
  const outcome = await measure(plan, stopped);
  const path = writeSloReport(outcome, plan.out);
  writeResults(task.json, 'slo', outcome);
  process.stdout.write(`\n${summaryOf(outcome)}\nreport: ${path}\n`);
  if (stopped.aborted) return exitCodeOf(stopped);
  return outcome.passed ? 0 : EXIT_FAILED;
}

async function measure(plan: Plan, stopped: AbortSignal): Promise<Outcome> {
  const startedAt = new Date().toISOString();
  const cluster = await Cluster.inTemporaryFolder('slo');
  try {
    const etcd = await provideProgram('etcd', say);
    say(`etcd ${etcd.version}, fsync on, its data in ${cluster.folder}`);
    const facts = {
      machine: machine(cluster.folder, (await serverRuntime()).node),
      versions: await versionsOf(ROOT, etcd.version),
    };
    const profiles = await runProfiles(plan, cluster, stopped);
    const { isQuick, isStretch, members, runs, config, nodeArgs } = plan;
    return outcomeOf({
      ...{ startedAt, endedAt: new Date().toISOString(), isQuick, isInterrupted: stopped.aborted },
      ...{ isStretch, members, cores: availableParallelism() },
      ...{ runs, config, nodeArgs, profiles, ...facts },
    });
  } finally {
    await cluster.stop();
  }
}

function summaryOf(outcome: Outcome): string {
  const { verdicts, isQuick, isInterrupted, passed } = outcome;
  const table = tableText(verdicts, isQuick);
  const met = verdicts.filter((verdict) => verdict.met).length;
  const verdict = isQuick
    ? `Smoke test only: no target was judged. ${passed ? 'It works.' : 'SOMETHING IS BROKEN.'}`
    : `${met} of ${verdicts.length} profiles met their targets${passed ? '' : ': FAILED'}.`;
  return [
    setupText(outcome),
    '',
    table,
    '',
    ...(isInterrupted ? ['Interrupted: some runs are missing.'] : []),
    verdict,
  ].join('\n');
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  say(`slo: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = error instanceof ConfigError ? EXIT_CONFIG : EXIT_FAILED;
}
