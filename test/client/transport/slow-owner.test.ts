/** A service whose responses are late, but in time for the locks. */
import { expect, test } from 'vitest';
import type { Lock } from '../../../src/client/index.ts';
import { settled } from '../model-world.ts';
import { Stage } from '../stage.ts';

test.each([
  [3_000, 800],
  [6_000, 1_000],
  [6_000, 1_400],
  [6_000, 1_800],
  [30_000, 7_000],
])('locks of %d ms outlast a delay of %d ms, and the client soon stays', async (ttlMs, delayMs) => {
  const stage = new Stage({});
  const locks: Lock[] = [];
  for (let i = 0; i < 20; i++) {
    locks.push(await stage.acquire(ttlMs, `lock-${i}`));
    await stage.pass(ttlMs / 60 - 50);
  }
  let connections = 0;
  stage.server.accepts = () => ++connections > 0;
  stage.service.delayMs = delayMs;
  await stage.pass(ttlMs);
  expect(connections).toBeLessThanOrEqual(2);
  connections = 0;
  for (let i = 0; i < 10; i++) await Promise.all([stage.holdfast.get('other'), stage.pass(ttlMs)]);
  expect([connections, locks.filter(({ signal }) => signal.aborted).length]).toEqual([0, 0]);
});

test('the client leaves a server that gets stuck after the service has been slow', async () => {
  const stage = new Stage({});
  const lock = await stage.acquire(6_000);
  stage.service.delayMs = 1_400;
  await stage.pass(10_000);
  stage.service.delayMs = 0;
  await stage.pass(6_000);
  stage.server.fault = 'holds';
  stage.server.accepts = () => !(stage.server.fault = undefined);
  await stage.pass(10_000);
  expect([stage.server.fault, lock.signal.aborted]).toEqual([undefined, false]);
});

test('a lock goes on renewing itself after both copies of a renewal by hand have succeeded', async () => {
  const stage = new Stage({ timeoutMs: 30_000 });
  const lock = await stage.acquire(30_000);
  // The client changes links after 6 s. The first copy succeeds at 9 s, and the second at 15 s.
  stage.service.delayMs = 9_000;
  await settled(stage.world, lock.renew({ ttlMs: 30_000 }));
  await stage.pass(7_000);
  stage.service.delayMs = 0;
  await stage.pass(60_000);
  expect(lock.signal.aborted).toBe(false);
});
