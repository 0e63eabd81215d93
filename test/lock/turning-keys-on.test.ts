/** While API keys are turned on, the same holder is seen with and without a principal. */
import { expect, it } from 'vitest';
import type { OpWords } from './op-words.ts';
import { SlotRig } from './slot-rig.ts';

it.each([
  ['', 'shop', true],
  ['shop', '', true],
  ['shop', 'other', false],
])('what "%s" has acquired, "%s" can continue: %s', (before, principal, continues) => {
  const rig = new SlotRig();
  const claim = { name: 'n', token: 't' };
  const session = { name: 'bound', session: 's' };
  rig.run({ kind: 'acquire', ...claim, principal: before });
  rig.run({ kind: 'sessionOpen', ...session, principal: before });
  rig.run({ kind: 'acquire', ...session, token: 'u', flags: ['newStub'], principal: before });
  const ops: OpWords[] = [
    { kind: 'acquire', ...claim },
    { kind: 'renew', ...claim },
    { kind: 'release', ...claim },
    { kind: 'sessionRenew', ...session },
    { kind: 'stubRenew', ...session },
    { kind: 'acquire', ...session, name: 'further', token: 'v' },
    { kind: 'sessionEnd', ...session },
  ];
  expect(ops.map((op) => rig.run({ ...op, principal }).code === '')).toEqual(ops.map(() => continues));
});
