import { expect, test } from 'vitest';
import { Kind, KIND_FLAG_BITS, KindFlag, Op, OpFlag } from '../../src/platform/op.ts';

const opOf = (kind: number): Op => Object.assign(new Op(), { kind });

test.each(Object.entries(Kind))('no bit has two meanings on a %s', (_, kind) => {
  const own = Object.values(KindFlag).filter(({ kinds }) => kinds & (1 << kind));
  const bits = [...Object.values(OpFlag), ...own.map(({ bit }) => bit & KIND_FLAG_BITS)];
  expect(new Set([0, ...bits]).size).toBe(1 + bits.length);
});

test("another kind's flag throws, although it has the same bit", () => {
  const op = opOf(Kind.get);
  op.set(KindFlag.cached);
  expect([op.has(KindFlag.cached), op.has(KindFlag.waiters)]).toEqual([true, false]);
  expect(() => op.has(KindFlag.sentOnce)).toThrow('kind "get"');
  expect(() => op.set(KindFlag.newStub, false)).toThrow('kind "get"');
});

test.each([
  ['waiterNumber', [Kind.cancelWait]],
  ['wantedFencingToken', [Kind.verify, Kind.force]],
  ['joinedSlot', [Kind.sessionJoin, Kind.sessionActivate]],
  ['claimCount', [Kind.confirm]],
  ['sinceIntactMs', [Kind.stubRenew]],
  ['queriedShard', [Kind.list]],
] as const)('only its kinds have %s', (field, kinds: readonly Kind[]) => {
  for (const kind of kinds) expect(Object.assign(opOf(kind), { [field]: 7 })[field]).toBe(7);
  for (const kind of Object.values(Kind).filter((other) => !kinds.includes(other))) {
    expect(() => opOf(kind)[field]).toThrow(TypeError);
    expect(() => (opOf(kind)[field] = 7)).toThrow(TypeError);
  }
});
