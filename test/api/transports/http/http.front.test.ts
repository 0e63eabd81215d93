import { afterEach, describe, expect, test } from 'vitest';
import { claim } from '../../../../src/protocol/claim-fields.ts';
import { batchResults } from '../../../../src/protocol/openapi/op-schemas.ts';
import { lockState, verdict } from '../../../../src/protocol/openapi/schemas.ts';
import { call as callRig, expectProblem, expectQuiet, fresh, TOKEN, withToken } from '../../rig/calls.ts';
import { raw, SLOTS } from '../../rig/rig.ts';
import { startSharedRig } from '../../rig/shared-rig.ts';
import { until } from '../../../../harness/patience.ts';

const rig = await startSharedRig({ allowOrigins: ['https://app.example'] });
const call = callRig.bind(undefined, rig);

afterEach(() => expectQuiet(rig));

describe('one lock', () => {
  test('its whole lifecycle', async () => {
    const path = fresh();
    const taken = await call('POST', path, { owner: 'me', ttlMs: 5_000, metadata: { a: 1 } });
    expect(taken.status).toBe(201);
    const { lockToken, fencingToken } = claim.parse(taken.body);
    expect(taken.body).toMatchObject({ mode: 'exclusive', owner: 'me', ttlMs: 5_000 });
    const headers = { 'holdfast-lock-token': lockToken };

    const again = await call('POST', path, { lockToken });
    expect([again.status, again.body.fencingToken]).toEqual([200, fencingToken]);
    const other = await call('POST', path);
    expectProblem(other, 'lock_held');
    expect(other.body).toMatchObject({
      holder: { owner: 'me', fencingToken, mode: 'exclusive' },
      queueLength: 0,
      retryAfterMs: 250,
    });
    expect(other.headers.get('retry-after')).toBe('1');

    const renewed = await call('PUT', path, { ttlMs: 7_000 }, headers);
    expect([renewed.status, renewed.body.ttlMs, renewed.body.fencingToken]).toEqual([
      200,
      7_000,
      fencingToken,
    ]);
    const seen = await call('GET', path);
    expect(lockState.parse(seen.body).holders[0]).toMatchObject({
      owner: 'me',
      fencingToken,
      metadata: { a: 1 },
    });
    expect(seen.text).not.toContain(lockToken);

    expect(verdict.parse((await call('POST', `${path}/verify`, { fencingToken })).body).current).toBe(true);
    expect((await call('POST', `${path}/verify`, { lockToken })).body.current).toBe(true);
    expect((await call('POST', `${path}/verify`, { fencingToken: fencingToken + 1 })).body).toEqual({
      current: false,
    });

    expectProblem(await call('DELETE', path, undefined, withToken), 'not_held');
    const released = await call('DELETE', path, undefined, headers);
    expect([released.status, released.text, released.headers.get('content-length')]).toEqual([204, '', null]);
    expectProblem(await call('PUT', path, {}, headers), 'not_held');
    expect((await call('GET', path)).body).toMatchObject({ held: false, holders: [] });
  });

  test('its name can be in the body', async () => {
    const own = { name: 'my job+1', lockToken: TOKEN };
    const { fencingToken } = claim.parse((await call('POST', '/v1/acquire', { ...own, waitMs: 5 })).body);
    expectProblem(await call('POST', '/v1/locks/my%20job%2B1'), 'lock_held');
    const renewed = await call('POST', '/v1/renew', { ...own, ttlMs: 7_000 });
    expect(renewed.body).toMatchObject({ ...own, fencingToken, ttlMs: 7_000 });
    for (const missing of ['name', 'lockToken']) {
      const reply = await call('POST', '/v1/release', { ...own, [missing]: undefined });
      expect(expectProblem(reply, 'bad_request')).toEqual([`/${missing}`]);
    }
    expect((await call('POST', '/v1/release', own)).status).toBe(204);
    expectProblem(await call('POST', '/v1/renew', own), 'not_held');
  });

  test.each([
    ['POST', 'locks/my+job', {}],
    ['POST', 'locks/my+job', { lockToken: TOKEN }],
    ['GET', 'locks/my+job', undefined],
    ['GET', 'locks/my+job/history', undefined],
    ['POST', 'locks/my+job/verify', { fencingToken: 1 }],
    ['DELETE', 'locks/my+job?force=true&reason=test', undefined],
    ['GET', 'jobs/my+job', undefined],
    ['POST', 'jobs/my+job/skip', { key: 'today' }],
  ])('a bare + is rejected, because it may stand for a space: %s %s', async (method, path, body) => {
    const reply = await call(method, `/v1/${path}`, body);
    expect(expectProblem(reply, 'bad_request')).toEqual(['path/name']);
    expect(reply.body.detail).toMatch(/%20.*%2B/);
    expect((await call('GET', '/v1/locks/my%2Bjob')).body.held).toBe(false);
  });

  test('a bare + is a plus sign only with the lock token of a claim on that lock', async () => {
    const statusesFor = async (name: string): Promise<number[]> => {
      const { lockToken } = (await call('POST', `/v1/locks/${name}`)).body;
      const headers = { 'holdfast-lock-token': String(lockToken) };
      return [
        (await call('POST', '/v1/locks/a+b/verify', { lockToken })).status,
        (await call('PUT', '/v1/locks/a+b', {}, headers)).status,
        (await call('DELETE', '/v1/locks/a+b', undefined, headers)).status,
      ];
    };
    expect(await statusesFor('a%2Bb')).toEqual([200, 200, 204]);
    expect(await statusesFor('a%20b')).toEqual([400, 400, 400]);
  });

  test('an acquire that reaches the worker twice creates one claim, with the generated token', async () => {
    const path = fresh();
    rig.worker.fate = () => ({ delayMs: 0, isResent: true });
    const { status, body } = await call('POST', path, { mode: 'shared' });
    rig.worker.fate = () => undefined;
    expect(status).toBe(200);
    expect((await call('GET', path)).body.holders).toMatchObject([{ fencingToken: body.fencingToken }]);
    expect((await call('POST', `${path}/verify`, { lockToken: body.lockToken })).body.current).toBe(true);
  });

  test('every response has a request id and is not stored', async () => {
    for (const path of ['/v1/locks/a', '/nowhere', '/healthz', '/v1/locks/%zz']) {
      const { headers } = await call('GET', path);
      expect(headers.get('cache-control')).toBe('no-store');
      expect(headers.get('x-request-id')).toMatch(/^[\w-]{5,}$/);
    }
    expect(
      (
        await call('GET', '/healthz', undefined, { 'x-request-id': 'mine-1', traceparent: '00-0-0-00' })
      ).headers.get('x-request-id'),
    ).toBe('mine-1');
    const hostile = await call('GET', '/nope', undefined, { 'x-request-id': 'a"b' });
    expect(hostile.headers.get('x-request-id')).not.toBe('a"b');
    expectProblem(hostile, 'not_found');
  });

  test.each([
    ['%2Fa%2Fb', '/a/b'],
    ['%7Border-7%7D%2Fstock', '{order-7}/stock'],
    ['gr%C3%B6%C3%9Fe', 'größe'],
    ['a%2Bb%20c', 'a+b c'],
    ['%25', '%'],
    ['...', '...'],
    ['a%22b%5C', 'a"b\\'],
    ['%F0%9F%94%92', '🔒'],
  ])('the name in the path is exact bytes: %s', async (encoded, name) => {
    expect((await call('GET', `/v1/locks/${encoded}`)).body).toMatchObject({ name, held: false });
  });

  test.each(['%', '%4', '%zz', '%ff', '%C3', '%00', '%0A', '%C2%85', 'a'.repeat(513), '%E4'.repeat(10)])(
    'an invalid name is rejected: %s',
    async (encoded) => {
      expect(expectProblem(await call('GET', `/v1/locks/${encoded}`), 'bad_request')).toEqual(['path/name']);
    },
  );

  test('names that URL parsers would normalize are rejected if they arrive unchanged', async () => {
    for (const target of [
      '/v1/locks/.',
      '/v1/locks/..',
      '/v1/locks/%2E%2e',
      '/v1/locks/',
      '/v1/locks/\xe9',
    ]) {
      const { text } = await raw(
        rig.port,
        Buffer.from(`GET ${target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`, 'latin1'),
      );
      expect(text).toContain('HTTP/1.1 400');
      // Node's parser rejects bytes beyond ASCII before the path is routed.
      expect(text).toMatch(target.endsWith('\xe9') ? /"pointer":"path(\/name)?"/ : '"pointer":"path/name"');
    }
  });
});

describe('batches', () => {
  test('results come in the order of the ops, which take effect in that order', async () => {
    const name = fresh().slice(10);
    const { status, body } = await call('POST', '/v1/batch', {
      atomic: false,
      ops: [
        { op: 'acquire', name, lockToken: TOKEN, owner: 'o' },
        { op: 'acquire', name },
        { op: 'get', name },
        { op: 'verify', name, lockToken: TOKEN },
        { op: 'renew', name, lockToken: TOKEN, ttlMs: 4_000 },
        { op: 'release', name, lockToken: TOKEN },
        { op: 'release', name, lockToken: TOKEN },
      ],
    });
    expect(status).toBe(200);
    const { results } = batchResults.parse(body);
    expect(results.map((result) => result.status)).toEqual([201, 409, 200, 200, 200, 204, 410]);
    expect(results[0]).toMatchObject({ name, lockToken: TOKEN, owner: 'o' });
    expect(results[1]).toMatchObject({ code: 'lock_held', retryable: true, holder: { owner: 'o' } });
    expect(results[4]).toMatchObject({ ttlMs: 4_000 });
    expect(results[5]).toEqual({ status: 204 });
  });

  test('a batch may have no ops or a thousand, but not one more', async () => {
    const ops = (count: number) => ({
      ops: Array.from({ length: count }, (_, i) => ({ op: 'get', name: `n${i}` })),
    });
    const full = await call('POST', '/v1/batch', ops(1_000));
    expect((full.body.results as { name: string }[]).map(({ name }) => name)).toEqual(
      ops(1_000).ops.map(({ name }) => name),
    );
    expect(expectProblem(await call('POST', '/v1/batch', ops(1_001)), 'bad_request')).toEqual(['/ops']);
    expect((await call('POST', '/v1/batch', { ops: [] })).body).toEqual({ results: [] });
  });

  test.each<[unknown, string[]]>([
    [{}, ['/ops']],
    [{ ops: {} }, ['/ops']],
    [{ ops: [], more: 1 }, ['/more']],
    [{ ops: [{ op: 'get', name: 'a' }], atomic: true }, ['/ops/0/op']],
    [{ ops: [], atomic: 1 }, ['/atomic']],
    [{ ops: [7, null, []] }, ['/ops/0', '/ops/1', '/ops/2']],
    [{ ops: [{ name: 'a' }, { op: 'list', name: 'a' }, { op: 7 }] }, ['/ops/0/op', '/ops/1/op', '/ops/2/op']],
    [{ ops: [{ op: 'acquire', name: 'a', waitMs: 1 }] }, ['/ops/0/waitMs']],
    [
      {
        ops: [
          { op: 'acquire', name: 'a' },
          { op: 'renew', name: 'a' },
        ],
      },
      ['/ops/1/lockToken'],
    ],
    [{ ops: [{ op: 'acquire', x: 1 }, { op: 'get' }] }, ['/ops/0/x', '/ops/1/name']],
  ])('%j is rejected as a whole', async (body, pointers) => {
    const before = rig.worker.ops;
    expect(expectProblem(await call('POST', '/v1/batch', body), 'bad_request')).toEqual(pointers);
    expect(rig.worker.ops).toBe(before);
  });
});

describe('other routes', () => {
  test('cluster, readiness, liveness, metrics, OpenAPI document', async () => {
    expect((await call('GET', '/v1/cluster')).body).toMatchObject({
      process: { id: 'p1', version: '9.9.9' },
      slots: SLOTS,
      shards: [
        {
          name: 's0',
          state: 'up',
          weight: 1,
          slots: SLOTS / 2,
          owners: [{ process: 'p1', lane: 0, slots: SLOTS / 2 }],
        },
        { name: 's1', state: 'up', weight: 2 },
      ],
    });
    expect((await call('GET', '/readyz')).body).toEqual({
      ready: true,
      shards: [
        { name: 's0', up: true },
        { name: 's1', up: true },
      ],
    });
    expect((await call('GET', '/healthz')).status).toBe(200);
    expect((await call('GET', '/metrics')).text).toBe('holdfast_sockets 0\n');
    expect((await call('GET', '/openapi.json')).body).toMatchObject({
      openapi: '3.1.0',
      info: { version: '9.9.9' },
    });
    expect(expectProblem(await call('GET', '/healthz?x'), 'bad_request')).toEqual(['query/x']);
    expect(expectProblem(await call('GET', '/v1/ws'), 'bad_request')).toEqual(['header/Upgrade']);
  });

  test('requests on one connection, one after the other', async () => {
    const one = (path: string) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`;
    const { text } = await raw(rig.port, one('/healthz') + one('/readyz') + one('/healthz'));
    expect(text.match(/HTTP\/1\.1 200/g)?.length).toBe(3);
  });

  test('a client that disconnects leaves nothing behind', async () => {
    rig.worker.silent = true;
    const aborts = Array.from({ length: 20 }, () => {
      const abort = new AbortController();
      const asked = fetch(rig.url + fresh(), { method: 'POST', signal: abort.signal }).catch(() => 'aborted');
      return { abort, asked };
    });
    await until(() => expect(rig.front.connections.open).toBe(20));
    for (const { abort } of aborts) abort.abort();
    await Promise.all(aborts.map(({ asked }) => asked));
    rig.worker.speak();
    await until(() => expect(rig.front.connections.open).toBe(0));
  });
});
