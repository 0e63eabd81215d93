/** Locks that are still held when their client closes, on a virtual clock. */
import { describe, expect, test } from 'vitest';
import { GRACE_MS } from '../../src/client/limits.ts';
import { Kind } from '../../src/platform/op.ts';
import { settled } from './model-world.ts';
import { TRANSPORTS } from './simulation/program.ts';
import { Stage } from './stage.ts';

const TTL_MS = 6_000;

/** Returns whether the process could have exited at some moment of this time. */
async function couldExit(stage: Stage, withinMs: number): Promise<boolean> {
  for (let ms = 0; ms < withinMs && !stage.machine.wouldExit; ms += 50) await stage.pass(50);
  return stage.machine.wouldExit;
}

describe.each(Object.entries(TRANSPORTS))('over %s', (_, transport) => {
  test('a block keeps its lock through close and a reconnect, and the client then leaves nothing open', async () => {
    const stage = new Stage({ transport });
    const { holdfast, service, world } = stage;
    const block = stage.errorOf(holdfast.using('lock', { ttlMs: TTL_MS }, () => world.pause(5 * TTL_MS)));
    void holdfast.acquire('other');
    await world.pause(1_000);
    await holdfast.close({ releaseLocks: true });
    expect([service.holderOf('other'), stage.machine.warnings]).toEqual([undefined, []]);
    stage.machine.reset();
    await world.pause(3 * TTL_MS);
    expect(service.holderOf('lock')).toBeDefined();
    expect(await block).toMatchObject({ code: 'lock_lost', reason: 'closed' });
    expect(service.holderOf('lock')).toBeUndefined();
    await stage.pass(1_000);
    expect(stage.machine.openHandles).toBe(0);
  });

  test('a firing outlasts close and a reconnect, renews by hand, and leaves nothing open', async () => {
    const stage = new Stage({ transport });
    const { holdfast, service, world } = stage;
    const firing = holdfast.once('lock', 'monday', { ttlMs: TTL_MS }, async (lock) => {
      await world.pause(5 * TTL_MS);
      await lock.renew({ metadata: { step: 2 } });
      return lock.signal.aborted;
    });
    await stage.pass(1_000);
    await settled(world, holdfast.close());
    expect(stage.machine.warnings).toEqual([expect.stringContaining('"lock" is still running')]);
    expect(await couldExit(stage, TTL_MS)).toBe(true);
    stage.machine.reset();
    await stage.pass(2 * TTL_MS);
    expect(service.holderOf('lock')).toBeDefined();
    expect(await settled(world, firing)).toEqual({ ran: true, value: false });
    await stage.pass(1_000);
    expect(stage.machine.openHandles).toBe(0);
  });

  test('one grace period covers the waits for a firing and for the other holders', async () => {
    const stage = new Stage({ transport });
    const { holdfast, world } = stage;
    const { signal } = await stage.acquire(TTL_MS);
    const firing = holdfast.once('job', 'monday', {}, () => world.pause(7_000).then(() => signal.aborted));
    await stage.pass(1_000);
    let isClosed = false;
    void holdfast.close({ graceMs: 10_000 }).then(() => (isClosed = true));
    await stage.pass(9_000);
    expect([await firing, signal.aborted, isClosed]).toEqual([{ ran: true, value: false }, true, false]);
    await stage.pass(1_600);
    expect(isClosed).toBe(true);
  });

  test.each([undefined, 0, 4 * TTL_MS])(
    'a lock that nobody checks lasts for a grace period of %s ms and a full TTL',
    async (graceMs) => {
      const stage = new Stage({ transport });
      const { holdfast, service, world } = stage;
      const session = await settled(world, holdfast.session({ ttlMs: TTL_MS }));
      await settled(world, Promise.all([stage.acquire(TTL_MS), session.acquire('bound')]));
      await stage.pass(TTL_MS / 4);
      void holdfast.close({ graceMs });
      await stage.pass((graceMs ?? GRACE_MS) + TTL_MS - 100);
      expect(service.heldLocks()).toHaveLength(2);
      expect(stage.machine.warnings).toEqual([expect.stringMatching(/left to expire: "\w+", "\w+"\./)]);
      await stage.pass(1_000);
      expect(service.heldLocks()).toEqual([]);
      await stage.pass(TTL_MS);
      expect(stage.machine.openHandles).toBe(0);
    },
  );

  test('the warning names a bounded number of locks', async () => {
    const { holdfast, machine, world } = new Stage({ transport });
    await settled(world, holdfast.acquireAll(Array.from({ length: 25 }, (_, i) => `lock-${i}`)));
    await settled(world, holdfast.close({ graceMs: 0 }));
    expect(machine.warnings).toEqual([expect.stringMatching(/: ("lock-\d+",? ){20}and 5 more\./)]);
  });

  test('close returns as soon as the holders have released, and a session ends with its last lock', async () => {
    const stage = new Stage({ transport });
    const session = await settled(stage.world, stage.holdfast.session());
    const lock = await settled(stage.world, session.acquire('lock'));
    lock.signal.addEventListener('abort', () => void lock.release());
    await settled(stage.world, stage.holdfast.close({ graceMs: 600_000 }), 1_000);
    expect(stage.requests.slice(-2).map(({ op }) => op)).toEqual([Kind.release, Kind.sessionEnd]);
    expect([stage.machine.warnings, stage.machine.openHandles]).toEqual([[], 0]);
  });

  test('releaseLocks waits for no holder, and contradicts release: false', async () => {
    const stage = new Stage({ transport });
    const { holdfast, service, world } = stage;
    const { signal } = await stage.acquire(TTL_MS);
    expect(() => holdfast.close({ releaseLocks: true, release: false })).toThrow('contradicts');
    await settled(world, holdfast.close({ releaseLocks: true }), GRACE_MS / 2);
    expect([signal.aborted, service.heldLocks(), stage.machine.openHandles]).toEqual([true, [], 0]);
  });

  test.each(['client', 'session'])(
    "a %s's leadership is renewed while a firing outlasts close",
    async (of) => {
      const stage = new Stage({ transport });
      const { holdfast, service, world } = stage;
      const source = of === 'client' ? holdfast : await settled(world, holdfast.session({ ttlMs: TTL_MS }));
      const leadership = await settled(world, source.elect('lock', of === 'client' ? { ttlMs: TTL_MS } : {}));
      const { ended } = leadership;
      const firing = holdfast.once('job', 'monday', {}, async () => {
        await world.pause(6 * TTL_MS);
        return source.using('inner', {}, () => 7);
      });
      await stage.pass(1_000);
      await settled(world, holdfast.close());
      await stage.pass(3 * TTL_MS);
      expect([ended.aborted, service.holderOf('lock') !== undefined]).toEqual([true, true]);
      expect(await stage.errorOf(leadership.release())).toMatchObject({ reason: 'closed' });
      expect(await settled(world, firing)).toEqual({ ran: true, value: 7 });
      if ('end' in source) await stage.errorOf(source.end());
      await stage.pass(1_000);
      expect([service.heldLocks(), stage.machine.openHandles]).toEqual([[], 0]);
    },
  );

  test('work that stops at a check of its cancelled firing rejects with the reason', async () => {
    const [stage, stop] = [new Stage({ transport }), new AbortController()];
    const firing = stage.holdfast.once('job', 'monday', { signal: stop.signal }, (lock) => {
      stop.abort(new Error('stopped'));
      lock.assertHeld();
      throw new Error('the check has passed');
    });
    expect(await stage.errorOf(firing)).toBe(stop.signal.reason);
  });

  test('a firing that is cut off after close is lost before its claim expires', async () => {
    const stage = new Stage({ transport });
    const firing = stage.holdfast.once('lock', 'monday', { ttlMs: TTL_MS }, async ({ signal }) => {
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      return stage.service.holderOf('lock') !== undefined;
    });
    await stage.pass(1_000);
    await settled(stage.world, stage.holdfast.close());
    stage.machine.cut(10 * TTL_MS);
    expect(await stage.errorOf(firing)).toMatchObject({ reason: 'expired', value: true });
    await stage.pass(1_000);
    expect(stage.machine.openHandles).toBe(0);
  });

  test.each(['works', 'is down', 'is silent'])('the process can exit while the server %s', async (state) => {
    const stage = new Stage({ transport });
    await stage.acquire(TTL_MS);
    void stage.holdfast.using('block', { ttlMs: TTL_MS }, () => new Promise(() => {}));
    await stage.pass(1_000);
    await settled(stage.world, stage.holdfast.close());
    if (state === 'is down') stage.server.kill();
    if (state === 'is silent') stage.machine.cut(10 * TTL_MS);
    for (let i = 0; i < 4; i++) {
      await stage.pass(TTL_MS / 4);
      expect(await couldExit(stage, TTL_MS)).toBe(true);
    }
  });

  test.each([false, true])('a block keeps its session alive, with releaseLocks: %s', async (releaseLocks) => {
    const stage = new Stage({ transport });
    const { holdfast, service, world } = stage;
    const session = await settled(world, holdfast.session({ ttlMs: TTL_MS }));
    const block = stage.errorOf(session.using('block', {}, () => world.pause(4 * TTL_MS)));
    void session.acquire('other');
    await world.pause(1_000);
    await holdfast.close({ releaseLocks });
    await world.pause(3 * TTL_MS);
    const names = service.heldLocks().map(({ name }) => name);
    expect(names.toSorted()).toEqual(releaseLocks ? ['block'] : ['block', 'other']);
    await block;
    await stage.pass(2 * TTL_MS);
    expect(stage.requests.some(({ op }) => op === Kind.sessionEnd)).toBe(releaseLocks);
    expect([service.heldLocks(), stage.machine.openHandles]).toEqual([[], 0]);
  });

  test.each(['left to expire', 'gone at the server'])("a block's renewals end if it is %s", async (why) => {
    const stage = new Stage({ transport });
    void stage.holdfast.using('lock', { ttlMs: TTL_MS }, () => new Promise(() => {}));
    await stage.pass(1_000);
    await settled(stage.world, stage.holdfast.close({ release: why !== 'left to expire' }));
    if (why === 'gone at the server') stage.service.lock('lock').holders[0].expiry.expire();
    await stage.pass(TTL_MS + 1_000);
    expect([stage.service.holderOf('lock'), stage.machine.openHandles]).toEqual([undefined, 0]);
  });
});
