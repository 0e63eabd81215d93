import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CoresSampler } from '../../../bench/system/cores.ts';
import { ALTERNATIVES } from '../../../bench/alternatives/list.ts';
import { Unavailable, type Alternative } from '../../../bench/alternatives/alternative.ts';
import {
  bestConcurrency,
  concurrencyAt,
  Session,
  type AlternativeRuns,
} from '../../../bench/alternatives/session.ts';
import { temporaryFolder } from '../../servers/holdfast.ts';
import { until } from '../../patience.ts';

const TIMES = { seconds: 1, sweepSeconds: 1, rateSeconds: 1, warmupSeconds: 0, rate: 10 };

test('the smallest concurrency that is nearly as good as the best is taken', () => {
  const steps = (...rates: number[]) =>
    rates.map((opsPerSecond, i) => ({ concurrency: 8 ** i, opsPerSecond, p95Ms: 1 }));
  expect(bestConcurrency(steps(10, 80, 100, 60))).toBe(64);
  expect(bestConcurrency(steps(10, 98, 100, 99))).toBe(8);
  expect(bestConcurrency(steps(50))).toBe(1);
});

test('the concurrency for a P95 lies between two steps of the sweep', () => {
  const sweep = [5, 10, 50].map((p95Ms, i) => ({ concurrency: 8 ** i, opsPerSecond: 1, p95Ms }));
  const at = [1, 5, 10, 30, 50, 99].map((p95Ms) => concurrencyAt(p95Ms, sweep));
  expect(at).toEqual([1, 1, 8, 36, 64, 64]);
});

test('an alternative that is unavailable or fails is recorded, not retried, and leaves no folder', async () => {
  const root = await temporaryFolder();
  const lines: string[] = [];
  let starts = 0;
  const alternativeWith = (error: Error): Alternative => ({
    ...ALTERNATIVES[0],
    start() {
      starts++;
      return Promise.reject(error);
    },
  });
  const session = new Session(TIMES, (line) => lines.push(line));
  const runsOf = (error: Error): AlternativeRuns => ({
    ...{ peer: alternativeWith(error), sweep: [], saturated: [], paced: [] },
    missing: undefined,
  });
  const unavailable = runsOf(new Unavailable('there is no Go'));
  const broken = runsOf(new Error('the port is taken'));
  for (const runs of [unavailable, unavailable, broken]) await session.run(runs, join(root.path, 'data'));
  expect(unavailable.missing).toBe('there is no Go');
  expect(broken.missing).toBe('it failed: the port is taken');
  expect(starts).toBe(2);
  expect(lines).toHaveLength(2);
  expect(existsSync(join(root.path, 'data'))).toBe(false);
  await root.remove();
});

test('the CPU time of child processes counts towards their server', async () => {
  const busy = 'while (process.cpuUsage().user < 500_000); console.log(); process.stdin.resume();';
  const shell = spawn('sh', ['-c', `"${process.execPath}" -e '${busy}'; true`]);
  const sampler = new CoresSampler(new Map([['shell', shell.pid!]]));
  const from = performance.timeOrigin + performance.now();
  await once(shell.stdout, 'data');
  const cores = () => sampler.between(from, performance.timeOrigin + performance.now())['shell'];
  await until(async () => expect(await cores()).toBeGreaterThan(0));
  expect(cores()).toBeLessThan(1.5);
  sampler.stop();
  shell.stdin.end();
  await once(shell, 'exit');
});
