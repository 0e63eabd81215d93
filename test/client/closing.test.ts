/** Locks that are still in use when their client closes, on a virtual clock. */
import { describe, expect, test } from 'vitest';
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
    void holdfast.acquire('unused');
    await world.pause(1_000);
    await holdfast.close();
    expect(service.holderOf('unused')).toBeUndefined();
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

  test('a lock and a session that are granted during a close are renewed until their holders end them', async () => {
    const stage = new Stage({ transport });
    const { holdfast, service, world } = stage;
    const firing = holdfast.once('job', 'monday', {}, () => world.pause(5_000));
    void holdfast.acquire('older');
    await stage.pass(1_000);
    await settled(world, holdfast.close());
    const lock = await stage.acquire(TTL_MS);
    const session = await settled(world, holdfast.session({ ttlMs: TTL_MS }));
    const hasEndedSession = (): boolean => stage.requests.some(({ op }) => op === Kind.sessionEnd);
    await settled(world, firing);
    await stage.pass(3 * TTL_MS);
    expect([service.heldLocks().map(({ name }) => name), hasEndedSession()]).toEqual([['lock'], false]);
    await stage.errorOf(lock.release());
    await stage.errorOf(session.end());
    await stage.pass(1_000);
    expect([service.heldLocks(), hasEndedSession(), stage.machine.openHandles]).toEqual([[], true, 0]);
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
    (await stage.acquire(TTL_MS)).assertHeld();
    await settled(stage.world, stage.holdfast.close());
    if (state === 'is down') stage.server.kill();
    if (state === 'is silent') stage.machine.cut(10 * TTL_MS);
    for (let i = 0; i < 4; i++) {
      await stage.pass(TTL_MS / 4);
      expect(await couldExit(stage, TTL_MS)).toBe(true);
    }
  });

  test('a session lasts as long as its last lock in use, and its other locks are released', async () => {
    const stage = new Stage({ transport });
    const session = await settled(stage.world, stage.holdfast.session({ ttlMs: TTL_MS }));
    const [used] = await settled(stage.world, Promise.all([session.acquire('a'), session.acquire('b')]));
    used.assertHeld();
    await settled(stage.world, stage.holdfast.close());
    await stage.pass(3 * TTL_MS);
    expect(stage.service.heldLocks().map(({ name }) => name)).toEqual(['a']);
    await stage.errorOf(used.release());
    await stage.pass(1_000);
    expect(stage.requests.some(({ op }) => op === Kind.sessionEnd)).toBe(true);
    expect(stage.machine.openHandles).toBe(0);
  });

  test("work that watches only its session's signal keeps all its locks", async () => {
    const stage = new Stage({ transport });
    const session = await settled(stage.world, stage.holdfast.session({ ttlMs: TTL_MS }));
    await settled(stage.world, session.acquire('a'));
    expect(session.signal.aborted).toBe(false);
    await settled(stage.world, stage.holdfast.close());
    await stage.pass(3 * TTL_MS);
    expect(stage.service.holderOf('a')).toBeDefined();
    await stage.errorOf(session.end());
    await stage.pass(1_000);
    expect([stage.service.holderOf('a'), stage.machine.openHandles]).toEqual([undefined, 0]);
  });

  test.each(['left to expire', 'gone at the server'])('the renewals end if the lock is %s', async (why) => {
    const stage = new Stage({ transport });
    (await stage.acquire(TTL_MS)).assertHeld();
    await settled(stage.world, stage.holdfast.close({ release: why !== 'left to expire' }));
    if (why === 'gone at the server') stage.service.lock('lock').holders[0].expiry.expire();
    await stage.pass(TTL_MS + 1_000);
    expect([stage.service.holderOf('lock'), stage.machine.openHandles]).toEqual([undefined, 0]);
  });
});
