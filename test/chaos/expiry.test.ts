/** When a lock becomes free. It measures tens of milliseconds, so no other file runs beside it. */
import { expect, test } from 'vitest';
import { onEachStore } from '../e2e/stores.ts';

onEachStore('expiry', (stage) => {
  test('a lock is never free before its TTL, and free within 100 ms after it', async () => {
    const { http } = stage;
    const ttlMs = 1_000;
    const one = async (i: number): Promise<void> => {
      const name = `ttl/${stage.store}/${i}`;
      const sent = performance.now();
      const claim = await http.acquire(name, { ttlMs });
      const granted = performance.now();
      const promised = sent + claim.body.waitedMs + claim.body.expiresInMs;
      const next = await http.acquire(name, { ttlMs, waitMs: 10_000 });
      const free = performance.now();
      expect(next.status).toBe(201);
      expect(free).toBeGreaterThan(promised);
      expect(free - sent).toBeGreaterThanOrEqual(ttlMs);
      expect(free - granted).toBeLessThan(ttlMs + 100);
      expect((await http.renew(name, claim.body.lockToken)).status).toBe(410);
    };
    for (let i = 0; i < 5; i++) await one(i);
  });
});
