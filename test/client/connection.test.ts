/** Tests which server the client uses and what it resends, on links that the test controls. */
import { expect, test } from 'vitest';
import { OpResponse } from '../../src/client/protocol/response.ts';
import { Delays } from '../../src/client/transport/leaving.ts';
import { Call } from '../../src/client/transport/call.ts';
import {
  Holdfast,
  type HoldfastError,
  type OpenTransport,
  UnavailableError,
} from '../../src/client/index.ts';
import type { Link, LinkEvents } from '../../src/client/transport/link.ts';
import * as Op from '../../src/client/protocol/ops.ts';
import { TICK_MS, UNREAD_CALLS_MAX } from '../../src/client/limits.ts';
import { PING_ID } from '../../src/client/protocol/wire.ts';
import { Machine } from './model-machine.ts';
import { settled, World } from './model-world.ts';

function connect(url: string | string[], transport: OpenTransport): { world: World; holdfast: Holdfast } {
  const world = new World(1);
  return { world, holdfast: new Holdfast({ url, transport }, new Machine(world, new Map()).host()) };
}

/** Rejects everything except releases with `moving`, which the client retries. */
function movingService(sent: Call[]): OpenTransport {
  return (host, url, _apiKey, events) => {
    const respond = (call: Call): void => {
      const isRelease = call.op === Op.release;
      const fields = isRelease ? { status: 204 } : { status: 503, code: 'moving', retryAfterMs: 20 };
      events.responded(call.id, Object.assign(new OpResponse(), fields, { receivedAt: host.now() }));
    };
    const link = {
      url,
      send(calls: readonly Call[]) {
        sent.push(...calls);
        for (const call of calls) host.after(1, () => respond(call));
      },
      forget() {},
      check() {},
      keepProcess() {},
      close() {},
    };
    host.after(1, () => events.opened(link));
    return link;
  };
}

test('an acquire that is aborted between two tries is not sent again', async () => {
  const sent: Call[] = [];
  const { world, holdfast } = connect('http://a', movingService(sent));
  const aborter = new AbortController();
  const acquiring = holdfast.acquire('lock', { signal: aborter.signal });
  // It has been rejected, and the pause before the next try is at least 10 ms.
  await world.until(5);
  aborter.abort(new Error('no more'));
  await expect(acquiring).rejects.toThrow('no more');
  await world.until(10_000);
  expect(sent.map(({ op }) => op)).toEqual([Op.acquire, Op.release]);
});

/**
 * Servers with a response delay in ms for each URL. `used` collects the URL of each request. Servers in
 * `cutOff` cannot reach any lock.
 */
function distantServers(delays: Record<string, number>, used: string[], cutOff: string[] = []) {
  const links = new Map<string, { link: Link; events: LinkEvents }>();
  const open: OpenTransport = (host, url, _apiKey, events) => {
    let isClosed = false;
    const link = {
      url,
      send(calls: readonly Call[]) {
        for (const call of calls) {
          used.push(url);
          const state = { name: call.name, held: false, holders: [], queueLength: 0, revision: 1 };
          const rejection = { status: 503, code: 'shard_unavailable' };
          const response = Object.assign(
            new OpResponse(),
            cutOff.includes(url) ? rejection : { status: 200, state },
          );
          host.after(delays[url], () => isClosed || events.responded(call.id, response));
        }
      },
      forget() {},
      check() {},
      keepProcess() {},
      close: () => void (isClosed = true),
    };
    host.after(delays[url], () => isClosed || events.opened(link));
    links.set(url, { link, events });
    return link;
  };
  const breakLink = (url: string): void => {
    const { link, events } = links.get(url)!;
    link.close();
    events.closed(link, new UnavailableError('broken'));
  };
  return { open, breakLink };
}

test('of several servers the fastest is used, and kept until it fails', async () => {
  const delays = { 'http://far': 150, 'http://near': 1, 'http://middle': 50 };
  const used: string[] = [];
  const { open, breakLink } = distantServers(delays, used);
  const { world, holdfast } = connect(Object.keys(delays), open);
  for (let i = 0; i < 3; i++) await settled(world, holdfast.get('lock'));
  delays['http://near'] = 200;
  await settled(world, holdfast.get('lock'));
  expect(new Set(used.splice(0))).toEqual(new Set(['http://near']));

  breakLink('http://near');
  await settled(world, holdfast.get('lock'));
  delays['http://near'] = 1;
  for (let i = 0; i < 3; i++) await settled(world, holdfast.get('lock'));
  expect(new Set(used)).toEqual(new Set(['http://middle']));
});

test('the client returns to the nearest server when it recovers', async () => {
  const delays: Record<string, number> = { 'http://near': 1, 'http://far': 75, 'http://next': 100 };
  const used: string[] = [];
  const cutOff = ['http://near'];
  const { open, breakLink } = distantServers(delays, used, cutOff);
  const { world, holdfast } = connect(Object.keys(delays), open);
  const usedFor = async (ms: number): Promise<string[]> => {
    used.length = 0;
    for (const end = world.now + ms; world.now < end; await world.until(world.now + 500)) {
      await settled(world, holdfast.get('lock'));
    }
    return [...new Set(used)];
  };
  // The rejection makes the client fail over, without an error for the caller.
  expect(await usedFor(50_000)).toEqual(['http://near', 'http://far']);
  cutOff.pop();
  expect(await usedFor(20_000)).toEqual(['http://far', 'http://near']);
  breakLink('http://near');
  delays['http://near'] = 1_999;
  expect(await usedFor(1_000)).toEqual(['http://far']);
  // An equally near server is no reason to switch.
  delays['http://next'] = 70;
  expect(await usedFor(70_000)).toEqual(['http://far']);
});

test('if all servers reject its calls, the client changes servers only twice in 10 s', async () => {
  const delays = { 'http://a': 1, 'http://b': 1, 'http://c': 1, 'http://d': 1 };
  const used: string[] = [];
  const urls = Object.keys(delays);
  const { world, holdfast } = connect(urls, distantServers(delays, used, urls).open);
  await settled(world, holdfast.get('lock')).catch(() => undefined);
  expect(used.filter((url, i) => i > 0 && url !== used[i - 1])).toHaveLength(2);
});

test('clients spread among equally near servers', async () => {
  const delays = { 'http://a': 1, 'http://far': 30, 'http://b': 4, 'http://c': 9 };
  const world = new World(1);
  const used: string[] = [];
  for (let i = 0; i < 90; i++) {
    const options = { url: Object.keys(delays), transport: distantServers(delays, used).open };
    await settled(world, new Holdfast(options, new Machine(world, new Map()).host()).get('lock'));
  }
  const [a, far, b, c] = Object.keys(delays).map((url) => used.filter((one) => one === url).length);
  expect(far).toBe(0);
  expect(Math.min(a, b, c)).toBeGreaterThan(15);
});

test('the place is prefixed to names that have none', async () => {
  const transport = distantServers({ 'http://a': 1 }, []).open;
  await using holdfast = new Holdfast({ url: 'http://a', transport, place: 'eu-west' });
  const states = await Promise.all(['order-7', '@global:order-7'].map((name) => holdfast.get(name)));
  expect(states.map(({ name }) => name)).toEqual(['@eu-west:order-7', '@global:order-7']);
});

test('a call without a response ends at once when the client is closed', async () => {
  const delays = { 'http://a': 1 };
  const { world, holdfast } = connect('http://a', distantServers(delays, []).open);
  await settled(world, holdfast.get('lock'));
  delays['http://a'] = 2_000;
  const reading = holdfast.get('lock').catch((error: HoldfastError) => error.code);
  await world.until(world.now + 1);
  // No virtual time passes meanwhile.
  await holdfast.close();
  expect(await reading).toBe('closed');
});

test('a pause of the client alone does not make a renewal overdue', () => {
  const renewal = Object.assign(new Call(Op.renew, 'lock', '', 7_000), { sends: 1, silentMs: TICK_MS });
  expect(new Delays().overdue([renewal], 0, 2_000)).toBeUndefined();
  renewal.silentMs += TICK_MS;
  expect(new Delays().overdue([renewal], 0, 2_000 + TICK_MS)).toBe(renewal);
});

test('a release passes a backlog of acquires, which follows as the server reads', async () => {
  const sent: Call[] = [];
  const pongs: (() => void)[] = [];
  const { world, holdfast } = connect('http://a', (host, url, apiKey, events) =>
    Object.assign(movingService([])(host, url, apiKey, events), {
      send: (calls: readonly Call[]) => void sent.push(...calls),
      ping: () => void pongs.push(() => events.responded(PING_ID, new OpResponse())),
    }),
  );
  const aborter = new AbortController();
  const names = Array.from({ length: 2 * UNREAD_CALLS_MAX }, (_, i) => `${i}`);
  const aborted = [names[0], names.at(-1)];
  for (const name of names)
    holdfast.acquire(name, aborted.includes(name) ? { signal: aborter.signal } : {}).catch(() => undefined);
  await world.until(50);
  aborter.abort();
  await world.until(100);
  expect(sent.slice(UNREAD_CALLS_MAX)).toMatchObject([{ op: Op.release, name: '0' }]);
  for (const pong of pongs) pong();
  expect(sent.filter(({ op }) => op === Op.acquire).map(({ name }) => name)).toEqual(names.slice(0, -1));
});
