/**
 * Two programs contend for one lock while a program, its network or the servers fail. Both report on a
 * shared clock when they believed they held the lock, and these intervals must never overlap.
 */
import { describe, test } from 'vitest';
import type { Contender } from './contenders.ts';
import { Pair, TTL_MS, WAIT } from './pair.ts';
import { Relay } from './relay.ts';
import { useServer } from './server.ts';
import { until } from '../../../harness/patience.ts';

/** The tests mostly wait for TTLs, so they run concurrently, each with its own lock. */
const TOGETHER = { concurrent: true };

const holds = (one: Contender) => until(() => one.isHolding, WAIT);

describe('two programs never hold a lock at once, and both acquire it again, when', TOGETHER, () => {
  const live = useServer();
  /** The first program keeps the lock until it loses it, so a fault can't come too late. */
  const contend = (lock: string, url = live.server.url) => new Pair(lock, [url, live.server.url], Infinity);

  test('the event loop of its holder is blocked for longer than the TTL', async ({ onTestFinished }) => {
    const pair = contend('blocked');
    onTestFinished(() => pair.stop());
    const { first } = pair;
    await holds(first);
    first.block(TTL_MS + 1_000);
    await until(() => first.beliefs.some(({ lost }) => lost === 'expired'), WAIT);
    await pair.expectWell();
  });

  test('its holder is stopped and resumed (SIGSTOP, SIGCONT)', async ({ onTestFinished }) => {
    const pair = contend('stopped');
    onTestFinished(() => pair.stop());
    const { first } = pair;
    await holds(first);
    first.signal('SIGSTOP');
    await pair.passesOn();
    first.signal('SIGCONT');
    await until(() => first.beliefs.some(({ lost }) => lost !== undefined), WAIT);
    await pair.expectWell();
  });

  test('the network of its holder silently drops all packets', async ({ onTestFinished }) => {
    const relay = await Relay.start(live.server.port);
    const pair = contend('cut', relay.url);
    onTestFinished(() => pair.stop());
    const { first } = pair;
    await holds(first);
    relay.isCut = true;
    await until(() => first.beliefs.some(({ lost }) => lost === 'expired'), WAIT);
    await pair.passesOn();
    relay.isCut = false;
    await pair.expectWell();
    relay.stop();
  });

  test('the server is killed and started again', { concurrent: false }, async ({ onTestFinished }) => {
    const pair = new Pair('killed', [live.server.url, live.server.url]);
    onTestFinished(() => pair.stop());
    await holds(pair.first);
    await live.server.kill();
    await live.startAgain();
    await pair.expectWell();
  });
});
