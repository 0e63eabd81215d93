/**
 * `npm run slo`: measures the profiles of loadtest/slo.yaml and judges them by
 * its targets. It exits with 0 when every target was met, 1 when one was missed
 * or a run died, 78 when the settings are wrong, and 130 or 143 when it was
 * interrupted, with a report of the runs before that.
 */
import { mkdir } from 'node:fs/promises';
import { ConfigError, EXIT_CONFIG } from '../../src/platform/config/error.ts';
import { sayOnStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { Cluster, exitCodeOf, interruption } from '../../test/servers/cluster.ts';
import { ROOT } from '../../test/servers/holdfast.ts';
import { machine } from '../../loadtest/report/machine.ts';
import { versionsOf } from './facts.ts';
import { readArguments, type Plan } from './options.ts';
import { outcomeOf, readOutcome, type Outcome } from './outcome.ts';
import { writeReport } from './report.ts';
import { Runner } from './runner.ts';
import { Servers } from './servers.ts';
import { tableText } from './words.ts';

const EXIT_FAILED = 1;

async function main(args: readonly string[]): Promise<number> {
  const task = readArguments(args, ROOT);
  if (task === undefined) return 0;
  if ('redraw' in task) {
    const outcome = await readOutcome(task.redraw);
    process.stdout.write(`report: ${await writeReport(outcome, task.out)}\n`);
    return 0;
  }
  const { plan } = task;
  await mkdir(plan.out, { recursive: true });
  const stopped = interruption();
  const outcome = await measure(plan, stopped);
  const path = await writeReport(outcome, plan.out);
  process.stdout.write(`\n${summaryOf(outcome)}\nreport: ${path}\n`);
  if (stopped.aborted) return exitCodeOf(stopped);
  return outcome.passed ? 0 : EXIT_FAILED;
}

async function measure(plan: Plan, stopped: AbortSignal): Promise<Outcome> {
  const startedAt = new Date().toISOString();
  const cluster = await Cluster.inTemporaryFolder('slo');
  try {
    const servers = await Servers.start(cluster, plan.nodeArgs, say);
    const runner = new Runner(plan, servers, stopped, say);
    const facts = {
      machine: machine(cluster.folder),
      versions: await versionsOf(ROOT, servers.etcdVersion),
    };
    await runner.run();
    const { isQuick, runs, config, nodeArgs } = plan;
    return outcomeOf({
      ...{ startedAt, endedAt: new Date().toISOString(), isQuick, isInterrupted: stopped.aborted },
      ...{ runs, config, nodeArgs, profiles: runner.found, ...facts },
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
  return [table, '', ...(isInterrupted ? ['Interrupted: some runs are missing.'] : []), verdict].join('\n');
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  say(`slo: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = error instanceof ConfigError ? EXIT_CONFIG : EXIT_FAILED;
}
