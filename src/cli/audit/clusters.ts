/**
 * Works out who held a lock when an archive has the trails of several clusters, as after starting over on empty
 * shards. Their events are unrelated, even for the same name, and a cluster that is lost records no end of its
 * claims.
 */
import type { Span } from '../../audit/archive/postgres/queries.ts';
import type { HeldClaim, HoldersAt } from '../client/holders-at.ts';

/** Whether the result depends on when each cluster was active. */
export function needsSpans(found: ReadonlyMap<string, HoldersAt>): boolean {
  const holders = [...found.values()].flatMap((one) => one.holders);
  return found.size > 1 || holders.some(({ ended }) => ended === undefined);
}

/**
 * @param found the holders at time `at` in each cluster that has used the name
 * @param spans of all clusters in the archive; may be empty unless `needsSpans`
 */
export function combine(
  found: ReadonlyMap<string, HoldersAt>,
  spans: readonly Span[],
  at: string,
): HoldersAt {
  const reasons: string[] = [];
  const results = [...found].flatMap(([cluster, result]) => {
    const span = spans.find((one) => one.cluster === cluster);
    if (result.ambiguity !== undefined) reasons.push(result.ambiguity);
    if (span === undefined || spans.length === 1) return [{ cluster, ...result }];
    if (result.holders.length === 0 && at < span.first) return [];
    const doubtful = result.holders.filter((held) => mayBeLost(held, span, spans, at));
    if (doubtful.length > 0) {
      const tokens = doubtful.map(({ claim }) => claim.fencingToken).join(', ');
      reasons.push(
        `the trail of cluster ${cluster} stops at ${span.last} with the lock held (fencing token ${tokens}), and another cluster's trail continues`,
      );
    } else if (!result.complete && found.size > 1)
      reasons.push(`the trail of cluster ${cluster} is incomplete`);
    const holders = result.holders.filter((held) => !doubtful.includes(held));
    return [{ cluster, ...result, holders }];
  });
  if (results.filter(({ holders }) => holders.length > 0).length > 1)
    reasons.push('several clusters had granted the lock');
  if (reasons.length > 0 && found.size > 1)
    reasons.push(`select one with --cluster: ${[...found.keys()].join(', ')}`);
  return {
    holders: results.flatMap(({ holders }) => holders),
    gaps: results.flatMap(({ gaps }) => gaps),
    complete: reasons.length === 0 && results.length > 0 && results.every(({ complete }) => complete),
    ...(reasons.length > 0 && { ambiguity: reasons.join('; ') }),
  };
}

/** Whether the claim may have ended with its cluster. A cluster without further events may also just be idle. */
function mayBeLost({ granted }: HeldClaim, { last }: Span, spans: readonly Span[], at: string): boolean {
  if (at <= last) return false;
  const isWithinTtl =
    granted !== undefined && Date.parse(at) <= Date.parse(granted.time) + (granted.ttlMs ?? 0);
  const hasSuccessor = spans.some(({ first }) => last < first && first <= at);
  return hasSuccessor || (!isWithinTtl && spans.some((other) => other.last > last));
}
