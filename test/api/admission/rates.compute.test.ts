/** A front with rate limits, over HTTP and both WebSocket protocols. */
import { Client as HttpConnection } from 'undici';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { checkKeysFile, makeKey } from '../../../src/platform/config/access/keys.ts';
import { Authenticator } from '../../../src/api/identity/auth.ts';
import { until } from '../../../harness/patience.ts';
import { Kind } from '../../../src/platform/op.ts';
import { call, expectProblem, expectQuiet, fresh, TOKEN, withToken } from '../rig/calls.ts';
import { type Rig, startRig } from '../rig/rig.ts';
import { binaryResponses, Client, frameOf, jsonResponses } from '../rig/sockets.ts';

/** A rate so low that no token is refilled while a test runs. */
const SLOW = 0.001;
const BURST = 5;

const [one, sameOne, other, free] = [makeKey(), makeKey(), makeKey(), makeKey()];
const callers = checkKeysFile(
  {
    keys: Object.entries({ one, sameOne, other, free }).map(([name, { id, hash }]) => {
      return { id, hash, principal: name === 'sameOne' ? 'one' : name, rights: ['lock'] };
    }),
    limits: [{ principal: 'free', requestsPerSecond: 1_000_000 }],
  },
  'keys.yaml',
);

let auth: Authenticator;
let rig: Rig;

beforeEach(async () => {
  const rate = { perSecond: SLOW, burst: BURST };
  auth = new Authenticator(callers, Date.now, undefined, { principal: rate, address: rate });
  rig = await startRig({ auth });
});
afterEach(() => {
  expectQuiet(rig);
  rig.stop();
});

const bearer = ({ key }: { key: string }) => ({ authorization: `Bearer ${key}` });
const acquire = (headers: Record<string, string>) => call(rig, 'POST', fresh(), {}, headers);

function connect(protocol: string, key: { key: string }): Promise<Client> {
  return Client.open(rig.url, protocol, bearer(key));
}

describe('rate limits', () => {
  test('HTTP: a principal has one rate for all its keys, and others have their own', async () => {
    for (let i = 0; i < BURST; i++) expect((await acquire(bearer(i % 2 ? one : sameOne))).status).toBe(201);
    const before = rig.worker.ops;
    const rejected = await acquire(bearer(one));
    expectProblem(rejected, 'rate_limited');
    expect(rejected.headers.get('retry-after')).toBe(
      String(Math.ceil(Number(rejected.body.retryAfterMs) / 1_000)),
    );
    expect(rejected.body.retryAfterMs).toBeGreaterThan(500 / SLOW);
    expectProblem(await call(rig, 'GET', '/v1/locks', undefined, bearer(one)), 'rate_limited');
    expect(rig.worker.ops).toBe(before);
    expect((await acquire(bearer(other))).status).toBe(201);
    for (let i = 0; i < 4 * BURST; i++) expect((await acquire(bearer(free))).status).toBe(201);
    expect((await call(rig, 'GET', '/readyz', undefined, bearer(one))).status).toBe(200);
    expect(Object.fromEntries(auth.rejections.entries()).rate).toBe(2);
  });

  test('HTTP: each item of a batch counts', async () => {
    const ops = Array.from({ length: 4 * BURST }, (_, i) => ({ op: 'acquire', name: `batch/${i}` }));
    const { body } = await call(rig, 'POST', '/v1/batch', { ops }, bearer(one));
    expect(body.results).toHaveLength(ops.length);
    const rejected = await acquire(bearer(one));
    expectProblem(rejected, 'rate_limited');
    expect(rejected.body.retryAfterMs).toBeGreaterThan((3 * BURST * 1_000) / SLOW);
  });

  test('callers without a valid key are limited by address, which does not affect callers with a key', async () => {
    for (let i = 0; i < BURST; i++)
      expectProblem(await acquire(i % 2 ? {} : bearer(makeKey())), 'unauthenticated');
    for (const headers of [{}, bearer(makeKey())]) expectProblem(await acquire(headers), 'rate_limited');
    await expect(connect('holdfast.v1.bin', makeKey())).rejects.toThrow('429');
    expect((await acquire(bearer(one))).status).toBe(201);
  });

  test('holdfast.v1.json: requests over the limit are rejected, each with its own id', async () => {
    const client = await connect('holdfast.v1.json', one);
    const requests = Array.from({ length: BURST + 1 }, (_, id) => ({
      id,
      op: 'acquire',
      name: `json/${id}`,
    }));
    client.ws.send(JSON.stringify([...requests, { op: 'cancel', id: 1 }]));
    const responses = await jsonResponses(client, requests.length);
    const statuses = requests.map(({ id }) => responses.find((response) => response.id === id)!.status);
    // The handshake was one request.
    expect(statuses).toEqual([201, 201, 201, 201, 429, 429]);
    expect(responses.find(({ id }) => id === BURST)).toMatchObject({ code: 'rate_limited', retryable: true });
    client.ws.close();
    await client.end();
  });

  test('holdfast.v1.bin: requests over the limit are rejected, each with its own id', async () => {
    const client = await connect('holdfast.v1.bin', one);
    const frames = Array.from({ length: BURST + 1 }, (_, id) => frameOf({ id, name: `bin/${id}` }));
    client.ws.send(Buffer.concat(frames));
    const responses = await binaryResponses(client, frames.length);
    const statuses = frames.map((_, id) => responses.find((response) => response.id === id)!.status);
    expect(statuses).toEqual([201, 201, 201, 201, 429, 429]);
    client.ws.close();
    await client.end();
  });

  describe('a principal that has used up its rate', () => {
    const claim = { name: 'leader', lockToken: TOKEN };
    const sessionId = 's'.repeat(22);

    beforeEach(async () => {
      await call(rig, 'POST', '/v1/locks/leader', { lockToken: TOKEN }, bearer(one));
      await call(rig, 'POST', '/v1/sessions', { sessionId }, bearer(one));
      while ((await acquire(bearer(one))).status !== 429);
    });

    test('HTTP: can still renew, keep alive and release, but not force', async () => {
      const headers = { ...bearer(one), ...withToken, 'holdfast-session-id': sessionId };
      const statuses = [];
      for (const method of ['PUT', 'DELETE']) {
        for (const path of ['/v1/locks/leader?force=true&reason=x', '/v1/locks/leader', '/v1/sessions'])
          statuses.push((await call(rig, method, path, undefined, headers)).status);
      }
      expect(statuses).toEqual([429, 200, 200, 429, 204, 204]);
    });

    let socket: Client | undefined;
    const TRANSPORTS = ['HTTP', 'batch', 'holdfast.v1.json', 'holdfast.v1.bin'];

    /** Returns a function that sends requests on one connection, and resolves with their statuses. */
    async function senderOver(
      transport: string,
    ): Promise<(op: 'renew' | 'release', name: string) => Promise<number>> {
      if (transport.startsWith('holdfast')) {
        const client = await connect(transport, one);
        socket = client;
        const isBinary = transport.endsWith('bin');
        return async (op, name) => {
          client.ws.send(
            isBinary
              ? frameOf({ kind: Kind[op], name, token: TOKEN })
              : JSON.stringify({ id: 1, op, name, lockToken: TOKEN }),
          );
          return (await (isBinary ? binaryResponses : jsonResponses)(client, 1))[0].status;
        };
      }
      const connection = new HttpConnection(rig.url);
      onTestFinished(() => connection.destroy());
      return async (op, name) => {
        const { statusCode, body } = await connection.request(
          transport === 'batch'
            ? {
                method: 'POST',
                path: '/v1/batch',
                headers: { ...bearer(one), 'content-type': 'application/json' },
                body: JSON.stringify({ ops: [{ op, name, lockToken: TOKEN }] }),
              }
            : {
                method: op === 'renew' ? 'PUT' : 'DELETE',
                path: `/v1/locks/${name}`,
                headers: { ...bearer(one), ...withToken },
              },
        );
        return Number(/"status":(\d+)/.exec(await body.text())?.[1] ?? statusCode);
      };
    }

    test.each(TRANSPORTS)('%s: upkeep that finds no claim costs it no lock', async (transport) => {
      const send = await senderOver(transport);
      for (let i = 0; i < 100; i++) expect(await send('renew', 'unknown')).toBe(410);
      expect([await send('renew', 'leader'), await send('release', 'leader')]).toEqual([200, 204]);
      socket?.ws.close();
      await until(() => rig.front.sockets === 0);
    });

    test('can renew and release with the name in the body', async () => {
      expectProblem(await call(rig, 'POST', '/v1/acquire', claim, bearer(one)), 'rate_limited');
      expect((await call(rig, 'POST', '/v1/renew', claim, bearer(one))).status).toBe(200);
      expect((await call(rig, 'POST', '/v1/release', claim, bearer(one))).status).toBe(204);
    });

    test('a batch executes only its renewals and releases', async () => {
      const batch = (...ops: object[]) => call(rig, 'POST', '/v1/batch', { ops }, bearer(one));
      const get = { op: 'get', name: 'leader' };
      expectProblem(await batch(get), 'rate_limited');
      expectProblem(await batch(), 'rate_limited');
      const { body } = await batch(get, { op: 'renew', ...claim }, { op: 'release', ...claim });
      expect(body.results).toMatchObject([{ code: 'rate_limited' }, { status: 200 }, { status: 204 }]);
    });

    test.each(['holdfast.v1.json', 'holdfast.v1.bin'])(
      '%s: can connect, renew and release',
      async (protocol) => {
        const client = await connect(protocol, one);
        const isBinary = protocol === 'holdfast.v1.bin';
        const ops = ['acquire', 'renew', 'release'] as const;
        const token = Buffer.from(TOKEN.replaceAll('-', ''), 'hex');
        client.ws.send(
          isBinary
            ? frameOf(...ops.map((op, id) => ({ id, kind: Kind[op], name: claim.name, token })))
            : JSON.stringify(ops.map((op, id) => ({ id, op, ...claim }))),
        );
        const responses = await (isBinary ? binaryResponses(client, 3) : jsonResponses(client, 3));
        expect(responses.map(({ status }) => status)).toEqual([429, 200, 204]);
        client.ws.close();
        await client.end();
      },
    );
  });

  test('without keys all callers share the rate', async () => {
    const open = new Authenticator(undefined, Date.now, undefined, {
      principal: { perSecond: SLOW, burst: BURST },
      address: undefined,
    });
    const second = await startRig({ auth: open });
    const statuses = [];
    for (let i = 0; i <= BURST; i++) statuses.push((await call(second, 'GET', fresh())).status);
    expect(statuses).toEqual([200, 200, 200, 200, 200, 429]);
    second.stop();
  });
});
