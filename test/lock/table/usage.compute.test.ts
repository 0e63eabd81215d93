import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { RowKind } from '../../../src/lock/table/row-kinds.ts';
import type { Slot } from '../../../src/lock/slot.ts';
import { emptyReport, Usage, type UsageReport } from '../../../src/lock/table/usage.ts';
import type { Counts } from '../../../src/lock/table/usage-table.ts';
import { richHistory, runStep } from '../reference/histories.ts';
import { SlotRig } from '../slot-rig.ts';
import { rowsOf } from '../slot-state.ts';

/** Counts the rows directly. */
function recount(slot: Slot): UsageReport {
  const counted = emptyReport();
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
    add(
      counted.namespaces,
      key.includes('\0') && !key.startsWith('\x01') ? key.slice(0, key.indexOf('\0')) : '',
      kind,
    );
  }
  return counted;
}

const reportOf = (usage: Usage): UsageReport => ({
  principals: usage.principals.report(),
  namespaces: usage.namespaces.report(),
});

test('the usage of principals and namespaces stays exact in random histories', async () => {
  let most = 0;
  await fc.assert(
    fc.property(richHistory(false), fc.nat(10), fc.nat(10), (steps, before, uncounted) => {
      const rig = new SlotRig();
      const usage = new Usage(() => Infinity);
      for (const step of steps.slice(0, before)) runStep(rig, step);
      rig.slot.countNewRowsIn(usage, rig.slot.counter);
      for (const step of steps.slice(before, before + uncounted)) runStep(rig, step);
      rig.slot.countOldRows();
      expect(reportOf(usage)).toEqual(recount(rig.slot));
      for (const step of steps.slice(before + uncounted)) {
        runStep(rig, step);
        expect(reportOf(usage)).toEqual(recount(rig.slot));
      }
      most = Math.max(most, rowsOf(rig.slot).length);
      rig.slot.uncountRows();
      expect(reportOf(usage)).toEqual(emptyReport());
    }),
    { numRuns: 300 },
  );
  expect(most).toBeGreaterThan(3);
});

function select(usage: Usage, key: string, principal: string): void {
  const bytes = Uint8Array.from(Buffer.from(key + principal, 'latin1'));
  usage.select(new DataView(bytes.buffer), 0, key.length, key.length, principal.length);
}

test('a session whose id has a zero byte counts in the default namespace', () => {
  const usage = new Usage(() => Infinity);
  select(usage, '\x01abc\0defghijklmno', 'ci');
  usage.add(RowKind.session, 1);
  expect([...usage.namespaces.report()]).toEqual([['', [0, 0, 1, 0]]]);
});

test('counts and limits stay with their names while thousands of names come and go', async () => {
  const limitOf = (name: string): number => 1 + (name.length % 2);
  const usage = new Usage((scope, name) => (scope === 'principals' ? limitOf(name) : Infinity));
  const held = new Set<string>();
  for (const number of await fc.sample(fc.nat(9_000), { seed: 52, numRuns: 30_000 })) {
    const name = number === 0 ? '' : String(number).padEnd(number % 65, 'é');
    select(usage, 'lock', name);
    if (usage.isAtLockLimit !== (held.has(name) && limitOf(name) === 1)) expect.fail(name);
    usage.add(RowKind.claim, held.has(name) ? -1 : 1);
    if (!held.delete(name)) held.add(name);
  }
  expect([...usage.principals.report().keys()].sort()).toEqual([...held].sort());
});
