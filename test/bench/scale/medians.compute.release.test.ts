import { expect, test } from 'vitest';
import { BASE_LOAD, BASE_SYSTEM, DIMENSIONS } from '../../../bench/costs/scale/dimensions.ts';
import { medians } from '../../../bench/costs/scale/medians.ts';
import { modelPoints, settingOf } from '../../../bench/costs/scale/observe.ts';
import type { Point, Sample } from '../../../bench/costs/scale/point.ts';
import { tableOf } from '../../../bench/costs/scale/tables.ts';
import { printed } from '../../../loadtest/report/report.ts';

const POINT: Point = { x: 1, series: 'a', system: BASE_SYSTEM, load: BASE_LOAD };

function sample(of: Partial<Sample> = {}): Sample {
  return {
    ...{ dimension: 'shards', run: 0, point: POINT, offered: 66_667, achieved: 66_000 },
    ...{ p50Ms: 2, p95Ms: 6, p99Ms: 9, commitsPerSecond: 500, commitMs: 1.5 },
    ...{ distanceMs: 0, failed: 0, errors: {}, refused: 0, memory: { holdfast: 150e6, etcd: 90e6 } },
    cores: { front: 0.1, lanes: 0.4, other: 0.05, etcd: 0.5, load: 0.2, relay: 0 },
    ...of,
  };
}

test('runs of a point become one sample, field by field; failures add up', () => {
  const runs = [2, 9, 4].map((p50Ms, run) =>
    sample({ run, p50Ms, failed: run, memory: { holdfast: 100 + p50Ms, etcd: 1 } }),
  );
  const other = sample({ point: { ...POINT, x: 2 } });
  const [one, two] = medians([...runs, other]);
  expect(one).toMatchObject({ p50Ms: 4, failed: 3, memory: { holdfast: 104 }, point: { x: 1 } });
  expect(two.point.x).toBe(2);
});

test('the model excludes points that failed, were not sustained or used the embedded store', () => {
  const embedded = { ...POINT, system: { ...BASE_SYSTEM, store: 'embedded' as const } };
  const points = modelPoints(
    [sample(), sample({ failed: 1 }), sample({ achieved: 60_000 }), sample({ point: embedded })],
    2,
  );
  expect(points).toHaveLength(1);
  expect(points[0].setting).toMatchObject({ sharedCores: 2, forwarded: 0, isLocal: true });
});

test('the forwarded share follows from who owns the names', () => {
  const of = (processes: number, owner: 'own' | 'others' | 'any') =>
    settingOf({ ...POINT, system: { ...BASE_SYSTEM, processes }, load: { ...BASE_LOAD, owner } }, 2)
      .forwarded;
  expect(of(1, 'any')).toBe(0);
  expect(of(3, 'own')).toBe(0);
  expect(of(3, 'others')).toBe(1);
  expect(of(3, 'any')).toBeCloseTo(2 / 3, 9);
});

test('a table shows its figures as text and as Markdown', () => {
  const shards = DIMENSIONS.find(({ name }) => name === 'shards')!;
  const sections = [{ heading: 'Shards', tables: [tableOf(shards, [sample()])] }];
  expect(printed(sections)).toContain('2.00 / 6.00 / 9.00');
  expect(printed(sections, true)).toMatch(/^\|( --- \|)+$/m);
  expect(printed(sections, true)).toContain('0.100 / 0.400 / 0.050 / 0.500 / 0.200');
});

test('every dimension has distinct points, in quick and full runs', () => {
  for (const isQuick of [true, false]) {
    for (const dimension of DIMENSIONS) {
      const points = dimension.points({ isQuick, seconds: 1, warmupSeconds: 1, heldMax: 10_000_000 });
      const keys = new Set(points.map(({ series, x }) => `${series} ${x}`));
      expect(keys.size, dimension.name).toBe(points.length);
      expect(points.length).toBeGreaterThan(1);
    }
  }
});
