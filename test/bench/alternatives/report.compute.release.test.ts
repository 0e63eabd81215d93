import { expect, test } from 'vitest';
import { REFERENCE } from '../../../bench/alternatives/list.ts';
import { sectionsOf, throughputChart } from '../../../bench/alternatives/report.ts';
import { figuresOf } from '../../../bench/alternatives/table.ts';
import { printed } from '../../../loadtest/report/report.ts';
import { measured, runs } from './figures.ts';

const missing = { sweep: [], saturated: [], paced: [], missing: 'there is no <Go>' };
const rows = figuresOf(
  [runs('holdfast', [500_000]), runs('etcd-lock', [4_000]), runs('postgres-rows', [], missing)],
  REFERENCE,
);

test('the chart has one bar per measured alternative, fastest first', () => {
  const svg = throughputChart(rows.toReversed());
  expect(svg).toMatch(/^<svg/);
  expect(svg.indexOf('500 k')).toBeGreaterThan(0);
  expect(svg).not.toContain('PostgreSQL');
  expect(svg).not.toContain('NaN');
});

test('there is a chart even when nothing could be measured', () => {
  expect(throughputChart(figuresOf([runs('postgres-rows', [], missing)], REFERENCE))).toMatch(/^<svg/);
});

test('the report lists missing alternatives with the reason', () => {
  const text = printed(sectionsOf(rows, 500));
  expect(text).toContain('NOT MEASURED: PostgreSQL, one row per lock: there is no <Go>');
  expect(text).toContain('125 ×');
  expect(text).not.toContain('NaN');
});

test('failures appear in the report', () => {
  const bad = runs('etcd-lock', [10], { saturated: [measured(10, { errors: { 'it is held': 7 } })] });
  const text = printed(sectionsOf(figuresOf([bad], REFERENCE), 500));
  expect(text).toContain(`FAILED: etcd's lock service: {"it is held":7}`);
});
