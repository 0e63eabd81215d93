/** `once` under fake timers, which must not share a file with clients of a real server. */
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

/** Each gets a signal, and a function that aborts it. */
type Steps = (signal: AbortSignal, abort: () => void) => unknown;
const listener = (): void => {};
const reactions: [what: string, isInterrupted: boolean, steps: Steps][] = [
  ['ignores the signal', false, (_, abort) => abort()],
  ['reads it only before the abort', false, (signal, abort) => signal.aborted || abort()],
  [
    'has stopped listening',
    false,
    (signal, abort) => {
      signal.addEventListener('abort', listener);
      signal.removeEventListener('abort', listener);
      abort();
    },
  ],
  ['reads the aborted signal', true, (signal, abort) => [abort(), signal.aborted]],
  ['reads its reason', true, (signal, abort) => [abort(), signal.reason]],
  ['listens', true, (signal, abort) => [signal.addEventListener('abort', listener, { once: true }), abort()]],
  ['derives a signal', true, (signal, abort) => [AbortSignal.any([signal]), abort()]],
];

describe.each(['close', 'signal'])('at an abort by %s', (cause) => {
  test.each(reactions)('work that %s is interrupted: %s', async (_, isInterrupted, steps) => {
    const service = start();
    const [holdfast, stop] = [service.client(), new AbortController()];
    const result = holdfast.once('report', 'monday', { signal: stop.signal }, (lock) =>
      cause === 'close'
        ? steps(lock.signal, () => void holdfast.close())
        : steps(stop.signal, () => stop.abort({ reason: 'stopped' })),
    );
    const failure = { reason: cause === 'close' ? 'closed' : 'stopped' };
    expect(await result.catch((error) => error)).toMatchObject(isInterrupted ? failure : { ran: true });
    expect((await service.client().once('report', 'monday', {}, () => {})).ran).toBe(isInterrupted);
  });
});

test('work that sees no time left after a close is interrupted', async () => {
  const holdfast = start().client();
  const result = holdfast.once('report', 'monday', {}, (lock) => [holdfast.close(), lock.remainingMs()]);
  await expect(result).rejects.toMatchObject({ code: 'lock_lost', reason: 'closed' });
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
