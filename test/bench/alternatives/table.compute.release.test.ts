import { expect, test } from 'vitest';
import { ALTERNATIVES, REFERENCE } from '../../../bench/alternatives/list.ts';
import { exitCodeOf, figureTables, figuresOf, verdicts } from '../../../bench/alternatives/table.ts';
import { measured, runs } from './figures.ts';
import { aligned, markdownTable } from '../../../loadtest/report/text.ts';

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

test('an unavailable alternative fails the run if all are required', () => {
  const missing = { sweep: [], saturated: [], paced: [], missing: 'there is no Go to build one' };
  const rows = figuresOf([runs('holdfast', [100]), runs('postgres-rows', [], missing)], REFERENCE);
  expect(verdicts(rows)).toEqual([]);
  expect(exitCodeOf(rows, true)).toBe(1);
  expect(exitCodeOf(rows, false)).toBe(0);
});

test('requests that failed or got no response are counted over all runs, and give exit code 1', () => {
  const bad = { errors: { 'it is held': 2, overloaded: 50 }, withoutResponse: 3 };
  const one = runs('redlock-always', [10, 10]);
  const rows = figuresOf([{ ...one, saturated: [measured(10, bad), measured(10, bad)] }], REFERENCE);
  expect(rows[0].failed).toBe(10);
  expect(rows[0].failures).toEqual({ 'it is held': 4, withoutResponse: 6 });
  expect(exitCodeOf(rows, false)).toBe(1);
  expect(exitCodeOf(figuresOf([one], REFERENCE), true)).toBe(0);
});

test('latencies at a rate that was not sustained are not shown', () => {
  const half = { offered: 500 };
  const one = runs('etcd-lock', [100], { paced: [measured(250, half)] });
  const [, [, row]] = figureTables(figuresOf([one], REFERENCE), 500);
  expect(row.slice(1)).toEqual(['50 %', 'not sustained', '']);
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

test('every alternative has a unique key, and ascending concurrencies', () => {
  const keys = ALTERNATIVES.map(({ key }) => key);
  expect(new Set(keys).size).toBe(keys.length);
  expect(ALTERNATIVES.some(({ key }) => key === REFERENCE)).toBe(true);
  for (const { concurrencies } of ALTERNATIVES)
    expect([...concurrencies].sort((a, b) => a - b)).toEqual(concurrencies);
});
