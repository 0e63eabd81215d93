import { expect, it } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Handovers } from '../../../../src/worker/ownership/handover/handovers.ts';
import type { OwnedSlot } from '../../../../src/worker/term/owned-slot.ts';
import { SlotPlanner } from '../../../../src/worker/ownership/slot-planner.ts';
import type { TermRecord } from '../../../../src/storage/slots/records.ts';

const HOME = 'a'.repeat(16);
const AWAY = 'b'.repeat(16);

function term(process: string, region: string): TermRecord {
  return { process, region, address: '', version: '', lane: 0, born: 1, state: 'serving', seq: 0 };
}

it('returns slots to their home region once its terms have been stable for a minute', () => {
  const handovers = new Handovers();
  const ownedSlots = new Map([[7, {} as OwnedSlot]]);
  const planner = new SlotPlanner(
    { ownedSlots, handovers, regions: ['us', 'eu'] } as unknown as ConstructorParameters<
      typeof SlotPlanner
    >[0],
    'away',
    LIMITS.requestTimeoutMsDefault,
  );
  const plan = (now: number, ...homes: string[]): boolean => {
    const living = new Map([[AWAY, term('away', 'eu')], ...homes.map((id) => [id, term(id, 'us')] as const)]);
    planner.plan({ term: AWAY, living, state: 'serving', now });
    return handovers.isDue;
  };
  expect(plan(0)).toBe(false);
  expect(plan(1_000_000)).toBe(false);
  // The home region is back, but only briefly.
  expect(plan(1_000_001, HOME)).toBe(false);
  expect(plan(1_050_000, HOME)).toBe(false);
  expect(plan(1_050_001)).toBe(false);
  const back = 1_060_000;
  expect(plan(back, HOME)).toBe(false);
  expect(plan(back + LIMITS.returnHomeMs - 1, HOME)).toBe(false);
  expect(plan(back + LIMITS.returnHomeMs, HOME)).toBe(true);
});
