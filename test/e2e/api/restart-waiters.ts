/**
 * Tests that waiters keep their order across a restart. Their positions are kept for only a few seconds, so
 * this server has no other locks to recover first.
 */
import { randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { JsonSocket } from '../../../harness/sockets.ts';
import type { Suite } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

const SOON = { interval: 10 };

export const waitersOverRestart: Suite = (stage) => {
  test('keep their order after a kill -9 when they come back, whoever comes back first', async () => {
    const name = `restart/${stage.store}`;
    const holder = (await stage.http.acquire(name, { ttlMs: 60_000 })).body;
    const tokens = [randomUUID(), randomUUID(), randomUUID()];
    const before = await JsonSocket.open(stage.server.wsUrl);
    for (const lockToken of tokens) {
      const { id } = before.begin({ op: 'acquire', name, waitMs: 60_000, lockToken });
      await before.event({ event: 'queued', id });
    }
    const { port } = stage.server;
    await stage.server.kill();
    // Not `start`: its checks of the slots can take longer than the positions are kept.
    stage.server = await stage.spawn({ port });
    await stage.server.listening();
    const after = await JsonSocket.open(stage.server.wsUrl);
    const order: number[] = [];
    const waits = [2, 0, 1].map((i) =>
      after
        .begin({ op: 'acquire', name, waitMs: 60_000, lockToken: tokens[i] })
        .response.then(async (claim) => {
          order.push(i);
          expect((await stage.http.release(name, claim.lockToken)).status).toBe(204);
          return claim.status;
        }),
    );
    await until(() => expect(after.others.filter(({ event }) => event === 'queued')).toHaveLength(3), SOON);
    expect((await stage.http.release(name, holder.lockToken)).status).toBe(204);
    expect(await Promise.all(waits)).toEqual([201, 201, 201]);
    expect(order).toEqual([0, 1, 2]);
    after.close();
  });
};
