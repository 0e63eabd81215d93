/**
 * Tests what clients notice when one of several processes is stopped and then another is killed. Sessions,
 * atomic batches, watches and waiters must continue at the remaining two. All state that the kill affects is
 * set up before it.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { ManagedProcess } from '../../../harness/servers/processes.ts';
import { type Claim, HttpClient, type HttpResponse } from '../http.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import type { Several } from './several.ts';
import { until } from '../../../harness/patience.ts';

/** Longer than each test takes, also on a busy machine. */
const TTL_MS = 180_000;
const SOON = { timeout: 30_000, interval: 50 };

/** Waiters for a lock that is held. Each releases it as soon as it is granted. */
interface Queue {
  readonly name: string;
  readonly holder: Claim;
  /** The waiters that have been granted the lock so far. */
  readonly order: readonly number[];
  readonly statuses: readonly Promise<number>[];
}

const names = (tag: string, count: number) => Array.from({ length: count }, (_, i) => `${tag}/${i}`);

export const goneProcesses = (several: Several): void => {
  const sockets: JsonSocket[] = [];

  afterAll(() => {
    for (const socket of sockets) socket.terminate();
  });

  async function connect(place: ManagedProcess): Promise<JsonSocket> {
    const socket = await JsonSocket.open(place.wsUrl);
    sockets.push(socket);
    return socket;
  }

  /** Queues one waiter at each of `places`, one after the other. */
  async function queueUp(name: string, places: readonly ManagedProcess[], http: HttpClient): Promise<Queue> {
    const holder = (await http.acquire(name, { ttlMs: TTL_MS })).body;
    const order: number[] = [];
    const statuses: Promise<number>[] = [];
    for (const [i, place] of places.entries()) {
      const socket = await connect(place);
      const { id, response } = socket.begin({ op: 'acquire', name, waitMs: TTL_MS, ttlMs: 10_000 }, TTL_MS);
      expect((await socket.event({ event: 'queued', id })).position).toBe(i + 1);
      const status = response.then(async (claim) => {
        order.push(i);
        if (claim.status === 201) await http.release(name, claim.lockToken);
        return claim.status as number;
      });
      // A waiter whose process dies gets no response.
      status.catch(() => undefined);
      statuses.push(status);
    }
    return { name, holder, order, statuses };
  }

  /** The six waiters get the lock in their order, after the process that had the queue is gone. */
  async function expectOrder({ name, holder, order, statuses }: Queue, http: HttpClient): Promise<void> {
    await until(async () => {
      expect((await http.get(name)).body).toMatchObject({ held: true, queueLength: 6 });
    }, SOON);
    // All waiters must be in the queue again before the lock becomes free.
    await pause(1_500);
    expect((await http.release(name, holder.lockToken)).status).toBe(204);
    expect(await Promise.all(statuses)).toEqual([201, 201, 201, 201, 201, 201]);
    expect(order).toEqual([0, 1, 2, 3, 4, 5]);
  }

  describe('is stopped:', () => {
    let http: HttpClient;
    let queue: Queue;
    let renewals: readonly object[];
    /** The statuses of the renewals that the stopping process served before it closed the socket. */
    const rounds: number[][] = [];
    /** The positions of its waiters after they have returned to another process, the last one first. */
    const positions: number[] = [];

    beforeAll(async () => {
      const [, second, third, stopping] = several.places;
      http = new HttpClient(second.url);
      const over = [second, third, second, third, third, second];
      queue = await queueUp(await several.nameOf(stopping, 'order-stopped'), over, http);

      const socket = await connect(stopping);
      const requests = names('kept', 60).map((name) => ({ op: 'acquire', name, ttlMs: 5_000 }));
      const held = await socket.askAll(requests);
      renewals = held.map(({ name, lockToken }) => ({ op: 'renew', name, lockToken }));
      await http.acquire('returning', { ttlMs: TTL_MS });
      const waits = [0, 1, 2].map((i) => {
        return {
          op: 'acquire',
          name: 'returning',
          waitMs: TTL_MS,
          lockToken: `the-token-of-the-waiter-${i}`,
        };
      });
      const wait = (at: JsonSocket, request: (typeof waits)[number]) => {
        const { id, response } = at.begin(request, TTL_MS);
        const code = response.then((final) => final.code).catch(() => undefined);
        return { queued: at.event({ event: 'queued', id }), code };
      };
      const first = waits.map((request) => wait(socket, request));
      await Promise.all(first.map(({ queued }) => queued));
      const elsewhere = await connect(third);
      const returned = Promise.all(first.map(({ code }) => code)).then(async (codes) => {
        expect(codes).toEqual(['draining', 'draining', 'draining']);
        for (const request of waits.toReversed())
          positions.push((await wait(elsewhere, request).queued).position);
      });
      let isClosed = false;
      const closed = socket.closed.then(({ code }) => {
        isClosed = true;
        return code;
      });
      const stopped = stopping.stop();
      while (!isClosed) {
        const responses = await Promise.race([socket.askAll(renewals), closed]);
        if (typeof responses !== 'number') rounds.push(responses.map(({ status }) => status));
      }
      expect(await closed).toBe(1012);
      // Renew at once, because the TTL is short.
      const { results } = (await http.batch(renewals)).body;
      expect(new Set(results.map(({ status }: { status: number }) => status))).toEqual(new Set([200]));
      expect(await stopped).toMatchObject({ code: 0 });
      await returned;
    });

    test('waiters that were connected to it keep their positions', () =>
      expect(positions).toEqual([3, 2, 1]));

    test('it renews locks until it closes the socket, and another process continues to renew them', () => {
      // Only the last requests may have arrived when the slots were handed over.
      const rejected = rounds.findIndex((statuses) => statuses.includes(503));
      const served = rejected < 0 ? rounds : rounds.slice(0, rejected);
      expect(served.length).toBeGreaterThan(0);
      expect(new Set(served.flat())).toEqual(new Set([200]));
    });

    test('waiters in its queue keep their order', () => expectOrder(queue, http));
  });

  describe('is killed:', () => {
    let http: HttpClient;
    let other: HttpClient;
    let sessionId: string;
    let ofSession: readonly Claim[];
    let watched: string;
    let watcher: JsonSocket;
    let ofWatched: Claim;
    let queue: Queue;
    let queueElsewhere: Queue;
    const batch = names('atomic', 200);

    /** Takes and releases the locks of `batch` over and over until its process dies. */
    async function runBatches(place: ManagedProcess, onStart: () => void): Promise<never> {
      const runner = new HttpClient(place.url);
      for (;;) {
        onStart();
        const ops = batch.map((name) => ({ op: 'acquire', name, ttlMs: 2_000 }));
        const response = await runner.batch(ops, { atomic: true });
        if (response.status !== 200) continue;
        const claims = response.body.results as Claim[];
        await runner.batch(claims.map(({ name, lockToken }) => ({ op: 'release', name, lockToken })));
      }
    }

    beforeAll(async () => {
      const [victim, second, third] = several.places;
      [http, other] = [new HttpClient(second.url), new HttpClient(third.url)];

      const over = [second, third, second, third, third, second];
      queue = await queueUp(await several.nameOf(victim, 'order-killed'), over, http);
      queueElsewhere = await queueUp(
        await several.nameOf(second, 'front-died'),
        [victim, victim, third],
        other,
      );

      watched = await several.nameOf(victim, 'watched');
      watcher = await connect(second);
      expect((await watcher.ask({ op: 'watch', name: watched })).status).toBe(200);
      ofWatched = (await other.acquire(watched, { ttlMs: TTL_MS, owner: 'before' })).body;
      await watcher.event({ event: 'changed', held: true });

      sessionId = (await http.call('POST', '/v1/sessions', { body: { ttlMs: TTL_MS } })).body.sessionId;
      const taken = await Promise.all(names('session', 120).map((name) => http.acquire(name, { sessionId })));
      expect(new Set(taken.map(({ status }) => status))).toEqual(new Set([201]));
      ofSession = taken.map(({ body }) => body);

      let sent = 0;
      const running = runBatches(victim, () => sent++);
      running.catch(() => undefined);
      await until(() => sent > 10, SOON);
      await victim.kill();
      await expect(running).rejects.toThrow();
    });

    test('waiters that were connected to it are not granted the lock', async () => {
      const { name, holder, order, statuses } = queueElsewhere;
      await pause(500);
      expect((await other.release(name, holder.lockToken)).status).toBe(204);
      expect(await statuses[2]).toBe(201);
      expect(order).toEqual([2]);
      await until(async () => {
        expect((await other.get(name)).body).toMatchObject({ held: false, queueLength: 0 });
      }, SOON);
    });

    test('a session with locks in all of them keeps every lock, and its end releases all', async () => {
      const responses: HttpResponse[] = [];
      await until(async () => {
        const response = await other.session('PUT', sessionId);
        responses.push(response);
        expect(response.status).toBe(200);
      }, SOON);
      for (const { status, body } of responses.slice(0, -1)) {
        expect([503, 504]).toContain(status);
        expect(body.retryable).toBe(true);
      }
      for (const { name, fencingToken } of ofSession)
        expect((await other.get(name)).body.holders).toMatchObject([{ fencingToken }]);
      expect((await other.session('DELETE', sessionId)).status).toBe(204);
      await until(async () => {
        const page = await http.call('GET', '/v1/locks?prefix=session%2F&limit=1000');
        expect(page.body.locks).toEqual([]);
      }, SOON);
    });

    test('a watch continues at the next owner, starting with the full state', async () => {
      await until(async () => {
        // After an unknown outcome, 410 means that the release took effect.
        expect([204, 410]).toContain((await other.release(watched, ofWatched.lockToken)).status);
      }, SOON);
      expect((await other.acquire(watched, { owner: 'after' })).status).toBe(201);
      await until(() => {
        const changes = watcher.others.filter(({ event }) => event === 'changed');
        expect(changes.at(-1)).toMatchObject({ held: true, holders: [{ owner: 'after' }] });
        const revisions = changes.map(({ revision }) => revision as number);
        expect(revisions).toEqual([...new Set(revisions)].toSorted((a, b) => a - b));
      }, SOON);
    });

    test('waiters in its queue keep their order', () => expectOrder(queue, http));

    test('an atomic batch that it was running leaves only claims that expire', async () => {
      await until(async () => {
        const ops = batch.map((name) => ({ op: 'acquire', name }));
        const { status, body } = await other.batch(ops, { atomic: true });
        expect([status, body.code]).toEqual([200, undefined]);
      }, SOON);
      for (const name of batch) expect((await other.get(name)).body.holders).toHaveLength(1);
    });
  });
};
