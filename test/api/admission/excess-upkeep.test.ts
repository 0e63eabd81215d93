import { expect, test } from 'vitest';
import { ExcessUpkeep, Misses } from '../../../src/api/admission/overload/upkeep.ts';
import { Kind, Op } from '../../../src/platform/op.ts';

test('a claim is renewed once per second, and upkeep has less headroom only while some is rejected', () => {
  const excess = new ExcessUpkeep();
  const op = Object.assign(new Op(), { kind: Kind.renew, hash: 77 });
  const renew = () => [excess.rejectionOf(op, new Misses(excess)), excess.headroom];
  expect(renew()).toEqual([undefined, 3]);
  expect(renew()).toEqual(['repeated_renewal', 2]);
  excess.sweep(1_000);
  expect(renew()).toEqual([undefined, 2]);
  excess.sweep(4_000);
  expect(renew()).toEqual([undefined, 3]);
});
