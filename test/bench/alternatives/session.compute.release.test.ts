import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CoresSampler } from '../../../bench/system/cores.ts';
import { ALTERNATIVES } from '../../../bench/alternatives/list.ts';
import { Unavailable, type Alternative } from '../../../bench/alternatives/alternative.ts';
import { addRun, bestConcurrency, type AlternativeRuns } from '../../../bench/alternatives/session.ts';
import { Cluster } from '../../../harness/servers/cluster.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';

const TIMES = {
  seconds: 1,
  sweepSeconds: 1,
  rateSeconds: 1,
  warmupSeconds: 0,
  rate: 10,
  members: 1,
} as const;

test('the smallest concurrency that is nearly as good as the best is taken', () => {
  const steps = (...rates: number[]) =>
    rates.map((opsPerSecond, i) => ({ concurrency: 8 ** i, opsPerSecond }));
  expect(bestConcurrency(steps(10, 80, 100, 60))).toBe(64);
  expect(bestConcurrency(steps(10, 98, 100, 99))).toBe(8);
  expect(bestConcurrency(steps(50))).toBe(1);
});

test('an alternative that is unavailable or fails is recorded, not retried, and leaves no folder', async () => {
  const root = await temporaryFolder();
  let starts = 0;
  const alternativeWith = (error: Error): Alternative => ({
    ...ALTERNATIVES[0],
    start() {
      starts++;
      return Promise.reject(error);
    },
  });
  const runsOf = (error: Error): AlternativeRuns => ({
    ...{ peer: alternativeWith(error), sweep: [], saturated: [], paced: [] },
    missing: undefined,
  });
  const unavailable = runsOf(new Unavailable('there is no Go'));
  const broken = runsOf(new Error('the port is taken'));
  for (const runs of [unavailable, unavailable, broken]) await addRun(new Cluster(root.path), runs, TIMES);
  expect(unavailable.missing).toBe('there is no Go');
  expect(broken.missing).toBe('it failed: the port is taken');
  expect(starts).toBe(2);
  expect(existsSync(join(root.path, ALTERNATIVES[0].key))).toBe(false);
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
