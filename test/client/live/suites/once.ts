/** What the conformance suite leaves out of `once`: the fake service, HTTP, signals, and `using` with a keep. */
import { describe, expect, test, vi } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { http } from '../../../../src/client/http-link.ts';
import type { Holdfast, Lock } from '../../../../src/client/index.ts';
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

  test('close lets a firing finish, but a block with a keep fails and is not kept', async () => {
    const [holdfast, other] = [client(), client()];
    const [firing, kept] = [named('closing'), named('kept')];
    const work = vi.fn(untilClosed);
    const keeping = holdfast.using(kept, { keepMs: 600_000 }, work).catch((error) => error);
    await until(() => work.mock.calls.length === 1, EVENTUALLY);
    const result = await holdfast.once(firing, 'monday', {}, () => {
      void holdfast.close({ graceMs: 600_000 });
      return holdfast.using(named('inner'), {}, ({ signal }) => signal.aborted);
    });
    expect(result).toEqual({ ran: true, value: false });
    expect(await keeping).toMatchObject({ reason: 'closed', value: 'finished' });
    expect(await other.once(firing, 'monday', {}, never)).toEqual({ ran: false });
    await until(async () => !(await other.get(kept)).held, EVENTUALLY);
  });
});
