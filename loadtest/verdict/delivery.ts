/** Compares the load that a driver delivered with the load that the user asked for. Pure. */
import { digits, whole } from '../report/text.ts';
import type { Demand } from '../results/demand.ts';
import type { Tally } from '../results/tally.ts';

/** A load may differ from the plan by this share. */
export const TOLERANCE = 0.01;
/** If one cycle or frame is a larger share of the load, the tolerance grows with it up to this share. */
const TOLERANCE_MAX = 0.02;
const TOO_SHORT = 'the run is too short for its rate, because ops are sent in whole cycles and frames';

export interface Delivery {
  /** The ops that were offered, and those that would have been had an earlier op of their cycle not failed. */
  readonly offered: number;
  /** The ops that count: the same, or the planned ones if the driver fell short of them. */
  readonly due: number;
  /** How the load differed from the plan, unless it is the servers' errors that made the difference. */
  readonly deviation?: string;
}

export function deliveryOf(tally: Tally): Delivery {
  const { planned, demand, offered, unsent, skipped, seconds, isStep } = tally;
  const foreseen = obstaclesOf(tally);
  if (planned === undefined)
    return { offered, due: offered, ...(foreseen.length > 0 && { deviation: foreseen[0] }) };
  const tolerance = Math.min(Math.max(tally.slack, TOLERANCE * planned), TOLERANCE_MAX * planned);
  const missing = planned - skipped - offered;
  const obstacles = foreseen.filter((obstacle) => obstacle !== TOO_SHORT || Math.abs(missing) <= tally.slack);
  // A failed acquire has no release, but that release was due.
  const lostMax = tally.allErrors === 0 ? 0 : tally.allErrors * (demand?.followers ?? Infinity);
  const lost = Math.max(0, Math.min(missing, isStep && missing > tolerance ? Infinity : lostMax));
  const unexplained = obstacles.length > 0 ? missing + unsent : isStep ? 0 : missing - lost;
  if (Math.abs(unexplained) <= tolerance) {
    const deviation = deviationOfKinds(tally, planned, lostMax + unsent);
    return { offered: offered + lost, due: offered + lost, ...(deviation && { deviation }) };
  }
  const rates = [offered - unsent, planned - skipped].map((ops) => rateText(ops / seconds));
  const causes = obstacles.length > 0 ? obstacles : guessesOf(demand);
  return {
    offered,
    due: Math.max(offered, planned - skipped),
    deviation: [`the driver sent ${rates[0]} of the ${rates[1]} ops/s that were asked for`, ...causes].join(
      ': ',
    ),
  };
}

/** The settings that can keep a driver from delivering its load, however fast the servers are. */
export function obstaclesOf(
  tally: Pick<Tally, 'planned' | 'demand' | 'slack' | 'seconds' | 'isStep'>,
): string[] {
  const { planned, demand, slack, seconds, isStep } = tally;
  if (demand === undefined) return [];
  const { cycleSeconds, warmupSeconds, rateMax = Infinity, inFlightMissing } = demand;
  if (planned === undefined)
    return inFlightMissing > 0
      ? [`${whole(inFlightMissing)} of the ops in flight have no client; raise --names and --clients`]
      : [];
  const cycle = `a cycle lasts ${Number(cycleSeconds.toFixed(3))} s`;
  return [
    cycleSeconds - warmupSeconds > TOLERANCE * seconds &&
      (isStep
        ? `${cycle}, so each step must be longer than that`
        : `${cycle}, so the warm-up must be at least that long`),
    planned / seconds > rateMax &&
      `with these hold times, its names and clients allow only ${rateText(rateMax)} ops/s`,
    slack > TOLERANCE_MAX * planned && TOO_SHORT,
  ].filter((obstacle) => obstacle !== false);
}

function guessesOf(demand: Demand | undefined): string[] {
  if (demand === undefined) return [];
  return demand.cycleSeconds > 0
    ? ['hold times delay ops when the rate changes, and a client needs a name for each lock']
    : ['a client needs a name for each lock that it holds'];
}

/** @param lost how many ops of any kind can be missing because of errors */
function deviationOfKinds({ demand, byKind }: Tally, planned: number, lost: number): string | undefined {
  if (demand === undefined || byKind === undefined) return undefined;
  for (const [kind, share] of Object.entries(demand.shares)) {
    const [count, wanted] = [byKind[kind] ?? 0, share * planned];
    const tolerance = Math.max(demand.slack[kind], TOLERANCE * wanted);
    if (count > wanted + tolerance || count < wanted - tolerance - lost)
      return [
        `the driver sent ${whole(count)} ops of the kind "${kind}" instead of ${whole(wanted)}`,
        ...guessesOf(demand).filter(() => count < wanted),
      ].join(': ');
  }
  return undefined;
}

function rateText(rate: number): string {
  return rate < 10 ? digits(rate) : whole(rate);
}
