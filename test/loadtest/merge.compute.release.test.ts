import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type DriverResult, mergeLoads } from '../../loadtest/merge/loads.ts';
import { latencyOf, newHistogram } from '../../loadtest/results/result.ts';
import { useFolder } from '../folder.ts';
import { newResult } from './slo/found.ts';

const folder = useFolder();
const plan = {
  stretches: [{ seconds: 2, from: 500, to: 500 }],
  limits: { p95Ms: 25, achieved: 0.99 },
};

function json(id: string, more: Partial<DriverResult> = {}): string {
  return JSON.stringify({ ...newResult({ timeline: [] }), plan, driver: { id, of: 2 }, ...more });
}

function merge(...texts: (string | Buffer)[]): DriverResult {
  const paths = texts.map((_, i) => join(folder, `${i}.json`));
  texts.forEach((text, i) => writeFileSync(paths[i], text));
  return mergeLoads(paths);
}

test('the percentiles are those of all ops together', async () => {
  const recorded = (values: readonly number[]) => {
    const histogram = newHistogram();
    for (const value of values) histogram.recordValue(value);
    return { latency: latencyOf(histogram) };
  };
  const values = fc.array(fc.nat(1e7), { minLength: 1, maxLength: 200, size: 'max' });
  const property = fc.property(values, values, (a, b) => {
    expect(merge(json('a', recorded(a)), json('b', recorded(b)))).toMatchObject({
      // The maximum of a merge is rounded to its bucket.
      latency: { ...recorded([...a, ...b]).latency, maxMs: expect.any(Number) },
      offered: 1_000,
    });
  });
  await fc.assert(property, { numRuns: 10 });
});

test("it reads the pods' logs, also as PowerShell saves them", () => {
  const log = `\ufeffSending\r\n[pod/a] ${json('a')}\r\n1 s\r\n${json('b')}\r\n`;
  expect(merge(Buffer.from(log, 'utf16le')).answered).toBe(2_000);
});

test('a driver that stopped early adds only what it sent', () => {
  expect(merge(json('a'), json('b', { seconds: 1 })).achieved).toBe(750);
});

test.each([
  ['found the results of 1', []],
  ['twice', [json('a')]],
  ['5.0 s apart', [json('b', { fromWallMs: 5_000 })]],
  ['workloads or protocols differ', [json('b', { workload: 'get' })]],
  ['1.json has no complete JSON result', [json('b').slice(0, -9)]],
  ['1.json has no complete JSON result', ['null']],
  ['damaged', [json('b').replace('"histogram":"HIST', '"histogram":"AAAAAAAA')]],
])('it rejects results with "%s"', (message, others) => {
  expect(() => merge(json('a'), ...others)).toThrow(message);
});
