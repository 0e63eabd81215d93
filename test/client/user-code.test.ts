/** The holder's code runs on the client's thread. It may block, but it must never see a lost lock as held. */
import { describe, expect, test } from 'vitest';
import { Holdfast, type Lock } from '../../src/client/index.ts';
import { settled } from './model-world.ts';
import { TRANSPORTS } from './simulation/program.ts';
import { Stage } from './stage.ts';

const TTL_MS = 30_000;

describe.each<[string, (stage: Stage) => Promise<Pick<Lock, 'signal' | 'remainingMs'>>]>([
  ['lock', ({ holdfast }) => holdfast.acquire('a')],
  ['group', ({ holdfast }) => holdfast.acquireAll(['a', 'b'])],
  ['session', ({ holdfast }) => holdfast.session()],
  ['lock in a session', async ({ holdfast }) => (await holdfast.session()).acquire('a')],
])('after a blocked event loop, a %s', (_, hold) => {
  test.each<[string, (signal: AbortSignal, held: Pick<Lock, 'remainingMs'>) => void]>([
    ['aborted', (signal) => expect(signal.aborted).toBe(true)],
    ['reason', (signal) => expect(signal.reason).toMatchObject({ code: 'lock_lost' })],
    ['throwIfAborted', (signal) => expect(() => signal.throwIfAborted()).toThrow()],
    ['a new request', (signal) => expect(new Request('http://a', { signal }).signal.aborted).toBe(true)],
    ['remainingMs', (_signal, held) => expect(held.remainingMs()).toBe(0)],
  ])('reports its loss through %s before any timer', async (_way, ask) => {
    const stage = new Stage({});
    const held = await settled(stage.world, hold(stage));
    const { signal } = held;
    let aborts = 0;
    signal.addEventListener('abort', () => aborts++);
    stage.world.now += TTL_MS;
    ask(signal, held);
    expect(aborts).toBe(1);
  });
});

test.each(['close', 'session end', 'expiry'])(
  'at a %s, all locks are lost before the first listener',
  async (end) => {
    const stage = new Stage({});
    const session = await settled(stage.world, stage.holdfast.session());
    const locks = await settled(stage.world, session.acquireAll(['a', 'b', 'c']));
    const signals = locks.map(({ signal }) => signal);
    const seen: boolean[] = [];
    for (const signal of signals) {
      signal.addEventListener('abort', () => seen.push(signals.every(({ aborted }) => aborted)));
    }
    if (end === 'close') void stage.holdfast.close();
    else if (end === 'expiry') stage.machine.cut(2 * TTL_MS);
    else void session.end();
    await stage.pass(TTL_MS);
    expect(seen).toEqual([true, true, true]);
  },
);

test('a danger listener sees a lock that was forced out as lost', async () => {
  const stage = new Stage({});
  const lock = await stage.acquire(TTL_MS);
  const seen: number[] = [];
  lock.on('danger', () => seen.push(lock.remainingMs()));
  await settled(stage.world, stage.holdfast.forceRelease(lock.name, { reason: 'test' }));
  await stage.pass(TTL_MS / 2);
  expect(seen).toEqual([0]);
});

test('renewals that are due are sent before a listener can block', async () => {
  const stage = new Stage({});
  const [short, long] = [await stage.acquire(1_000, 'short'), await stage.acquire(TTL_MS)];
  short.signal.addEventListener('abort', () => stage.machine.block(TTL_MS));
  stage.machine.block(TTL_MS / 2);
  await stage.pass(1.25 * TTL_MS);
  expect(stage.service.holderOf(long.name)).toBe(long.lockToken);
});

test.each(['now', 'random'] as const)(
  'locks are kept after an uncaught exception of %s in a timer',
  async (part) => {
    const { world, machine } = new Stage({});
    const host = machine.host();
    let [isInTimer, failures, uncaught] = [false, 0, 0];
    const failing = (): number => {
      if (isInTimer && failures-- > 0) throw new RangeError('out of memory');
      return host[part]();
    };
    const after: typeof host.after = (delayMs, run) =>
      host.after(delayMs, () => {
        isInTimer = true;
        try {
          run();
        } catch {
          uncaught++;
        }
        isInTimer = false;
      });
    const holdfast = new Holdfast({ url: 'http://a' }, { ...host, [part]: failing, after });
    const lock = await settled(world, holdfast.acquire('a'));
    let isLost = false;
    lock.signal.addEventListener('abort', () => (isLost = true));
    failures = 3;
    machine.reset();
    await world.until(3 * TTL_MS);
    expect([uncaught, isLost]).toEqual([3, false]);
    machine.cut(2 * TTL_MS);
    await world.until(4 * TTL_MS);
    expect(isLost).toBe(true);
  },
);

describe.each(Object.entries(TRANSPORTS))('over %s', (_, transport) => {
  test.each<[string, (stage: Stage) => Promise<string>]>([
    ['is slow', ({ world }) => world.pause(5_000).then(() => 'token')],
    ['never returns', () => new Promise(() => {})],
    ['throws', () => expect.unreachable()],
  ])('an apiKey function that %s loses no lock', async (_what, broken) => {
    let isBroken = false;
    const stage: Stage = new Stage({ transport, apiKey: () => (isBroken ? broken(stage) : 'token') });
    const lock = await stage.acquire(3_000);
    isBroken = true;
    stage.machine.reset();
    await stage.pass(TTL_MS);
    expect(lock.signal.aborted).toBe(false);
  });
});
