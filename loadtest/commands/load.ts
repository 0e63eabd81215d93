/** Runs one load, or merges the results of several drivers, and prints the report. */
import { diagnose, type Diagnosis, diagnosisText } from '../diagnosis/limit.ts';
import { drive } from '../drive.ts';
import type { LoadFlags } from '../flags.ts';
import { interruption } from '../interruption.ts';
import { type DriverResult, mergeLoads } from '../merge/loads.ts';
import { optionsOf } from '../options.ts';
import { say } from '../report/terminal.ts';
import { whole } from '../report/text.ts';
import { achievableOf, measuredErrorsOf } from '../results/result.ts';
import { failureOf, kneeOf, reportOf } from '../results/summary.ts';
import { opsUntil, secondsOf } from '../schedule/rate.ts';
import { prepareOutput, printResult } from './ending.ts';
import { announcement, checkAccess } from './precautions.ts';

/** Returns the exit code. */
export async function runLoad(flags: LoadFlags, checksAccess = false): Promise<number> {
  prepareOutput(flags.json);
  const result = flags.merge ? mergeLoads(flags.merge) : await measure(flags, checksAccess);
  const diagnosis = diagnosisOf(result);
  const lines = [
    reportOf(result),
    ...(result.steps ? [kneeOf(result)] : []),
    ...(diagnosis ? [`missed the objective: ${objectiveText(result)}`, diagnosisText(diagnosis)] : []),
  ];
  const failure = failureOf(result);
  printResult(lines.join('\n'), { ...result, diagnosis }, flags.json);
  if (failure !== undefined) say(`load: ${failure}`);
  return failure === undefined ? 0 : 1;
}

async function measure(flags: LoadFlags, checksAccess: boolean): Promise<DriverResult> {
  let options = optionsOf(flags);
  if (checksAccess) {
    const prefix = await checkAccess(options.settings.servers, flags.prefix);
    // The names of a file already have the key's prefix.
    if (flags.namesFile === undefined) options = optionsOf({ ...flags, prefix });
  }
  say(announcement(options));
  const { run, stretches, inFlight } = options.settings;
  const plan = { stretches: inFlight === undefined ? stretches : [], limits: options.limits };
  return { ...(await drive(options, interruption())), plan, driver: { id: run, of: flags.drivers ?? 1 } };
}

/** The mean rate that was asked for; 0 for a closed loop. */
function requestedOf({ plan, seconds }: DriverResult): number {
  return opsUntil(plan.stretches, seconds) / seconds;
}

function objectiveText(result: DriverResult): string {
  const { p95Ms, achieved } = result.plan.limits;
  const rate = result.steps?.at(-1)?.rate ?? achievableOf(result, requestedOf(result));
  return `${Number((100 * achieved).toFixed(4))} % of ${whole(rate)} ops/s, with P95 ≤ ${p95Ms} ms and no errors`;
}

/** Returns undefined if the run met its objective. */
function diagnosisOf(result: DriverResult): Diagnosis | undefined {
  const { steps, plan, timeline, latency } = result;
  if (steps === undefined) {
    const isComplete = result.achieved >= plan.limits.achieved * achievableOf(result, requestedOf(result));
    const isMet = isComplete && latency.p95Ms <= plan.limits.p95Ms && measuredErrorsOf(result) === 0;
    return isMet ? undefined : diagnose(result, plan.limits.p95Ms);
  }
  if (steps.every(({ held }) => held)) return undefined;
  const [from, to] = [steps.length - 1, steps.length].map((count) =>
    secondsOf(plan.stretches.slice(0, count)),
  );
  return diagnose(
    result,
    plan.limits.p95Ms,
    timeline.filter(({ atSeconds }) => atSeconds > from + 1 && atSeconds <= to),
  );
}
