import { expect, test } from 'vitest';
import { FRONTS, frontVerdicts } from '../../../bench/alternatives/fronts.ts';
import { NOT_COMPARED, ALTERNATIVES, REFERENCE } from '../../../bench/alternatives/list.ts';
import {
  aligned,
  exitCodeOf,
  figureCells,
  figuresOf,
  guaranteeCells,
  verdicts,
} from '../../../bench/alternatives/table.ts';
import { AGAINST_RELEASE, releaseVerdicts } from '../../../bench/alternatives/release.ts';
import { measured, runs } from './figures.ts';
import { markdownTable } from '../../../loadtest/report/text.ts';

test('a row has the medians, and how many times as fast Holdfast is', () => {
  const rows = figuresOf([runs('holdfast', [900, 1_000, 5_000]), runs('etcd-lock', [12, 8, 10])], REFERENCE);
  expect(rows[0]).toMatchObject({ opsPerSecond: 1_000, slowest: 900, fastest: 5_000, ratio: 1, failed: 0 });
  expect(rows[1]).toMatchObject({ opsPerSecond: 10, ratio: 100, target: 100, inFlight: 8, runs: 3 });
  expect(rows[0].inFlight).toBe(8 * 64);
  expect(rows[1].cores).toEqual({ server: 0.5, load: 0.25 });
});

test('targets are met, missed, or not judged without the row to compare with', () => {
  const met = figuresOf([runs('holdfast', [1_000]), runs('etcd-lock', [10])], REFERENCE);
  expect(verdicts(met)).toEqual([expect.stringMatching(/^met .*≥ 100 × etcd's lock service: 100 ×$/)]);
  const missed = figuresOf([runs('holdfast', [999]), runs('etcd-lock', [10])], REFERENCE);
  expect(verdicts(missed)).toEqual([expect.stringMatching(/^MISSED/)]);
  expect(verdicts(figuresOf([runs('etcd-lock', [10])], REFERENCE))).toEqual([
    expect.stringMatching(/^not judged/),
  ]);
});

test('being ahead of the raw pipeline requires a higher rate, not an equal one', () => {
  const judge = (own: number): string[] =>
    verdicts(figuresOf([runs('holdfast', [own]), runs('redis-always', [100])], REFERENCE));
  expect(judge(100)[0]).toMatch(/^MISSED {2}ahead of SET NX PX pipeline, always/);
  expect(judge(101)[0]).toMatch(/^met/);
});

test('an unavailable alternative gets a prominent row, and fails the run if all are required', () => {
  const missing = { sweep: [], saturated: [], paced: [], missing: 'there is no Go to build one' };
  const rows = figuresOf([runs('holdfast', [100]), runs('nats-always', [], missing)], REFERENCE);
  const text = aligned(figureCells(rows, 500));
  expect(text).toMatch(/NATS KV create, sync always +NOT MEASURED +there is no Go to build one/);
  expect(text).not.toContain('NaN');
  expect(verdicts(rows)).toEqual([]);
  expect(exitCodeOf(rows, true)).toBe(1);
  expect(exitCodeOf(rows, false)).toBe(0);
});

test('requests that failed or got no response are counted over all runs, and give exit code 1', () => {
  const bad = { failures: { 'it is held': 2 }, withoutResponse: 3 };
  const one = runs('redlock-always', [10, 10]);
  const rows = figuresOf([{ ...one, saturated: [measured(10, bad), measured(10, bad)] }], REFERENCE);
  expect(rows[0].failed).toBe(10);
  expect(rows[0].failures).toEqual({ 'it is held': 4 });
  expect(exitCodeOf(rows, false)).toBe(1);
  expect(exitCodeOf(figuresOf([one], REFERENCE), true)).toBe(0);
});

test('latencies at a rate that was not sustained are not shown', () => {
  const half = { offeredPerSecond: 500 };
  const one = runs('etcd3', [100], { paced: [measured(250, half)] });
  const [, row] = figureCells(figuresOf([one], REFERENCE), 500);
  expect(row.filter((cell) => cell === 'not sustained (50 %)')).toHaveLength(2);
});

test('columns are aligned, and Markdown cells are escaped', () => {
  expect(
    aligned([
      ['', 'a', 'b'],
      ['long name', '1', '2'],
    ]),
  ).toBe('           a  b\nlong name  1  2');
  expect(
    markdownTable([
      ['', 'a|b'],
      ['x', '1'],
    ]),
  ).toBe('|  | a\\|b |\n| --- | --- |\n| x | 1 |');
});

test('every alternative has a unique key and lists its guarantees', () => {
  expect(new Set(ALTERNATIVES.map(({ key }) => key)).size).toBe(ALTERNATIVES.length);
  expect(ALTERNATIVES.some(({ key }) => key === REFERENCE)).toBe(true);
  for (const row of guaranteeCells(ALTERNATIVES)) for (const cell of row.slice(1)) expect(cell).not.toBe('');
  for (const { concurrencies } of ALTERNATIVES)
    expect([...concurrencies].sort((a, b) => a - b)).toEqual(concurrencies);
  expect(NOT_COMPARED.map(({ name }) => name)).toEqual(['Consul']);
});

test('the front ends are compared in pairs, with the server CPU time per op', () => {
  const of = (key: string, rate: number) => {
    const peer = FRONTS.find((one) => one.key === key)!;
    return { ...runs('holdfast', [rate]), peer };
  };
  const rows = figuresOf([of('holdfast-http', 6_000), of('hello', 10_000), of('release-http', 5_000)], '');
  expect(frontVerdicts(rows)).toEqual([
    expect.stringMatching(/^met .*0\.60 × \(83\.3 and 50\.0 µs/),
    expect.stringMatching(/^MISSED .*1\.20 ×/),
    ...Array.from({ length: 4 }, () => expect.stringMatching(/^not judged/)),
  ]);
});

test("this version is compared with the release by rate and by the worker's CPU time per op", () => {
  const of = (key: string, rate: number, workerCores?: number) => ({
    ...runs('holdfast', [rate], { saturated: [measured(rate, { workerCores })] }),
    peer: AGAINST_RELEASE.find((one) => one.key === key)!,
  });
  const all = [of('holdfast', 500_000, 0.5), of('release', 400_000, 1.2), of('ceiling', 1_000_000)];
  expect(releaseVerdicts(figuresOf(all, REFERENCE))).toEqual([
    'met     worker CPU time per op in µs ≤ 0.6 × release: 0.33 × (1.00 and 3.00)',
    'MISSED  ops/s ≥ 1.6 × release: 1.25 × (500000 and 400000)',
    'met     ops/s ≥ 0.45 × ceiling: 0.50 × (500000 and 1000000)',
  ]);
  expect(releaseVerdicts(figuresOf(all.slice(0, 2), REFERENCE))[2]).toMatch(/^not judged/);
});
