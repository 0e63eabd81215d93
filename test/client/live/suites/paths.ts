/** The HTTP transport behind proxies that change paths in ways that nginx does not. test/conformance has the real one. */
import { describe, expect, test } from 'vitest';
import { systemHost } from '../../../../src/client/host.ts';
import { http } from '../../../../src/client/http-link.ts';
import { Holdfast, type HoldfastError } from '../../../../src/client/index.ts';
import type { HttpResponse, SendHttp } from '../../../../src/client/transport/web-socket.ts';
import { useServer } from '../server.ts';

const live = useServer();
const CHANGED = { code: 'bad_request', message: expect.stringContaining('changes the path') };
const NO_ROUTE = { status: 404, text: '<h1>Not Found</h1>' };

/** `proxy` returns the path to pass on, or its own response. */
function clientBehind(proxy: (path: string) => string | HttpResponse | Promise<never>): Holdfast {
  const host = systemHost();
  const sendHttp: SendHttp = async (url, request) => {
    const { origin, pathname, search } = new URL(url);
    const result = proxy(pathname);
    return typeof result === 'string' ? host.sendHttp(origin + result + search, request) : result;
  };
  return new Holdfast({ url: live.server.url, transport: http }, { ...host, sendHttp });
}

describe.concurrent('behind a proxy', () => {
  test.for<[string, string, Parameters<typeof clientBehind>[0]]>([
    ['/merged', 'merged', (path) => decodeURIComponent(path).replaceAll('//', '/')],
    ['x/../dots', 'dots', decodeURIComponent],
    ['route/downgrade', 'route', decodeURIComponent],
    ['%64ecoded', 'decoded', decodeURIComponent],
    ['percent%', 'percent', decodeURIComponent],
    ['Folded', 'folded', (path) => path.toLowerCase()],
    ['blocked/', 'blocked', (path) => (path.includes('%2F') ? NO_ROUTE : path)],
  ])('no call for %s acts on %s', async ([name, otherName, proxy]) => {
    await using holdfast = clientBehind(proxy);
    await using locks = await holdfast.acquireAll([name, otherName]);
    const [lock, other] = locks;
    await expect(holdfast.acquire(name, { waitMs: 1_000 })).rejects.toMatchObject(CHANGED);
    await expect(holdfast.forceRelease(name, { reason: 'test' })).rejects.toMatchObject(CHANGED);
    const { value } = await holdfast.watch(name).next();
    expect(value).toMatchObject({ holders: [{ fencingToken: lock.fencingToken }] });
    expect(await holdfast.get(otherName)).toMatchObject({
      holders: [{ fencingToken: other.fencingToken }],
    });
  });

  test('a grant of another lock is released if the proxy has changed since the check', async () => {
    let requests = 0;
    await using holdfast = clientBehind((path) =>
      path.includes('Late') && requests++ ? path.toLowerCase() : path,
    );
    await expect(holdfast.elect('Late-change')).rejects.toMatchObject(CHANGED);
    expect(await holdfast.get('late-change')).toMatchObject({ held: false });
  });

  test.for([1, 3])('a wait outlasts %d responses of a proxy without a route', async (count) => {
    let left = 0;
    await using holdfast = clientBehind((path) => (left-- > 0 ? NO_ROUTE : path));
    await holdfast.get('a');
    left = count;
    await (await holdfast.elect(`restart/${count}`)).release();
  });

  test('an invalid name is not blamed on the proxy', async () => {
    const waiting = live.client({ transport: http }).elect('line\nbreak');
    await expect(waiting).rejects.toMatchObject({
      code: 'bad_request',
      message: expect.not.stringContaining('proxy'),
    });
  });

  test.for([
    ['limited', 1],
    ['limited\nand invalid', 'bad_request'],
  ] as const)('the check of %j leaves a rate limit to the forced release', async ([name, outcome]) => {
    const code = 'rate_limited';
    const limited = { status: 429, text: JSON.stringify({ type: `urn:holdfast:error:${code}`, code }) };
    let requests = 0;
    // With a burst of 1, only the first request after each pause passes.
    await using holdfast = clientBehind((path) => (path !== '/readyz' && requests++ % 2 ? limited : path));
    if (outcome === 1) await live.client().acquire(name);
    const forced = holdfast.forceRelease(name, { reason: 'test' });
    expect(await forced.catch((error: HoldfastError) => error.code)).toBe(outcome);
  });

  test('a listing outlasts a connection that was silently dropped', async () => {
    let requests = 0;
    await using holdfast = clientBehind((path) => (requests++ === 0 ? new Promise<never>(() => {}) : path));
    expect(await holdfast.list({ prefix: 'none/' })).toMatchObject({ locks: [] });
  });
});
