/**
 * Separates upkeep from new work. A busy server makes new work wait for its turn, but serves a frame or batch of
 * only renewals, keep-alives and releases first.
 */
import * as Op from '../protocol/ops.ts';
import type { Call } from './call.ts';

export function isUpkeep({ op }: Call): boolean {
  return (
    op === Op.release ||
    op === Op.renew ||
    op === Op.adopt ||
    op === Op.sessionKeepAlive ||
    op === Op.sessionEnd ||
    op === Op.downgrade
  );
}

/**
 * Returns the upkeep, and then the other calls, unless one group is empty. Upkeep that must follow new work on its
 * own lock stays with that work: a frame for each change of kind would mean one per call on a busy semaphore.
 */
export function upkeepFirst(calls: readonly Call[]): (readonly Call[])[] {
  if (calls.every(isUpkeep) || !calls.some(isUpkeep)) return [calls];
  const upkeep: Call[] = [];
  const rest: Call[] = [];
  const namesInRest = new Set<string>();
  for (const call of calls) {
    if (!isUpkeep(call)) {
      rest.push(call);
      if (call.name !== '') namesInRest.add(call.name);
    } else if (call.isAutomatic || !namesInRest.has(call.name)) upkeep.push(call);
    else {
      rest.push(call);
      // The end of a session, which has no name, must not overtake the release of one of its locks.
      namesInRest.add('');
    }
  }
  return upkeep.length > 0 ? [upkeep, rest] : [rest];
}
