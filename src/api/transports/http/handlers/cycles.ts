/** Finds possible deadlocks: owners of which each waits for a lock that the next one holds. */
import { LIMITS } from '../../../../platform/limits.ts';
import { countsInCycles } from '../../../../protocol/binary/waits.ts';
import type { Cycle } from '../../../../protocol/responses.ts';
import type { Held, Waiter } from '../../../../protocol/claim-fields.ts';

const CYCLES_MAX = 100;

interface Lock {
  readonly name: string;
  readonly limit?: number | undefined;
  readonly holders: readonly (Pick<Held, 'heldMs'> & { readonly owner: string })[];
  readonly waiters: readonly Pick<Waiter, 'owner' | 'waitedMs' | 'standby'>[];
}

/** An owner on the search's path. */
interface Step {
  readonly owner: string;
  readonly blockers: Iterator<readonly [lock: string, holder: string], undefined>;
  /** The lock through which the path continues. */
  lock: string;
}

/**
 * A depth-first search, which takes linear time. Of cycles that share owners it may return only some, since there
 * can be exponentially many. Cycles through earlier locks come first.
 */
export function findCycles(locks: readonly Lock[]): Cycle[] {
  const awaited = awaitedLocks(locks.filter(({ limit }) => countsInCycles(limit)));
  const stepOf = (owner: string): Step => ({ owner, blockers: blockersOf(owner, awaited), lock: '' });
  const cycles: Cycle[] = [];
  /** For each owner that was visited: its index in the path, or -1 once the search has left it. */
  const positions = new Map<string, number>();
  const closers = new Set<string>();
  for (const start of awaited.keys()) {
    if (positions.has(start)) continue;
    const path = [stepOf(start)];
    positions.set(start, 0);
    while (path.length > 0 && cycles.length < CYCLES_MAX) {
      const step = path[path.length - 1];
      const blocker = step.blockers.next().value;
      if (blocker === undefined) {
        positions.set(path.pop()!.owner, -1);
        continue;
      }
      const [lock, holder] = blocker;
      const position = positions.get(holder);
      step.lock = lock;
      if (position === undefined) positions.set(holder, path.push(stepOf(holder)) - 1);
      else if (position >= 0 && !closers.has(step.owner)) {
        closers.add(step.owner);
        const steps = path.slice(position);
        cycles.push({ owners: steps.map((one) => one.owner), locks: steps.map((one) => one.lock) });
      }
    }
  }
  return cycles;
}

/** By owner, the locks for which it has waited long enough to count. */
function awaitedLocks(locks: readonly Lock[]): Map<string, Set<Lock>> {
  const awaited = new Map<string, Set<Lock>>();
  for (const lock of locks)
    for (const { owner, waitedMs = 0, standby } of lock.waiters)
      if (owner !== '' && !standby && waitedMs >= LIMITS.cycleWaitMsMin)
        awaited.set(owner, (awaited.get(owner) ?? new Set<Lock>()).add(lock));
  return awaited;
}

/**
 * The other owners that hold what `owner` waits for, and that wait themselves. A young claim doesn't count: replicas
 * that take turns with busy locks all hold and wait at once, but each of their claims soon ends.
 */
function* blockersOf(
  owner: string,
  awaited: ReadonlyMap<string, ReadonlySet<Lock>>,
): Generator<readonly [lock: string, holder: string], undefined> {
  for (const { name, holders } of awaited.get(owner)!)
    for (const holder of holders)
      if (holder.owner !== owner && holder.heldMs >= LIMITS.cycleWaitMsMin && awaited.has(holder.owner))
        yield [name, holder.owner];
}
