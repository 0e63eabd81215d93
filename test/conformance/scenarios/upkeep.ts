/** How a client sends renewals and releases, and what it keeps open without them. */
import { expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { EVENTUALLY, scenario, tapped } from '../stage.ts';

scenario('renewals and releases share no frame with new work', async (scene) => {
  const { tap, client } = await tapped(scene);
  const names = Array.from({ length: 8 }, (_, i) => `${scene.name}/${i}`);
  const locks = await Promise.all(names.map((name) => client.acquire(name)));
  // A new connection gets all open calls at once.
  tap.callsToHold = Infinity;
  const calls = locks.flatMap((lock, i) => [
    client.get(`${names[i]}/other`),
    i % 2 ? lock.renew() : lock.release(),
  ]);
  await until(() => tap.requests.filter(({ op }) => op !== 'ping').length >= 3 * names.length, EVENTUALLY);
  tap.callsToHold = 0;
  for (const link of tap.used) link.terminate();
  await Promise.all(calls);
  const frames = tap.frames.map((frame) => frame.map(({ op }) => op).join());
  expect(frames.filter((ops) => /renew|release/.test(ops) && /get|acquire/.test(ops))).toEqual([]);
});

scenario('a renewal that times out behind others is never sent', async (scene) => {
  const { tap, client } = await tapped(scene, 1_000);
  const lock = await until(() => client.acquire(scene.name), { ...EVENTUALLY, failFast: false });
  tap.renewalFault = 'holds';
  const renewals = Array.from({ length: 30 }, (_, i) => lock.renew({ ttlMs: 600_001 + i }));
  for (const renewal of renewals) await expect(renewal).rejects.toMatchObject({ code: 'unavailable' });
  // TypeScript has no queue, and sends them all at once.
  if (scene.driver.language === 'TypeScript') return;
  // One that began a tick later than the one before it still has a moment left.
  expect(new Set(tap.requests.map(({ ttlMs }) => ttlMs)).size).toBeLessThan(renewals.length / 2);
});

// The other clients have tests of their own for a client that the program has dropped.
scenario(
  'an idle client closes its socket, and opens one for its next call',
  async (scene) => {
    const [holder, { tap, client }] = [await tapped(scene), await tapped(scene)];
    await holder.client.acquire(scene.name);
    await client.get(scene.name);
    await until(() => tap.openLinks === 0, EVENTUALLY);
    expect(holder.tap.openLinks).toBeGreaterThan(0);
    expect((await client.get(scene.name)).holders).toHaveLength(1);
  },
  false,
  ['Go', 'Java'],
);
