import { DOMParser } from '@xmldom/xmldom';
import { readFile, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { pooledPercentiles } from '../../../loadtest/slo/figures.ts';
import { outcomeOf, type Outcome, readOutcome } from '../../../loadtest/slo/outcome.ts';
import type { ProfileRuns } from '../../../loadtest/slo/records.ts';
import { writeSloReport } from '../../../loadtest/slo/report.ts';
import { summaryOf } from '../../../loadtest/slo/words.ts';
import { latencies, newCeiling, newFound, newProfile, newRun } from './found.ts';
import { useFolder } from '../../folder.ts';

const HOSTILE = '<script>alert(1)</script> & "more"';
const DIED = { run: 2, startedAt: '2026-01-31T12:01:00.000Z', failure: HOSTILE };

const folder = useFolder();

function newOutcome(profiles: readonly ProfileRuns[], isQuick = false): Outcome {
  return outcomeOf({
    startedAt: '2026-01-31T12:00:00.000Z',
    endedAt: '2026-01-31T12:30:00.000Z',
    isQuick,
    isInterrupted: false,
    runs: 3,
    config: 'slo.yaml',
    nodeArgs: [],
    versions: { holdfast: '0.1.0', commit: 'abc', node: 'v20', etcd: '3.6' },
    machine: [
      ['processor', HOSTILE],
      ['cores', '2'],
    ],
    profiles,
  });
}

async function reportOf(outcome: Outcome): Promise<string> {
  return readFile(writeSloReport(outcome, folder), 'utf8');
}

test('the report contains all results, escaped', async () => {
  const steady = newFound({
    profile: newProfile({ about: HOSTILE, ceiling: true, targets: { p95Ms: 6, overCeilingP50Ms: 1 } }),
    runs: [newRun({ errors: { overloaded: 3 } }), DIED, newRun({ latency: latencies(2, 9, 30) }, 3)],
    ceilings: [newCeiling(latencies(1.5, 4, 9))],
  });
  const dead = newFound({ profile: newProfile({ name: 'dead' }), runs: [DIED] });
  const html = await reportOf(newOutcome([steady, dead]));
  expect(html).not.toContain('<script');
  const onError = (level: string, message: string): never => {
    throw new Error(`${level}: ${message}`);
  };
  const text = new DOMParser({ onError }).parseFromString(html.replace('<!doctype html>', ''), 'text/xml')
    .documentElement!.textContent!;
  for (const part of [
    ...[
      '0 of 2 profiles met their targets',
      'steady: MISSED',
      'dead: MISSED',
      `died: ${HOSTILE}`,
      'overloaded 3',
    ],
    ...[
      'P95 ≤ 6 ms (9.01 ms)',
      'the bare ceiling at the same rate',
      'Holdfast, the run with the highest P95',
    ],
    ...['run 3, which has the highest P95', '763 MiB', '2026-01-31 12:00:00 UTC'],
  ]) {
    expect(text).toContain(part);
  }
  const files = await readdir(join(folder, 'figures'));
  expect(files).toContain('steady-percentiles.svg');
  expect(files.filter((name) => name.startsWith('dead'))).toEqual([]);
  expect(JSON.parse(await readFile(join(folder, 'slo.json'), 'utf8'))).toMatchObject({ passed: false });
});

test('the charts of an earlier run are removed', async () => {
  await reportOf(newOutcome([newFound({ profile: newProfile({ name: 'old' }) })]));
  await reportOf(newOutcome([newFound({ profile: newProfile({ name: 'new' }) })]));
  const files = await readdir(join(folder, 'figures'));
  expect(files.filter((name) => name.startsWith('old'))).toEqual([]);
  expect(files).toContain('new-cpu.svg');
});

test('a quick run says that nothing was judged, and whether it works', async () => {
  const slow = newFound({ runs: [newRun({ latency: latencies(90, 95, 99) })] });
  const html = await reportOf(newOutcome([slow], true));
  expect(html).toContain('No target was judged. Everything works.');
  expect(html).toContain('not judged');
  expect(html).not.toContain('MISSED');
  const broken = newOutcome([newFound({ runs: [newRun({ errors: { internal: 1 } })] })], true);
  expect(broken.passed).toBe(false);
  expect(await reportOf(broken)).toContain('SOMETHING IS BROKEN');
});

test('an interrupted run fails, whatever it measured', () => {
  const { verdicts: _, passed, ...rest } = newOutcome([newFound()]);
  expect(passed).toBe(true);
  const outcome = outcomeOf({ ...rest, isInterrupted: true });
  expect(outcome.passed).toBe(false);
  expect(summaryOf(outcome)).toMatch(/only 1 of 3 runs.*0 of 1 profiles met their targets: INTERRUPTED/s);
});

test('a late driver makes a profile inconclusive, and no check is shown as met', async () => {
  const late = { ...DIED, failure: 'the driver was ready 3.0 s after its start time, and sent no load' };
  const found = newFound({ runs: [newRun(), late, newRun({}, 3)] });
  const html = await reportOf(outcomeOf({ ...newOutcome([found]), target: 'http://a' }));
  expect(html).toMatch(/runs that were completed, of 3.*steady: inconclusive.*only 2 of 3 runs.*not judged/s);
  expect(html).not.toMatch(/MISSED|class="good"/);
});

test('a profile without a description gets its report', async () => {
  expect(await reportOf(newOutcome([newFound({ profile: newProfile({ about: '' }) })]))).toContain(
    'steady: met',
  );
});

test('saved results are judged again', async () => {
  const runs = [newRun(), newRun({ achieved: 60 }, 2), newRun({}, 3)];
  const path = join(folder, 'old.json');
  await writeFile(path, JSON.stringify({ ...newOutcome([newFound()]), profiles: [newFound({ runs })] }));
  expect(await readOutcome(path)).toMatchObject({ passed: false, verdicts: [{ met: false }] });
});

test('the percentile curve passes through the judged percentiles and ends where too few ops remain', () => {
  const curve = pooledPercentiles([2, 30, 4].map((p50) => latencies(p50, 50, 90)));
  const at = (percentile: number): number => curve.findLast(([from]) => from <= percentile)![1];
  expect(at(50)).toBeCloseTo(30, 1);
  expect(at(95)).toBeCloseTo(50, 1);
  expect(at(98)).toBeCloseTo(90, 0);
  // Ten of the 3,000 ops lie beyond P99.67.
  expect(curve.at(-1)![0]).toBeCloseTo(99.6, 1);
  expect(pooledPercentiles([])).toEqual([]);
});
