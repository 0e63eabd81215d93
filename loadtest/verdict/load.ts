/** The verdict on a run of `holdfast load`, or on the merged runs of several drivers. Pure. */
import { diagnose, withContention } from '../diagnosis/limit.ts';
import type { DriverResult } from '../merge/loads.ts';
import { isSafe } from '../results/result.ts';
import { stepTargetsOf } from '../schedule/knee.ts';
import { opsUntil, secondsOf } from '../schedule/rate.ts';
import { decide, type Decision } from './decide.ts';
import { tallyOf } from './tallies.ts';

/** For the step profile, it is the verdict on the last step that was completed. */
export function judgeLoad(result: DriverResult): Decision {
  const { plan, steps, timeline, seconds, shortestSeconds = seconds } = result;
  const { stretches, limits, seconds: plannedSeconds = secondsOf(stretches) } = plan;
  const isBroken = !isSafe(result);
  const stop = `the load stopped after ${Number(shortestSeconds.toFixed(1))} of ${Number(plannedSeconds.toFixed(1))} s`;
  // A result has its duration in whole milliseconds.
  const gaps = shortestSeconds < plannedSeconds - 0.002 ? [stop] : [];
  if (steps === undefined) {
    const tally = tallyOf(result, stretches.length === 0 ? undefined : opsUntil(stretches, seconds));
    return decide({
      tallies: [tally],
      targets: { ...stepTargetsOf(limits), errorRate: 0 },
      ...{ isBroken, gaps },
      diagnose: (missed) => withContention(diagnose(result, limits.p95Ms), result, { missed, tally }),
    });
  }
  const last = steps.at(-1);
  const to = secondsOf(stretches.slice(0, steps.length));
  const judged = timeline.filter(
    ({ atSeconds }) => atSeconds > to - (last?.tally.seconds ?? 0) && atSeconds <= to,
  );
  return decide({
    tallies: last === undefined ? [] : [last.tally],
    targets: stepTargetsOf(limits),
    isBroken,
    // The profile itself stops at a step that was not sustained.
    gaps: last?.held === false ? [] : gaps,
    diagnose: (missed) => {
      const found = diagnose(result, limits.p95Ms, judged, last?.p95Ms);
      return last ? withContention(found, result, { missed, tally: last.tally }, judged) : found;
    },
  });
}
