/** A tiny run of every pattern with every library. The measured times are ignored. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { fairnessOf } from '../../bench/alternatives/patterns/closed-loop.ts';
import { objectivesOf, type Results } from '../../bench/alternatives/patterns/objectives.ts';
import type { Rival } from '../../bench/alternatives/patterns/pairs.ts';
import { PARTS, readResult } from '../../bench/figures/parts.ts';
import { callers } from '../../bench/figures/headline.ts';
import { fewCallers, patterns, smallClients } from '../../bench/figures/patterns.ts';
import { ROOT, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { redisMissing } from '../servers/missing/redis.ts';

test.skipIf(etcdMissing || redisMissing)('every row has figures for the docs', async ({ onTestFinished }) => {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  const args = 'patterns --seconds 0.1 --warmup 0 --items 20 --json out.json'.split(' ');
  const options = { cwd: folder.path, env: { ...process.env, HOLDFAST_TEST_PATIENT: 'true' } };
  await promisify(execFile)(process.execPath, [join(ROOT, 'bench/run.ts'), ...args], options);
  const results = JSON.parse(await readFile(join(folder.path, 'out.json'), 'utf8'));
  const kept = PARTS.patterns.keep(results);
  const measured = (rival: Rival): number => kept.pairs.filter(({ ratios }) => ratios[rival]! > 0).length;
  expect([measured('redis'), measured('etcd')]).toEqual([27, 3]);
  expect([kept.rows.length, kept.growth.length, objectivesOf(kept).length]).toEqual([29, 6, 19]);
  for (const row of kept.rows) {
    expect(row).toMatchObject({ failed: 0, lost: 0 });
    expect(Math.min(row.perSecond, row.p50Ms, row.fairness, row.clientUs)).toBeGreaterThan(0);
  }
  const stored = { ...readResult('gate'), ...kept, release: '1.0.0' };
  expect([patterns, smallClients, fewCallers, callers].flatMap((block) => block(stored)).join()).not.toMatch(
    /NaN|undefined/,
  );
});

test('fairness is the share of the callers that get the turns', () => {
  expect([fairnessOf([3, 3, 3, 3]), fairnessOf([12, 0, 0, 0])]).toEqual([1, 0.25]);
});

test('an objective compares the rows of Holdfast, if both were measured', () => {
  const rows = [
    { name: 'free', library: 'redlock', clientUs: 500, serverUs: 500 },
    { name: 'free', library: 'holdfast', clientUs: 10, serverUs: 30 },
    { name: 'semaphore', library: 'holdfast', clientUs: 70, serverUs: 50 },
    { name: 'pool', library: 'holdfast', perSecond: 100 },
    { name: 'busy-pool', library: 'holdfast', perSecond: 90 },
    { name: 'group', library: 'holdfast', p50Ms: 1 },
  ];
  expect(objectivesOf({ rows, growth: [] } as unknown as Results)).toMatchObject([
    { value: 3, isMet: false },
    { value: 0.9, isMet: true },
  ]);
});
