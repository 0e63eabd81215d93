/** Each feature at two sizes. The scenarios compare counts, so they don't depend on the machine's speed. */
import { describe, expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import type { Client } from '../driver.ts';
import { namesBelow, scenario, stage, tapped, untilFree, untilQueued, WAIT } from '../stage.ts';

const SIZES = [10, 100];

/** Uses as many items as there are names. It calls `delivered` for each state that a watcher gets. */
type Feature = (client: Client, names: string[], delivered: () => void) => Promise<unknown>;

/** With ten times the items, each count per item may at most double. */
function growsLinearly(title: string, use: Feature, sizes = SIZES): void {
  scenario(title, async (scene) => {
    const perItem: Record<string, number>[] = [];
    for (const size of sizes) {
      const { tap, client } = await tapped(scene);
      let states = 0;
      await use(client, namesBelow(`${scene.name}/${size}`, size), () => states++);
      const pings = tap.requests.filter(({ op }) => op === 'ping').length;
      perItem.push({
        requests: (tap.requests.length - pings) / size,
        messages: (tap.messages - pings) / size,
        states: states / size,
      });
    }
    const [small, large] = perItem;
    for (const count of Object.keys(small))
      expect(large[count], `${count} per item`).toBeLessThanOrEqual(2 * small[count]);
  });
}

/** Starts one watcher after the other, and ends when all have seen their lock being acquired. */
const watchAll: Feature = async (client, names, delivered) => {
  const watchers: Promise<void>[] = [];
  for (const name of names) {
    const readUntil = await client.watch(name);
    await readUntil(() => (delivered(), true));
    watchers.push(readUntil(({ holders }) => (delivered(), holders.length > 0)));
  }
  await Promise.all([stage.witness.acquireAll([...new Set(names)]), ...watchers]);
};

describe('at ten times the size', () => {
  growsLinearly('locks', async (client, names) => {
    const locks = await Promise.all(names.map((name) => client.acquire(name)));
    await Promise.all(locks.map((lock) => lock.renew().then(() => lock.release())));
  });

  growsLinearly('sessions', async (client, names) => {
    const sessions = await Promise.all(names.map(() => client.session()));
    await Promise.all(sessions.map((session, i) => session.acquire(names[i])));
    await Promise.all(sessions.map((session) => session.release()));
  });

  growsLinearly(
    'a group that waits for every twentieth lock',
    async (client, names) => {
      const blockers = await stage.witness.acquireAll(names.filter((_, i) => i % 20 === 1));
      const acquiring = client.acquireAll(names, WAIT);
      for (const blocker of blockers) {
        await until(async () => (await stage.witness.get(blocker.name)).queueLength === 1);
        await blocker.release();
      }
      await (await acquiring).release();
    },
    [40, 400],
  );

  growsLinearly('a semaphore with as many waiters as holders', async (client, names) => {
    const acquire = () => client.acquire(names[0], { ...WAIT, limit: names.length });
    const holders = await Promise.all(names.map(acquire));
    const waiters = names.map(acquire);
    await untilQueued(names[0], names.length);
    await Promise.all([...holders.map((lock) => lock.release()), ...waiters]);
  });

  growsLinearly('watchers of different locks', watchAll);

  growsLinearly('watchers of one lock', (client, names, delivered) =>
    watchAll(
      client,
      names.map(() => names[0]),
      delivered,
    ),
  );

  for (const end of ['its end', 'closing the client']) {
    scenario(`${end} releases a session's locks with one request`, async (scene) => {
      for (const size of SIZES) {
        const { tap, client } = await tapped(scene);
        const names = namesBelow(`${scene.name}/${size}`, size);
        const session = await client.session();
        const group = await session.acquireAll(names);
        tap.requests.length = 0;
        if (end === 'its end') {
          await session.release();
          await expect(group.release()).rejects.toMatchObject({ code: 'lock_lost' });
        }
        await client.close();
        await untilFree(names[0]);
        expect(tap.requests.map(({ op }) => op).filter((op) => op !== 'ping')).toEqual(['session.end']);
      }
    });
  }
});
