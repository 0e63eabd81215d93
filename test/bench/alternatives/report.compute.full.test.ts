import { expect, test } from 'vitest';
import { ALTERNATIVES, REFERENCE } from '../../../bench/alternatives/list.ts';
import { sectionsOf, throughputChart } from '../../../bench/alternatives/report.ts';
import { figuresOf } from '../../../bench/alternatives/table.ts';
import { printed } from '../../../loadtest/report/report.ts';
import { measured, runs } from './figures.ts';

const missing = { sweep: [], saturated: [], paced: [], missing: 'there is no <Go>' };
const rows = figuresOf(
  [runs('holdfast', [500_000]), runs('etcd-lock', [4_000]), runs('nats-always', [], missing)],
  REFERENCE,
);

test('the chart has one bar per measured alternative, fastest first, labelled with its durability', () => {
  const svg = throughputChart(rows.toReversed(), ALTERNATIVES);
  expect(svg).toMatch(/^<svg/);
  expect(svg.indexOf('500 k')).toBeGreaterThan(0);
  expect(svg).toContain('on disk first');
  expect(svg).not.toContain('NATS');
  expect(svg).not.toContain('NaN');
});

test('a lock that is only in memory is marked as such', () => {
  const one = figuresOf([runs('postgres-advisory', [20_000])], REFERENCE);
  expect(throughputChart(one, ALTERNATIVES)).toContain('not on disk');
});

test('there is a chart even when nothing could be measured', () => {
  expect(throughputChart(figuresOf([runs('nats-always', [], missing)], REFERENCE), ALTERNATIVES)).toMatch(
    /^<svg/,
  );
});

test('the report lists missing alternatives with the reason', () => {
  const text = printed(sectionsOf(rows, ALTERNATIVES, 500));
  expect(text).toContain('NOT MEASURED: NATS KV create, sync always: there is no <Go>');
  expect(text).toContain('NOT COMPARED: Consul');
  expect(text).toContain('125 ×');
  expect(text).not.toContain('NaN');
});

test('failures appear in the report', () => {
  const bad = runs('etcd3', [10], { saturated: [measured(10, { errors: { 'it is held': 7 } })] });
  const text = printed(sectionsOf(figuresOf([bad], REFERENCE), ALTERNATIVES, 500));
  expect(text).toContain('FAILED: etcd3 Lock (npm): {"it is held":7}');
});
