import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { SlotDemand } from '../../../src/api/wiring/slot-demand.ts';

const SLOTS = 12;

test('reports the slots in demand once per change', async () => {
  const list = fc.uniqueArray(fc.integer({ min: 0, max: SLOTS - 1 }), { maxLength: 6 });
  const step = fc.record({ process: fc.constantFrom('own', 'b', 'c'), list });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
      const reports: number[][] = [];
      const demand = new SlotDemand(SLOTS, (slots) => void reports.push([...slots]));
      const lists = new Map<string, readonly number[]>();
      let last: number[] = [];
      for (const { process, list } of steps) {
        lists.set(process, list);
        demand.update(process, Uint16Array.from(list).sort());
        const all = [...new Set([...lists.values()].flat())].sort((a, b) => a - b);
        const isNews = all.join() !== last.join();
        expect(reports.splice(0)).toEqual(isNews ? [all] : []);
        last = all;
      }
    }),
  );
});
