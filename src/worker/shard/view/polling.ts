/** Decides how often a process reads the living terms of a shard that it has terms on. */
import { LIMITS } from '../../../platform/limits.ts';
import type { TermRecord } from '../../../storage/slots/records.ts';
import type { ShardView } from './shard-view.ts';

/** The oldest processes of a shard poll often even without slots. One machine's failure leaves two. */
const SHARD_WITNESSES = 3;

/** Oldest first. */
export function termsByAge(living: ReadonlyMap<string, TermRecord>): [string, TermRecord][] {
  return [...living].sort(([a, x], [b, y]) => x.born - y.born || (a < b ? -1 : 1));
}

/**
 * The watch shows when terms begin and end, so frequent polls are needed only
 * - by owners, which must see the states and formats of other terms before they hand over or write
 * - by a few witnesses of the last commits, which an older copy would lack
 * - during a failure, which may have hit the watch too.
 */
export function pollMsOf(view: ShardView, process: string, hasTrouble: boolean): number {
  const { living } = view.terms;
  const processes = [...new Set(termsByAge(living).map(([, term]) => term.process))];
  if (processes.every((one) => one === process)) return LIMITS.termPollAloneMs;
  const isOwner = [...view.owners].some((term) => living.get(term)?.process === process);
  const isWitness = processes.indexOf(process) < SHARD_WITNESSES;
  return isOwner || isWitness || hasTrouble || view.hasSlotsToTake
    ? LIMITS.termPollMs
    : LIMITS.termPollAloneMs;
}
