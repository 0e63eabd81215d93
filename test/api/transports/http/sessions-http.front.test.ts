/** Requests on sessions, with Idempotency-Keys, and atomic batches, over HTTP. */
import { afterEach, describe, expect, test } from 'vitest';
import { CODES } from '../../../../src/platform/errors.ts';
import { Kind } from '../../../../src/platform/op.ts';
import { call, expectProblem } from '../../rig/calls.ts';
import { closeAndExpectQuiet, startSharedRig } from '../../rig/shared-rig.ts';
import { binaryResponses, frameOf, jsonResponses, open } from '../../rig/sockets.ts';

const ID = '99112233-4455-4677-8899-aabbccddeeff';
const UNKNOWN = '00000000-4455-4677-8899-aabbccddeeff';
const rig = await startSharedRig();

const onSession = (method: string, id: unknown, body?: object, query = '') =>
  call(rig, method, `/v1/sessions${query}`, body, { 'holdfast-session-id': String(id) });

afterEach(async () => {
  await closeAndExpectQuiet(rig);
  // The id of a session that has just ended cannot be used again.
  await rig.worker.reset();
});

describe('a session over HTTP', () => {
  test('from open to end', async () => {
    const opened = await call(rig, 'POST', '/v1/sessions', { ttlMs: 20_000, sessionId: ID, owner: 'me' });
    expect(opened).toMatchObject({ status: 201, body: { sessionId: ID, ttlMs: 20_000 } });
    expect(await onSession('GET', ID)).toMatchObject({ status: 200, body: { sessionId: ID, owner: 'me' } });
    expect(await onSession('PUT', ID, {})).toMatchObject({ status: 200, body: { sessionId: ID } });
    const claim = await call(rig, 'POST', '/v1/locks/of-a-session', { sessionId: ID });
    expect(claim.status).toBe(201);
    const ended = await onSession('DELETE', ID);
    expect([ended.status, ended.text]).toEqual([204, '']);
    expectProblem(await onSession('PUT', ID), 'session_ended');
    expectProblem(await call(rig, 'POST', '/v1/locks/another', { sessionId: UNKNOWN }), 'session_ended');
  });

  test.each([1, 40])('a keep-alive lists the lock that was forced out of %i', async (locks) => {
    const keepAlive = async () =>
      (await call(rig, 'PUT', '/v1/sessions', {}, { 'holdfast-session-id': ID })).body;
    await call(rig, 'POST', '/v1/sessions', { sessionId: ID });
    const { body: forced } = await call(rig, 'POST', '/v1/locks/forced', { sessionId: ID });
    for (let i = 1; i < locks; i++) await call(rig, 'POST', `/v1/locks/kept-${i}`, { sessionId: ID });
    expect(await keepAlive()).toMatchObject({ forced: [] });
    await call(rig, 'DELETE', '/v1/locks/forced?force=true&reason=test');
    expect(await keepAlive()).toMatchObject({ forced: [forced.fencingToken] });
  });

  test('an id is generated when none is given', async () => {
    const { body } = await call(rig, 'POST', '/v1/sessions');
    expect(body.sessionId).toMatch(/^[0-9a-f-]{36}$/);
    expect((await onSession('GET', body.sessionId)).status).toBe(200);
  });

  test.each([
    ['POST', '/v1/sessions', { name: 'a' }, '/name'],
    ['PUT', '/v1/sessions', {}, 'header/Holdfast-Session-Id'],
  ])('%s %s %j points to the invalid field', async (method, path, body, pointer) => {
    expect(expectProblem(await call(rig, method, path, body), 'bad_request')).toEqual([pointer]);
  });

  test.each([
    ['PUT', 'short', {}, '', 'header/Holdfast-Session-Id'],
    ['PUT', ID, { ttlMs: 5_000 }, '', '/ttlMs'],
    ['DELETE', ID, undefined, '?force=true', 'query/force'],
  ])('%s of %s with %j%s points to the invalid field', async (method, id, body, query, pointer) => {
    expect(expectProblem(await onSession(method, id, body, query), 'bad_request')).toEqual([pointer]);
  });

  test.each(['GET', 'PUT', 'DELETE'])(
    '%s with the id in the path names the header, but not the id',
    async (method) => {
      const response = await call(rig, method, `/v1/sessions/${ID}`);
      expectProblem(response, 'not_found');
      expect(response.text).toContain('Holdfast-Session-Id');
      expect(response.text).not.toContain(ID);
    },
  );
});

test('a session over JSON', async () => {
  const client = await open(rig, 'holdfast.v1.json');
  client.ws.send(JSON.stringify({ id: 1, op: 'session.open', sessionId: ID }));
  expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: 1, status: 201, sessionId: ID });
  client.ws.send(JSON.stringify({ id: 2, op: 'session.keepalive', sessionId: ID }));
  expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: 2, status: 200, sessionId: ID });
  client.ws.send(JSON.stringify({ id: 3, op: 'acquire', name: 'json-session', sessionId: ID }));
  expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: 3, status: 201 });
  client.ws.send(JSON.stringify({ id: 4, op: 'session.end', sessionId: ID }));
  expect(await jsonResponses(client, 2)).toEqual([
    { event: 'lost', name: 'json-session', lockToken: expect.any(String), reason: 'session_ended' },
    { id: 4, status: 204 },
  ]);
  client.ws.send(JSON.stringify({ id: 5, op: 'session.keepalive', sessionId: ID }));
  expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: 5, status: 410, code: 'session_ended' });
});

test('a session over the binary protocol', async () => {
  const client = await open(rig, 'holdfast.v1.bin');
  const name = Buffer.concat([Buffer.of(1), Buffer.from('a-session-of-22-letters')]);
  const says = async (kind: number): Promise<unknown> => {
    client.ws.send(frameOf({ kind, id: kind, name }));
    const [{ id, status, code }] = await binaryResponses(client, 1);
    return [id, status, code];
  };
  expect(await says(Kind.sessionOpen)).toEqual([Kind.sessionOpen, 201, 0]);
  expect(await says(Kind.sessionRenew)).toEqual([Kind.sessionRenew, 200, 0]);
  expect(await says(Kind.sessionGet)).toEqual([Kind.sessionGet, 200, 0]);
  expect(await says(Kind.sessionEnd)).toEqual([Kind.sessionEnd, 204, 0]);
  expect(await says(Kind.sessionGet)).toEqual([Kind.sessionGet, 410, CODES.session_ended.wire]);
});

describe('an Idempotency-Key', () => {
  const acquire = (name: string, key: string) =>
    call(rig, 'POST', `/v1/locks/${name}`, {}, { 'idempotency-key': `"${key}"` });

  test('maps to one lock token per lock', async () => {
    const first = await acquire('keyed', 'job 1');
    const again = await acquire('keyed', 'job 1');
    expect([first.status, again.status]).toEqual([201, 200]);
    expect(again.body.lockToken).toBe(first.body.lockToken);
    expect((await acquire('keyed', 'job 2')).body.code).toBe('lock_held');
    expect((await acquire('keyed-too', 'job 1')).body.lockToken).not.toBe(first.body.lockToken);
  });

  test('over JSON too, and in a batch', async () => {
    const { lockToken } = (await acquire('keyed-ws', 'k')).body;
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: 'keyed-ws', idempotencyKey: 'k' }));
    expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: 1, status: 200, lockToken });
    const ops = [{ op: 'acquire', name: 'keyed-ws', idempotencyKey: 'k' }];
    expect((await call(rig, 'POST', '/v1/batch', { ops })).body).toMatchObject({
      results: [{ status: 200, lockToken }],
    });
  });
});

describe('a batch', () => {
  test('opens, renews and ends sessions, each in order', async () => {
    const ops = [
      { op: 'session.open', sessionId: ID, ttlMs: 600_000 },
      { op: 'session.keepalive', sessionId: UNKNOWN },
      ...['keepalive', 'end', 'keepalive'].map((op) => ({ op: `session.${op}`, sessionId: ID })),
      { op: 'session.open' },
    ];
    const results = (await call(rig, 'POST', '/v1/batch', { ops })).body.results as { sessionId: string }[];
    expect(results).toMatchObject([201, 410, 200, 204, 410, 201].map((status) => ({ status })));
    expect(results[2]).toMatchObject({ ttlMs: 600_000 });
    expect(await onSession('DELETE', results[5].sessionId)).toMatchObject({ status: 204 });
  });

  test('later items with the same name wait for an acquire in a session', async () => {
    await call(rig, 'POST', '/v1/sessions', { sessionId: ID });
    const lockToken = UNKNOWN;
    const { body } = await call(rig, 'POST', '/v1/batch', {
      ops: [
        { op: 'acquire', name: 'steps', sessionId: ID, lockToken },
        { op: 'release', name: 'steps', lockToken },
        { op: 'acquire', name: 'steps', sessionId: ID },
        { op: 'get', name: 'steps' },
        { op: 'get', name: 'elsewhere' },
      ],
    });
    expect(body).toMatchObject({
      results: [
        { status: 201, lockToken },
        { status: 204 },
        { status: 201 },
        { status: 200, held: true },
        { status: 200, held: false },
      ],
    });
    await onSession('DELETE', ID);
  });

  test('the token that the server returns for a later item is the one that holds the lock', async () => {
    await call(rig, 'POST', '/v1/sessions', { sessionId: ID });
    const { body } = await call(rig, 'POST', '/v1/batch', {
      ops: [
        { op: 'acquire', name: 'made', sessionId: ID, lockToken: UNKNOWN },
        { op: 'release', name: 'made', lockToken: UNKNOWN },
        { op: 'acquire', name: 'made' },
      ],
    });
    const { lockToken } = (body.results as { lockToken: string }[])[2];
    const verdict = await call(rig, 'POST', '/v1/locks/made/verify', { lockToken });
    expect(verdict.body).toMatchObject({ current: true });
    await onSession('DELETE', ID);
  });
});
