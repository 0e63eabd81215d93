/** Merges the workers' statistics on busy locks into the bodies of `/v1/top` and `/v1/top/history`. */
import { LIMITS } from '../../../../platform/limits.ts';
import type { TopResponse, TopLock, TopQuery } from '../../../../protocol/binary/top.ts';
import type { Top, TopHistory } from '../../../../protocol/responses.ts';
import type { ListScope } from '../../../multi-step/listing/list-scope.ts';

export const STEP_MS = 60_000;

/** Ranks locks by contention, rate or time held. `sinceMs` is how long ago the workers were queried. */
export function busiestOf(
  { by, limit }: TopQuery,
  scope: ListScope,
  responses: readonly TopResponse[],
  sinceMs: number,
): Omit<Top, 'missing'> {
  const locks = visible(scope, responses).flatMap(([name, parts]) => {
    const state = parts.find((part) => part.state !== undefined)?.state;
    // Only an earlier owner of its slot has ranked the lock, so it is unknown who holds it.
    if (state === undefined) return [];
    const { heldMs, heldAtLeast, queueLength, holders } = state;
    return {
      name,
      waited: sum(parts.map(({ waited }) => waited)),
      taken: sum(parts.map(({ taken }) => taken)),
      heldMs,
      heldAtLeast,
      queueLength,
      holders: holders.map((holder) => {
        return { ...holder, expiresInMs: Math.max(0, Math.floor(holder.expiresInMs - sinceMs)) };
      }),
    };
  });
  const measure = ({ contention: 'waited', rate: 'taken', held: 'heldMs' } as const)[by];
  locks.sort((a, b) => b[measure] - a[measure] || (a.name < b.name ? -1 : 1));
  return { by, windowMs: LIMITS.topWindowMs, locks: locks.slice(0, limit) };
}

/** Returns per-minute counts for the busiest locks. `minute` is the latest minute, counted since 1970. */
export function historyOf(
  { by, limit }: TopQuery,
  scope: ListScope,
  responses: readonly TopResponse[],
  minute: number,
): Omit<TopHistory, 'missing'> {
  const from = minute + 1 - LIMITS.topHistoryMinutes;
  const counted = responses.map((response) => {
    // The clocks of two processes may disagree about the minute.
    const shift = minute - response.minute;
    const locks = response.locks.map((lock) => {
      const { counts = [] } = lock;
      return {
        ...lock,
        counts: Array.from({ length: LIMITS.topHistoryMinutes }, (_, i) => counts[i + shift] ?? 0),
      };
    });
    return { ...response, locks };
  });
  const locks = visible(scope, counted).map(([name, parts]) => {
    const counts = parts[0].counts!.map((_, i) => sum(parts.map((part) => part.counts![i])));
    return { name, counts };
  });
  const sums = new Map(locks.map((lock) => [lock, sum(lock.counts)]));
  locks.sort((a, b) => sums.get(b)! - sums.get(a)! || (a.name < b.name ? -1 : 1));
  const completeFrom = Math.max(from, ...responses.map(({ tookSlotIn }) => tookSlotIn + 1));
  return {
    by: by as TopHistory['by'],
    stepMs: STEP_MS,
    from: from * STEP_MS,
    completeFrom: completeFrom * STEP_MS,
    locks: locks.slice(0, limit),
  };
}

/** Groups the workers' entries by lock name, leaving out locks that the caller may not see. */
function visible(scope: ListScope, responses: readonly TopResponse[]): [string, TopLock[]][] {
  const byKey = new Map<string, TopLock[]>();
  for (const lock of responses.flatMap(({ locks }) => locks)) {
    const parts = byKey.get(lock.key);
    if (parts === undefined) byKey.set(lock.key, [lock]);
    else parts.push(lock);
  }
  return [...byKey].flatMap(([text, parts]): [string, TopLock[]][] => {
    const key = Buffer.from(text, 'latin1');
    return scope.shows(key) ? [[scope.nameOf(key).toString(), parts]] : [];
  });
}

function sum(counts: readonly number[]): number {
  return counts.reduce((all, count) => all + count, 0);
}
