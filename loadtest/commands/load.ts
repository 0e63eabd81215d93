/** Runs one load, or merges the results of several drivers, and prints the report. */
import { diagnosisText } from '../diagnosis/limit.ts';
import { drive } from '../drive.ts';
import type { LoadFlags } from '../flags.ts';
import { interruption } from '../interruption.ts';
import { type DriverResult, mergeLoads } from '../merge/loads.ts';
import { readNames } from '../names.ts';
import { optionsOf, readFlags } from '../options.ts';
import { say, warn } from '../report/terminal.ts';
import { whole } from '../report/text.ts';
import { failureOf, kneeOf, reportOf, waitsText } from '../results/summary.ts';
import { waitsOf } from '../results/waits.ts';
import { opsUntil, secondsOf } from '../schedule/rate.ts';
import { warnOfUnused } from '../shared-flags.ts';
import type { Decision } from '../verdict/decide.ts';
import { judgeLoad } from '../verdict/load.ts';
import { prepareOutput, printResult } from './ending.ts';
import { announcement, checkAccess } from './precautions.ts';

/** Returns the exit code. */
export async function runLoad(flags: LoadFlags, checksAccess = false): Promise<number> {
  prepareOutput(flags.json);
  if (flags.merge) warnOfUnused(flags, readFlags([]), ['merge', 'json']);
  const { result, isInterrupted } = flags.merge
    ? { result: mergeLoads(flags.merge), isInterrupted: false }
    : await measure(flags, checksAccess);
  const decision = judgeLoad(result);
  const { status, reasons, checks, diagnosis } = decision;
  const waits = waitsOf([result]);
  const lines = [
    reportOf(result),
    ...(result.steps ? [kneeOf(result, status === 'inconclusive')] : []),
    ...verdictLines(result, decision),
    ...(waits?.canWait ? [`waits, which the objective's P95 excludes: ${waitsText(waits)}`] : []),
  ];
  const isEmpty = result.answered === 0 && !isInterrupted;
  const failure = failureOf(result) ?? (isEmpty ? 'no op was measured' : undefined);
  printResult(
    lines.join('\n'),
    { ...result, waits, diagnosis, verdict: { status, reasons, checks } },
    flags.json,
  );
  if (failure !== undefined) say(`load: ${failure}`);
  return failure === undefined ? 0 : 1;
}

async function measure(
  flags: LoadFlags,
  checksAccess: boolean,
): Promise<{ result: DriverResult; isInterrupted: boolean }> {
  let options = optionsOf(flags);
  if (checksAccess) {
    const names = flags.namesFile === undefined ? undefined : readNames(flags.namesFile);
    options = optionsOf({
      ...flags,
      prefix: await checkAccess(options.settings.servers, flags.prefix, names),
    });
  }
  for (const warning of options.warnings) warn(warning);
  say(announcement(options));
  const { run, stretches, inFlight, seconds } = options.settings;
  const plan = { stretches: inFlight === undefined ? stretches : [], seconds, limits: options.limits };
  const stopped = interruption();
  const result = { ...(await drive(options, stopped)), plan, driver: { id: run, of: flags.drivers ?? 1 } };
  return { result, isInterrupted: stopped.aborted };
}

function verdictLines(result: DriverResult, { status, reasons, diagnosis }: Decision): string[] {
  const causes = diagnosis ? [diagnosisText(diagnosis)] : [];
  if (reasons.length > 0) return [...reasons.map((reason) => `inconclusive: ${reason}`), ...causes];
  return [`${status === 'met' ? 'met' : 'missed'} the objective: ${objectiveText(result)}`, ...causes];
}

function objectiveText({ plan: { stretches, limits }, steps }: DriverResult): string {
  const seconds = secondsOf(stretches);
  const rate = steps?.at(-1)?.rate ?? opsUntil(stretches, seconds) / seconds;
  const load = stretches.length === 0 ? 'the ops' : `${whole(rate)} ops/s`;
  const errors = steps ? '' : ' and no errors';
  return `${Number((100 * limits.achieved).toFixed(4))} % of ${load}, with P95 ≤ ${limits.p95Ms} ms${errors}`;
}
