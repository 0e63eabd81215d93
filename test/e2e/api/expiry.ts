/** When a lock becomes free. The checks compare the order of events, so a slow machine can't fail them. */
import { expect, test } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { Suite } from '../stores.ts';

const TTL_MS = 1_000;

export const expiry: Suite = (stage) => {
  test.each([0, 1, 2, 3, 4])('a waiter is never granted a lock before its TTL (%i)', async (i) => {
    const { http } = stage;
    const name = `waited/${i}`;
    await pause(37 * i);
    const sent = performance.now();
    const { body } = await http.acquire(name, { ttlMs: TTL_MS });
    const next = await http.acquire(name, { waitMs: 15_000 });
    const free = performance.now();
    expect(next.status).toBe(201);
    expect(free).toBeGreaterThan(sent + body.waitedMs + body.expiresInMs);
    expect(free - sent).toBeGreaterThanOrEqual(TTL_MS);
    expect((await http.renew(name, body.lockToken)).status).toBe(410);
  });

  test.each([0, 1, 2, 3, 4])('a request 100 ms after the TTL finds it free (%i)', async (i) => {
    const { http } = stage;
    await pause(37 * i);
    expect((await http.acquire(`late/${i}`, { ttlMs: TTL_MS })).status).toBe(201);
    await pause(TTL_MS + 100);
    expect((await http.acquire(`late/${i}`)).status).toBe(201);
  });
};
