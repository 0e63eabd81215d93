/** Acquires that wait in the client behind a full queue. */
import { describe, expect } from 'vitest';
import { WebSocket } from 'ws';
import { until } from '../../../harness/patience.ts';
import type { Held } from '../driver.ts';
import { fillQueue } from '../full-queue.ts';
import { EVENTUALLY, scenario, type Scene, stage, tapped, WAIT } from '../stage.ts';
import type { Tap } from '../tap.ts';

/** Holds the scene's lock, and fills its queue. The result frees both. */
async function fillSceneQueue({ witness, name, onTestFinished }: Scene): Promise<() => Promise<void>> {
  const socket = new WebSocket(stage.server.wsUrl);
  onTestFinished(() => socket.terminate());
  return fillQueue(witness, socket, name);
}

/** Returns the owners of the next few acquires. */
async function retriedOwners(tap: Tap): Promise<unknown[]> {
  tap.requests.length = 0;
  await until(() => tap.requests.filter(({ op }) => op === 'acquire').length >= 3, EVENTUALLY);
  return [...tap.acquired('owner')];
}

describe('waits in the client', () => {
  scenario(
    'behind a full queue only the oldest wait is retried, and all are served in order',
    async (scene) => {
      const { tap, client } = await tapped(scene);
      const free = await fillSceneQueue(scene);
      const turns: Promise<Held>[] = [];
      const join = () =>
        turns.push(client.acquire(scene.name, { ...WAIT, shared: true, owner: `w${turns.length}` }));
      // Before the first rejection each wait is sent, which shows that the driver has made its call.
      let deliver = tap.delayAcquires();
      while (turns.length < 8) {
        join();
        await until(() => tap.acquired('owner').size === turns.length);
      }
      deliver();
      await retriedOwners(tap);
      join();
      expect(await retriedOwners(tap)).toEqual(['w0']);
      for (const link of tap.used) link.terminate();
      expect(await retriedOwners(tap)).toEqual(['w0']);
      deliver = tap.delayAcquires();
      await free();
      deliver();
      const tokens = (await Promise.all(turns)).map(({ fencingToken }) => fencingToken);
      expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
    },
  );

  scenario(
    'a wait behind a full queue ends with its time, its caller, its session or its client',
    async (scene) => {
      const { name } = scene;
      const { tap, client } = await tapped(scene);
      await fillSceneQueue(scene);
      const session = await client.session();
      const head = client.acquireCancellably(name, { ...WAIT, owner: 'head' });
      await retriedOwners(tap);
      const inSession = session.acquire(name, WAIT);
      const last = client.acquire(name, { ...WAIT, owner: 'last' });
      await expect(client.acquire(name, { waitMs: 300 })).rejects.toMatchObject({ code: 'queue_full' });
      expect(await client.tryAcquire(name)).toBeNull();
      await session.release();
      await expect(inSession).rejects.toMatchObject({ code: 'session_ended' });
      await expect(head.cancel()).rejects.toMatchObject({ code: 'cancelled' });
      await until(() => tap.acquired('owner').has('last'), EVENTUALLY);
      await client.close();
      await expect(last).rejects.toMatchObject({ code: 'closed' });
    },
  );
});
