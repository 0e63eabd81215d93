/** Works out from a workload which of its locks is the first to run out of time. Pure. */
import { type Pool, poolsOf } from '../pools.ts';
import type { HotLock } from '../results/demand.ts';
import { sum } from '../results/statistics.ts';
import { type LoadSettings, share } from '../settings.ts';
import { cyclesPerOp, holdSecondsOf, isCall, type Part } from '../steps.ts';
import { topShareOf } from '../zipf.ts';

/** Returns undefined if no acquire waits for a lock whose holders are limited. */
export function hottestOf(settings: LoadSettings, processes: number): HotLock | undefined {
  const { workload, areNamesShared } = settings;
  const cycles = cyclesPerOp(workload);
  // Unless the processes share their names, each has its own hottest lock.
  const copies = areNamesShared ? 1 : processes;
  const ofPool = ({ parts, popularity, count }: Pool): HotLock[] => {
    if (popularity === 'own') return [];
    const chance = topShareOf(count, popularity);
    const uses = parts.flatMap((part) => usesOf(part, chance, cycles[workload.parts.indexOf(part)] / copies));
    if (uses.length === 0) return [];
    const acquiresPerOp = sum(uses.map((use) => use.acquiresPerOp));
    const mean = (of: 'holdMs' | 'roundTrips'): number =>
      sum(uses.map((use) => use[of] * use.acquiresPerOp)) / acquiresPerOp;
    return [
      {
        ...{ acquiresPerOp, holdMs: mean('holdMs'), roundTrips: mean('roundTrips') },
        permits: Math.max(...uses.map(({ permits }) => permits)),
        ...(parts[0].pool && { part: workload.parts.indexOf(parts[0]) + 1 }),
      },
    ];
  };
  // A round trip counts as a millisecond here, so that locks without a hold time are ranked too.
  const busyMsPerOp = (lock: HotLock): number =>
    (lock.acquiresPerOp * (lock.holdMs + lock.roundTrips)) / lock.permits;
  return poolsOf(share(settings, processes)[0])
    .flatMap(ofPool)
    .sort((a, b) => busyMsPerOp(b) - busyMsPerOp(a))
    .at(0);
}

/**
 * Describes each acquire of a cycle that waits for its turn, and whose lock the cycle releases.
 *
 * @param chance that a pick is the hottest name
 */
function usesOf({ cycle }: Part, chance: number, cyclesPerOp: number): HotLock[] {
  return cycle.flatMap((step, i) => {
    if (step.call !== 'acquire' || step.waitMs === 0 || step.mode === 'shared') return [];
    const end = cycle.findIndex(({ call }, j) => j > i && (call === 'release' || call === 'session.end'));
    if (end < 0) return [];
    const held = cycle.slice(i + 1, end + 1);
    return {
      acquiresPerOp: cyclesPerOp * (1 - (1 - chance) ** step.times),
      holdMs: 1000 * holdSecondsOf({ cycle: held }, 0.5),
      roundTrips: held.filter(isCall).length,
      permits: Math.max(1, step.limit),
    };
  });
}
