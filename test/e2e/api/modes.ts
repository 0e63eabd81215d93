/**
 * Tests which claims can be held at the same time: shared locks, semaphores,
 * lock delay, forced release.
 */
import { expect, test } from 'vitest';
import { Holdfast, type LockHeldError } from '../../../src/client/index.ts';
import { lockPath } from '../http.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import type { Suite } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

const SOON = { interval: 10 };

function expectDelay(leftMs: unknown): void {
  expect(leftMs).toBeGreaterThan(30_000);
  expect(leftMs).toBeLessThanOrEqual(60_000);
}

export const modes: Suite = (stage) => {
  test('shared claims hold together, and none overtakes a waiting exclusive one', async () => {
    const { http } = stage;
    const name = `shared/${stage.store}`;
    const readers = [];
    for (let i = 0; i < 3; i++) {
      const { status, body } = await http.acquire(name, { mode: 'shared', owner: `r${i}` });
      expect(status).toBe(201);
      expect(body.mode).toBe('shared');
      readers.push(body);
    }
    const shown = (await http.get(name)).body;
    expect(shown).toMatchObject({ held: true, mode: 'shared' });
    expect(shown.holders.map(({ owner }: { owner: string }) => owner)).toEqual(['r0', 'r1', 'r2']);
    expect((await http.acquire(name)).body.code).toBe('lock_held');
    const socket = await JsonSocket.open(stage.server.wsUrl);
    const writer = socket.begin({ op: 'acquire', name, waitMs: 20_000, owner: 'w' });
    await socket.event({ event: 'queued', id: writer.id });
    const late = await http.acquire(name, { mode: 'shared' });
    expect(late.body).toMatchObject({ code: 'lock_held', queueLength: 1 });
    const after = ['r3', 'r4'].map((owner) =>
      socket.begin({ op: 'acquire', name, mode: 'shared', waitMs: 20_000, owner }),
    );
    await socket.event({ event: 'queued', id: after[1].id });
    for (const { lockToken } of readers) expect((await http.release(name, lockToken)).status).toBe(204);
    const written = await writer.response;
    expect(written).toMatchObject({ status: 201, mode: 'exclusive' });
    expect((await http.get(name)).body).toMatchObject({ mode: 'exclusive', queueLength: 2 });
    await http.release(name, written.lockToken);
    const together = await Promise.all(after.map(({ response }) => response));
    expect(together.map(({ status, mode }) => [status, mode])).toEqual([
      [201, 'shared'],
      [201, 'shared'],
    ]);
    socket.close();
  });

  test('a semaphore grants up to its limit, first come, first served', async () => {
    const { http } = stage;
    const name = `semaphore/${stage.store}`;
    const target = { mode: 'semaphore', limit: 3 };
    const claims = [];
    for (let i = 0; i < 3; i++) claims.push((await http.acquire(name, target)).body);
    expect(claims.map(({ mode, limit }) => [mode, limit])).toEqual(claims.map(() => ['semaphore', 3]));
    expect((await http.acquire(name, target)).body.code).toBe('lock_held');
    expect((await http.get(name)).body).toMatchObject({ mode: 'semaphore', limit: 3 });
    expect((await http.get(name)).body.holders).toHaveLength(3);
    const wait = http.acquire(name, { ...target, waitMs: 20_000 });
    await until(async () => expect((await http.get(name)).body.queueLength).toBe(1), SOON);
    expect((await http.release(name, claims[1].lockToken)).status).toBe(204);
    const { status, body } = await wait;
    expect(status).toBe(201);
    expect(body.fencingToken).toBeGreaterThan(claims[2].fencingToken);
    for (const { lockToken } of [claims[0], claims[2], body])
      expect((await http.release(name, lockToken)).status).toBe(204);
    expect((await http.get(name)).body.held).toBe(false);
  });

  test('an incompatible mode gets a mode_conflict that names the current mode, until the lock is free', async () => {
    const { http } = stage;
    const name = `conflict/${stage.store}`;
    const { lockToken } = (await http.acquire(name, { mode: 'semaphore', limit: 2 })).body;
    for (const target of [{}, { mode: 'shared' }, { mode: 'semaphore', limit: 3 }, { waitMs: 5_000 }]) {
      const { status, body } = await http.acquire(name, target);
      expect([status, body.code, body.retryable]).toEqual([409, 'mode_conflict', false]);
      expect(body.detail).toContain('semaphore');
      expect(body.detail).toContain('2');
    }
    await http.release(name, lockToken);
    expect((await http.acquire(name, { mode: 'semaphore', limit: 3 })).status).toBe(201);
  });

  test('mode and limit are checked', async () => {
    const { http } = stage;
    for (const [target, pointer] of [
      [{ mode: 'semaphore' }, '/limit'],
      [{ mode: 'semaphore', limit: 0 }, '/limit'],
      [{ mode: 'semaphore', limit: 10_001 }, '/limit'],
      [{ mode: 'exclusive', limit: 2 }, '/limit'],
      [{ limit: 2 }, '/limit'],
      [{ mode: 'other' }, '/mode'],
      [{ waitMs: -1 }, '/waitMs'],
      [{ waitMs: 300_001 }, '/waitMs'],
      [{ lockDelayMs: 1.5 }, '/lockDelayMs'],
    ] as const) {
      const { status, body } = await http.acquire('checked', target);
      expect([status, body.code]).toEqual([400, 'bad_request']);
      expect(body.errors.map((error: { pointer: string }) => error.pointer)).toContain(pointer);
    }
  });

  test('a forced release ends all holders or a named one, says why it was lost, and lets waiters in', async () => {
    const { http } = stage;
    const name = `force/${stage.store}`;
    const socket = await JsonSocket.open(stage.server.wsUrl);
    const claim = await socket.ask({ op: 'acquire', name });
    expect(claim.status).toBe(201);
    const path = `${lockPath(name)}?force=true&reason=${encodeURIComponent('stuck & old')}`;
    const wrong = await http.call('DELETE', `${path}&fencingToken=${claim.fencingToken + 1}`);
    expect([wrong.status, wrong.body.code]).toEqual([410, 'not_held']);
    expect((await http.call('DELETE', `${lockPath(name)}?force=true`)).status).toBe(400);
    const wait = http.acquire(name, { waitMs: 20_000, owner: 'next' });
    expect(await socket.event({ event: 'contended' })).toMatchObject({ name });
    const forced = await http.call('DELETE', `${path}&fencingToken=${claim.fencingToken}`);
    expect([forced.status, forced.body]).toEqual([200, { released: 1 }]);
    expect(await socket.event({ event: 'lost' })).toMatchObject({
      name,
      lockToken: claim.lockToken,
      reason: 'forced',
    });
    expect((await wait).status).toBe(201);
    expect((await http.renew(name, claim.lockToken)).status).toBe(410);
    expect((await http.call('DELETE', path)).body).toEqual({ released: 1 });
    expect((await http.call('DELETE', path)).body).toEqual({ released: 0 });
    for (let i = 0; i < 4; i++) await http.acquire(name, { mode: 'shared' });
    expect((await http.call('DELETE', path)).body).toEqual({ released: 4 });
    socket.close();
  });

  test('after a lock delay the next claim waits, but not after a release', async () => {
    const { http } = stage;
    const name = `delay/${stage.store}`;
    const released = (await http.acquire(name, { lockDelayMs: 60_000 })).body;
    await http.release(name, released.lockToken);
    const started = performance.now();
    expect((await http.acquire(name, { ttlMs: 1_000, lockDelayMs: 1_500 })).status).toBe(201);
    expect((await http.acquire(name, { waitMs: 20_000 })).status).toBe(201);
    expect(performance.now() - started).toBeGreaterThanOrEqual(2_500);
  });

  test('GET reports the lock delay of a claim that has expired', async () => {
    const { http } = stage;
    const name = `delay-expired/${stage.store}`;
    await http.acquire(name, { ttlMs: 1_000, lockDelayMs: 60_000 });
    const { delayEndsInMs } = await until(async () => {
      const { body } = await http.get(name);
      return !body.held && body;
    }, SOON);
    expectDelay(delayEndsInMs);
  });

  test('a lock delay is reported by rejections, by GET and to watchers', async () => {
    const { http } = stage;
    const name = `delay-told/${stage.store}`;
    await http.acquire(name, { lockDelayMs: 60_000 });
    await http.call('DELETE', `${lockPath(name)}?force=true&reason=test`);
    const rejections = [await http.acquire(name), await http.acquire(name, { waitMs: 20 })];
    expect(rejections.map(({ body }) => body.code)).toEqual(['lock_held', 'wait_timeout']);
    for (const { body } of rejections) {
      expect(body.holder).toBeUndefined();
      expect(body.detail).toMatch(/^The lock is free, but delayed .* for another \d+ ms\.$/);
      expect(body.detail).toContain(` ${body.retryAfterMs} ms`);
      expectDelay(body.retryAfterMs);
      expect(body.delayEndsInMs).toBe(body.retryAfterMs);
    }
    const client = new Holdfast({ url: stage.server.wsUrl });
    const error = await client.acquire(name).catch((reason: unknown) => reason);
    expect(error).toMatchObject({ code: 'lock_held', message: expect.stringContaining('is delayed for') });
    expectDelay((error as LockHeldError).delayEndsInMs);
    expectDelay((await client.get(name)).delayEndsInMs!);
    await client.close();
    const { body } = await http.get(name);
    expect(body).toMatchObject({ held: false, holders: [], queueLength: 0 });
    expectDelay(body.delayEndsInMs);
    const socket = await JsonSocket.open(stage.server.wsUrl);
    socket.begin({ op: 'watch', name });
    await until(() => expect(socket.others).toHaveLength(1), SOON);
    expectDelay(socket.others[0].delayEndsInMs);
    socket.close();
    const other = `${name}/free`;
    expect((await http.get(other)).body).not.toHaveProperty('delayEndsInMs');
  });
};
