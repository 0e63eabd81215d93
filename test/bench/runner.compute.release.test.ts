import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { QUESTIONS, SCENARIOS } from '../../bench/runner/scenarios.ts';
import { comparisonText, interleave, summarize } from '../../bench/runner/interleave.ts';
import { median, medianRatio, quantile } from '../../loadtest/results/statistics.ts';
import { stealFromNow } from '../../loadtest/report/steal.ts';

test.each([
  [[], NaN],
  [[3], 3],
  [[4, 1], 2.5],
  [[5, 1, 900], 5],
  [[10, 2, 3, 1], 2.5],
])('the median of %j is %d', (values, expected) => expect(median(values)).toBe(expected));

test('quantiles rise from the minimum to the maximum', async () => {
  const rises = fc.property(fc.array(fc.integer(), { minLength: 1 }), (values) => {
    const found = [0, 0.25, 0.5, 0.95, 1].map((share) => quantile(values, share));
    expect(found).toEqual(found.toSorted((a, b) => a - b));
    expect([found[0], found[4]]).toEqual([Math.min(...values), Math.max(...values)]);
  });
  await fc.assert(rises);
});

test('the event loop runs between turns, so that signals are handled', async () => {
  let hasRun = false;
  setImmediate(() => (hasRun = true));
  expect(await interleave(['a'], 2, () => hasRun)).toEqual([[false, true]]);
});

test('a ratio pairs the runs of one turn', () => expect(medianRatio([2, 20, 3], [1, 10, 9], Number)).toBe(2));

test.each([
  ['fixed', '0,2,4 1,3,5'],
  ['mirrored', '0,3,4 1,2,5'],
] as const)('variants take turns in %s order', async (order, expected) => {
  let step = 0;
  expect((await interleave(['a', 'b'], 3, () => step++, order)).join(' ')).toBe(expected);
});

test('a fractional number of runs is rejected', async () => {
  await expect(interleave(['a'], 1.5, String)).rejects.toThrow('whole number, not 1.5');
});

test('a comparison shows medians, and ratios to the first row', () => {
  const rows = [summarize('a', [{ ms: 1 }, { ms: 3 }]), summarize('b', [{ ms: 2 }, { ms: 4 }])];
  expect(comparisonText(rows)).toMatch(/^median of 2 +ms\na +2\.00\nb +3\.00 \(1\.50 ×\)$/);
});

test('steal time is a share of the ticks since the start', () => {
  let ticks = [500, 0, 0, 100, 0, 0, 0, 900];
  const steal = stealFromNow(() => ticks);
  ticks = [550, 0, 10, 115, 0, 0, 0, 925];
  expect(steal()).toBe(0.25);
});

test.each(Object.entries(SCENARIOS))('%s is listed under one question', (_, [program]) => {
  const path = program.href.slice(new URL('../../bench/', import.meta.url).href.length);
  expect(Object.values(QUESTIONS).filter((folder) => folder.test(path))).toHaveLength(1);
});
