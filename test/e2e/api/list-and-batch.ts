import { describe, expect, test } from 'vitest';
import { topHistory, topLocks } from '../../../src/protocol/openapi/schemas.ts';
import type { Suite } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

export const listAndBatch: Suite = (stage) => {
  describe('the busiest locks', () => {
    const top = (query: string) => stage.http.completeReport(`/v1/top${query}`);

    test('are ranked by contention, by rate and by hold time, with their holders', async () => {
      const { http } = stage;
      const wanted = await http.acquire('top/wanted', { owner: 'first', ttlMs: 60_000 });
      for (let i = 0; i < 5; i++) expect((await http.acquire('top/wanted')).status).toBe(409);
      const waits = ['second', 'third'].map((owner) =>
        http.acquire('top/wanted', { owner, waitMs: 60_000, ttlMs: 60_000 }),
      );
      for (let i = 0; i < 4; i++) {
        const { body } = await http.acquire('top/fast');
        await http.release('top/fast', body.lockToken);
      }
      await until(async () => expect((await http.get('top/wanted')).body.queueLength).toBe(2));
      await http.release('top/wanted', wanted.body.lockToken);
      await Promise.race(waits);

      const contended = topLocks.strict().parse(await top('?by=contention&prefix=top%2F'));
      expect(contended).toMatchObject({
        by: 'contention',
        windowMs: 300_000,
        locks: [{ name: 'top/wanted', waited: 7, taken: 2, queueLength: 1 }],
        missing: [],
      });
      const { holders } = contended.locks[0];
      expect(holders).toEqual(
        (await http.get('top/wanted')).body.holders.map((holder: object) => {
          return { ...holder, expiresInMs: holders[0].expiresInMs };
        }),
      );
      expect(holders[0].expiresInMs).toBeGreaterThan(1_000);
      const names = async (query: string) =>
        (await top(query)).locks.map(({ name }: { name: string }) => name);
      expect(await names('?by=rate&prefix=top%2F')).toEqual(['top/fast', 'top/wanted']);
      expect(await names('?by=rate&prefix=top%2F&limit=1')).toEqual(['top/fast']);
      expect(await names('?by=held&prefix=top%2F')).toEqual(['top/wanted']);
      const before = topLocks.parse(await top('?by=held&limit=100')).locks;
      expect(before.map(({ heldMs }) => heldMs)).toEqual(
        before.map(({ heldMs }) => heldMs).sort((a, b) => b - a),
      );

      const history = topHistory.strict().parse(await top('/history?by=contention&prefix=top%2F'));
      expect(history.locks.map(({ name, counts }) => [name, counts.reduce((a, b) => a + b)])).toEqual([
        ['top/wanted', 7],
      ]);
      const minute = Math.floor((Date.now() - history.from) / history.stepMs);
      expect(minute === 59 || minute === 60).toBe(true);
    });

    test.each([
      ['?by=size', 'query/by'],
      ['?limit=0', 'query/limit'],
      ['?limit=101', 'query/limit'],
      ['?limit=1e1', 'query/limit'],
      ['?order=held', 'query/order'],
      ['/history?by=held', 'query/by'],
    ])('%s is rejected', async (query, pointer) => {
      const { body } = await stage.http.call('GET', `/v1/top${query}`);
      expect(body).toMatchObject({ code: 'bad_request', errors: [{ pointer }] });
    });
  });

  describe('a batch', () => {
    test('returns results in the order of its ops, and ops on one name take effect in that order', async () => {
      const { http } = stage;
      const lockToken = 'one-token-of-22-chars.';
      const response = await http.batch([
        { op: 'acquire', name: 'b/1', lockToken, owner: 'me' },
        { op: 'acquire', name: 'b/2' },
        { op: 'acquire', name: 'b/1' },
        { op: 'get', name: 'b/1' },
        { op: 'renew', name: 'b/1', lockToken },
        { op: 'verify', name: 'b/1', lockToken },
        { op: 'release', name: 'b/1', lockToken },
        { op: 'get', name: 'b/1' },
        { op: 'acquire', name: 'b/1' },
        { op: 'release', name: 'b/3', lockToken },
      ]);
      expect(response.status).toBe(200);
      const { results } = response.body;
      expect(results.map((result: { status: number }) => result.status)).toEqual([
        201, 201, 409, 200, 200, 200, 204, 200, 201, 410,
      ]);
      expect(results[0]).toMatchObject({ name: 'b/1', lockToken, owner: 'me' });
      expect(results[2]).toMatchObject({ code: 'lock_held', holder: { owner: 'me' } });
      expect(results[3]).toMatchObject({ held: true });
      expect(results[5]).toMatchObject({ current: true });
      expect(results[7]).toMatchObject({ held: false });
      expect(results[8].fencingToken).toBeGreaterThan(results[0].fencingToken);
      expect(results[9]).toMatchObject({ code: 'not_held' });
    });

    test('of 1,000 ops over all shards takes 1,000 locks', async () => {
      const { http } = stage;
      const ops = Array.from({ length: 1_000 }, (_, i) => ({ op: 'acquire', name: `many/${i}` }));
      const { status, body } = await http.batch(ops);
      expect(status).toBe(200);
      expect(body.results).toHaveLength(1_000);
      for (const [i, result] of body.results.entries())
        expect(result).toMatchObject({ status: 201, name: `many/${i}` });
      const tokens = new Set(body.results.map((result: { lockToken: string }) => result.lockToken));
      expect(tokens.size).toBe(1_000);
    });

    test('one invalid op is rejected with its location', async () => {
      const { http } = stage;
      const response = await http.batch([
        { op: 'acquire', name: 'wrong/1' },
        { op: 'acquire', name: 'wrong/2', ttlMs: 5 },
      ]);
      if (response.status === 400) {
        expect(response.body.errors[0].pointer).toBe('/ops/1/ttlMs');
        expect((await http.get('wrong/1')).body.held).toBe(false);
      } else {
        expect(response.body.results).toMatchObject([{ status: 201 }, { status: 400, code: 'bad_request' }]);
      }
    });
  });

  describe('a list', () => {
    test('walks all held locks of a prefix by cursor, each once', async () => {
      const { http } = stage;
      const names = Array.from({ length: 250 }, (_, i) => `list/${i}`);
      await http.batch(
        names.map((name, i) => ({ op: 'acquire', name, owner: i % 2 === 0 ? 'even' : 'odd' })),
      );
      await http.batch([{ op: 'acquire', name: 'listen/not-in-it' }]);
      const seen: string[] = [];
      let cursor: string | undefined;
      let pages = 0;
      do {
        const at = cursor === undefined ? '' : `&cursor=${encodeURIComponent(cursor)}`;
        const page = await http.call('GET', `/v1/locks?prefix=list%2F&limit=40${at}`);
        expect(page.status).toBe(200);
        expect(page.body.locks.length).toBeLessThanOrEqual(40);
        for (const lock of page.body.locks) {
          expect(lock).toMatchObject({ held: true, mode: 'exclusive' });
          expect(JSON.stringify(lock)).not.toContain('lockToken');
          seen.push(lock.name);
        }
        cursor = page.body.nextCursor;
        expect(++pages).toBeLessThan(300);
      } while (cursor !== undefined);
      expect(seen.toSorted()).toEqual(names.toSorted());
    });

    test('filters by owner, and by default shows at most 100', async () => {
      const { http } = stage;
      const owned = await http.call('GET', '/v1/locks?prefix=list%2F&owner=odd&limit=1000');
      expect(owned.body.locks).toHaveLength(125);
      const all = await http.call('GET', '/v1/locks');
      expect(all.body.locks).toHaveLength(100);
      expect(all.body.nextCursor).toBeTruthy();
    });

    test('of a prefix nobody uses is empty', async () => {
      const response = await stage.http.call('GET', '/v1/locks?prefix=nobody');
      expect(response).toMatchObject({ status: 200, body: { locks: [] } });
      expect(response.body.nextCursor).toBeUndefined();
    });
  });
};
