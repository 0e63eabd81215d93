import { describe, expect, test } from 'vitest';
import { judge } from '../../../loadtest/slo/judge.ts';
import { missedText, tableText, verdictText } from '../../../loadtest/slo/words.ts';
import { mergeLatencies } from '../../../loadtest/results/latency.ts';
import type { Failure } from '../../../loadtest/slo/records.ts';
import { latencies, newCeiling, newFound, newProfile, newRun } from './found.ts';

const DIED: Failure = { run: 2, startedAt: '2026-01-31T12:00:00.000Z', failure: 'Holdfast ended' };

describe('a profile', () => {
  test('passes if it meets every target', () => {
    const verdict = judge(newFound());
    expect(verdict.met).toBe(true);
    expect(verdict.checks.map(({ target, met }) => [target, met])).toEqual([
      ['achieved', true],
      ['errorRate', true],
      ['p50Ms', true],
      ['p95Ms', true],
      ['p99Ms', true],
    ]);
    expect(missedText(verdict)).toEqual([]);
  });

  test('that could not send everything in time works, but misses its targets', () => {
    const slow = judge(newFound({ runs: [newRun({ unsent: 400, achieved: 300 })] }));
    expect(slow).toMatchObject({ met: false, worked: true, errors: 400 });
    const broken = judge(newFound({ runs: [newRun({ unsent: 400, withoutResponse: 1 })] }));
    expect(broken).toMatchObject({ met: false, worked: false });
  });

  test('names notable steal time, but only if it missed a target', () => {
    const textOf = (steal: number, p50Ms: number): string =>
      missedText(
        judge(newFound({ runs: [{ ...newRun({ latency: latencies(p50Ms, 5, 15) }), steal }] })),
      ).join();
    expect(textOf(0.3, 4)).toContain('withheld 30 %');
    expect(textOf(0.01, 4)).not.toContain('withheld');
    expect(textOf(0.3, 2)).toBe('');
  });

  const handOff = { handOff: latencies(4, 9, 9) };
  test.each([
    ['achieved', newRun({ achieved: 490 }), 'achieved ≥ 99 % (98 %)'],
    ['errorRate', newRun({ errors: { overloaded: 1 } }), 'no errors (0.1 %)'],
    ['errorRate', newRun({ withoutResponse: 1 }), 'no errors (0.1 %)'],
    ['errorRate', newRun({ cut: 1 }), 'no errors (0.1 %)'],
    ['errorRate', newRun({ unsent: 1 }), 'no errors (0.1 %)'],
    ['p50Ms', newRun({ latency: latencies(2.6, 5, 15) }), 'P50 ≤ 2.5 ms (2.60 ms)'],
    ['p95Ms', newRun({ latency: latencies(2, 6.1, 15) }), 'P95 ≤ 6 ms (6.10 ms)'],
    ['p99Ms', newRun({ latency: latencies(2, 5, 21) }), 'P99 ≤ 20 ms (21.01 ms)'],
    ['handOffP50Ms', newRun(handOff), 'hand-off P50 ≤ 3 ms (4.00 ms)'],
    ['handOffP95Ms', newRun(handOff), 'hand-off P95 ≤ 8 ms (9.01 ms)'],
  ] as const)('that misses %s reports that target and no other', (target, run, text) => {
    const { targets } = newProfile();
    const bounds = {
      ...targets,
      ...(target.startsWith('handOff') ? { [target]: target === 'handOffP50Ms' ? 3 : 8 } : {}),
    };
    const verdict = judge(newFound({ profile: newProfile({ targets: bounds }), runs: [run] }));
    expect(verdict.met).toBe(false);
    expect(verdict.checks.filter(({ met }) => !met).map((check) => check.target)).toEqual([target]);
    expect(missedText(verdict)).toEqual([text]);
  });

  test('compares cached reads with strong ones of the same run, and counts hits', () => {
    const targets = { cachedP50Ms: 1, strongOverCached: 3, cacheHits: 0.8 };
    const runOf = (cached: number, strong: number, cacheHits: number) => {
      const run = newRun({ byOp: { cached: latencies(cached, 9, 9), get: latencies(strong, 9, 9) } });
      return { ...run, counters: { ...run.counters, cacheHits } };
    };
    const profile = newProfile({ targets });
    expect(judge(newFound({ profile, runs: [runOf(0.9, 3, 0.81)] })).met).toBe(true);
    expect(missedText(judge(newFound({ profile, runs: [runOf(2, 4, 0.7)] })))).toEqual([
      'P50 of cached reads ≤ 1 ms (2.00 ms)',
      'P50 of forwarded strong reads ÷ P50 of cached ones ≥ 3 (2.0)',
      'cache hits ≥ 80 % (70 %)',
    ]);
    // Without cached reads nothing was measured.
    expect(judge(newFound({ profile })).checks.map(({ measured }) => measured)).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });

  test('compares cached reads with forwarded strong reads if the owners are known', () => {
    const byOp = {
      cached: latencies(0.2, 9, 9),
      'cached, other owner': latencies(1, 9, 9),
      get: latencies(1, 9, 9),
      'get, other owner': latencies(4, 9, 9),
    };
    const profile = newProfile({ targets: { strongOverCached: 3, cachedP50Ms: 1 } });
    const { checks } = judge(newFound({ profile, runs: [newRun({ byOp })] }));
    const measured = Object.fromEntries(checks.map((check) => [check.target, check.measured]));
    expect(measured['cachedP50Ms']).toBeCloseTo(1, 2);
    expect(measured['strongOverCached']).toBeCloseTo(4, 1);
  });

  test('is judged by all ops of its runs, and points out the run that differs', () => {
    const runs = [5, 900, 5].map((p95, i) => newRun({ latency: latencies(2, p95, p95) }, i + 1));
    const verdict = judge(newFound({ runs }));
    expect(verdict).toMatchObject({ met: false, figures: { runs: 3, p95Ms: expect.closeTo(900, -1) } });
    expect(tableText([verdict], false)).toMatch(
      /\n {2}run 3 +500 +100 % .*run 2 differs much.*P95 was 900 ms/s,
    );
  });

  test('is inconclusive if the driver sent half of its rate', () => {
    const verdict = judge(newFound({ runs: [newRun({ offered: 250, achieved: 250 })] }));
    expect(missedText(verdict)).toEqual([expect.stringContaining('sent 250 of the 500 ops/s')]);
    expect(verdictText(verdict, false)).toBe('inconclusive');
  });

  test.each([
    ['every op failed', { achieved: 0, errors: { forbidden: 1_000 }, latency: mergeLatencies([]) }],
    ['half of the ops were lost', { achieved: 250, cut: 500 }],
  ])('with only a latency target is not met if %s', (_, result) => {
    const profile = newProfile({ targets: { p95Ms: 25 } });
    expect(judge(newFound({ profile, runs: [newRun(result)] })).met).toBe(false);
  });

  test('counts the errors of all runs together', () => {
    const runs = [newRun(), newRun({ errors: { overloaded: 3 } }, 2), newRun({}, 3)];
    expect(judge(newFound({ runs }))).toMatchObject({
      errors: 3,
      errorRate: 0.001,
      met: false,
      worked: false,
    });
  });

  test('is compared with the ceiling of the same runs', () => {
    const profile = newProfile({ ceiling: true, targets: { overCeilingP50Ms: 1 } });
    const ceilings = [
      newCeiling(latencies(1.2, 3, 9)),
      newCeiling(latencies(0.8, 3, 9), 2),
      newCeiling(latencies(1.2, 3, 9), 3),
    ];
    const runs = [1, 2, 3].map((run) => newRun({ latency: latencies(2, 5, 15) }, run));
    expect(judge({ profile, runs, ceilings })).toMatchObject({
      met: true,
      ceiling: { p50Ms: expect.closeTo(1.2, 2) },
    });
    const near = judge({ profile, runs, ceilings: ceilings.slice(1, 2) });
    expect(missedText(near)).toEqual(['P50 over the ceiling ≤ 1 ms (1.20 ms)']);
  });

  test('misses a target that was not measured', () => {
    const profile = newProfile({ targets: { handOffP95Ms: 8, overCeilingP50Ms: 1 } });
    expect(missedText(judge(newFound({ profile })))).toEqual([
      'hand-off P95 ≤ 8 ms (not measured)',
      'P50 over the ceiling ≤ 1 ms (not measured)',
    ]);
  });

  test('fails if a run died, and names the run', () => {
    const verdict = judge(newFound({ runs: [newRun(), DIED] }));
    expect(verdict).toMatchObject({ met: false, worked: false, died: ['run 2: Holdfast ended'] });
    expect(verdict.checks.every(({ met }) => met)).toBe(true);
    expect(judge(newFound({ ceilings: [DIED] }))).toMatchObject({
      met: false,
      died: ['ceiling of run 2: Holdfast ended'],
    });
    expect(judge(newFound({ runs: [DIED] })).figures).toBeUndefined();
    expect(judge(newFound({ runs: [] }))).toMatchObject({ met: false, worked: false });
  });

  test.each([
    { twoHolders: 1, fallingFences: 0, examples: [] },
    { twoHolders: 0, fallingFences: 1, examples: [] },
  ])('fails after a single safety violation: %j', (safety) => {
    const verdict = judge(newFound({ runs: [newRun({ safety }), newRun({}, 2), newRun({}, 3)] }));
    expect(verdict).toMatchObject({ unsafe: 1, met: false, worked: false });
    expect(missedText(verdict)[0]).toContain('NOT SAFE');
  });

  test('misses a target whose measured value is NaN', () => {
    const verdict = judge(newFound({ runs: [newRun({ offered: 0, achieved: 0 })] }));
    expect(verdict.checks.find(({ target }) => target === 'achieved')).toMatchObject({ met: false });
  });
});

test('errors outside the measured time do not count towards the error rate, but break a quick run', () => {
  const runs = [newRun({ errors: { overloaded: 900 }, unmeasuredErrors: 900 })];
  expect(judge(newFound({ runs }))).toMatchObject({ errors: 0, errorRate: 0, met: true, worked: false });
});

describe('saturated CPUs', () => {
  const used = (total: number) => ({ total, main: 0.1, others: [total - 0.1] });
  /** Together with the 0.2 cores of the load, 1.9 cores. */
  const cpu = { holdfast: used(0.8), 'holdfast-2': used(0.2), etcd: used(0.4), 'etcd-2': used(0.3) };
  const found = (result: Parameters<typeof newRun>[0]) => newFound({ runs: [{ ...newRun(result), cpu }] });

  test('are reported with the cores that the whole rate would need', () => {
    const verdict = judge(found({ achieved: 250 }), 2);
    expect(verdict.met).toBe(false);
    expect(missedText(verdict).at(-1)).toBe(
      'the CPUs were saturated (1.90 of 2 cores); this load needs about 5 cores',
    );
    expect(judge(found({ latency: latencies(9, 9, 9) }), 2).saturation?.needed).toBe(3);
  });

  test('are estimated from the rate of the profile if errors lowered the offered rate', () => {
    const verdict = judge(found({ offered: 300, achieved: 125, errors: { overloaded: 350 } }), 2);
    expect(verdict.saturation?.needed).toBe(10);
  });

  test('are not reported if the targets were met or cores were idle', () => {
    expect(judge(found({}), 2).saturation).toBeUndefined();
    expect(judge(found({ achieved: 250 }), 4).saturation).toBeUndefined();
  });
});

test('a quick run tolerates missed targets, but not failed ops', () => {
  const slow = judge(newFound({ runs: [newRun({ latency: latencies(50, 60, 70) })] }));
  expect([slow.met, slow.worked, verdictText(slow, true), verdictText(slow, false)]).toEqual([
    false,
    true,
    'works',
    'MISSED',
  ]);
  const failed = judge(newFound({ runs: [newRun({ cut: 1 })] }));
  expect(verdictText(failed, true)).toBe('BROKEN');
});

test('the table has a line for each profile and its ceiling, and what was missed', () => {
  const met = judge(newFound({ ceilings: [newCeiling(latencies(1, 2, 3))] }));
  const missed = judge(
    newFound({
      profile: newProfile({ name: 'peak' }),
      runs: [newRun({ latency: latencies(2, 7, 15) }), DIED],
    }),
  );
  const lines = tableText([met, missed], false).split('\n');
  expect(lines[0]).toMatch(/^profile +offered\/s +achieved +P50 ms +P95 ms +P99 ms +verdict$/);
  expect(lines[1]).toMatch(/^steady +500 +100 % +2\.00 +5\.00 +15\.0\d +met$/);
  expect(lines[2]).toMatch(/^ {2}its ceiling +500 +100 % +1\.00 /);
  expect(lines[3]).toMatch(/^peak .* MISSED$/);
  expect(lines.slice(5)).toEqual([
    'Missed:',
    '  peak: died: run 2: Holdfast ended',
    '  peak: P95 ≤ 6 ms (7.00 ms)',
  ]);
});

test('the table shows the figures that are judged', () => {
  const run = newRun({ byOp: { cached: latencies(0.4, 1, 2) }, handOff: latencies(3, 4, 5) });
  const runs = [{ ...run, counters: { ...run.counters, cacheHits: 0.9 } }];
  const profile = newProfile({ targets: { cachedP50Ms: 1, cacheHits: 0.8, handOffP50Ms: 4 } });
  const lines = tableText([judge(newFound({ profile, runs }))], false).split('\n');
  expect(lines.slice(1).map((line) => line.trim().split(/ {2,}/))).toEqual([
    ['steady (cached reads)', '500', '100 %', '0.40', '–', '–', 'met'],
    ['cache hits', '90 %'],
    ['release to next grant', '3.00', '–'],
  ]);
});

test('a profile misses its target if the audit trail was behind in one run, or was not measured', () => {
  const profile = newProfile({ targets: { auditLagMs: 3_000 } });
  const isMet = (...lags: number[]): boolean =>
    judge(newFound({ profile, runs: lags.map((auditLagMs) => ({ ...newRun(), auditLagMs })) })).met;
  expect([isMet(900, 3_000, 900), isMet(900, 3_001, 900)]).toEqual([true, false]);
  expect(judge(newFound({ profile })).met).toBe(false);
});

test.each([
  [300, true],
  [290, false],
])('expected rejections are left out of the achieved share: %i of 300 ops/s', (achieved, met) => {
  const runs = [newRun({ offered: 500, seconds: 2, refusals: { lock_held: 400 }, achieved })];
  expect(judge(newFound({ runs })).met).toBe(met);
});

test('the verdict names the rate that was sent, if expected rejections have lowered it', () => {
  const judged = (rejected: number) => {
    const run = newRun({
      offered: 500 - rejected / 2,
      achieved: 500 - rejected,
      refusals: { lock_held: rejected },
      skippedByKind: { release: rejected },
    });
    return judge(newFound({ runs: [run] }));
  };
  expect(verdictText(judged(480), false)).toBe('met at 260 of 500 ops/s');
  expect(tableText([judged(480)], false)).toContain('steady: a rejected acquire has no release');
  expect(verdictText(judged(4), false)).toBe('met');
  expect(tableText([judged(4)], false)).not.toContain('rejected');
});

test('the achieved share is of the whole rate, also if failed acquires had no releases', () => {
  const runs = [newRun({ offered: 465_363, achieved: 324_318, errors: { overloaded: 270_000 } })];
  const verdict = judge(newFound({ profile: newProfile({ rate: 600_000 }), runs }));
  expect(tableText([verdict], false)).toMatch(/steady +600,000 +54\.05 %/);
});
