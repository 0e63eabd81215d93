import { expect, it } from 'vitest';
import { checkHistory, checkLevel, History, type Kind } from './history.ts';

function historyWith(failure?: { code: string; from: number; to: number }): History {
  const history = new History();
  const times = { askedAt: 0, grantedAt: 1, believedUntil: 2 };
  for (const kind of ['quick', 'wait', 'semaphore', 'long', 'session'] as Kind[])
    history.claims.push({ kind, name: kind, client: 'a', fencingToken: 1, ...times });
  history.events.push({ name: 'restart', isFailure: false, from: 10_000, to: 20_000 });
  history.events.push({ name: 'kill', isFailure: true, from: 100_000, to: 110_000 });
  if (failure) history.failures.push({ client: 'a', what: 'long', message: '', ...failure });
  return history;
}

it.each([
  ['unavailable', 105_000, 0],
  ['expired', 125_000, 0],
  ['unavailable', 125_000, 1],
  ['unavailable', 15_000, 1],
  ['expired', 15_000, 1],
  ['not_held', 105_000, 1],
  ['session_ended', 105_000, 1],
  ['quota_exceeded', 105_000, 1],
])('%s at %i ms is %i problems', (code, at, problems) => {
  expect(checkHistory(historyWith({ code, from: at, to: at + 1 }))).toHaveLength(problems);
});

it('fails a run in which a kind of claim is missing', () => {
  const history = historyWith();
  history.claims.pop();
  expect(checkHistory(history)).toEqual(['no claim of the kind "session"']);
});

it('allows a semaphore its permits, and no more', () => {
  const history = historyWith();
  const claim = { kind: 'semaphore', name: 'pool', client: 'a', limit: 2, askedAt: 0, grantedAt: 1 } as const;
  for (const fencingToken of [1, 2]) history.claims.push({ ...claim, fencingToken, believedUntil: 5 });
  expect(checkHistory(history)).toEqual([]);
  history.claims.push({ ...claim, fencingToken: 3, grantedAt: 4, believedUntil: 5 });
  expect(checkHistory(history)).toEqual([expect.stringContaining('3 holders')]);
});

it('tells a size that rises and falls from one that grows', () => {
  const sizes = (mib: (i: number) => number) => Array.from({ length: 100 }, (_, i) => mib(i) * 2 ** 20);
  expect(checkLevel(sizes((i) => 5 + (i % 20)))).toEqual([]);
  expect(checkLevel(sizes((i) => 5 + i / 4))).toHaveLength(1);
});
