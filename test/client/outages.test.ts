/** What a client owes the service after a long outage, and when its process may exit meanwhile. */
import { describe, expect, test } from 'vitest';
import { Holdfast } from '../../src/client/index.ts';
import { LINGER_AGAIN_MS, TICK_MS } from '../../src/client/limits.ts';
import { settled } from './model-world.ts';
import { TRANSPORTS } from './simulation/program.ts';
import { Stage } from './stage.ts';

const TTL_MS = 15_000;
const OUTAGE_MS = 120_000;

/** Gives the claim more time than its holder knows of, as a restart of the service does. */
async function prolong({ world, machine }: Stage, lockToken: string): Promise<void> {
  const other = new Holdfast({ url: 'http://a' }, machine.host());
  await settled(world, other.renew('lock', lockToken, { ttlMs: 3_600_000 }));
}

/** Watches the process for 30 s, and returns the longest time for which it could not have exited. */
async function longestExitDelayMs(stage: Stage): Promise<number> {
  let longestMs = 0;
  for (let passedMs = 0, delayMs = 0; passedMs < 30_000; passedMs += 50) {
    await stage.pass(50);
    delayMs = stage.machine.wouldExit ? 0 : delayMs + 50;
    longestMs = Math.max(longestMs, delayMs);
  }
  return longestMs;
}

describe.each(Object.entries(TRANSPORTS))('over %s', (_, transport) => {
  test('a leader does not queue behind its own lost claim', async () => {
    const stage = new Stage({ transport, ttlMs: TTL_MS });
    const campaign = stage.holdfast.elect('lock')[Symbol.asyncIterator]();
    const { value: first } = await settled(stage.world, campaign.next());
    await prolong(stage, first.lockToken);
    stage.server.kill();
    await stage.pass(TTL_MS);
    expect(first.signal.aborted).toBe(true);
    const next = campaign.next();
    await stage.pass(OUTAGE_MS);
    stage.server.isUp = true;
    const { value: second } = await settled(stage.world, next, 8_000);
    expect(stage.service.holderOf('lock')).toBe(second.lockToken);
  });

  test('a waiting group does not queue behind its own acquire whose response was lost', async () => {
    const stage = new Stage({ transport, ttlMs: 3_600_000 });
    stage.service.onRequest = ({ name }) => {
      if (name === 'b' && stage.service.holderOf('b') === undefined) stage.server.kill();
    };
    const group = stage.holdfast.acquireAll(['a', 'b', 'c'], { waitMs: Infinity });
    await stage.pass(OUTAGE_MS);
    expect([stage.server.isUp, stage.service.holderOf('b')]).toEqual([false, expect.any(String)]);
    stage.service.onRequest = () => {};
    stage.server.isUp = true;
    const locks = await settled(stage.world, group, 8_000);
    expect(stage.service.holderOf('b')).toBe(locks[1].lockToken);
  });

  test('an idle client retries a failed release beyond the TTL, and hardly delays an exit', async () => {
    const stage = new Stage({ transport });
    const lock = await stage.acquire(TTL_MS);
    await prolong(stage, lock.lockToken);
    stage.server.kill();
    await stage.errorOf(lock.release());
    await stage.pass(OUTAGE_MS);
    expect(await longestExitDelayMs(stage)).toBeLessThanOrEqual(2 * TICK_MS);
    stage.server.isUp = true;
    await stage.pass(6_000);
    expect(stage.service.holderOf('lock')).toBeUndefined();
  });

  test('the retries of several clients in a silent network leave their process time to exit', async () => {
    const stage = new Stage({ transport });
    const locks = [];
    for (const name of ['a', 'b', 'c']) {
      const client = new Holdfast({ url: 'http://a', transport, ttlMs: TTL_MS }, stage.machine.host());
      locks.push(await settled(stage.world, client.acquire(name)));
    }
    stage.machine.cut(3_600_000);
    await stage.pass(TTL_MS);
    for (const lock of locks) {
      await stage.errorOf(lock.release());
      await stage.pass(1_700);
    }
    await stage.pass(OUTAGE_MS);
    expect(await longestExitDelayMs(stage)).toBeLessThanOrEqual(LINGER_AGAIN_MS + 2 * TICK_MS);
  });
});
