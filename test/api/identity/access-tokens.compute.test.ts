/** A front that accepts access tokens, with a local issuer that the test controls. */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { exportJWK, exportSPKI, generateKeyPair, SignJWT, UnsecuredJWT } from 'jose';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { checkKeysFile, makeKey } from '../../../src/platform/config/access/keys.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Authenticator } from '../../../src/api/identity/auth.ts';
import { call as callRig, expectProblem, expectQuiet } from '../rig/calls.ts';
import { type Rig, startRig } from '../rig/rig.ts';
import { Client, jsonResponses } from '../rig/sockets.ts';
import { until } from '../../../harness/patience.ts';

const ISSUER = 'https://id.example.com';
const NOW = Date.UTC(2027, 0, 1);
/** The issuer never responds. */
const HANGS = 0;
const PROTOCOLS = ['holdfast.v1.json', 'holdfast.v1.bin'];
type KeyPair = Awaited<ReturnType<typeof generateKeyPair>>;

let keys: Record<'a' | 'b', KeyPair>;
let server: Server;
let reply: { status: number; body: string; headers?: Record<string, string> };
let asked = 0;
let wallNow: number;
let auth: Authenticator;
let rig: Rig;
let warnings: string[];
const apiKey = makeKey();

beforeAll(async () => {
  keys = { a: await generateKeyPair('ES256'), b: await generateKeyPair('ES256') };
  server = createServer((_, response) => {
    asked++;
    if (reply.status === HANGS) return;
    response.writeHead(reply.status, reply.headers).end(reply.body);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
});
afterAll(() => server.close());

const jwksOf = async (...names: ('a' | 'b')[]): Promise<string> =>
  JSON.stringify({
    keys: await Promise.all(names.map(async (kid) => ({ ...(await exportJWK(keys[kid].publicKey)), kid }))),
  });

const callers = (rules: readonly object[] = [{ prefixes: ['${sub}/'], rights: ['lock'] }]) => {
  const { port } = server.address() as AddressInfo;
  const jwks = `http://127.0.0.1:${port}/jwks`;
  const { id, hash } = apiKey;
  return checkKeysFile(
    {
      keys: [{ id, hash, principal: 'p', rights: ['admin'] }],
      issuers: [{ issuer: ISSUER, audience: 'holdfast', jwks, leewayMs: 1_000, rules }],
    },
    'keys.yaml',
  );
};

beforeEach(async () => {
  reply = { status: 200, body: await jwksOf('a') };
  wallNow = NOW;
  asked = 0;
  warnings = [];
  const log = { warn: ({ why }: { why?: unknown }) => void warnings.push(String(why)) };
  auth = new Authenticator(callers(), () => wallNow, log);
  rig = await startRig({ auth });
});
afterEach(() => {
  expectQuiet(rig);
  rig.stop();
});

function tokenOf(
  claims: Readonly<Record<string, unknown>> = {},
  kid: 'a' | 'b' = 'a',
  signer: 'a' | 'b' = kid,
): Promise<string> {
  const all = { iss: ISSUER, aud: 'holdfast', sub: 'ann', exp: NOW / 1_000 + 60, ...claims };
  return new SignJWT(all).setProtectedHeader({ alg: 'ES256', kid }).sign(keys[signer].privateKey);
}

const acquire = (token: string, name = 'ann/1') =>
  callRig(
    rig,
    'POST',
    `/v1/locks/${encodeURIComponent(name)}`,
    { owner: 'é' },
    { authorization: `Bearer ${token}` },
  );

function connect(protocols: string[]): Promise<Client> {
  return Client.open(rig.url, protocols);
}

describe('access tokens', () => {
  test('grant what the rules derive from their claims, on first use and later', async () => {
    const token = await tokenOf();
    for (const name of ['ann/1', 'ann/2']) expect((await acquire(token, name)).status).toBe(201);
    const rejected = await acquire(token, 'bob/1');
    expectProblem(rejected, 'forbidden');
    expect(rejected.body.detail).toBe(
      'This access token cannot be used for this name, only for names of the namespace default that begin with "ann/".',
    );
    expect((await acquire(apiKey.key)).status).toBe(409);
    expect(asked).toBe(1);
  });

  test('the body and headers of a request survive while its token is being verified', async () => {
    const name = '/v1/locks/ann%2Fbig';
    const metadata = { text: 'x'.repeat(900) };
    const taken = await callRig(
      rig,
      'POST',
      name,
      { metadata },
      { authorization: `Bearer ${await tokenOf()}` },
    );
    expect(taken.status).toBe(201);
    const headers = {
      authorization: `Bearer ${await tokenOf({ jti: 'another' })}`,
      'holdfast-lock-token': taken.body.lockToken as string,
    };
    expect((await callRig(rig, 'PUT', name, {}, headers)).status).toBe(200);
    const ops = Array.from({ length: 900 }, (_, i) => ({
      op: 'acquire',
      name: `ann/${i}`,
      owner: 'o'.repeat(200),
    }));
    const batch = await callRig(
      rig,
      'POST',
      '/v1/batch',
      { ops },
      {
        authorization: `Bearer ${await tokenOf({ jti: 'third' })}`,
      },
    );
    expect(batch.body.results).toHaveLength(900);
    const tooMuch = await callRig(
      rig,
      'POST',
      '/v1/batch',
      { ops: 'x'.repeat(LIMITS.batchBytesMax) },
      {
        authorization: `Bearer ${await tokenOf({ jti: 'fourth' })}`,
      },
    );
    expectProblem(tooMuch, 'too_large');
  });

  test('are rejected, with the reason, unless issuer, audience, time, key and algorithm are right', async () => {
    const publicKey = new TextEncoder().encode(await exportSPKI(keys.a.publicKey));
    const claims = { iss: ISSUER, aud: 'holdfast', sub: 'ann', exp: NOW / 1_000 + 60 };
    const table: [string, string][] = [
      [await tokenOf({ exp: NOW / 1_000 - 2 }), 'it has expired'],
      [await tokenOf({ exp: undefined }), 'its claim exp is missing or wrong'],
      [await tokenOf({ nbf: NOW / 1_000 + 10 }), 'its claim nbf is missing or wrong'],
      [await tokenOf({ aud: 'other' }), 'its claim aud is missing or wrong'],
      [await tokenOf({ iss: 'https://evil.example' }), 'its issuer is not in the keys file'],
      [await tokenOf({}, 'a', 'b'), 'its signature is wrong'],
      [await tokenOf({ sub: '' }), 'its claim sub is missing, or neither a string nor a number'],
      [`${(await tokenOf()).slice(0, -8)}AAAAAAAA`, 'its signature is wrong'],
      [new UnsecuredJWT(claims).encode().replace(/\.$/, '.AA'), 'its algorithm is not allowed'],
      [
        await new SignJWT(claims).setProtectedHeader({ alg: 'HS256', kid: 'a' }).sign(publicKey),
        'its algorithm is not allowed',
      ],
      ['a.b.c', 'its issuer is not in the keys file'],
    ];
    for (const [token, reason] of table) {
      const reply = await acquire(token);
      expectProblem(reply, 'unauthenticated');
      expect(reply.body.detail).toBe(`This access token was rejected: ${reason}.`);
      expect(reply.headers.get('www-authenticate')).toBe('Bearer error="invalid_token"');
    }
    expect(rig.worker.ops).toBe(0);
    const counts = Object.fromEntries(auth.rejections.entries());
    expect(counts).toMatchObject({ expired_token: 1, wrong_token: table.length - 1 });
  });

  test.each(PROTOCOLS)(
    '%s: a socket accepts a token as a subprotocol, and is closed when the token expires',
    async (protocol) => {
      const token = await tokenOf({ exp: NOW / 1_000 + 10 });
      const client = await connect([protocol, `holdfast.bearer.${token}`]);
      expect(client.ws.protocol).toBe(protocol);
      wallNow = NOW + 10_999;
      await new Promise((resolve) => setTimeout(resolve, 700));
      expect(client.ws.readyState).toBe(client.ws.OPEN);
      wallNow++;
      expect(await client.end()).toEqual({ code: 1008, reason: 'the access token is no longer valid' });
      expectProblem(await acquire(token), 'unauthenticated');
      await expect(connect([protocol, `holdfast.bearer.${token}`])).rejects.toThrow('401');
    },
  );

  test('that are too long get a clear error, over HTTP and in a handshake', async () => {
    const token = await tokenOf({ groups: 'g'.repeat(LIMITS.accessTokenBytesMax) });
    const reply = await acquire(token);
    expectProblem(reply, 'unauthenticated');
    expect(reply.body.detail).toContain(`too long: it has ${token.length} bytes, and the limit is 8192`);
    await expect(connect([PROTOCOLS[0], `holdfast.bearer.${token}`])).rejects.toThrow('401');
    expect(auth.rejections.of('wrong_token')).toBe(2);
  });

  test('keep their sockets under new rules, until no rule matches them', async () => {
    const token = await tokenOf();
    const client = await connect([PROTOCOLS[0], `holdfast.bearer.${token}`]);
    const statusOf = async (op: string): Promise<number> => {
      client.ws.send(JSON.stringify({ id: 1, op, name: 'other' }));
      return (await jsonResponses(client, 1))[0].status;
    };
    expect(await statusOf('get')).toBe(403);
    rig.front.replaceCallers(callers([{ rights: ['read'] }]));
    expectProblem(await acquire(token), 'forbidden');
    await until(async () => expect(await statusOf('get')).toBe(200), { timeout: 15_000 });
    expect(await statusOf('acquire')).toBe(403);
    rig.front.replaceCallers(callers([{ claims: { sub: 'bob' }, rights: ['read'] }]));
    expect((await client.end()).code).toBe(1008);
  });

  test.each([
    ['is removed', 1008, () => ({ ...callers(), issuers: [] })],
    [
      'has replaced its signing key',
      1008,
      async () => ((reply.body = await jwksOf('b')), callers([{ rights: ['lock'] }])),
    ],
    ['cannot be reached after an edit', 1012, () => ((reply.status = 500), callers([{ rights: ['lock'] }]))],
  ])('lose their sockets when the issuer %s', async (_, code, edit) => {
    const token = await tokenOf();
    const client = await connect([PROTOCOLS[0], `holdfast.bearer.${token}`]);
    rig.front.replaceCallers(await edit());
    expect((await client.end()).code).toBe(code);
    expect((await acquire(token)).status).toBe(code === 1008 ? 401 : 503);
  });
});

describe('the keys of an issuer', () => {
  test('stay in use while the issuer is down, and new keys are found when it is back', async () => {
    expect((await acquire(await tokenOf())).status).toBe(201);
    reply = { status: 500, body: '' };
    expect((await acquire(await tokenOf({ jti: '2' }), 'ann/2')).status).toBe(201);
    // Keys are refetched only after a minimum age. Otherwise anyone could make the service fetch them
    // constantly.
    expectProblem(await acquire(await tokenOf({}, 'b')), 'unauthenticated');
    expect(asked).toBe(1);
    vi.useFakeTimers({ now: Date.now() + 31_000, toFake: ['Date'] });
    try {
      expectProblem(await acquire(await tokenOf({}, 'b')), 'overloaded');
      expect(warnings).toEqual(['it responded with status 500']);
      reply = { status: 200, body: await jwksOf('a', 'b') };
      expect((await acquire(await tokenOf({}, 'b'), 'ann/3')).status).toBe(201);
    } finally {
      vi.useRealTimers();
    }
  });

  test('while they are being fetched, unauthenticated bodies do not exhaust memory', async () => {
    await until(() => expect(asked).toBe(1));
    reply = { status: HANGS, body: '' };
    // The test decides when the fetch times out, because a busy machine may need longer to send the bodies.
    const timeout = new AbortController();
    const startTimeout = vi.spyOn(AbortSignal, 'timeout').mockReturnValueOnce(timeout.signal);
    rig.front.replaceCallers(callers([{ rights: ['lock'] }]));
    expect(startTimeout).toHaveBeenCalledWith(LIMITS.issuerKeysTimeoutMs);
    startTimeout.mockRestore();
    const token = await tokenOf();
    const ops = 'x'.repeat(LIMITS.batchBytesMax / 2);
    const send = () => callRig(rig, 'POST', '/v1/batch', { ops }, { authorization: `Bearer ${token}` });
    let responded = 0;
    const sending = Promise.all(Array.from({ length: 80 }, () => send().finally(() => responded++)));
    // Requests over the limit are rejected at once, and the others when the fetch times out.
    await until(() => expect(responded).toBeGreaterThanOrEqual(15));
    timeout.abort(new DOMException('The fetch timed out', 'TimeoutError'));
    const replies = await sending;
    for (const reply of replies) expectProblem(reply, 'overloaded');
    expect(replies.map(({ body }) => body.detail)).toContainEqual(
      expect.stringContaining('cannot be fetched'),
    );
  });

  test.each([
    ['its response is not JSON', { status: 200, body: 'x' }],
    ['its response has secret keys', { status: 200, body: '{"keys":[{"kty":"oct","k":"AAAA"}]}' }],
    ['its response is too large', { status: 200, body: ' '.repeat(LIMITS.issuerKeysBytesMax + 1) }],
    ['it responded with status 302', { status: 302, body: '', headers: { location: '/elsewhere' } }],
  ])('%s: nothing is done, and the log says why', async (why, bad) => {
    reply = bad;
    const changed = callers([{ rights: ['lock'] }]);
    await until(() => expect(asked).toBe(1));
    rig.front.replaceCallers(changed);
    expectProblem(await acquire(await tokenOf()), 'overloaded');
    expect(warnings.at(-1)).toContain(why);
    expect(rig.worker.ops).toBe(0);
  });
});
