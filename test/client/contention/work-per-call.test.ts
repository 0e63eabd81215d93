/** The client's work does not grow with the locks, waits and watches that it leaves unchanged. */
import { getEventListeners } from 'node:events';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Holdfast } from '../../../src/client/index.ts';
import * as Op from '../../../src/client/protocol/ops.ts';
import { FakeService } from '../../../src/client/testing/fake-service.ts';
import { Connection } from '../../../src/client/transport/connection.ts';
import { settled } from '../model-world.ts';
import { TRANSPORTS } from '../simulation/program.ts';
import { Stage } from '../stage.ts';

const NAMES = Array.from({ length: 50 }, (_, i) => `item/${i}`);

test.each(['end', 'close'])('a session and its locks take one request to %s', async (way) => {
  const stage = new Stage({});
  const { holdfast, world, requests } = stage;
  const session = await settled(world, holdfast.session());
  const group = await settled(world, session.acquireAll(NAMES));
  requests.length = 0;
  await settled(world, way === 'end' ? session.end() : holdfast.close({ releaseLocks: true }));
  await expect(group.release()).rejects.toMatchObject({ code: 'lock_lost' });
  await stage.pass(1_000);
  expect(requests.map(({ op }) => op)).toEqual([Op.sessionEnd]);
});

test('closing starts no lock delay in a session', async () => {
  await using service = new FakeService();
  const client = service.client();
  await (await client.session()).acquire('lock', { lockDelayMs: 60_000 });
  await client.close({ releaseLocks: true });
  expect(await service.client().tryAcquire('lock')).not.toBeNull();
});

test('waits and watches share one listener of their signal', async () => {
  const stage = new Stage({});
  const { holdfast } = stage;
  await stage.acquire(30_000);
  const aborter = new AbortController();
  const { signal } = aborter;
  await settled(stage.world, holdfast.acquire('free', { signal }));
  expect(getEventListeners(signal, 'abort')).toHaveLength(0);
  const calls = NAMES.flatMap((name) => [
    holdfast.elect('lock', { signal }),
    holdfast.watch(name, { signal }).next(),
  ]);
  expect(getEventListeners(signal, 'abort')).toHaveLength(1);
  aborter.abort();
  await Promise.allSettled(calls);
  expect(getEventListeners(signal, 'abort')).toHaveLength(0);
});

test.each(Object.entries(TRANSPORTS))(
  'over %s, no tick visits a queued wait or a watch',
  async (_, transport) => {
    const stage = new Stage({ transport });
    await stage.acquire(60_000);
    const submit = vi.spyOn(Connection.prototype, 'submit');
    onTestFinished(() => submit.mockRestore());
    stage.wait();
    void stage.holdfast.watch('other').next();
    await stage.pass(2_000);
    const visit = vi.fn<() => number>(() => Infinity);
    for (const [call] of submit.mock.calls) Object.defineProperty(call, 'giveUpAt', { get: visit });
    await stage.pass(5_000);
    expect([submit.mock.calls.length, visit.mock.calls.length]).toEqual([2, 0]);
  },
);

test("a group's checks look at one lock, and follow the changes of all", async () => {
  const { world, machine } = new Stage({});
  const host = machine.host();
  const now = vi.fn<() => number>(() => host.now());
  const holdfast = new Holdfast({ url: 'http://a' }, { ...host, now });
  const group = await settled(world, holdfast.acquireAll(NAMES));
  now.mockClear();
  group.assertHeld();
  expect([group.signal.aborted, group.remainingMs() > 20_000]).toEqual([false, true]);
  expect(now.mock.calls.length).toBeLessThan(10);
  await settled(world, group[20].renew({ ttlMs: 5_000 }));
  expect(group.remainingMs()).toBe(group[20].remainingMs());
  await settled(world, group[10].release());
  expect([group.signal.aborted, group.remainingMs()]).toEqual([false, 0]);
  const aborted = new Promise((resolve) => group.signal.addEventListener('abort', resolve));
  await settled(world, Promise.all([aborted, holdfast.forceRelease(NAMES[30], { reason: 'test' })]));
  expect(group.signal.reason).toBe(group[30].signal.reason);
});

test.each([
  [1, 20],
  [50, 1],
])('each of %d holders hears %d of 20 waiters, which come right after the grants', async (limit, times) => {
  await using service = new FakeService();
  const client = service.client();
  const pool = client.semaphore('pool', limit);
  const heard = Array.from({ length: limit }, () => 0);
  for (const i of heard.keys()) void pool.acquire().then((lock) => lock.on('contended', () => heard[i]++));
  for (let i = 0; i < 20; i++) pool.acquire({ waitMs: Infinity }).catch(() => undefined);
  await client.get('pool');
  expect(new Set(heard)).toEqual(new Set([times]));
});

test.each([
  ['ends no frame early if nobody listens', false, 1],
  ['sends what is due before a listener runs', true, 2],
])('the event of a new waiter %s', async (_, listens, flushes) => {
  await using service = new FakeService();
  const client = service.client();
  const lock = await client.acquire('lock');
  if (listens) lock.on('contended', () => {});
  const flush = vi.spyOn(Connection.prototype, 'flush');
  onTestFinished(() => flush.mockRestore());
  client.acquire('lock', { waitMs: Infinity }).catch(() => undefined);
  await client.get('lock');
  expect(flush).toHaveBeenCalledTimes(flushes);
});

test.each(Object.entries(TRANSPORTS))(
  'over %s, the watchers of a lock share a subscription',
  async (_, transport) => {
    const stage = new Stage({ transport });
    const seen: number[][] = [[], [], []];
    const watch = async (states: number[]): Promise<void> => {
      for await (const { revision } of stage.holdfast.watch('lock')) if (states.push(revision) === 2) break;
    };
    const watches = [watch(seen[0])];
    await stage.pass(2_000);
    watches.push(watch(seen[1]));
    await stage.pass(2_000);
    expect(stage.service.lock('lock').watchers.size).toBeLessThan(2);
    const lock = await stage.acquire(30_000);
    watches.push(watch(seen[2]));
    await stage.pass(2_000);
    await settled(stage.world, Promise.all([lock.release(), ...watches]));
    await stage.pass(1_000);
    expect(seen.map(String)).toEqual(['0,1', '0,1', '1,2']);
    expect(stage.service.lock('lock').watchers.size).toBe(0);
  },
);
