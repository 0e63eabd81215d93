/** How late the rejections of HTTP batches are: in virtual time, and then over HTTP. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { DelayedRejections } from '../../../src/api/admission/overload/delayed-rejections.ts';
import { setLimits } from '../../worker/rig.ts';
import { call } from '../rig/calls.ts';
import { startRig } from '../rig/rig.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

const MiB = 2 ** 20;

/** The principal `job` sends a batch on each connection as soon as the previous one is rejected. */
function flooded(connections: number, bytes: number) {
  const clock = new SteppedClock();
  const rejections = new DelayedRejections({ clock, requestTimeoutMs: 8_000 });
  const reject = (principal: string, size: number, respond: (waitedMs: number) => void): void => {
    const receivedAt = clock.now();
    const caller = { principal, address: '10.0.0.1', connection: 'http' };
    rejections.add({ caller, bytes: size, receivedAt }, () => respond(clock.now() - receivedAt));
  };
  const waits: number[] = [];
  const send = (): void => reject('job', bytes, (ms) => (waits.push(ms), clock.after(0.1, send)));
  for (let i = 0; i < connections; i++) send();
  return { clock, rejections, reject, waits };
}

test.each([1, 30, 1_000])('a caller with %i connections has about 16 MiB per second rejected', (count) => {
  const { clock, waits } = flooded(count, 75_000);
  clock.advance(60_000);
  expect((waits.length * 75_000) / 60 / (16 * MiB)).toBeCloseTo(1, 0.7);
});

test('no rejection comes after the request timeout', () => {
  const { clock, waits } = flooded(2_000, MiB);
  clock.advance(20_000);
  expect(Math.max(...waits)).toBeCloseTo(7_000);
});

test('beside a flood, another caller does not wait, and a small batch of the same one waits little', () => {
  const { clock, reject } = flooded(1_500, 75_000);
  clock.advance(10_000);
  const waited: Record<string, number> = {};
  for (const principal of ['web', 'job']) reject(principal, 500, (ms) => (waited[principal] = ms));
  clock.advance(50);
  expect(waited).toEqual({ web: 0, job: expect.any(Number) });
});

test('a stop sends each rejection at once, and only once', () => {
  const { clock, rejections, reject } = flooded(0, 0);
  const waits: number[] = [];
  reject('job', MiB, (ms) => waits.push(ms));
  rejections.stop();
  reject('job', MiB, (ms) => waits.push(ms));
  clock.advance(8_000);
  expect(waits).toEqual([0, 0]);
});

test('a batch without room gets its rejection from there, and a stop ends the delay', async () => {
  const rig = await startRig();
  onTestFinished(() => rig.stop());
  setLimits({ processRequestsMax: 0 });
  const { overload } = rig.front.core;
  const add = vi.spyOn(overload.delayedRejections, 'add').mockImplementation(() => {});
  const stop = vi.spyOn(overload.delayedRejections, 'stop');
  const body = { ops: [{ op: 'get', name: 'a' }] };
  const response = call(rig, 'POST', '/v1/batch', body);
  await until(() => add.mock.calls.length > 0);
  const [[batch, respond]] = add.mock.calls;
  expect(batch.bytes).toBe(JSON.stringify(body).length);
  respond();
  expect((await response).body.code).toBe('overloaded');
  rig.front.core.rejectClients();
  expect(stop).toHaveBeenCalled();
});
