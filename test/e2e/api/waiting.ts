/** Tests waiting for a lock: the order, and all ways in which a wait ends. */
import { randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { lockPath } from '../http.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import type { Stage, Suite } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

const SOON = { interval: 10 };

async function queueLength(stage: Stage, name: string): Promise<number> {
  return (await stage.http.get(name)).body.queueLength as number;
}

/** Resolves once this many clients wait. */
function queued(stage: Stage, name: string, count: number): Promise<void> {
  return until(async () => expect(await queueLength(stage, name)).toBe(count), SOON);
}

export const waiting: Suite = (stage) => {
  test('waiters get the lock in arrival order, each with a higher fencing token', async () => {
    const { http } = stage;
    const name = `fifo/${stage.store}`;
    const first = (await http.acquire(name)).body;
    const waits: Promise<{ owner: string; body: any }>[] = [];
    const order: string[] = [];
    for (let i = 0; i < 6; i++) {
      const owner = `waiter-${i}`;
      waits.push(
        http.acquire(name, { waitMs: 20_000, owner }).then(async ({ status, body }) => {
          expect(status).toBe(201);
          order.push(owner);
          expect((await http.release(name, body.lockToken)).status).toBe(204);
          return { owner, body };
        }),
      );
      await queued(stage, name, i + 1);
    }
    const tried = await http.acquire(name, { owner: 'a try' });
    expect(tried.body).toMatchObject({ code: 'lock_held', queueLength: 6 });
    expect((await http.release(name, first.lockToken)).status).toBe(204);
    const ended = await Promise.all(waits);
    expect(order).toEqual([0, 1, 2, 3, 4, 5].map((i) => `waiter-${i}`));
    const tokens = [first, ...ended.map(({ body }) => body)].map(({ fencingToken }) => fencingToken);
    expect(tokens).toEqual(tokens.toSorted((a: number, b: number) => a - b));
    expect(new Set(tokens).size).toBe(tokens.length);
    expect(ended[0].body.waitedMs).toBeGreaterThan(0);
    expect(await queueLength(stage, name)).toBe(0);
  });

  test('the TTL starts with the grant, and waitedMs reports the wait', async () => {
    const { http } = stage;
    const name = `ttl-from-grant/${stage.store}`;
    const { lockToken } = (await http.acquire(name)).body;
    const wait = http.acquire(name, { waitMs: 10_000, ttlMs: 2_000 });
    await queued(stage, name, 1);
    const before = performance.now();
    await new Promise((resolve) => setTimeout(resolve, 700));
    const releasedAt = performance.now();
    await http.release(name, lockToken);
    const { body } = await wait;
    expect(body.waitedMs).toBeGreaterThanOrEqual(Math.floor(releasedAt - before) - 10);
    expect(body.waitedMs).toBeGreaterThanOrEqual(690);
    expect(body.expiresInMs).toBeGreaterThan(2_000 - 50 - (performance.now() - releasedAt));
  });

  test('an expired wait returns 409 wait_timeout with the holder, and leaves the queue', async () => {
    const { http } = stage;
    const name = `timeout/${stage.store}`;
    const { lockToken, fencingToken } = (await http.acquire(name, { owner: 'me' })).body;
    const started = performance.now();
    const { status, body } = await http.acquire(name, { waitMs: 300 });
    expect(status).toBe(409);
    expect(performance.now() - started).toBeGreaterThanOrEqual(300);
    expect(body).toMatchObject({
      code: 'wait_timeout',
      retryable: true,
      holder: { owner: 'me', fencingToken, mode: 'exclusive' },
    });
    expect(body.queueLength).toBe(0);
    expect(body.retryAfterMs).toBeGreaterThan(0);
    expect(await queueLength(stage, name)).toBe(0);
    await http.release(name, lockToken);
  });

  test('an HTTP client that disconnects leaves the queue at once', async () => {
    const { http } = stage;
    const name = `aborted/${stage.store}`;
    const { lockToken } = (await http.acquire(name)).body;
    const gone = new AbortController();
    const wait = fetch(stage.server.url + lockPath(name), {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ waitMs: 60_000 }),
      signal: gone.signal,
    });
    await queued(stage, name, 1);
    gone.abort();
    await expect(wait).rejects.toThrow();
    await queued(stage, name, 0);
    await http.release(name, lockToken);
    expect((await http.get(name)).body.held).toBe(false);
  });

  test('a socket is sent its position, can cancel, and leaves the queue when it closes', async () => {
    const { http } = stage;
    const name = `cancel/${stage.store}`;
    const { lockToken } = (await http.acquire(name)).body;
    const socket = await JsonSocket.open(stage.server.wsUrl);
    const other = await JsonSocket.open(stage.server.wsUrl);
    const first = socket.begin({ op: 'acquire', name, waitMs: 60_000 });
    expect(await socket.event({ event: 'queued', id: first.id })).toMatchObject({ position: 1 });
    const second = other.begin({ op: 'acquire', name, waitMs: 60_000 });
    expect(await other.event({ event: 'queued', id: second.id })).toMatchObject({ position: 2 });
    socket.send({ op: 'cancel', id: first.id });
    expect(await first.response).toMatchObject({ status: 409, code: 'cancelled', retryable: false });
    await queued(stage, name, 1);
    other.terminate();
    await queued(stage, name, 0);
    expect((await http.release(name, lockToken)).status).toBe(204);
    expect((await http.get(name)).body.held).toBe(false);
    socket.close();
  });

  test('a second wait with the same token takes over the position and cancels the first', async () => {
    const { http } = stage;
    const name = `same-token/${stage.store}`;
    const holder = (await http.acquire(name)).body;
    const lockToken = randomUUID();
    const socket = await JsonSocket.open(stage.server.wsUrl);
    const first = socket.begin({ op: 'acquire', name, waitMs: 60_000, lockToken });
    await socket.event({ event: 'queued', id: first.id });
    const again = socket.begin({ op: 'acquire', name, waitMs: 60_000, lockToken });
    await socket.event({ event: 'queued', id: again.id });
    expect(await queueLength(stage, name)).toBe(1);
    const other = await http.acquire(name, { lockToken, waitMs: 1_000, mode: 'shared' });
    expect(other.body.code).toBe('idempotency_mismatch');
    await http.release(name, holder.lockToken);
    const granted = await again.response;
    expect(granted.status).toBe(201);
    expect(await first.response).toMatchObject({ status: 409, code: 'cancelled' });
    expect((await http.release(name, lockToken)).status).toBe(204);
    socket.close();
  });

  test('waits in many small and large frames are all served', async () => {
    const names = Array.from({ length: 50 }, (_, i) => `many/${stage.store}/${i}`);
    const sockets = await Promise.all([1, 2, 3].map(() => JsonSocket.open(stage.server.wsUrl)));
    const rounds = await Promise.all(
      sockets.map((socket) =>
        socket.askAll(names.map((name) => ({ op: 'acquire', name, ttlMs: 1_000, waitMs: 20_000 }))),
      ),
    );
    for (const responses of rounds)
      expect(new Set(responses.map(({ status }) => status))).toEqual(new Set([201]));
    for (const [i] of names.entries()) {
      const tokens = rounds.map((responses) => responses[i].fencingToken);
      expect(new Set(tokens).size).toBe(3);
    }
    for (const socket of sockets) socket.close();
  });
};
