import { expect, test } from 'vitest';
import { checkClaims, type Held } from '../../../harness/chaos/checker.ts';

function held(
  fencingToken: number,
  askedAt: number,
  grantedAt: number,
  believedUntil: number,
  name = 'x',
): Held {
  return { name, client: `client ${fencingToken}`, fencingToken, askedAt, grantedAt, believedUntil };
}

test('consecutive claims with rising tokens are accepted', () => {
  expect(
    checkClaims([held(1, 0, 1, 5), held(2, 4, 6, 9), held(7, 9, 10, 11), held(1, 0, 1, 50, 'y')]),
  ).toEqual([]);
});

test('two simultaneous holders are detected, even if one claim spans several others', () => {
  expect(checkClaims([held(1, 0, 1, 5), held(2, 2, 4, 9)])).toHaveLength(1);
  expect(checkClaims([held(1, 0, 1, 50), held(2, 2, 60, 70), held(3, 3, 10, 20)])[0]).toContain(
    'two holders',
  );
});

test('a falling token and a duplicate token are detected', () => {
  expect(checkClaims([held(5, 0, 1, 2), held(4, 3, 4, 5)])[0]).toContain('fell');
  expect(checkClaims([held(5, 0, 1, 2), held(5, 3, 4, 5)])[0]).toContain('one fencing token');
});

test('the tokens of concurrently requested claims may come in any order', () => {
  expect(checkClaims([held(5, 0, 2, 3), held(4, 1, 4, 5)])).toEqual([]);
});
