/** What a flooded server completes. */
import type { LoadResult } from '../../loadtest/results/result.ts';
import { sum } from '../../loadtest/results/statistics.ts';

/**
 * The successful responses per second in the measured time. `achieved` leaves out the ops that were due before it,
 * which are most of them if the driver has a backlog.
 */
export function completedRate({ timeline, seconds }: Pick<LoadResult, 'timeline' | 'seconds'>): number {
  const measured = timeline.filter(({ atSeconds }) => atSeconds > 0 && atSeconds <= seconds);
  return sum(measured.map(({ answered, rejected = 0 }) => answered - rejected)) / seconds;
}
