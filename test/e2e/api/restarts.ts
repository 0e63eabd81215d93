/**
 * Tests what remains of locks and sockets when the server is stopped or killed and then restarted. These
 * tests run last on a server, because each restart takes a few seconds.
 */
import { beforeAll, describe, expect, test } from 'vitest';
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { Contenders } from '../../../harness/chaos/contenders.ts';
import type { Claim } from '../http.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import type { Stage, Suite } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

const NAMES = 20;
const LOADED = { timeout: 60_000, interval: 100 };

export const restarts: Suite = (stage) => {
  test('SIGTERM drains: requests in flight get responses, the exit code is 0, and locks stay', async () => {
    const { http, server } = stage;
    const { lockToken, fencingToken } = (await http.acquire('stays', { ttlMs: 600_000 })).body;
    const socket = await JsonSocket.open(server.wsUrl);
    const flood = socket.askAll(
      Array.from({ length: 500 }, (_, i) => ({ op: 'acquire', name: `drain/${i}`, ttlMs: 600_000 })),
    );
    await socket.ask({ op: 'ping' });
    server.signal('SIGTERM');
    const statuses = (await flood).map(({ status }) => status);
    expect(new Set([...statuses, 201, 503])).toEqual(new Set([201, 503]));
    expect(await server.ended).toEqual({ code: 0, signal: null });
    expect(await socket.closed).toEqual({ code: 1012 });
    await stage.start();
    expect((await stage.http.verify('stays', { lockToken })).body).toMatchObject({
      current: true,
      fencingToken,
    });
    const { results } = (await stage.http.batch(statuses.map((_, i) => ({ op: 'get', name: `drain/${i}` }))))
      .body;
    expect(statuses.filter((status, i) => status === 201 && !results[i].held)).toEqual([]);
    expect((await stage.http.release('stays', lockToken)).status).toBe(204);
  });

  describe('kill -9', () => {
    let held: Claim[] = [];
    let gone: Claim;

    beforeAll(async () => {
      const names = Array.from({ length: 200 }, (_, i) => `kept/${i}`);
      const taken = names.map((name) => stage.http.acquire(name, { ttlMs: 600_000 }));
      held = (await Promise.all(taken)).map(({ body }) => body);
      gone = (await stage.http.acquire('gone')).body;
      await stage.http.release('gone', gone.lockToken);
      await killAndStart(stage);
    });

    test('loses no lock, and tokens keep rising', async () => {
      // This comes first, because an ended token is remembered for only twice the request timeout.
      expect((await stage.http.acquire('gone', { lockToken: gone.lockToken })).status).toBe(410);
      for (const { name, lockToken, fencingToken } of held) {
        expect((await stage.http.verify(name, { lockToken })).body).toMatchObject({
          current: true,
          fencingToken,
        });
      }
      const next = (await stage.http.acquire('gone')).body;
      expect(next.fencingToken).toBeGreaterThan(gone.fencingToken);
      const { name, lockToken, fencingToken } = held[0];
      expect((await stage.http.release(name, lockToken)).status).toBe(204);
      expect((await stage.http.acquire(name)).body.fencingToken).toBeGreaterThan(fencingToken);
    });
  });

  test('400 clients at 20 locks: one holder at a time and rising tokens, also across kill -9', async () => {
    const contenders = new Contenders({
      wsUrl: () => stage.server.wsUrl,
      names: Array.from({ length: NAMES }, (_, i) => `fought-over/${i}`),
      sockets: 20,
      clientsPerSocket: 20,
      ttlMs: 8_000,
    });
    /**
     * Since the claim with this index, every lock was acquired (ten times on average) and acquires were
     * rejected.
     */
    const isFoughtOver = (since: number): boolean => {
      const claims = contenders.held.slice(since);
      const isEach = new Set(claims.map(({ name }) => name)).size === NAMES;
      return isEach && claims.length > 10 * NAMES && contenders.statuses.get(409)! > NAMES;
    };
    const isWrong = (): boolean => contenders.wrong.length > 0;
    contenders.start();
    await until(() => isWrong() || isFoughtOver(0), LOADED);
    const before = contenders.held.length;
    await killAndStart(stage);
    await until(() => isWrong() || isFoughtOver(before), LOADED);
    await contenders.stop();
    console.log(
      `${stage.store}: ${contenders.held.length} claims on ${NAMES} locks, acquires by status ` +
        `${JSON.stringify(Object.fromEntries(contenders.statuses))}, longest ${contenders.longestMs.toFixed(0)} ms`,
    );
    expect(contenders.wrong.slice(0, 5)).toEqual([]);
    expect(checkClaims(contenders.held).slice(0, 5)).toEqual([]);
  });
};

async function killAndStart(stage: Stage): Promise<void> {
  const { port } = stage.server;
  await stage.server.kill();
  await stage.start({ port });
}
