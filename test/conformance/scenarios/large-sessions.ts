/** A session with many locks and a short TTL, so the languages take turns. */
import { describe, expect } from 'vitest';
import { inEachLanguage, namesBelow } from '../stage.ts';

describe('after a reconnect, the next keep-alive reveals a forced release, at any size', () =>
  inEachLanguage(async (scene) => {
    const { client, relay, witness, name } = scene;
    const session = await client.session(9_000);
    const others = await session.acquireAll(namesBelow(name, 1_500));
    const lock = await session.acquire(name);
    relay.reset();
    await client.get(name);
    await witness.forceRelease(name, { reason: 'test' });
    const forcedAt = performance.now();
    expect(await lock.lost()).toMatch(/^(forced|not_held)$/);
    // Without a keep-alive in this time, the session would have ended.
    expect(performance.now() - forcedAt).toBeLessThan(9_000);
    expect(await others.remainingMs()).toBeGreaterThan(0);
    await session.release();
  }));
