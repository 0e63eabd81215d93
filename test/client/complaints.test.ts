/** Bugs that users report about other lock clients, each tried against this client on a simulated network. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Holdfast, type Lock, LockLostError, WaitTimeoutError } from '../../src/client/index.ts';
import { ModelServer } from './model-server.ts';
import { ModelService } from './model-service.ts';
import { Machine } from './model-machine.ts';
import { settled, World } from './model-world.ts';

const TTL_MS = 3_000;

let world: World;
let service: ModelService;
let server: ModelServer;
const unhandled: unknown[] = [];
const record = (reason: unknown): void => void unhandled.push(reason);

beforeEach(() => {
  world = new World(1);
  service = new ModelService(world);
  server = new ModelServer(service);
  process.on('unhandledRejection', record);
});

afterEach(async () => {
  await world.until(world.now + 30_000);
  process.off('unhandledRejection', record);
  expect(unhandled.splice(0)).toEqual([]);
});

function connect(): { holdfast: Holdfast; machine: Machine } {
  const machine = new Machine(world, new Map([['a', server]]));
  return { machine, holdfast: new Holdfast({ url: 'http://a', ttlMs: TTL_MS }, machine.host()) };
}

async function held(name = 'lock'): Promise<{ holdfast: Holdfast; machine: Machine; lock: Lock }> {
  const client = connect();
  return { ...client, lock: await settled(world, client.holdfast.acquire(name)) };
}

/** The time at which the signal aborted, once it has. */
function abortTime({ signal }: Lock): { at?: number } {
  const time: { at?: number } = {};
  signal.addEventListener('abort', () => (time.at = world.now));
  return time;
}

describe('users of other clients report', () => {
  test('a lock returned after its TTL had passed while acquiring', async () => {
    const { holdfast, machine } = connect();
    await settled(
      world,
      holdfast.get('warm').catch(() => undefined),
    );
    const acquiring = holdfast.acquire('lock');
    // The request is sent, but its response is not read until the process resumes.
    await world.until(world.now + 1);
    machine.block(TTL_MS + 1_000);
    const lock = await settled(world, acquiring);
    expect(lock.remainingMs()).toBeGreaterThan(TTL_MS / 2);
    expect(lock.lockToken).toBe(service.holderOf('lock'));
    expect(lock.fencingToken).toBe(2);
  });

  test('a failed renewal that crashes the process', async () => {
    const { lock } = await held();
    const aborted = abortTime(lock);
    const start = world.now;
    server.kill();
    await world.until(world.now + 2 * TTL_MS);
    expect(aborted.at! - start).toBeLessThan(TTL_MS);
    expect(lock.signal.reason).toBeInstanceOf(LockLostError);
    expect(unhandled).toEqual([]);
    server.isUp = true;
  });

  test('a lost lock silently taken again', async () => {
    const { holdfast, machine, lock } = await held();
    machine.cut(2 * TTL_MS);
    await world.until(world.now + 5 * TTL_MS);
    expect(lock.signal.aborted).toBe(true);
    expect(service.holderOf('lock')).toBeUndefined();
    expect(() => lock.assertHeld()).toThrow(LockLostError);
    const next = await settled(world, holdfast.acquire('lock'));
    expect(next.fencingToken).toBeGreaterThan(lock.fencingToken);
  });

  test('a release that races a renewal', async () => {
    for (let i = 0; i < 20; i++) {
      const { lock } = await held(`lock ${i}`);
      const renewing = lock.renew().catch((error: unknown) => error);
      if (i % 2 === 1) await world.until(world.now + i);
      await settled(world, lock.release());
      expect([undefined, 'lock_lost', 'not_held']).toContain(((await renewing) as { code?: string })?.code);
      expect(lock.signal.aborted).toBe(false);
      expect(service.holderOf(`lock ${i}`)).toBeUndefined();
    }
  });

  test('an abort noticed seconds late', async () => {
    const cut = await held('cut');
    const cutAborted = abortTime(cut.lock);
    const remainingMs = cut.lock.remainingMs();
    const start = world.now;
    cut.machine.cut(10_000);
    await world.until(start + TTL_MS);
    expect(Math.abs(cutAborted.at! - start - remainingMs)).toBeLessThan(5);

    for (const stop of ['block', 'sleep'] as const) {
      const { lock, machine } = await held(stop);
      const aborted = abortTime(lock);
      machine[stop](2 * TTL_MS);
      const wakes = world.now + 2 * TTL_MS;
      await world.until(wakes + 500);
      expect(aborted.at! - wakes).toBeLessThanOrEqual(250);
    }
  });

  test('a lock released at the last moment that keeps the process busy forever', async () => {
    const { holdfast } = connect();
    const lock = await settled(world, holdfast.acquire('lock', { maxHoldMs: 0 }));
    lock.on('danger', () => void lock.release());
    // Virtual time does not advance while there is immediate work left.
    await world.until(world.now + 2 * TTL_MS);
    expect(lock.signal.aborted).toBe(false);
    expect(service.holderOf('lock')).toBeUndefined();
  });

  test('contention reported as a connection error', async () => {
    await held();
    const { holdfast, machine } = connect();
    await expect(settled(world, holdfast.acquire('lock'))).rejects.toMatchObject({ code: 'lock_held' });
    const waiting = holdfast.acquire('lock', { waitMs: 5_000 });
    await world.until(world.now + 1_000);
    machine.reset();
    await world.until(world.now + 1_000);
    machine.reset();
    await expect(settled(world, waiting)).rejects.toThrow(WaitTimeoutError);
  });
});
