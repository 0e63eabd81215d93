/**
 * Tests the events that the server sends over a WebSocket (changed, lost,
 * contended, queued).
 */
import { expect, test } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import type { Suite } from '../stores.ts';

export const events: Suite = (stage) => {
  test('a watch reports the state at once and after each change, with rising revisions', async () => {
    const { http } = stage;
    const name = `watched/${stage.store}`;
    const socket = await JsonSocket.open(stage.server.wsUrl);
    const started = await socket.ask({ op: 'watch', name });
    expect(started.status).toBe(200);
    const first = await socket.event({ event: 'changed', name });
    expect(first).toMatchObject({ held: false, holders: [], queueLength: 0 });
    const { lockToken, fencingToken } = (await http.acquire(name, { owner: 'me' })).body;
    const held = await socket.event({ event: 'changed', name });
    expect(held).toMatchObject({ held: true, mode: 'exclusive', holders: [{ owner: 'me', fencingToken }] });
    expect(held.revision).toBeGreaterThan(first.revision);
    const wait = http.acquire(name, { waitMs: 10_000, owner: 'next' });
    expect(await socket.event({ event: 'changed', name })).toMatchObject({ queueLength: 1 });
    await http.release(name, lockToken);
    const next = await socket.event({ event: 'changed', name });
    expect(next).toMatchObject({ holders: [{ owner: 'next' }], queueLength: 0 });
    expect(next.revision).toBeGreaterThan(held.revision);
    expect(JSON.stringify(next)).not.toContain((await wait).body.lockToken);
    expect((await socket.ask({ op: 'unwatch', name })).status).toBe(200);
    await http.release(name, (await wait).body.lockToken);
    await http.acquire(name);
    await pause(100);
    expect(socket.others.filter(({ event }) => event === 'changed')).toEqual([]);
    socket.close();
  });

  test('an expired claim is reported as lost to the socket that last renewed it, and not early', async () => {
    const name = `lost/${stage.store}`;
    const [first, second] = await Promise.all([1, 2].map(() => JsonSocket.open(stage.server.wsUrl)));
    const { lockToken } = await first.ask({ op: 'acquire', name, ttlMs: 30_000 });
    const started = performance.now();
    const renewed = await second.ask({ op: 'renew', name, lockToken, ttlMs: 1_500 });
    expect(renewed.status).toBe(200);
    expect(await second.event({ event: 'lost' })).toEqual({
      event: 'lost',
      name,
      lockToken,
      reason: 'expired',
    });
    expect(performance.now() - started).toBeGreaterThanOrEqual(1_500);
    expect(first.others.filter(({ event }) => event === 'lost')).toEqual([]);
    for (const socket of [first, second]) socket.close();
  });
};
