/** Clients of all languages on the same locks. */
import { describe, expect, test } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import { stage, untilQueued, WAIT } from '../stage.ts';

describe.concurrent('between languages', () => {
  test('one caller at a time holds a contended lock, with rising fencing tokens', async ({ task }) => {
    const clients = await stage.clients();
    const tokens: number[] = [];
    let inside = 0;
    const callers = [...clients, ...clients].map(async (client) => {
      for (let turn = 0; turn < 10; turn++) {
        const lock = await client.acquire(task.id, WAIT);
        expect(++inside).toBe(1);
        tokens.push(lock.fencingToken);
        await pause(2);
        inside--;
        await lock.release();
      }
    });
    await Promise.all(callers);
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  });

  test('all acquire several locks in the same order', async ({ task }) => {
    // UTF-16 puts these two in this order, and UTF-8 and code points in the other.
    const [first, second] = [`${task.id}😀`, `${task.id}\uff01`];
    const clients = await stage.clients();
    const blocker = await stage.witness.acquireAll([first, second]);
    const groups = clients.map(async (client) => (await client.acquireAll([second, first], WAIT)).release());
    await untilQueued(first, clients.length);
    await blocker.release();
    await Promise.all(groups);
  });

  test('a detached lock passes from each language to the next', async ({ task }) => {
    const clients = await stage.clients();
    let lock = await clients.at(-1)!.acquire(task.id, { ttlMs: 300_000 });
    const { fencingToken } = lock;
    let handle = {};
    for (const client of clients) {
      handle = await lock.detach();
      expect(handle).toEqual({ name: task.id, lockToken: expect.any(String), fencingToken, ttlMs: 300_000 });
      expect(await lock.remainingMs()).toBe(0);
      lock = await client.adopt(handle);
      expect(lock.fencingToken).toBe(fencingToken);
    }
    await stage.witness.forceRelease(task.id, { reason: 'test' });
    expect(await lock.lost()).toBe('forced');
    for (const client of clients) {
      await expect(client.adopt(handle)).rejects.toMatchObject({ code: 'lock_lost', reason: 'not_held' });
    }
  });
});
