/** Instances that start from one memory snapshot must not send the same tokens. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { makeToken } from '../../src/client/locks/tokens.ts';

afterEach(() => vi.restoreAllMocks());

test('tokens are distinct and well-formed across pools', () => {
  const tokens = Array.from({ length: 2_000 }, makeToken);
  expect(new Set(tokens).size).toBe(tokens.length);
  expect(tokens.filter((token) => !/^[\w-]{22}$/.test(token))).toEqual([]);
});

test('each turn of the event loop draws new random bytes', async () => {
  makeToken();
  await nextTurn();
  const draw = vi.spyOn(crypto, 'getRandomValues');
  makeToken();
  makeToken();
  expect(draw).toHaveBeenCalledOnce();
});

test('copies of one generator give different tokens at different times', async () => {
  vi.spyOn(crypto, 'getRandomValues').mockImplementation((zeros) => zeros);
  vi.spyOn(Date, 'now').mockReturnValue(1_800_000_000_000);
  const tokenAt = async (nowMs: number): Promise<string> => {
    await nextTurn();
    vi.spyOn(performance, 'now').mockReturnValue(nowMs);
    return makeToken();
  };
  expect(await tokenAt(1_000.001)).not.toBe(await tokenAt(1_000.002));
});
