/** The work that a session's locks cause while they are only held, on a virtual clock. */
import { expect, test, vi } from 'vitest';
import type { Lock } from '../../src/client/index.ts';
import { VERIFIES_MAX } from '../../src/client/limits.ts';
import type { HeldLock } from '../../src/client/locks/held-lock.ts';
import { PLAIN_PARAMS } from '../../src/client/transport/call.ts';
import { Kind } from '../../src/platform/op.ts';
import { settled } from './model-world.ts';
import { TRANSPORTS } from './simulation/program.ts';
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

test.each(Object.entries(TRANSPORTS))(
  'over %s, one keep-alive reveals a forced lock without events',
  async (_, transport) => {
    const stage = new Stage({ transport });
    const locks = await holdInSession(stage, 5 * VERIFIES_MAX);
    stage.machine.reset();
    await stage.pass(5_000);
    const { name } = locks.at(-1)!;
    stage.service.handle(
      { op: Kind.force, name, token: '', ttlMs: 0, waitMs: 0, params: PLAIN_PARAMS },
      () => {},
    );
    stage.requests.length = 0;
    await stage.pass(TTL_MS / 3 + 500);
    expect(locks.filter(({ signal }) => signal.aborted).map(({ signal }) => signal.reason)).toMatchObject([
      { lock: name, reason: 'forced' },
    ]);
    expect(stage.requests.filter(({ op }) => op === Kind.verify)).toHaveLength(1);
  },
);

test('after the list [0], all locks are verified, also if requests fail', async () => {
  const stage = new Stage({});
  const locks = await holdInSession(stage, 2.5 * VERIFIES_MAX);
  const handle = stage.service.handle.bind(stage.service);
  const tries = new Map<string, number>();
  let lists = 0;
  stage.service.handle = (request, respond) => {
    const { op, name } = request;
    if (op === Kind.sessionRenew)
      return handle(request, (response) =>
        respond(lists++ > 0 ? response : Object.assign(response, { forced: [0] })),
      );
    tries.set(name, (tries.get(name) ?? 0) + 1);
    return tries.get(name) === 1 ? respond({ status: 500, code: 'internal' }) : handle(request, respond);
  };
  stage.machine.reset();
  await stage.pass(TTL_MS);
  expect(locks.map(({ name }) => tries.get(name))).toEqual(locks.map(() => 2));
});
