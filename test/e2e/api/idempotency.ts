/**
 * Tests retried requests: the same lock token or Idempotency-Key gives one claim, even if a retry arrives
 * late.
 */
import { randomUUID } from 'node:crypto';
import { request } from 'node:http';
import { expect, test } from 'vitest';
import type { HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { lockPath, type HttpClient } from '../http.ts';
import type { Suite } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

const keyed = (http: HttpClient, name: string, key: string, body: object = {}) =>
  http.call('POST', lockPath(name), { body, headers: { 'idempotency-key': key } });

/**
 * Sends a request and closes the connection while the server is frozen, so that it cannot respond in between.
 */
async function giveUp(server: HoldfastServer, path: string, body: object): Promise<void> {
  server.signal('SIGSTOP');
  await new Promise((resolve) => {
    const sent = request(server.url + path, { method: 'POST' });
    sent.on('error', () => undefined);
    sent.on('close', resolve);
    sent.end(JSON.stringify(body), () => sent.destroy());
  });
  server.signal('SIGCONT');
}

export const retries: Suite = (stage) => {
  test('a claim whose client disconnected is released at once, unless a retry could find it', async () => {
    const { http, server } = stage;
    const lock = (form: string): string => `given-up/${form}/${stage.store}`;
    const { sessionId } = (await http.call('POST', '/v1/sessions', { body: {} })).body;
    // A request is withdrawn before it acquires anything if the session has no lock in its slot yet.
    const first = await http.acquire(lock('session'), { sessionId });
    expect((await http.release(lock('session'), first.body.lockToken)).status).toBe(204);
    const acquire = (form: string, more: object = {}) => ({ op: 'acquire', name: lock(form), ...more });
    const forms: Record<string, [path: string, body: object]> = {
      try: [lockPath(lock('try')), {}],
      wait: [lockPath(lock('wait')), { waitMs: 5_000 }],
      session: [lockPath(lock('session')), { sessionId }],
      batch: ['/v1/batch', { ops: [acquire('batch')] }],
      atomic: ['/v1/batch', { atomic: true, ops: [acquire('atomic'), acquire('atomic-too')] }],
    };
    for (const [form, [path, body]] of Object.entries(forms)) {
      const { revision } = (await http.get(lock(form))).body;
      await giveUp(server, path, body);
      await until(
        async () => {
          const now = (await http.get(lock(form))).body;
          expect([form, now.held, now.revision >= revision + 2]).toEqual([form, false, true]);
        },
        { interval: 20 },
      );
    }
    const lockToken = randomUUID();
    await giveUp(server, lockPath(lock('own')), { lockToken });
    await until(async () => expect((await http.get(lock('own'))).body.held).toBe(true));
    expect((await http.acquire(lock('own'), { lockToken })).status).toBe(200);
  });

  test('a lock token identifies one claim: retried, mismatched, ended', async () => {
    const { http } = stage;
    const name = `token/${stage.store}`;
    const lockToken = randomUUID();
    const first = await http.acquire(name, { lockToken, ttlMs: 20_000 });
    expect(first.status).toBe(201);
    const again = await http.acquire(name, { lockToken, ttlMs: 60_000 });
    expect(again.status).toBe(200);
    expect(again.body).toMatchObject({ fencingToken: first.body.fencingToken, ttlMs: 20_000 });
    expect(again.body.expiresInMs).toBeLessThanOrEqual(20_000);
    for (const other of [{ mode: 'shared' }, { mode: 'semaphore', limit: 1 }]) {
      const { status, body } = await http.acquire(name, { lockToken, ...other });
      expect([status, body.code]).toEqual([422, 'idempotency_mismatch']);
    }
    expect((await http.release(name, lockToken)).status).toBe(204);
    expect((await http.acquire(name, { lockToken })).body.code).toBe('not_held');
    expect((await http.acquire(name)).status).toBe(201);
  });

  test('an Idempotency-Key gives a separate token for each name, and remembers that the claim ended', async () => {
    const { http } = stage;
    const name = `key/${stage.store}`;
    const key = `"job 42 ${stage.store}"`;
    const first = await keyed(http, name, key, { ttlMs: 20_000 });
    expect(first.status).toBe(201);
    const again = await keyed(http, name, key, { ttlMs: 20_000 });
    expect(again.status).toBe(200);
    expect(again.body).toMatchObject({
      lockToken: first.body.lockToken,
      fencingToken: first.body.fencingToken,
    });
    expect((await keyed(http, name, key, { mode: 'shared' })).body.code).toBe('idempotency_mismatch');
    expect((await keyed(http, name, key, { owner: 'worker-2' })).body.code).toBe('idempotency_mismatch');
    const other = await keyed(http, `${name}/other`, key);
    expect(other.status).toBe(201);
    expect(other.body.lockToken).not.toBe(first.body.lockToken);
    expect((await http.release(name, first.body.lockToken)).status).toBe(204);
    expect([(await keyed(http, name, key)).status, (await keyed(http, name, key)).body.code]).toEqual([
      410,
      'not_held',
    ]);
    expect((await keyed(http, name, '"another"')).status).toBe(201);
  });

  test('a key must be a quoted string, and excludes a lock token', async () => {
    const { http } = stage;
    for (const key of ['bare', '""', '"open', `"${'x'.repeat(256)}"`]) {
      const { status, body } = await keyed(http, 'keys', key);
      expect([key, status, body.code]).toEqual([key, 400, 'bad_request']);
    }
    const both = await keyed(http, 'keys', '"both"', { lockToken: randomUUID() });
    expect(both.status).toBe(400);
  });

  test('each item of a batch has its own key', async () => {
    const { http } = stage;
    const ops = [0, 1].map((i) => ({
      op: 'acquire',
      name: `batch-key/${stage.store}/${i}`,
      idempotencyKey: 'one',
    }));
    const first = (await http.batch(ops)).body.results;
    const again = (await http.batch(ops)).body.results;
    expect(first.map(({ status }: { status: number }) => status)).toEqual([201, 201]);
    expect(again.map(({ status }: { status: number }) => status)).toEqual([200, 200]);
    expect(first[0].lockToken).not.toBe(first[1].lockToken);
    expect(again[0].lockToken).toBe(first[0].lockToken);
  });
};
