/**
 * The floor of a loaded slot's counter: the wall clock in microseconds. A slot makes fewer than a million changes per
 * second, so its counter never overtakes the clock. The floor is therefore above every fencing token that the slot
 * has had, even if its store has lost them. The clock is only a floor: if it is behind, the counter just goes on.
 */
import type { TokenFloor } from '../../../lock/slot.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';

export function clockFloor(host: WorkerWith<'clock' | 'emit'>): TokenFloor {
  let hasWarned = false;
  return () => {
    const floor = Math.floor(host.clock.wallMs()) * 1_000;
    // Tokens can never be lowered, so a clock that would use them up is ignored.
    if (floor <= LIMITS.tokenFloorMax) return floor;
    if (!hasWarned) {
      const message =
        'the clock is too far ahead to be the floor of fencing tokens, so a loss of data could lower them: correct it';
      host.emit({ kind: 'log', level: 'error', message, fields: { wallMs: host.clock.wallMs() } });
    }
    hasWarned = true;
    return 0;
  };
}
