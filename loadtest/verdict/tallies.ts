/** Turns the result of a run into the counts that are judged. Pure. */
import { addCounts } from '../results/demand.ts';
import { errorsOf, type LoadResult, measuredErrorsOf } from '../results/result.ts';
import { sum } from '../results/statistics.ts';
import type { Tally } from '../results/tally.ts';

/** @param planned the ops that the user asked for; undefined for a closed loop */
export function tallyOf(result: LoadResult, planned: number | undefined): Tally {
  const { seconds, demand, unsent, latency, sentByKind, skippedByKind } = result;
  const rejected = sum(Object.values(result.refusals));
  const offered = result.offered * seconds;
  return {
    ...{ seconds, planned, demand, offered, unsent, rejected, latency },
    // Its usual cycle has two frames.
    slack: demand ? sum(Object.values(demand.slack)) : 2 * result.opsPerFrame * result.processes,
    isStep: false,
    achieved: result.achieved * seconds,
    skipped: sum(Object.values(skippedByKind ?? {})),
    byKind: sentByKind && skippedByKind && addCounts([sentByKind, skippedByKind]),
    errors: measuredErrorsOf(result),
    allErrors: errorsOf(result),
  };
}
