/**
 * `npm run slo`: checks the service levels of loadtest/slo.yaml, or with `--stretch` its stretch goals. It
 * exits with 0 if every target was met, 1 if a target was missed or a run died, and 78 if the settings are
 * invalid. If it is interrupted, it reports the completed runs and exits with 130 or 143.
 * It starts its own servers, unless `--url` makes it `holdfast slo`.
 */
import { mkdir } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { Command } from 'commander';
import { ConfigError } from '../../src/platform/config/error.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { Cluster } from '../../harness/servers/cluster.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { machine } from '../../loadtest/report/machine.ts';
import { warn } from '../../loadtest/report/terminal.ts';
import { versionsOf } from './facts.ts';
import { planOf, type Plan } from '../../loadtest/slo/plan.ts';
import { outcomeOf, type Outcome } from '../../loadtest/slo/outcome.ts';
import { writeSloReport } from '../../loadtest/slo/report.ts';
import { runProfiles } from './runner.ts';
import { summaryOf } from '../../loadtest/slo/words.ts';
import { writeResults } from '../runner/scenario.ts';
import { exitCodeOf, interruption } from '../../loadtest/interruption.ts';
import { runCommand } from '../../loadtest/commands/ending.ts';
import { runSlo } from '../../loadtest/commands/slo.ts';
import { parseFlags } from '../../loadtest/shared-flags.ts';
import { addSloFlags, type SloFlags } from '../../loadtest/slo/flags.ts';

const EXIT_FAILED = 1;

async function main(args: readonly string[]): Promise<number> {
  const flags = parseFlags<SloFlags>(addSloFlags(new Command('slo')), args);
  if ((flags.url ?? flags.merge ?? flags.redraw) !== undefined) return runSlo(flags);
  if ((flags.prefix ?? flags.startAt ?? flags.drivers ?? flags.apiKey ?? flags.clusterId) !== undefined)
    throw new ConfigError('--prefix, --start-at, --drivers, --api-key and --cluster-id need --url');
  if (!flags.metrics) warn('--no-metrics has no effect without --url');
  const plan = planOf(flags);
  await mkdir(plan.out, { recursive: true });
  const stopped = interruption();
  const outcome = await measure(plan, stopped);
  writeResults(flags.json ?? 'reports/bench/slo.json', 'slo', outcome);
  process.stdout.write(`\n${summaryOf(outcome)}\n`);
  process.stdout.write(`report: ${writeSloReport(outcome, plan.out)}\n`);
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
      machine: machine(cluster.folder),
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

await runCommand('slo', () => main(process.argv.slice(2)));
