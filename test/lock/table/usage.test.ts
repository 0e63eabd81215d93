import fc from 'fast-check';
import { expect, test } from 'vitest';
import { RowKind } from '../../../src/lock/table/row-kinds.ts';
import type { Slot } from '../../../src/lock/slot.ts';
import { type Counts, Usage } from '../../../src/lock/table/usage.ts';
import { richHistory, runStep } from '../reference/histories.ts';
import { SlotRig } from '../slot-rig.ts';
import { rowsOf } from '../slot-state.ts';

/** Counts the rows directly. */
function recount(slot: Slot): Usage {
  const counted = new Usage();
  const add = (all: Map<string, Counts>, name: string, kind: number): void => {
    const counts: Counts = all.get(name) ?? [0, 0, 0, 0];
    counts[kind]++;
    all.set(name, counts);
  };
  const { claims } = slot;
  for (const row of claims.rows()) {
    const kind = claims.kind(row);
    if (![RowKind.claim, RowKind.waiter, RowKind.session].includes(kind as 0)) continue;
    const text = (at: number, length: number) =>
      Buffer.from(claims.bytes.slice(at, at + length)).toString('latin1');
    const key = text(claims.keyAt(row), claims.keyLength(row));
    add(counted.principals, text(claims.principalAt(row), claims.principalLength(row)), kind);
    add(counted.namespaces, key.includes('\0') ? key.slice(0, key.indexOf('\0')) : '', kind);
  }
  return counted;
}

test('the usage of principals and namespaces stays exact in random histories', () => {
  let most = 0;
  fc.assert(
    fc.property(richHistory(false), (steps) => {
      const rig = new SlotRig();
      const usage = new Usage();
      rig.slot.claims.countIn(usage);
      for (const step of steps) {
        runStep(rig, step);
        expect(usage).toEqual(recount(rig.slot));
      }
      most = Math.max(most, rowsOf(rig.slot).length);
      const later = new Usage();
      rig.slot.claims.countIn(later);
      expect([usage, later]).toEqual([new Usage(), recount(rig.slot)]);
    }),
    { numRuns: 300 },
  );
  expect(most).toBeGreaterThan(3);
});
