/** The work that a session's locks cause while they are only held, on a virtual clock. */
import { expect, test, vi } from 'vitest';
import type { Lock } from '../../src/client/index.ts';
import { VERIFIES_MAX } from '../../src/client/limits.ts';
import type { HeldLock } from '../../src/client/locks/held-lock.ts';
import { Kind } from '../../src/platform/op.ts';
import { settled } from './model-world.ts';
import { Stage } from './stage.ts';

const TTL_MS = 30_000;

async function holdInSession(stage: Stage, count: number): Promise<readonly Lock[]> {
  const session = await settled(stage.world, stage.holdfast.session({ ttlMs: TTL_MS }));
  const names = Array.from({ length: count }, (_, i) => `item/${i}`);
  const locks = await settled(stage.world, session.acquireAll(names));
  await stage.pass(TTL_MS);
  return locks;
}

test('neither the timer nor a keep-alive visits a lock, and its loss is still signalled', async () => {
  const stage = new Stage({});
  const [lock] = await holdInSession(stage, 1);
  const visit = vi.fn<() => number>(() => Infinity);
  let isLost = false;
  lock.signal.addEventListener('abort', () => (isLost = true));
  Object.defineProperty((lock as HeldLock).claim, 'deadline', { get: visit, set: visit });
  await stage.pass(3 * TTL_MS);
  expect([visit.mock.calls.length, isLost]).toEqual([0, false]);
  stage.server.kill();
  await stage.pass(TTL_MS);
  expect(isLost).toBe(true);
});

test('after a reconnect, all locks that are still held are verified in turn', async () => {
  const stage = new Stage({});
  const locks = await holdInSession(stage, 2.5 * VERIFIES_MAX);
  stage.server.kill();
  stage.server.isUp = true;
  await stage.pass(5_000);
  await settled(stage.world, locks[0].release());
  stage.requests.length = 0;
  await stage.pass(TTL_MS + 1_000);
  const verified = stage.requests.filter(({ op }) => op === Kind.verify).map(({ name }) => name);
  expect(new Set(verified)).toEqual(new Set(locks.slice(1).map(({ name }) => name)));
});
