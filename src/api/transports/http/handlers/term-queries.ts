/** Sends one query to several terms, in this process and in others. */
import type { OwnerShare } from '../../../../cluster/routing/owner-shares.ts';
import type { Routing } from '../../../../cluster/routing/routing.ts';
import type { Op } from '../../../../platform/op.ts';

/**
 * Each op's id is the index of its share. Stops at the first term that can't be queried, and returns why.
 *
 * @param hasEnded whether the caller has given up meanwhile, because a query can be rejected at once
 */
export function queryTerms(
  routing: Routing,
  op: Op,
  shares: readonly OwnerShare[],
  hasEnded: () => boolean,
): 'noLink' | 'full' | undefined {
  for (const [i, { here, worker, shard, term }] of shares.entries()) {
    if (hasEnded()) break;
    op.id = i;
    op.queriedShard = shard;
    if (here || term === undefined) routing.submitTo(worker, op);
    else {
      const outcome = routing.forwardList(term, op);
      if (outcome !== 'taken') return outcome;
    }
  }
  return undefined;
}
