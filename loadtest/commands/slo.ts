/** Checks the service levels on a running cluster, or reports on saved results. */
import { join, resolve } from 'node:path';
import { Command } from 'commander';
import { ConfigError } from '../../src/platform/config/error.ts';
import { exitCodeOf, interruption } from '../interruption.ts';
import { mergeOutcomes } from '../merge/outcomes.ts';
import { machine } from '../report/machine.ts';
import { newRunName } from '../settings.ts';
import { parseFlags, warnOfUnused } from '../shared-flags.ts';
import { addSloFlags, type SloFlags } from '../slo/flags.ts';
import { type Outcome, outcomeOf, readOutcome, type Versions } from '../slo/outcome.ts';
import { planOf } from '../slo/plan.ts';
import { writeSloReport } from '../slo/report.ts';
import { summaryOf } from '../slo/words.ts';
import { addressesText, fieldsOf, query, readServers, type Server } from '../transport/target.ts';
import { prepareOutput, printResult } from './ending.ts';
import { checkAccess, withAddress } from './precautions.ts';
import { runProfiles } from './slo-runs.ts';

/** Returns the exit code. */
export async function runSlo(flags: SloFlags): Promise<number> {
  const out = resolve(flags.out);
  const defaults = parseFlags(addSloFlags(new Command()), []);
  if (flags.redraw !== undefined) {
    warnOfUnused(flags, defaults, ['redraw', 'out']);
    process.stdout.write(`report: ${writeSloReport(await readOutcome(flags.redraw), out)}\n`);
    return 0;
  }
  if (flags.merge) warnOfUnused(flags, defaults, ['merge', 'out', 'json']);
  prepareOutput(flags.json);
  const stopped = interruption();
  const outcome = flags.merge ? mergeOutcomes(flags.merge) : await measure(withAddress(flags), stopped);
  // The measurement comes first, so that it is not lost if the report cannot be written.
  printResult(`\n${summaryOf(outcome)}`, outcome, flags.json);
  const path = writeSloReport(outcome, out);
  if (flags.json !== '-') process.stdout.write(`report: ${path}\n`);
  if (stopped.aborted) return exitCodeOf(stopped);
  return outcome.passed ? 0 : 1;
}

async function measure(flags: SloFlags & { url: string }, stopped: AbortSignal): Promise<Outcome> {
  if (flags.members !== 1 || flags.nodeArgs.length > 0)
    throw new ConfigError(
      '--members and --node-args are for the servers that npm run slo starts, not for a running cluster',
    );
  const plan = planOf(flags);
  const servers = readServers(flags);
  const prefix = await checkAccess(servers, flags.prefix);
  prepareOutput(join(plan.out, 'slo.json'));
  const { isQuick, isStretch, runs, config, nodeArgs } = plan;
  return outcomeOf({
    ...{ isQuick, isStretch, runs, config, nodeArgs },
    target: addressesText(servers),
    driver: { id: newRunName(), of: flags.drivers ?? 1 },
    machine: machine(plan.out),
    versions: await versionsAt(servers[0]),
    startedAt: new Date().toISOString(),
    profiles: await runProfiles(plan, { ...flags, prefix }, stopped),
    endedAt: new Date().toISOString(),
    isInterrupted: stopped.aborted,
  });
}

/** They stay unknown without the right `read`. */
async function versionsAt(server: Server): Promise<Versions> {
  const { text } = await query(server, '/v1/cluster');
  const { version, commit } = fieldsOf<{ process: Record<string, string> }>(text).process ?? {};
  return { holdfast: version ?? 'unknown', commit: commit ?? 'unknown', node: 'unknown', etcd: 'unknown' };
}
