import { describe, expect, test } from 'vitest';
import { COMPLETED, CPU, type Observation, P95, REJECTED } from '../../../bench/compare/figures.ts';
import { ROWS } from '../../../bench/compare/rows.ts';
import { isSlower, nextToRun, type Series } from '../../../bench/compare/schedule.ts';
import { judge, type Pair } from '../../../bench/compare/verdict.ts';
import { Random } from '../../../harness/random.ts';

const pairs = (...ratios: number[]): Pair<number>[] => ratios.map((ratio) => [100 * ratio, 100]);

describe('a figure', () => {
  test('has the geometric mean and the t interval of its ratios', () => {
    const { ratio, low, high } = judge(pairs(0.5, 1, 2), CPU);
    expect(ratio).toBeCloseTo(1);
    expect(high).toBeCloseTo(2 ** (4.303 / Math.sqrt(3)), 1);
    expect(low).toBeCloseTo(1 / high);
  });

  test.each([
    [CPU, [1.19, 1.2, 1.21], 'slower', true],
    [CPU, [0.79, 0.8, 0.81], 'faster', true],
    [COMPLETED, [1.19, 1.2, 1.21], 'faster', true],
    [COMPLETED, [0.79, 0.8, 0.81], 'slower', true],
    [CPU, [1.02, 1.02, 1.02, 1.02], 'no clear difference', true],
    [CPU, [0.9, 1.2, 1.5], 'no clear difference', false],
    [CPU, [2, 2], 'no clear difference', false],
  ])('gets its verdict in case %#', (figure, ratios, verdict, isSettled) => {
    expect(judge(pairs(...ratios), figure)).toMatchObject({ verdict, isSettled });
  });

  test('is not slower because three runs of one version happen to agree', () => {
    const figure = ROWS['http'].figures[0];
    expect(judge(pairs(1.09, 1.126, 1.15), figure)).toMatchObject({
      verdict: 'no clear difference',
      isSettled: false,
    });
  });

  test('may be 0', () => {
    const beside0 = (...values: number[]) =>
      judge(
        values.map((value) => [value, 0]),
        REJECTED,
      );
    expect(beside0(0, 0, 0)).toMatchObject({ ratio: 1, verdict: 'no clear difference', isSettled: true });
    expect(beside0(66, 70, 79).verdict).toBe('slower');
  });
});

describe('the schedule', () => {
  const BUDGET = { runsMax: 10, isLate: () => false };
  const newSeries = (name = 'row'): Series => ({ name, figures: [CPU], runs: [] });

  function addRun({ runs }: Series, ratio: number): void {
    const observation = (value: number) => ({ cpuUsPerOp: value, p95Ms: 10 }) as Observation;
    runs.push([observation(ratio), observation(1)]);
  }

  /** The share of simulated rows that end as slower, if a run's ratio has this standard deviation. */
  function alarmRate(trueRatio: number, deviation: number): number {
    const random = new Random(1);
    const normal = () => Math.sqrt(-2 * Math.log(1 - random.next())) * Math.cos(2 * Math.PI * random.next());
    const rows = Array.from({ length: 2_000 }, () => newSeries());
    for (const row of rows)
      while (nextToRun([row], BUDGET)) addRun(row, trueRatio * Math.exp(deviation * normal()));
    return rows.filter(isSlower).length / rows.length;
  }

  test('rarely raises a false alarm, although it judges after every run', () => {
    expect(alarmRate(1, 0.04)).toBeLessThan(0.005);
  });

  test('finds a loss of 15 %', () => {
    expect(alarmRate(1.15, 0.04)).toBeGreaterThan(0.97);
  });

  test.each([
    { isLate: false, order: 'quiet noisy quiet noisy quiet noisy noisy noisy' },
    { isLate: true, order: 'quiet noisy quiet noisy quiet noisy' },
  ])('gives more runs to a noisy row, unless it is late: $isLate', ({ isLate, order }) => {
    const all = ['quiet', 'noisy'].map((name) => ({ ...newSeries(name), figures: [CPU, P95] }));
    const names: string[] = [];
    for (let next; (next = nextToRun(all, { runsMax: 5, isLate: () => isLate }));) {
      names.push(next.name);
      addRun(next, next.name === 'quiet' ? 1 : [0.5, 2][next.runs.length % 2]);
    }
    expect(names.join(' ')).toBe(order);
  });
});
