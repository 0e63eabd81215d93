/** A front with API keys, used over HTTP and both WebSocket protocols. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  checkKeysFile,
  type Callers,
  type KeyInput,
  makeKey,
} from '../../../src/platform/config/access/keys.ts';
import { Authenticator } from '../../../src/api/identity/auth.ts';
import { Kind } from '../../../src/platform/op.ts';
import { call as callRig, expectProblem, expectQuiet, type Reply, TOKEN } from '../rig/calls.ts';
import { type Rig, startRig } from '../rig/rig.ts';
import { binaryResponses, Client, frameOf, jsonResponses } from '../rig/sockets.ts';
import { until } from '../../../harness/patience.ts';

const ENTRIES = {
  team: { principal: 'team', prefixes: ['team/', '{x}'], rights: ['lock'] },
  reader: { principal: 'reader', rights: ['read'] },
  admin: { principal: 'admin', rights: ['admin'] },
  tenant: { principal: 'team', namespace: 'tenant', rights: ['lock'] },
  brief: { principal: 'brief', rights: ['lock'], expires: '2027-01-31' },
} as const satisfies Record<string, Omit<KeyInput, 'id' | 'hash'>>;
type Who = keyof typeof ENTRIES;
const WHO = Object.keys(ENTRIES) as Who[];
const MADE = Object.fromEntries(WHO.map((who) => [who, makeKey()])) as Record<
  Who,
  ReturnType<typeof makeKey>
>;
const EXPIRY = Date.UTC(2027, 0, 31);

const bearer = (who: Who): Record<string, string> => ({ authorization: `Bearer ${MADE[who].key}` });

/** Entries of the keys file for `who`, with some fields changed. */
function entries(who: readonly Who[] = WHO, change: Partial<Record<Who, Partial<KeyInput>>> = {}): Callers {
  const keys = who.map((one) => {
    const { id, hash } = MADE[one];
    return { id, hash, ...structuredClone(ENTRIES[one]), ...change[one] };
  });
  return checkKeysFile({ keys }, 'keys.yaml');
}

let rig: Rig;
let auth: Authenticator;
let wallNow: number;

beforeEach(async () => {
  wallNow = EXPIRY - 1;
  auth = new Authenticator(entries(), () => wallNow);
  rig = await startRig({ allowOrigins: ['https://app.example'], auth });
});

afterEach(() => {
  expectQuiet(rig);
  rig.stop();
});

const call = (who: Who | undefined, method: string, path: string, body?: unknown): Promise<Reply> =>
  callRig(rig, method, path, body, who === undefined ? {} : bearer(who));

/** The causes that were counted, with their counts. */
const rejections = (): Record<string, number> =>
  Object.fromEntries([...auth.rejections.entries()].filter(([, count]) => count > 0));

const lock = (name: string): string => `/v1/locks/${encodeURIComponent(name)}`;

describe('an unauthenticated caller', () => {
  test.each([
    ['GET', lock('a')],
    ['POST', lock('a')],
    ['PUT', lock('a')],
    ['DELETE', lock('a')],
    ['POST', `${lock('a')}/verify`],
    ['POST', '/v1/batch'],
    ['GET', '/v1/locks'],
    ['GET', '/v1/cluster'],
    ['GET', '/metrics'],
    ['GET', '/openapi.json'],
    ['GET', '/v1/ws'],
    ['GET', '/nowhere'],
    ['PATCH', lock('a')],
  ])('%s %s: 401', async (method, path) => {
    const reply = await call(undefined, method, path);
    expectProblem(reply, 'unauthenticated');
    expect(reply.headers.get('www-authenticate')).toBe('Bearer');
    for (const authorization of ['Bearer', `Bearer ${makeKey().key}`, 'Basic dTpw', MADE.admin.key]) {
      expectProblem(await callRig(rig, method, path, undefined, { authorization }), 'unauthenticated');
    }
    expect(rig.worker.ops).toBe(0);
  });

  test('can call the liveness and readiness probes', async () => {
    expect((await call(undefined, 'GET', '/healthz')).status).toBe(200);
    expect((await call(undefined, 'GET', '/readyz')).status).toBe(200);
    expectProblem(await call(undefined, 'POST', '/readyz'), 'method_not_allowed');
  });

  test('gets a preflight response, because browsers send no key with a preflight', async () => {
    const origin = { origin: 'https://app.example' };
    expect((await callRig(rig, 'OPTIONS', lock('a'), undefined, origin)).status).toBe(204);
    expectProblem(await callRig(rig, 'POST', lock('a'), {}, origin), 'unauthenticated');
    expectProblem(
      await callRig(rig, 'POST', lock('a'), {}, { origin: 'https://evil.example', ...bearer('admin') }),
      'forbidden',
    );
    expect((await callRig(rig, 'POST', lock('a'), {}, { ...origin, ...bearer('admin') })).status).toBe(201);
  });

  test('cannot open a WebSocket, and neither can a disallowed origin', async () => {
    const rejected = async (headers: Record<string, string>): Promise<number | undefined> => {
      const client = new Client(`${rig.url}/v1/ws`, ['holdfast.v1.bin'], headers);
      const status = await new Promise<number | undefined>((resolve) => {
        client.ws.once('unexpected-response', (_, response) => {
          response.resume();
          resolve(response.statusCode);
        });
        client.ws.once('open', () => resolve(undefined));
      });
      client.ws.terminate();
      await until(() => client.ws.readyState === client.ws.CLOSED && rig.front.sockets === 0);
      return status;
    };
    expect(await rejected({})).toBe(401);
    expect(await rejected({ authorization: `Bearer ${makeKey().key}` })).toBe(401);
    expect(await rejected({ ...bearer('admin'), origin: 'https://evil.example' })).toBe(403);
    expect(await rejected({ ...bearer('admin'), origin: 'https://app.example' })).toBe(undefined);
    expect(rejections()).toEqual({ no_key: 1, wrong_key: 1, origin: 1 });
  });
});

describe('rights, over HTTP', () => {
  test('lock: acquires, renews, releases and reads, within its prefixes', async () => {
    const taken = await call('team', 'POST', lock('team/a'), {});
    expect(taken.status).toBe(201);
    const headers = { 'holdfast-lock-token': taken.body.lockToken as string, ...bearer('team') };
    expect((await callRig(rig, 'PUT', lock('team/a'), {}, headers)).status).toBe(200);
    expect((await call('team', 'GET', lock('team/a'))).body.held).toBe(true);
    const { fencingToken } = taken.body;
    expect((await call('team', 'POST', `${lock('team/a')}/verify`, { fencingToken })).status).toBe(200);
    expect((await callRig(rig, 'DELETE', lock('team/a'), undefined, headers)).status).toBe(204);
    expect((await call('team', 'POST', lock('{x}y'), {})).status).toBe(201);
    const before = rig.worker.ops;
    for (const name of ['team', 'tea', 'teams/a', 'other', 'x{x}']) {
      expectProblem(await call('team', 'POST', lock(name), {}), 'forbidden');
      expectProblem(await call('team', 'GET', lock(name)), 'forbidden');
      expectProblem(await call('team', 'POST', `${lock(name)}/verify`, { fencingToken: 1 }), 'forbidden');
      expectProblem(await callRig(rig, 'PUT', lock(name), {}, headers), 'forbidden');
      expectProblem(await callRig(rig, 'DELETE', lock(name), undefined, headers), 'forbidden');
    }
    expect(rig.worker.ops).toBe(before);
    expect(rejections()).toEqual({ name: 25 });
  });

  test('read: only reads', async () => {
    const { body } = await call('admin', 'POST', lock('a'), {});
    expect((await call('reader', 'GET', lock('a'))).body.held).toBe(true);
    expect((await call('reader', 'GET', '/v1/locks')).body.locks).toHaveLength(1);
    const rejected = await call('reader', 'POST', lock('b'), {});
    expectProblem(rejected, 'forbidden');
    expect(rejected.body.detail).toBe('This API key lacks the right lock; it has read.');
    expect(rejections()).toEqual({ right: 1 });
    const headers = { 'holdfast-lock-token': body.lockToken as string, ...bearer('reader') };
    expectProblem(await callRig(rig, 'PUT', lock('a'), {}, headers), 'forbidden');
    expectProblem(await callRig(rig, 'DELETE', lock('a'), undefined, headers), 'forbidden');
  });

  test('the cluster and the metrics need read or admin; the OpenAPI document needs any key', async () => {
    for (const path of ['/v1/cluster', '/metrics']) {
      expectProblem(await call('team', 'GET', path), 'forbidden');
      expect((await call('reader', 'GET', path)).status).toBe(200);
      expect((await call('admin', 'GET', path)).status).toBe(200);
    }
    expect((await call('team', 'GET', '/openapi.json')).status).toBe(200);
  });

  test('each item of a batch is authorized separately', async () => {
    const ops = ['team/a', 'other', '{x}', 'team'].map((name) => ({ op: 'acquire', name }));
    const { status, body } = await call('team', 'POST', '/v1/batch', { ops });
    expect(status).toBe(200);
    const results = body.results as Record<string, unknown>[];
    expect(results.map((result) => result.status)).toEqual([201, 403, 201, 403]);
    expect(results[1]).toEqual({
      status: 403,
      code: 'forbidden',
      retryable: false,
      detail:
        'This API key cannot be used for this name, only for names of the namespace default that begin with "team/", "{x}".',
    });
    const none = await call('reader', 'POST', '/v1/batch', { ops });
    expect((none.body.results as { status: number }[]).map((result) => result.status)).toEqual([
      403, 403, 403, 403,
    ]);
  });
});

describe('namespaces', () => {
  test('the same name is a different lock in each namespace', async () => {
    const [one, two] = [
      await call('admin', 'POST', lock('a'), {}),
      await call('tenant', 'POST', lock('a'), {}),
    ];
    expect([one.status, two.status, two.body.name]).toEqual([201, 201, 'a']);
    const headers = { 'holdfast-lock-token': one.body.lockToken as string, ...bearer('tenant') };
    expectProblem(await callRig(rig, 'DELETE', lock('a'), undefined, headers), 'not_held');
    expectProblem(await call('tenant', 'POST', lock('a'), {}), 'lock_held');
  });

  test('namespaces are separate over sockets of both protocols too', async () => {
    const [json, binary] = [
      await open('tenant', 'holdfast.v1.json'),
      await open('tenant', 'holdfast.v1.bin'),
    ];
    expect((await call('admin', 'POST', lock('a'), {})).status).toBe(201);
    binary.ws.send(frameOf({ name: 'a', token: TOKEN }));
    expect((await binaryResponses(binary, 1))[0].status).toBe(201);
    json.ws.send(JSON.stringify({ id: 1, op: 'verify', name: 'a', lockToken: TOKEN }));
    expect((await jsonResponses(json, 1))[0]).toMatchObject({ status: 200, current: true });
    json.ws.send(JSON.stringify({ id: 1, op: 'release', name: 'a', lockToken: TOKEN }));
    expect((await jsonResponses(json, 1))[0]).toMatchObject({ status: 204 });
    expect((await call('admin', 'GET', lock('a'))).body.held).toBe(true);
    await close(json);
    await close(binary);
  });

  test('an op carries its principal over every protocol', async () => {
    const seen: string[] = [];
    rig.worker.onOp = (op) => {
      const { bytes, principalAt: at, principalLength } = op;
      seen.push(Buffer.from(bytes.slice(at, at + principalLength)).toString());
    };
    const [json, binary] = [await open('team', 'holdfast.v1.json'), await open('team', 'holdfast.v1.bin')];
    await call('team', 'POST', lock('team/a'), {});
    await call('reader', 'GET', lock('team/a'));
    await call('tenant', 'POST', '/v1/batch', { ops: [{ op: 'acquire', name: 'team/a' }] });
    json.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: 'team/b' }));
    await jsonResponses(json, 1);
    binary.ws.send(frameOf({ name: 'team/c' }));
    await binaryResponses(binary, 1);
    expect(seen).toEqual(['team', 'reader', 'team', 'team', 'team']);
    await close(json);
    await close(binary);
  });

  test("listings show only the caller's namespace and prefixes", async () => {
    for (const [who, name] of [
      ['admin', 'a'],
      ['admin', 'team/a'],
      ['admin', '{x}1'],
      ['admin', 'tenant'],
      ['tenant', 'a'],
      ['tenant', 'b'],
    ] as const) {
      expect((await call(who, 'POST', lock(name), {})).status).toBe(201);
    }
    const list = async (who: Who, query = ''): Promise<string[]> => {
      const names: string[] = [];
      for (let cursor = ''; ;) {
        const { body } = await call(who, 'GET', `/v1/locks?limit=1${query}${cursor}`);
        names.push(...(body.locks as { name: string }[]).map(({ name }) => name));
        if (body.nextCursor === undefined) return names.sort();
        cursor = `&cursor=${body.nextCursor as string}`;
      }
    };
    expect(await list('admin')).toEqual(['a', 'team/a', 'tenant', '{x}1']);
    expect(await list('admin', '&prefix=tenant')).toEqual(['tenant']);
    expect(await list('tenant')).toEqual(['a', 'b']);
    expect(await list('team')).toEqual(['team/a', '{x}1']);
    expect(await list('team', '&prefix=te')).toEqual(['team/a']);
    expect(await list('team', '&prefix=team%2Fx')).toEqual([]);
    expectProblem(await call('team', 'GET', '/v1/locks?prefix=other'), 'forbidden');
    expectProblem(await call('team', 'GET', '/v1/locks?prefix=teams'), 'forbidden');
  });
});

test('a listing on a socket shows only what its key may read', async () => {
  for (const name of ['a', 'team/a']) await call('admin', 'POST', lock(name), {});
  await call('tenant', 'POST', lock('b'), {});
  const list = async (who: Who, prefix = ''): Promise<unknown> => {
    const client = await open(who, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'list', prefix }));
    const [{ code, locks }] = await jsonResponses(client, 1);
    client.ws.close();
    await client.end();
    return code ?? (locks as { name: string }[]).map(({ name }) => name);
  };
  expect([await list('team'), await list('tenant'), await list('team', 'a')]).toEqual([
    ['team/a'],
    ['b'],
    'forbidden',
  ]);
});

function open(who: Who, protocol: string): Promise<Client> {
  return Client.open(rig.url, protocol, bearer(who));
}

/**
 * Opens a socket. Returns its protocol and which right or name its key lacks, or the
 * HTTP status that rejected the handshake.
 */
async function handshake(protocols: string[], headers: Record<string, string> = {}): Promise<unknown> {
  const client = new Client(`${rig.url}/v1/ws`, protocols, headers);
  const status = await new Promise<number | undefined>((resolve, reject) => {
    client.ws.once('error', reject).once('open', () => resolve(undefined));
    client.ws.once('unexpected-response', (_, response) => resolve(response.resume().statusCode));
  });
  if (status !== undefined) {
    client.ws.terminate();
    return status;
  }
  client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: 'other' }));
  const { detail } = JSON.parse(String(await client.frame())) as { detail?: string };
  await close(client);
  return [client.ws.protocol, /right lock|this name/.exec(String(detail))?.[0]];
}

test('a browser offers its key among the protocols, and never gets it back', async () => {
  const offered = (who: Who): string => `holdfast.bearer.${MADE[who].key}`;
  const json = 'holdfast.v1.json';
  expect(await handshake([offered('reader'), json])).toEqual([json, 'right lock']);
  expect(await handshake([json, offered('team')])).toEqual([json, 'this name']);
  expect(await handshake([json, `holdfast.bearer.${makeKey().key}`])).toBe(401);
  expect(await handshake([json, 'holdfast.bearer.'])).toBe(401);
  // Without the key, no protocol was offered.
  expect(await handshake([offered('team')])).toBe(400);
  // A key in the header has priority; the password of a proxy is ignored.
  expect(await handshake([json, offered('team')], bearer('reader'))).toEqual([json, 'right lock']);
  expect(await handshake([json, offered('team')], { authorization: 'Bearer x' })).toBe(401);
  expect(await handshake([json, offered('team')], { authorization: 'Basic eDp5' })).toEqual([
    json,
    'this name',
  ]);
});

async function close(client: Client): Promise<void> {
  client.ws.close();
  await client.end();
}

describe('sockets', () => {
  test('JSON: each request of a frame is authorized separately', async () => {
    const client = await open('team', 'holdfast.v1.json');
    const names = ['team/a', 'other', 'team/b'];
    client.ws.send(JSON.stringify(names.map((name, id) => ({ id, op: 'acquire', name }))));
    const responses = await jsonResponses(client, 3);
    const statuses = responses.sort((a, b) => Number(a.id) - Number(b.id)).map(({ status }) => status);
    expect(statuses).toEqual([201, 403, 201]);
    expect(responses[1]).toMatchObject({ id: 1, code: 'forbidden', retryable: false });
    client.ws.send(JSON.stringify({ id: 9, op: 'ping' }));
    expect(await jsonResponses(client, 1)).toEqual([{ id: 9, status: 200 }]);
    await close(client);
  });

  test('binary: each request of a frame is authorized separately', async () => {
    const client = await open('team', 'holdfast.v1.bin');
    client.ws.send(frameOf(...['team/a', 'other', 'team/b'].map((name, id) => ({ id, name }))));
    const responses = await binaryResponses(client, 3);
    const statuses = responses.sort((a, b) => a.id - b.id).map(({ status }) => status);
    expect(statuses).toEqual([201, 403, 201]);
    client.ws.send(
      frameOf({ kind: Kind.get, id: 7, name: 'other' }, { kind: Kind.get, id: 8, name: 'team/a' }),
    );
    const looks = await binaryResponses(client, 2);
    expect(looks.sort((a, b) => a.id - b.id).map(({ status }) => status)).toEqual([403, 200]);
    await close(client);
  });

  test.each(['holdfast.v1.json', 'holdfast.v1.bin'])(
    '%s: are closed when their key is revoked or gets a new secret, and other sockets stay open',
    async (protocol) => {
      const [gone, less, same] = await Promise.all([
        open('team', protocol),
        open('reader', protocol),
        open('admin', protocol),
      ]);
      const kept = WHO.filter((who) => who !== 'team');
      const changes = rig.front.replaceCallers(
        entries(kept, { reader: { hash: makeKey().hash }, admin: { comment: 'x' } }),
      );
      expect(changes).toEqual({ keys: 4, added: 0, changed: 1, removed: 1 });
      const closed = { code: 1008, reason: 'the API key is no longer valid' };
      expect([await gone.end(), await less.end()]).toEqual([closed, closed]);
      expectProblem(await call('team', 'GET', lock('team/a')), 'unauthenticated');
      expectProblem(await call('reader', 'GET', lock('b')), 'unauthenticated');
      await new Promise((resolve) => same.ws.ping(undefined, undefined, resolve));
      expect(same.closed).toBe(undefined);
      await close(same);
    },
  );

  test.each(['holdfast.v1.json', 'holdfast.v1.bin'])(
    '%s: accept no frame from a revoked key, even before they are closed',
    async (protocol) => {
      const client = await open('team', protocol);
      auth.replace({ keys: [], issuers: [], allowances: { rates: [], quotas: [] } });
      const json = JSON.stringify({ id: 1, op: 'acquire', name: 'team/a' });
      client.ws.send(protocol === 'holdfast.v1.bin' ? frameOf({ name: 'team/a' }) : json);
      expect((await client.end()).code).toBe(1008);
      expect(rig.worker.ops).toBe(0);
    },
  );

  describe.each(['holdfast.v1.json', 'holdfast.v1.bin'])('%s, after an edit of its key', (protocol) => {
    const isBinary = protocol === 'holdfast.v1.bin';
    const send = (
      client: Client,
      id: number,
      op: 'acquire' | 'watch' | 'get',
      name: string,
      waitMs?: number,
    ): void =>
      client.ws.send(
        isBinary
          ? frameOf({ id, kind: Kind[op], name, waitMs: waitMs ?? 0 })
          : JSON.stringify({ id, op, name, waitMs }),
      );

    /** Id and status of the next response that is not an event. */
    async function next(client: Client): Promise<[unknown, number]> {
      for (;;) {
        const [one] = await (isBinary ? binaryResponses(client, 1) : jsonResponses(client, 1));
        if (one.status > 200) return [one.id, one.status];
      }
    }

    test('keeps what is still allowed, and ends the rest with forbidden', async () => {
      const client = await open('team', protocol);
      for (const name of ['team/a', '{x}']) await call('admin', 'POST', lock(name), {});
      send(client, 1, 'acquire', 'team/a', 60_000);
      send(client, 2, 'acquire', '{x}', 60_000);
      send(client, 3, 'watch', '{x}');
      // Two queue positions, a state, and in JSON the confirmation of the watch.
      await (isBinary ? binaryResponses(client, 3) : jsonResponses(client, 4));
      rig.front.replaceCallers(
        entries(WHO, { team: { prefixes: ['team/', '{x}', 'new/'], expires: '2999-01-01' } }),
      );
      send(client, 4, 'acquire', 'new/a');
      expect(await next(client)).toEqual([4, 201]);
      rig.front.replaceCallers(entries(WHO, { team: { prefixes: ['team/'] } }));
      const rejected = await (isBinary ? binaryResponses(client, 2) : jsonResponses(client, 2));
      expect(rejected.sort((a, b) => Number(b.id === 2) - Number(a.id === 2))).toMatchObject([
        { id: 2, status: 403 },
        { ...(isBinary ? { id: 3 } : { id: null, name: '{x}' }), status: 403 },
      ]);
      send(client, 5, 'get', 'new/a');
      expect(await next(client)).toEqual([5, 403]);
      await call('admin', 'DELETE', `${lock('team/a')}?force=true&reason=test`);
      expect(await next(client)).toEqual([1, 201]);
      await close(client);
    });

    test.each([
      [{ principal: 'other' }, 1012],
      [{ namespace: 'other' }, 1012],
      [{ expires: '2001-01-01' }, 1008],
    ])('%j closes it with %i', async (change, code) => {
      const client = await open('team', protocol);
      rig.front.replaceCallers(entries(WHO, { team: change }));
      expect((await client.end()).code).toBe(code);
    });
  });

  test('are closed when their key expires', async () => {
    const client = await open('brief', 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: 'a' }));
    expect(await jsonResponses(client, 1)).toMatchObject([{ id: 1, status: 201 }]);
    wallNow = EXPIRY;
    expect((await client.end()).code).toBe(1008);
    expectProblem(await call('brief', 'GET', lock('a')), 'unauthenticated');
  });

  test('requests sent before the key was removed are executed, and later ones are not', async () => {
    rig.worker.silent = true;
    const client = await open('team', 'holdfast.v1.bin');
    client.ws.send(frameOf({ name: 'team/a' }));
    await until(() => rig.front.connections.open === 1);
    rig.front.replaceCallers({ keys: [], issuers: [], allowances: { rates: [], quotas: [] } });
    client.ws.send(frameOf({ id: 2, name: 'team/b' }));
    expect((await client.end()).code).toBe(1008);
    rig.worker.speak();
    expect([...rig.worker.held.keys()]).toEqual(['team/a']);
  });
});
