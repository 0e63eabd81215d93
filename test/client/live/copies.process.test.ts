/** Loads the client a second time, as frameworks and test runners do. */
import { expect, test, vi } from 'vitest';
import { useServer } from './server.ts';

const live = useServer();

async function loadCopy() {
  vi.resetModules();
  return {
    ...(await import('../../../src/client/index.ts')),
    ...(await import('../../../src/client/fence/index.ts')),
    ...(await import('../../../src/client/redlock/redlock.ts')),
  };
}

test('instanceof gives the same result for the errors of both copies', async () => {
  const [first, second] = [await loadCopy(), await loadCopy()];
  const names = Object.keys(first).filter((name) => name.endsWith('Error')) as 'HoldfastError'[];
  expect(second.HoldfastError).not.toBe(first.HoldfastError);
  const errors: object[] = names.map((name) => Object.create(first[name].prototype));
  for (const name of names) {
    const expected = errors.map((error) => first[name].prototype.isPrototypeOf(error));
    expect(
      errors.map((error) => error instanceof second[name]),
      name,
    ).toEqual(expected);
  }
  class Own extends first.HoldfastError {}
  const values: unknown[] = [new Own('own', ''), new first.HoldfastError('other', ''), new Error(), null];
  expect(values.map((value) => value instanceof Own)).toEqual([true, false, false, false]);
  expect(values.map((value) => value instanceof second.HoldfastError)).toEqual([true, true, false, false]);
});

test("a copy that is loaded under Vitest's fake timers works", async ({ onTestFinished }) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { Holdfast } = await loadCopy();
  await using holdfast = new Holdfast({ url: live.server.url });
  expect(await holdfast.using('order-12345', {}, () => 'granted')).toBe('granted');
});
