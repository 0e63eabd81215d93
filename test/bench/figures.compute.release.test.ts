/** If the docs or the constants differ from the stored results, run `npm run bench -- figures`. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { PAGES, withFigures } from '../../bench/figures/blocks.ts';
import { judged } from '../../bench/figures/levels.ts';
import { plot, PLOT } from '../../bench/figures/overload.ts';
import { PARTS, readAuditResults, readResult, rounded } from '../../bench/figures/parts.ts';
import { refit } from '../../bench/figures/refit.ts';
import { settingOf } from '../../bench/costs/scale/observe.ts';
import { type Circumstances, outcomeOf } from '../../loadtest/slo/outcome.ts';
import { FITTED } from '../../src/cli/capacity/fitted.ts';
import { predict, withExtraCosts } from '../../src/cli/capacity/model.ts';
import { COSTS } from '../cli/capacity/known-costs.ts';
import { latencies, newFound, newRun } from '../loadtest/slo/found.ts';

const [model, trail, held] = [readResult('model'), readAuditResults(), readResult('held')];
const unpadded = (text: string): string => text.replaceAll(/([ -])\1+/g, '$1');

test.each(PAGES)('%s shows the stored results', (path) => {
  const page = readFileSync(path, 'utf8');
  const edited = page.replace('<!-- /figures -->', 'a stale figure\n\n$&');
  expect(edited).not.toBe(page);
  expect(unpadded(page)).toBe(unpadded(withFigures(edited)));
});

test('the plot shows the stored result', () => {
  expect(readFileSync(PLOT, 'utf8')).toBe(plot(readResult('curve')));
});

test('holdfast capacity uses the fit of the stored results', () => {
  expect(FITTED).toEqual(JSON.parse(JSON.stringify(refit(model, trail, held), rounded)));
});

test('the fitted memory explains that of ten million locks', () => {
  const { locks, processBytes, processBytesPerLock } = FITTED.memory;
  expect((processBytes + (held.held - locks) * processBytesPerLock) / held.bytes).toBeCloseTo(1, 1);
  const { etcdBytes, etcdBytesPerLock } = FITTED.memory;
  const shard = etcdBytes + (held.held / 2 - locks) * etcdBytesPerLock;
  expect((2 * shard) / held.etcdBytes).toBeCloseTo(1, 1);
});

test('a refit recovers the costs of quotas, the audit trail and forwarding', () => {
  const secured = { front: 0.5, lanes: 0.25, other: 0, etcd: 0 };
  const audit = { front: 0, lanes: 0.5, other: 3, etcd: 1 };
  const samples = model.samples.map((sample) => {
    const { system, load } = sample.point;
    const costs =
      system.secured || system.audit ? withExtraCosts(COSTS, system.audit ? audit : secured) : COSTS;
    const { cores, ...predicted } = predict(costs, settingOf(sample.point, model.cores));
    const sustained = { offered: load.rate, achieved: load.rate, failed: 0 };
    return { ...sample, ...predicted, ...sustained, cores: { ...cores, relay: 0 } };
  });
  const found = refit({ ...model, samples }, trail, held);
  expect(found.costs.front.forward).toBeCloseTo(COSTS.front.forward);
  for (const part of ['front', 'lanes', 'other', 'etcd'] as const) {
    expect(found.securedCosts[part]).toBeCloseTo(secured[part]);
    expect(found.auditCosts[part]).toBeCloseTo(audit[part]);
  }
});

test.each([
  ['two processes', 'no point with forwarded ops'],
  ['audit log', 'lacks the point "audit log"'],
])('a refit without "%s" fails instead of assuming no cost', (series, message) => {
  const samples = model.samples.filter(({ point }) => !point.series.startsWith(series));
  expect(() => refit({ ...model, samples }, trail, held)).toThrow(message);
});

test.each([
  [{ isQuick: true }, 'complete run'],
  [{ members: 3 }, 'with --members 1'],
  [{ profiles: [newFound({ runs: [{ run: 1, startedAt: '', failure: 'etcd ended' }] })] }, 'etcd ended'],
])('unusable results of the gate are not stored: case %#', (change, message) => {
  const outcome = outcomeOf({ members: 1, profiles: [newFound()], ...change } as unknown as Circumstances);
  expect(() => PARTS.gate.keep(outcome)).toThrow(message);
});

test('a missed objective and a run that died are stored, and shown as missed', () => {
  const profiles = [
    newRun(),
    newRun({ latency: latencies(2, 7, 15), achieved: 400 }),
    { run: 1, startedAt: '', failure: 'p1 evicted a process' },
    newRun({ offered: 250, achieved: 250 }),
  ].map((run) => newFound({ runs: [run] }));
  const { rows } = PARTS.stretch.keep(outcomeOf({ members: 1, profiles } as unknown as Circumstances));
  const [met, missed, died, inconclusive] = JSON.parse(JSON.stringify(rows, rounded)).map(judged);
  expect(met).toEqual([expect.not.stringContaining('**'), 'met']);
  expect(missed).toEqual([
    'achieved ≥ 99 %: **80 %**; P50 ≤ 2.5 ms: 2.00; P95 ≤ 6 ms: **7.00**; P99 ≤ 20 ms: 15.0',
    '**missed**',
  ]);
  expect(died).toEqual(['', '**missed**: a run failed']);
  expect(inconclusive[1]).toBe('**inconclusive**');
});
