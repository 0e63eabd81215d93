import { expect, test } from 'vitest';
import { ALTERNATIVES, REFERENCE } from '../../../bench/alternatives/list.ts';
import { reportPage, throughputChart } from '../../../bench/alternatives/report.ts';
import { figuresOf } from '../../../bench/alternatives/table.ts';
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

test('the page is self-contained, and lists missing alternatives with the reason', () => {
  const html = reportPage(rows, ALTERNATIVES, 'How it was done.', 500, [['cores', '2']]);
  expect(html).not.toMatch(/(src|href)="http/);
  expect(html).toContain('there is no &lt;Go&gt;');
  expect(html).toContain('Not measured: Consul');
  expect(html).toContain('125 ×');
  expect(html).toContain('How it was done.');
});

test('failures appear in the table', () => {
  const bad = runs('etcd3', [10], { saturated: [measured(10, { failures: { 'it is held': 7 } })] });
  expect(reportPage(figuresOf([bad], REFERENCE), ALTERNATIVES, '', 500, [])).toMatch(
    /<td class="right">7<\/td>/,
  );
});
