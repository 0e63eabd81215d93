import { expect, test } from 'vitest';
import { commitLatencyMs, depthOf, predict, type Setting } from '../../../src/cli/capacity/model.ts';
import { COSTS } from './known-costs.ts';

const SETTING: Setting = {
  ...{ opsPerSecond: 66_667, opsPerFrame: 64, processes: 1, lanes: 1, shards: 1, forwarded: 0 },
  ...{ isLocal: true, distanceMs: 0, sendTicks: Infinity, wait: 0.5, sharedCores: undefined, extraCores: 0 },
};

test('the depth grows with the distance, up to its limit', () => {
  const depths = [0, 9, 10, 20, 150].map((distanceMs) => depthOf({ ...SETTING, distanceMs }));
  expect(depths).toEqual([1, 1, 2, 4, 4]);
});

test('in a busy pipeline an op waits for half of the spacing, even if it follows a response', () => {
  expect(commitLatencyMs(35, 100, 1, 4)).toBeCloseTo(40, 9);
});

test('a pipeline to a distant etcd lowers the latency, and costs more commits', () => {
  const far = { ...SETTING, distanceMs: 20 };
  const [serial, pipelined] = [predict(COSTS, { ...far, depthMax: 1 }), predict(COSTS, far)];
  expect(serial.p50Ms / serial.commitMs).toBeGreaterThan(1.5);
  expect(pipelined.p50Ms / pipelined.commitMs).toBeLessThan(1.25);
  expect(pipelined.commitsPerSecond).toBeGreaterThan(3 * serial.commitsPerSecond);
  expect(pipelined.cores.etcd).toBeGreaterThan(serial.cores.etcd);
});
