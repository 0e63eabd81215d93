/** `once` under fake timers, which must not share a file with clients of a real server. */
import { once } from 'node:events';
import { inspect } from 'node:util';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { FakeService } from '../../src/client/testing/fake-service.ts';

const never = (): never => expect.unreachable('the work has run');

function start(): FakeService {
  vi.useFakeTimers();
  const service = new FakeService();
  onTestFinished(() => service.close().finally(() => vi.useRealTimers()));
  return service;
}

test('a success is remembered for 24 hours, and while it is among the last 100', async () => {
  const holdfast = start().client();
  await holdfast.once('weekly', 'first', {}, () => {});
  await holdfast.once('report', 'monday', {}, () => {});
  for (let i = 0; i < 100; i++) await holdfast.once('report', String(i), {}, () => {});
  await vi.advanceTimersByTimeAsync(86_399_000);
  expect(await holdfast.once('report', 'monday', {}, never)).toEqual({ ran: false });
  await vi.advanceTimersByTimeAsync(1_000);
  expect(await holdfast.once('report', 'monday', {}, () => 1)).toEqual({ ran: true, value: 1 });
  expect(await holdfast.once('weekly', 'first', {}, never)).toEqual({ ran: false });
});

test('a skip dismisses the standbys, lets a running attempt end, and outlasts 100 other firings', async () => {
  const service = start();
  const holdfast = service.client();
  const work = Promise.withResolvers<void>();
  const running = holdfast.once('report', 'monday', {}, () => work.promise);
  const standby = service.client().once('report', 'monday', {}, never);
  await vi.advanceTimersByTimeAsync(1);
  await service.skip('report', 'monday');
  await service.skip('report', 'holiday');
  expect(await standby).toEqual({ ran: false });
  work.reject(new Error('failed'));
  await expect(running).rejects.toThrow('failed');
  for (let i = 0; i < 100; i++) await holdfast.once('report', String(i), {}, () => {});
  await vi.advanceTimersByTimeAsync(86_400_000);
  for (const key of ['monday', 'holiday', '0'])
    expect(await holdfast.once('report', key, {}, never)).toEqual({ ran: false });
});

type Reaction = (signal: AbortSignal) => unknown;
const reactions: [what: string, react: Reaction][] = [
  ['ignores its signal', () => {}],
  ['reads its signal', (signal) => signal.aborted],
  ['listens', (signal) => signal.addEventListener('abort', () => {})],
  ['derives a signal', (signal) => AbortSignal.any([signal])],
];

describe.each(reactions)('work that %s', (_, react) => {
  test.each([
    ['close', undefined],
    ['cancel', { message: 'stopped' }],
    ['leave', { reason: 'closed', workReturned: true, value: 7 }],
    ['expire', { reason: 'expired', workReturned: true, value: 7 }],
  ] as const)('has failed only if it was told to stop: %s', async (event, failure) => {
    const service = start();
    const [holdfast, stop] = [service.client(), new AbortController()];
    const events = {
      close: () => void holdfast.close(),
      cancel: () => stop.abort(new Error('stopped')),
      leave: () => void holdfast.close({ release: false, graceMs: 60_000 }),
      expire: () => service.expire('report'),
    };
    let signal: AbortSignal | undefined;
    const result = holdfast.once('report', 'monday', { signal: stop.signal }, async (lock) => {
      react((signal = lock.signal));
      await events[event]();
      react(signal);
      return 7;
    });
    expect(await result.catch((error) => error)).toMatchObject(failure ?? { ran: true, value: 7 });
    expect(signal!.aborted).toBe(failure !== undefined);
    expect((await service.client().once('report', 'monday', {}, () => {})).ran).toBe(failure !== undefined);
  });
});

test('a signal that aborts after the call does not reach its lock', async () => {
  const stop = new AbortController();
  const holdfast = start().client();
  const { value } = await holdfast.once('report', 'monday', { signal: stop.signal }, (lock) => lock.signal);
  stop.abort();
  expect(value!.aborted).toBe(false);
});

test('a loss has the value of work that has returned, and not that of a nested call', async () => {
  const service = start();
  const holdfast = service.client();
  const inner = () => holdfast.using('inner', {}, () => service.expire('inner').then(() => 'secret'));
  const error = await holdfast.using('outer', {}, inner).catch((caught) => caught);
  expect(error).toMatchObject({ code: 'lock_lost', lock: 'inner', workReturned: false, value: undefined });
  expect(error.cause).toMatchObject({
    workReturned: true,
    value: 'secret',
    message: expect.stringContaining('work has returned'),
  });
  expect(inspect(error)).not.toContain('secret');
});

test('a generator is rejected, because its body does not run', async () => {
  const holdfast = start().client();
  for (const steps of [function* () {}, async function* () {}]) {
    const calls = [
      holdfast.once<unknown>('report', 'monday', {}, steps),
      holdfast.once('report', 'monday', {}, () => steps()),
      holdfast.using<unknown>('other', {}, steps),
    ];
    const codes = await Promise.all(calls.map((call) => call.catch(({ code }) => code)));
    expect(codes).toEqual(Array(3).fill('bad_request'));
  }
  expect(await holdfast.once('report', 'monday', {}, () => 1)).toMatchObject({ ran: true });
});

test("the client's place and a place in the name lead to one job", async () => {
  const service = start();
  await service.client({ place: 'eu' }).once('report', 'monday', {}, () => {});
  expect(await service.client().once('@eu:report', 'monday', {}, never)).toEqual({ ran: false });
  expect(await service.client().once('report', 'monday', {}, () => 1)).toMatchObject({ ran: true });
});

test('in an outage, a wait ends with its limit or its signal', async () => {
  const service = start();
  const [holdfast, stop] = [service.client(), new AbortController()];
  service.startOutage();
  const limited = holdfast.once('report', 'monday', { waitMs: 60_000 }, never).catch(({ code }) => code);
  const cancelled = holdfast.once('report', 'monday', { signal: stop.signal }, never).catch(String);
  await vi.advanceTimersByTimeAsync(1);
  stop.abort('stopped');
  expect(await cancelled).toBe('stopped');
  await vi.advanceTimersByTimeAsync(59_000);
  expect(await Promise.race([limited, 'waiting'])).toBe('waiting');
  await vi.advanceTimersByTimeAsync(12_000);
  expect(await limited).toBe('unavailable');
});

test('work that gives up its lock is no success', async () => {
  const holdfast = start().client();
  const released = holdfast.once('report', 'monday', {}, (lock) => lock.release());
  await expect(released).rejects.toMatchObject({ code: 'lock_lost', reason: 'released' });
  expect(await holdfast.once('report', 'monday', {}, () => 1)).toMatchObject({ ran: true });
});

test('a close returns while fake time is paused and a firing waits for another lock', async () => {
  const service = start();
  const holdfast = service.client();
  const blocker = await service.client().acquire('account');
  let isWorking = false;
  const firing = holdfast.once('report', 'monday', {}, () => {
    isWorking = true;
    return holdfast.using('account', { waitMs: 60_000 }, () => 7);
  });
  await vi.advanceTimersByTimeAsync(1);
  expect(isWorking).toBe(true);
  await holdfast.close({ graceMs: 0 });
  await blocker.release();
  expect(await firing).toEqual({ ran: true, value: 7 });
});

test('closing the service starts no waiting work, even beside a running firing', async () => {
  const service = start();
  const holdfast = service.client();
  await holdfast.acquire('account');
  const results = Promise.allSettled([
    holdfast.using('account', { waitMs: Infinity }, never),
    holdfast.once('report', 'monday', {}, ({ signal }) => once(signal, 'abort')),
  ]);
  await vi.advanceTimersByTimeAsync(1);
  await service.close();
  expect(await results).toMatchObject([{ reason: { code: 'closed' } }, { reason: { code: 'lock_lost' } }]);
});
