/** Individual failures on a virtual clock, each with the exact result that the client promises. */
import { describe, expect, test } from 'vitest';
import { type HoldfastOptions } from '../../src/client/index.ts';
import { IDLE_MS } from '../../src/client/limits.ts';
import { Kind } from '../../src/platform/op.ts';
import { settled } from './model-world.ts';
import { TRANSPORTS } from './simulation/program.ts';
import { Stage } from './stage.ts';

const HOUR_MS = 3_600_000;

describe.each(Object.entries(TRANSPORTS))('over %s', (_, transport) => {
  const stageOf = (options: Partial<HoldfastOptions> = {}, seed = 1): Stage =>
    new Stage({ transport, ...options }, seed);

  test('a wait of an hour keeps its position, with one request every four minutes', async () => {
    const stage = stageOf();
    const lock = await stage.acquire(HOUR_MS);
    const first = stage.wait();
    await stage.pass(100_000);
    const second = stage.wait();
    await stage.pass(HOUR_MS - 100_000);
    const [token] = stage.service.waitersOf('lock');
    expect(stage.requests.filter((request) => request.token === token)).toHaveLength(15);
    await settled(stage.world, lock.release());
    await stage.pass(1_000);
    expect([first.lock?.lockToken, second]).toEqual([token, {}]);
  });

  test.each(['the service is away', 'the process is blocked'])(
    'a wait goes on if %s when it turns 240 s old',
    async (what) => {
      const stage = stageOf();
      const lock = await stage.acquire(HOUR_MS);
      const waiting = stage.wait();
      await stage.pass(235_000);
      if (what === 'the service is away') stage.server.kill();
      else stage.machine.block(100_000);
      await stage.pass(100_000);
      stage.server.isUp = true;
      await stage.pass(6_000);
      expect(stage.service.waitersOf('lock')).toHaveLength(1);
      await settled(stage.world, lock.release());
      await stage.pass(1_000);
      expect(waiting.lock?.remainingMs()).toBeGreaterThan(0);
    },
  );

  test.each([
    [2_500, 3_500],
    [12_000, 15_000],
  ])('a connection that takes %d ms is used if timeoutMs is %d', async (connectMs, timeoutMs) => {
    const stage = stageOf({ timeoutMs });
    stage.machine.connectMs = connectMs;
    const lock = await stage.acquire(HOUR_MS);
    const waiting = stage.wait();
    await stage.pass(60_000);
    await settled(stage.world, lock.release());
    await stage.pass(1_000);
    expect(waiting.lock).toBeDefined();
  });

  test.each([
    { status: 404, text: 'no route' },
    { status: 403, text: '{"code":"forbidden"}' },
    { status: 200, text: '{}' },
  ])(
    'a lock and a wait outlast a proxy that responds %j until a second before the deadline',
    async (response) => {
      for (let seed = 1; seed <= 5; seed++) {
        const stage = stageOf({}, seed);
        const lock = await stage.acquire(30_000);
        const waiting = stage.wait();
        await stage.pass(1_000);
        stage.server.proxyResponse = response;
        stage.server.breakConnections();
        await stage.pass(lock.remainingMs() - 1_000);
        stage.server.proxyResponse = undefined;
        await stage.pass(60_000);
        expect([lock.signal.aborted, waiting]).toEqual([false, {}]);
      }
    },
  );

  test.each(['moving', 'internal'] as const)('a lock outlasts renewals that get %s', async (code) => {
    const stage = stageOf();
    const lock = await stage.acquire(30_000);
    stage.service.rejection = code;
    await stage.pass(lock.remainingMs() - 1_000);
    stage.service.rejection = undefined;
    await stage.pass(60_000);
    expect(lock.signal.aborted).toBe(false);
  });

  test('an error after a timeout has the last response', async () => {
    const stage = stageOf();
    const lock = await stage.acquire(15_000);
    stage.service.rejection = 'moving';
    const reading = stage.errorOf(stage.holdfast.get('lock'));
    stage.world.after(1_000, () => stage.machine.cut(HOUR_MS));
    expect(await reading).toMatchObject({ code: 'unavailable', message: expect.stringContaining('moving') });
    await stage.pass(15_000);
    expect(lock.signal.reason).toMatchObject({ reason: 'expired', cause: { code: 'unavailable' } });

    const proxied = stageOf();
    proxied.server.proxyResponse = { status: 404, text: '' };
    expect((await proxied.errorOf(proxied.holdfast.get('lock'))).message).toContain('status 404');
  });

  test('a key that Holdfast rejects is final', async () => {
    const stage = stageOf({ apiKey: 'key' });
    await stage.acquire(HOUR_MS);
    const waiting = stage.wait();
    await stage.pass(1_000);
    stage.server.accepts = () => false;
    stage.server.breakConnections();
    await stage.pass(1_000);
    expect(waiting.error).toMatchObject({ code: 'unauthenticated' });
  });

  test('an apiKey function may fail or be late with the next token, but not forever', async () => {
    let token: string | Error = 'first';
    const stage = stageOf({ apiKey: () => (token instanceof Error ? Promise.reject(token) : token) });
    const lock = await stage.acquire(30_000);
    const waiting = stage.wait();
    await stage.pass(9_000);
    stage.server.accepts = (key) => key === 'second';
    stage.server.closeWebSockets();
    await stage.pass(3_000);
    token = new Error('the identity provider is down');
    await stage.pass(10_000);
    token = 'second';
    await stage.pass(60_000);
    expect([lock.signal.aborted, waiting]).toEqual([false, {}]);
    stage.server.accepts = () => false;
    stage.server.breakConnections();
    await stage.pass(15_000);
    expect(waiting.error).toMatchObject({ code: 'unauthenticated' });
  });

  test('a rejected first token is replaced once', async () => {
    for (const [accepted, code] of [
      ['2', undefined],
      ['3', 'unauthenticated'],
    ]) {
      let tokens = 0;
      const stage = stageOf({ apiKey: () => String(++tokens) });
      // Over HTTP each link calls the function twice: for its ping, and for the request.
      const perLink = transport === TRANSPORTS.http ? 2 : 1;
      stage.server.accepts = (key) => Number(key) === Number(accepted) * perLink;
      const waiting = stage.wait();
      await stage.pass(1_000);
      expect([waiting.lock === undefined, waiting.error?.code]).toEqual([code !== undefined, code]);
    }
  });

  test('danger comes when a third of the TTL is left', async () => {
    const stage = stageOf();
    const lock = await stage.acquire(30_000);
    const left: number[] = [];
    lock.on('danger', () => left.push(Math.round(lock.remainingMs() / 100)));
    stage.server.kill();
    await stage.pass(60_000);
    expect(left).toEqual([100]);
  });

  test('a grant whose response was lost is renewed before the rest of its TTL ends', async () => {
    const stage = stageOf({ timeoutMs: 60_000 });
    stage.service.onRequest = () => {
      stage.service.onRequest = () => {};
      stage.machine.cut(22_000);
    };
    const lock = await stage.acquire(30_000);
    await stage.pass(60_000);
    expect([lock.fencingToken, lock.signal.aborted]).toEqual([1, false]);
  });

  test.each(['succeed', 'are rejected'])(
    "the holder's overlapping renewals cost no lock if they %s",
    async (fate) => {
      const stage = stageOf();
      const { server, service, world } = stage;
      const [accept, serve] = [server.accept.bind(server), server.serve.bind(server)];
      const late =
        <T>(send: (response: T) => void) =>
        (response: T) =>
          world.after(150, () => send(response));
      server.accept = (send, close) => accept(late(send), close);
      server.serve = (path, init, send, close) => serve(path, init, late(send), close);
      const lock = await stage.acquire(5_000);
      service.onRequest = ({ ttlMs }) => {
        service.rejection = ttlMs > 0 && fate === 'are rejected' ? 'forbidden' : undefined;
      };
      for (let report = 0; report < 150; report++) {
        lock.renew({ ttlMs: 5_000 }).catch(() => undefined);
        await stage.pass(100);
      }
      lock.assertHeld();
    },
  );

  test('a shorter TTL that is retried after a later renewal still limits the trust', async () => {
    const stage = stageOf();
    const lock = await stage.acquire(60_000);
    stage.service.rejection = 'moving';
    const shortening = lock.renew({ ttlMs: 2_000 });
    await stage.pass(50);
    stage.service.rejection = undefined;
    await settled(stage.world, Promise.all([shortening, lock.renew({ ttlMs: 60_000 })]));
    expect(stage.requests.at(-1)).toMatchObject({ ttlMs: 2_000 });
    expect(lock.remainingMs()).toBeLessThan(2_000);
  });

  test.each(['the lock', 'its token'])(
    'a lock outlasts a shorter TTL from %s that arrives minutes late',
    async (sender) => {
      const stage = stageOf({ timeoutMs: 1_000 });
      const { world, holdfast } = stage;
      const lock = await stage.acquire(HOUR_MS);
      const short = { ttlMs: 20_000 };
      const jam = (): void => {
        stage.service.onRequest = (request) => stage.requests.push(request);
        stage.machine.jam = { endsAt: world.now + 100, deliversAt: 120_000 };
      };
      jam();
      if (sender === 'the lock') await stage.errorOf(lock.renew(short));
      else await stage.errorOf(holdfast.renew('lock', lock.lockToken, short));
      // This takes the client off the stuck connection.
      await settled(world, holdfast.watch('lock').next());
      await stage.pass(11_000);
      await settled(world, lock.renew({ ttlMs: HOUR_MS }));
      await world.until(150_000);
      expect(stage.requests.findLast(({ ttlMs }) => ttlMs > 0)).toMatchObject(short);
      expect(stage.service.holderOf('lock')).toBe(lock.lockToken);
      expect(lock.remainingMs()).toBeLessThan(short.ttlMs);
    },
  );

  test('an adopt that times out leaves the handle to the next adopter, even if it arrives late', async () => {
    const stage = stageOf({ timeoutMs: 1_000 });
    const { world, holdfast } = stage;
    const handle = (await stage.acquire(HOUR_MS)).detach();
    // The connections that the client tries within its timeout get stuck too.
    stage.machine.jam = { endsAt: world.now + 1_500, deliversAt: 120_000 };
    await stage.errorOf(holdfast.adopt(handle));
    await settled(world, holdfast.watch('lock').next());
    await world.until(150_000);
    const lock = await settled(world, holdfast.adopt(handle));
    expect(stage.service.holderOf('lock')).toBe(lock.lockToken);
  });

  test("the holder's renewals end at the client's timeout, unless the lock depends on them", async () => {
    const stage = stageOf({ timeoutMs: 1_000, ttlMs: HOUR_MS });
    const lock = await stage.acquire(HOUR_MS);
    const manual = await settled(stage.world, stage.holdfast.acquire('manual', { maxHoldMs: 0 }));
    stage.machine.cut(20_000);
    const vital = manual.renew();
    const reports = [1, 2, 3].map((part) => lock.renew({ metadata: { part } }).catch(({ code }) => code));
    expect(await settled(stage.world, Promise.all(reports), 1_500)).toEqual(Array(3).fill('unavailable'));
    await settled(stage.world, vital);
    lock.assertHeld();
  });

  test.each([
    ['lock', 0, 3_000],
    ['lock', 20_000, 23_000],
    ['a/lock', 20_000, 3_000],
  ])(
    'one dead connection after another only delays an acquire of %s with waitMs %d',
    async (name, waitMs, msMax) => {
      const stage = stageOf();
      await stage.acquire(HOUR_MS, 'first');
      for (let i = 0; i < 6; i++) {
        stage.machine.jam = { endsAt: stage.world.now + 100, deliversAt: HOUR_MS };
        await settled(stage.world, stage.holdfast.acquire(name + i, { ttlMs: HOUR_MS, waitMs }), msMax);
        await stage.pass(1_000);
      }
    },
  );

  test('a client disconnects when it has been idle for long, but not while it holds a lock', async () => {
    const stage = stageOf();
    const lock = await stage.acquire(HOUR_MS);
    const lines = [...stage.machine.lines];
    await stage.pass(2 * IDLE_MS);
    await settled(stage.world, lock.release());
    await stage.pass(IDLE_MS - 1_000);
    expect(lines.every((line) => stage.machine.lines.has(line))).toBe(true);
    expect(stage.machine.wouldExit).toBe(true);
    await stage.pass(2_000);
    expect(stage.machine.openHandles).toBe(0);
    await settled(stage.world, stage.holdfast.get('lock'), 200);
  });

  test('a client that was frozen for long does not try its old connection', async () => {
    const stage = stageOf();
    await settled(stage.world, stage.holdfast.get('lock'));
    stage.machine.cut(1_000);
    stage.machine.sleep(2 * IDLE_MS);
    stage.world.now += 2 * IDLE_MS;
    const lines = [...stage.machine.lines];
    const reading = stage.holdfast.get('lock');
    expect(lines.filter((line) => stage.machine.lines.has(line))).toEqual([]);
    await settled(stage.world, reading);
  });

  test('a wait warns once of each outage', async () => {
    const stage = stageOf();
    stage.server.kill();
    const waiting = stage.wait();
    await stage.pass(60_000);
    expect(stage.machine.warnings).toEqual([expect.stringContaining('the line broke')]);
    stage.server.isUp = true;
    await stage.pass(6_000);
    await settled(stage.world, waiting.lock!.release());
    stage.server.kill();
    stage.wait();
    await stage.pass(12_000);
    expect(stage.machine.warnings).toHaveLength(2);
  });

  test('a session does not keep a claim alive whose acquire has failed', async () => {
    const stage = stageOf();
    const session = await settled(stage.world, stage.holdfast.session({ ttlMs: HOUR_MS }));
    stage.service.onRequest = () => {
      stage.service.onRequest = () => {};
      stage.machine.cut(60_000);
    };
    await stage.errorOf(session.acquire('lock'));
    expect(stage.service.holderOf('lock')).toBeDefined();
    await stage.pass(90_000);
    expect(stage.service.holderOf('lock')).toBeUndefined();
  });

  test('a close that releases locks waits for the work of using, but not for other holders', async () => {
    const stage = stageOf();
    const { world, holdfast, service } = stage;
    await settled(world, holdfast.acquireAll(['idle']));
    const working = holdfast.using('lock', {}, () => world.pause(1_000)).catch((error: unknown) => error);
    await stage.pass(100);
    const closing = holdfast.close({ releaseLocks: true });
    await stage.pass(800);
    expect(service.holderOf('lock')).toBeDefined();
    await settled(world, closing, 500);
    expect(await working).toMatchObject({ reason: 'closed' });
    expect(service.heldLocks()).toEqual([]);
  });

  test('a renewal that is retried after a keep does not shorten it', async () => {
    const stage = stageOf();
    const lock = await stage.acquire(30_000);
    stage.service.rejection = 'overloaded';
    const shortening = lock.renew({ ttlMs: 2_000 });
    await stage.pass(50);
    stage.service.rejection = undefined;
    await settled(stage.world, Promise.all([shortening, lock.release({ keepMs: HOUR_MS })]));
    await stage.pass(60_000);
    expect(await settled(stage.world, stage.holdfast.tryAcquire('lock'))).toBeNull();
  });

  test('no lock is returned after its session has ended', async () => {
    const stage = stageOf();
    const session = await settled(stage.world, stage.holdfast.session());
    const acquiring = session.acquire('lock');
    void session.end();
    expect(await stage.errorOf(acquiring)).toMatchObject({ code: 'session_ended' });
  });

  test('a release that failed lets the process exit, and is retried if the process lives on', async () => {
    const stage = stageOf();
    const lock = await stage.acquire(HOUR_MS);
    stage.server.kill();
    await stage.pass(HOUR_MS / 2);
    expect(await stage.errorOf(lock.release())).toMatchObject({ code: 'unavailable' });
    await stage.pass(1_500);
    expect(stage.machine.wouldExit).toBe(true);
    stage.server.isUp = true;
    await stage.pass(6_000);
    expect(stage.service.holderOf('lock')).toBeUndefined();
  });

  test('an aborted watch lets the process exit, even if it is no longer read', async () => {
    const stage = stageOf();
    const aborter = new AbortController();
    await settled(stage.world, stage.holdfast.watch('lock', { signal: aborter.signal }).next());
    aborter.abort();
    await stage.pass(1_000);
    expect(stage.machine.wouldExit).toBe(true);
  });

  test('close() completes a release that has just begun, and grants nothing new', async () => {
    const stage = stageOf();
    const lock = await stage.acquire(HOUR_MS);
    const closing = Promise.all([lock.release(), stage.holdfast.close()]);
    expect(await stage.errorOf(stage.holdfast.acquire('late'))).toMatchObject({ code: 'closed' });
    await settled(stage.world, closing);
    expect(stage.requests.map(({ op }) => op)).toEqual([Kind.acquire, Kind.release]);
  });
});
