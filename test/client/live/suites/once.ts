/** What the conformance suite leaves out of `once`: the fake service, HTTP, signals, and `using` with a keep. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { http } from '../../../../src/client/http-link.ts';
import type { Holdfast, Lock } from '../../../../src/client/index.ts';
import { FakeService } from '../../../../src/client/testing/fake-service.ts';
import { aborted, EVENTUALLY, useServices } from '../server.ts';

const [[, live], [, fake]] = useServices();
const never = (): never => expect.unreachable('the work has run');
const untilClosed = (lock: Lock): Promise<string> => aborted(lock.signal).then(() => 'finished');

function untilQueued(holdfast: Holdfast, name: string, count: number): Promise<unknown> {
  return until(async () => (await holdfast.get(name)).queueLength === count, EVENTUALLY);
}

describe.concurrent.each([
  ['websocket', live],
  ['http', live],
  ['fake', fake],
] as const)('once over %s', (transport, service) => {
  const client = (owner?: string) =>
    service.client({ transport: transport === 'http' ? http : undefined, owner });
  const named = (name: string) => `once/${transport}/${name}`;

  test('of many callers, one runs after each failure until one succeeds', async () => {
    const name = named('many');
    let calls = 0;
    const work = (): number => {
      if (++calls < 3) throw new Error('failed');
      return 7;
    };
    const callers = Array.from({ length: 6 }, () => client('web').once(name, 'monday', {}, work));
    const results = await Promise.all(callers.map((one) => one.then(JSON.stringify, String)));
    expect(results.sort()).toEqual([
      ...Array(2).fill('Error: failed'),
      ...Array(3).fill('{"ran":false}'),
      '{"ran":true,"value":7}',
    ]);
  });

  test('a caller leaves the queue when its signal aborts', async () => {
    const [holdfast, name] = [client(), named('queue')];
    const stop = new AbortController();
    await using _ = await holdfast.acquire(name);
    const cancelled = holdfast.once(name, 'monday', { signal: stop.signal }, never).catch(String);
    await untilQueued(holdfast, name, 1);
    stop.abort('stopped');
    expect(await cancelled).toBe('stopped');
    await untilQueued(holdfast, name, 0);
  });

  test('work that finishes during close is not repeated', async () => {
    const [holdfast, other] = [client(), client()];
    const [firing, kept] = [named('closing'), named('kept')];
    const work = vi.fn(untilClosed);
    const keeping = holdfast.using(kept, { keepMs: 600_000 }, work);
    await until(() => work.mock.calls.length === 1, EVENTUALLY);
    const result = await holdfast.once(firing, 'monday', {}, () => {
      void holdfast.close({ graceMs: 600_000 });
      return keeping;
    });
    expect(result).toEqual({ ran: true, value: 'finished' });
    expect(await other.once(firing, 'monday', {}, never)).toEqual({ ran: false });
    expect((await other.get(kept)).holders[0].expiresInMs).toBeGreaterThan(300_000);
  });
});

describe('once with the fake service', () => {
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
    [
      'listens',
      true,
      (signal, abort) => [signal.addEventListener('abort', listener, { once: true }), abort()],
    ],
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
});
