/**
 * Tests on real sockets what the simulation only models: proxies that respond for the service, and long
 * waits.
 */
import { describe, expect, test } from 'vitest';
import { systemHost } from '../../../../src/client/host.ts';
import { http } from '../../../../src/client/http-link.ts';
import { Holdfast } from '../../../../src/client/index.ts';
import { Relay } from '../relay.ts';
import { EVENTUALLY, useServer } from '../server.ts';
import { until } from '../../../../harness/patience.ts';

const live = useServer();

describe.concurrent.each([
  ['websocket', undefined],
  ['http', http],
])('over %s', (label, transport) => {
  const queueLengthOf = async (name: string): Promise<number> => (await live.client().get(name)).queueLength;

  test.for([
    ['404 Not Found', 'no route'],
    ['401 Unauthorized', '{"code":"unauthenticated"}'],
    ['200 OK', '<html>Sign in</html>'],
  ])('a wait and a renewal outlast a proxy that responds %s', async ([status, body], { onTestFinished }) => {
    const relay = await Relay.start(live.server.port);
    onTestFinished(() => relay.stop());
    const name = `proxy/${label}/${status}`;
    const holdfast = live.client({ url: relay.url, transport, ttlMs: 600_000 });
    const lock = await holdfast.acquire(name);
    const waiting = holdfast.elect(name);
    await until(async () => (await queueLengthOf(name)) === 1, EVENTUALLY);
    relay.ownResponse = `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
    relay.reset();
    const renewing = lock.renew();
    await until(() => relay.ownResponses > 1, EVENTUALLY);
    relay.ownResponse = undefined;
    await renewing;
    await lock.release();
    await (await waiting).release();
  });

  test('a wait that is continued keeps its position', async () => {
    const name = `continued/${label}`;
    const host = systemHost();
    let aheadMs = 0;
    let endedWaits = 0;
    const counting: typeof host = {
      ...host,
      now: () => host.now() + aheadMs,
      sendHttp: (url, request) =>
        host
          .sendHttp(url, request)
          .finally(() => (endedWaits += Number(request.method === 'POST' && url.includes('continued')))),
    };
    await using holdfast = new Holdfast({ url: live.server.url, transport }, counting);
    const lock = await live.client().acquire(name);
    const first = holdfast.elect(name);
    await until(async () => (await queueLengthOf(name)) === 1, EVENTUALLY);
    const second = live.client().elect(name);
    await until(async () => (await queueLengthOf(name)) === 2, EVENTUALLY);
    aheadMs = 241_000;
    // The client's next tick fires before this timer, so the read is sent after the resent wait.
    await new Promise<void>((resolve) => host.after(300, resolve));
    await holdfast.get(name);
    // Over HTTP the two can overtake each other, but the service ends the earlier request.
    if (transport) await until(() => endedWaits === 1, EVENTUALLY);
    await lock.release();
    const leadership = await first;
    await leadership.release();
    expect((await second).fencingToken).toBeGreaterThan(leadership.fencingToken);
  });

  test.each(['', '..'])('a wait for the name %j is rejected', async (name) => {
    await expect(live.client({ transport }).elect(name)).rejects.toMatchObject({ code: 'bad_request' });
  });

  test('a wait for a name with half a surrogate pair works', async () => {
    const isHeld = async (): Promise<boolean> => (await live.client().get(`${label}\ufffd`)).held;
    const leadership = await live.client({ transport }).elect(`${label}\ud83d`);
    expect(await isHeld()).toBe(true);
    await leadership.release();
    expect(await isHeld()).toBe(false);
  });
});
