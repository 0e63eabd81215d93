/** Works out from a run's settings which load it should deliver. Pure. */
import { addCounts, type ByKind, type Demand } from '../results/demand.ts';
import { sum } from '../results/statistics.ts';
import { isForFrames, type LoadSettings } from '../settings.ts';
import {
  cycleSecondsOf,
  cyclesPerOp,
  hasSetup,
  holdSecondsOf,
  opsByStep,
  opsOf,
  type Part,
} from '../steps.ts';
import type { Workload } from '../workload.ts';
import { hottestOf } from './hottest.ts';

/** Random hold times move ops across the ends of the measured time. The slack covers this many standard deviations. */
const DEVIATIONS = 4;

export function demandOf(settings: LoadSettings, processes: number): Demand {
  const { workload, stretches, opsPerFrame, names, clients, inFlight, warmupSeconds } = settings;
  const { parts } = workload;
  const isFast = isForFrames(settings);
  const rate = Math.max(...stretches.flatMap(({ from, to }) => [from, to]));
  const cycles = cyclesPerOp(workload);
  const slackOf = (part: Part, i: number): number => {
    const spreadSeconds = holdSecondsOf(part, 1) - holdSecondsOf(part, 0);
    const noise = DEVIATIONS * Math.sqrt((rate * cycles[i] * spreadSeconds) / 3);
    return processes * (isFast ? opsPerFrame : 1) * cyclesOfSlack(workload) + noise;
  };
  // The clients that each part keeps busy at one op/s. With a setup or prepared frames, each part has its own.
  const busy = parts.map(
    (part, i) => cycles[i] * Math.min(holdSecondsOf(part, 0.5), warmupSeconds + settings.seconds),
  );
  const needed = isFast
    ? Math.max(...busy)
    : hasSetup(workload)
      ? parts.length * Math.max(...busy)
      : sum(busy);
  return {
    shares: addCounts(parts.map((part, i) => opsByKind(part, cycles[i]))),
    slack: addCounts(parts.map((part, i) => opsByKind(part, slackOf(part, i)))),
    followers: Math.max(...parts.map(opsOf)) - 1,
    cycleSeconds: cycleSecondsOf(workload),
    warmupSeconds,
    rateMax: needed === 0 ? undefined : (isFast ? names : clients) / needed,
    inFlightMissing: Math.max(0, (inFlight ?? 0) - (isFast ? names * parts.length : clients)),
    hottest: hottestOf(settings, processes),
  };
}

/** The slack of one process that sends one op per frame, without that of random hold times. */
export function slackOfOneOp(workload: Workload): number {
  return cyclesOfSlack(workload) * sum(workload.parts.map(opsOf));
}

/** A period has up to one arrival more or less than its rate gives, and a mix can be one more off in each part. */
function cyclesOfSlack({ parts }: Workload): number {
  return parts.length === 1 ? 1 : 2;
}

function opsByKind(part: Part, cycles: number): ByKind {
  const counts = opsByStep(part);
  return addCounts(part.cycle.map(({ call }, i) => (counts[i] === 0 ? {} : { [call]: counts[i] * cycles })));
}
