/** Groups whose requests a server rejects because they are too many, on a virtual clock. */
import { expect, test } from 'vitest';
import * as Op from '../../../src/client/protocol/ops.ts';
import { TokenBucket } from '../../../src/api/identity/token-bucket.ts';
import { settled } from '../model-world.ts';
import { Stage } from '../stage.ts';

const NAMES = Array.from({ length: 400 }, (_, i) => `item-${1_000 + i}`);

function limited(code: 'rate_limited' | 'overloaded'): Stage {
  const stage = new Stage({ ttlMs: 600_000, timeoutMs: 3_000 });
  const bucket = new TokenBucket({ perSecond: 20, burst: 20 });
  stage.service.onRequest = (request) => {
    stage.requests.push(request);
    const isAdmitted = request.op !== Op.acquire || bucket.take(1, stage.world.now) === 1;
    stage.service.rejection = isAdmitted ? undefined : code;
  };
  return stage;
}

test.each([
  ['rate_limited', 120_000],
  ['rate_limited', 0],
  ['overloaded', 120_000],
] as const)('after %s, a group with waitMs %d leaves room for other calls', async (code, waitMs) => {
  const stage = limited(code);
  const group = stage.holdfast.acquireAll(NAMES, { waitMs });
  const singles = [];
  for (let i = 0; i < 20; i++) {
    await stage.pass(500);
    singles.push(stage.holdfast.tryAcquire(`order-${i}`).catch((error: unknown) => error));
  }
  // The limit allows all of them within 21 s.
  expect(await settled(stage.world, group, 14_000)).toHaveLength(NAMES.length);
  expect((await Promise.all(singles)).filter((result) => result instanceof Error)).toEqual([]);
  expect(stage.requests.length).toBeLessThan(4 * NAMES.length);
  expect(stage.requests.filter(({ op }) => op === Op.release)).toEqual([]);
});

test('a waiting group keeps no lock that sorts after one that it still misses', async () => {
  const stage = new Stage({});
  const { service, holdfast, world } = stage;
  const busy = await stage.acquire(60_000, 'd');
  const throttled = new Set(['b']);
  service.onRequest = ({ name }) => (service.rejection = throttled.delete(name) ? 'rate_limited' : undefined);
  const group = holdfast.acquireAll([...'abcde'], { waitMs: 10_000 });
  await stage.pass(1_000);
  expect([...'abce'].filter((name) => service.holderOf(name))).toEqual([...'abc']);
  void busy.release();
  expect((await settled(world, group)).map(({ name }) => name)).toEqual([...'abcde']);
});

test.each(['overloaded', 'shard_unavailable'] as const)(
  'a group whose last locks keep getting %s ends after its wait and one timeout',
  async (code) => {
    const stage = new Stage({});
    const { service } = stage;
    service.onRequest = ({ name }) => (service.rejection = name === 'a' ? undefined : code);
    const error = await stage.errorOf(stage.holdfast.acquireAll([...'abc'], { waitMs: 2_000 }));
    expect([error.retryable, service.holderOf('a')]).toEqual([true, undefined]);
    expect(stage.world.now).toBeLessThan(12_500);
  },
);

test('a waiting group does not wait for its releases when the service is gone', async () => {
  const stage = new Stage({});
  (await stage.acquire(60_000, 'b')).detach();
  const group = stage.holdfast.acquireAll([...'abc'], { waitMs: 2_000 });
  await stage.pass(1_000);
  stage.server.kill();
  expect(await stage.errorOf(group)).toMatchObject({ code: 'unavailable' });
  expect(stage.world.now).toBeLessThan(13_500);
  await stage.pass(1_500);
  expect(stage.machine.wouldExit).toBe(true);
});
