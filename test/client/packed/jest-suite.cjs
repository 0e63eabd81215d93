/** Runs in Jest without any configuration. */
const { Holdfast, LockHeldError, LockLostError } = require('holdfast-client');
const { http } = require('holdfast-client/http');
const { FakeService } = require('holdfast-client/testing');

afterEach(() => jest.useRealTimers());

test.each([undefined, http])(
  'the real server, transport %#',
  async (transport) => {
    const holdfast = new Holdfast({ url: process.env.SERVER_URL, transport });
    const inner = () => expect(holdfast.acquire('jest')).rejects.toBeInstanceOf(LockHeldError);
    await holdfast.using('jest', { reentrant: true }, () =>
      holdfast.using('jest', { reentrant: true }, inner),
    );
  },
  60_000,
);

test.each([false, true])(
  'the fake service, legacy fake timers: %s',
  async (legacyFakeTimers) => {
    jest.useFakeTimers({ legacyFakeTimers });
    const service = new FakeService();
    const [a, b] = [service.client(), service.client()];
    const lock = await a.acquire('x');
    jest.advanceTimersByTime(120_000);
    expect(await b.tryAcquire('x')).toBeNull();
    const waiting = b.acquire('x', { waitMs: 60_000 });
    await service.expire('x');
    expect(lock.signal.reason).toBeInstanceOf(LockLostError);
    const next = await waiting;
    service.startOutage();
    jest.advanceTimersByTime(30_000);
    expect(next.signal.aborted).toBe(true);
    await service.close();
  },
  60_000,
);

describe.each([false, true])('fake timers before the import, legacy: %s', (legacyFakeTimers) => {
  test.each([undefined, http])(
    'the real server, transport %#',
    async (transport) => {
      jest.useFakeTimers({ legacyFakeTimers });
      jest.resetModules();
      const holdfast = new (require('holdfast-client').Holdfast)({ url: process.env.SERVER_URL, transport });
      await holdfast.using('jest', {}, async () => {
        await expect(holdfast.acquire('jest', { waitMs: 100 })).rejects.toBeInstanceOf(LockHeldError);
        expect((await holdfast.list({ prefix: 'jest' })).locks).toHaveLength(1);
      });
      await holdfast.close();
    },
    60_000,
  );
});
