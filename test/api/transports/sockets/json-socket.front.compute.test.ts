import { WebSocket } from 'ws';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { TOKEN } from '../../rig/calls.ts';
import { closeAndExpectQuiet, startSharedRig } from '../../rig/shared-rig.ts';
import { type Client, jsonResponses, open } from '../../rig/sockets.ts';
import { until } from '../../../../harness/patience.ts';
import { rejecting } from '../../rig/fate.ts';

const rig = await startSharedRig();
let client: Client;
let names = 0;

beforeEach(async () => {
  client = await open(rig, 'holdfast.v1.json');
});

afterEach(() => closeAndExpectQuiet(rig));

function send(value: unknown): void {
  client.ws.send(typeof value === 'string' ? value : JSON.stringify(value));
}

test('a lock from acquire to release', async () => {
  const name = `ws-${names++}`;
  send({ id: 1, op: 'acquire', name, ttlMs: 30_000, owner: 'me' });
  const [taken] = await jsonResponses(client, 1);
  expect(taken).toMatchObject({ id: 1, status: 201, name, owner: 'me', ttlMs: 30_000, mode: 'exclusive' });
  const { lockToken, fencingToken } = taken;
  send({ id: 1, op: 'acquire', name });
  expect((await jsonResponses(client, 1))[0]).toMatchObject({
    id: 1,
    status: 409,
    code: 'lock_held',
    retryable: true,
    holder: { fencingToken },
  });
  send({ id: 'b', op: 'renew', name, lockToken });
  expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: 'b', status: 200, fencingToken });
  send({ id: 3, op: 'get', name });
  expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: 3, status: 200, held: true });
  send({ id: 4, op: 'verify', name, fencingToken });
  expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: 4, status: 200, current: true });
  send({ id: 5, op: 'release', name, lockToken });
  expect(await jsonResponses(client, 1)).toEqual([{ id: 5, status: 204 }]);
  send({ id: 6, op: 'release', name, lockToken });
  expect((await jsonResponses(client, 1))[0]).toMatchObject({
    id: 6,
    status: 410,
    code: 'not_held',
    retryable: false,
  });
  send({ id: 7, op: 'ping' });
  expect(await jsonResponses(client, 1)).toEqual([{ id: 7, status: 200 }]);
});

test('a single request gets a single response, and an array gets arrays', async () => {
  for (const id of [1, 2, 3]) send({ id, op: 'get', name: `x${id}` });
  await until(() => client.frames.length === 3);
  for (const { data, isBinary } of client.frames)
    expect([isBinary, Array.isArray(JSON.parse(data.toString()))]).toEqual([false, false]);
  client.frames.length = 0;
  // One name, because each shard responds on its own.
  send([1, 2, 3].map((id) => ({ id, op: 'get', name: 'x' })));
  const frame = JSON.parse((await client.frame()).toString()) as { id: number }[];
  expect(frame.map(({ id }) => id).sort()).toEqual([1, 2, 3]);
});

test('ten thousand requests in one array each get one response', async () => {
  send(Array.from({ length: 10_000 }, (_, id) => ({ id, op: 'acquire', name: `many-${id}` })));
  const responses = await jsonResponses(client, 10_000);
  expect(new Set(responses.map(({ id }) => id)).size).toBe(10_000);
  expect(responses.every(({ status }) => status === 201)).toBe(true);
});

describe('rejections', () => {
  test.each<[unknown, unknown, string | undefined]>([
    ['{"id":1,', null, undefined],
    ['', null, undefined],
    ['nonsense', null, undefined],
    [[], null, undefined],
    [7, null, undefined],
    [[null], null, undefined],
    [[[]], null, undefined],
    [{ op: 'get', name: 'a' }, null, '/id'],
    [{ id: -1, op: 'get', name: 'a' }, null, '/id'],
    [{ id: 1.5, op: 'get', name: 'a' }, null, '/id'],
    [{ id: {}, op: 'get', name: 'a' }, null, '/id'],
    [{ id: '', op: 'get', name: 'a' }, null, '/id'],
    [{ id: 'x'.repeat(65), op: 'get', name: 'a' }, null, '/id'],
    [{ id: 1 }, 1, '/op'],
    [{ id: 1, op: 'steal', name: 'a' }, 1, '/op'],
    [{ id: 1, op: 7, name: 'a' }, 1, '/op'],
    [{ id: 1, op: 'constructor', name: 'a' }, 1, '/op'],
    [{ id: 1, op: 'watch' }, 1, '/name'],
    [{ id: 1, op: 'unwatch' }, 1, '/name'],
    [{ id: 1, op: 'force', name: 'a' }, 1, '/reason'],
    [{ id: 1, op: 'session.end' }, 1, '/sessionId'],
    [{ id: 1, op: 'session.join', sessionId: TOKEN }, 1, '/op'],
    [{ id: 1, op: 'get' }, 1, '/name'],
    [{ id: 1, op: 'get', name: 'a', ttlMs: 1_000 }, 1, '/ttlMs'],
    [{ id: 1, op: 'acquire', name: 'a', waitMs: 0.5 }, 1, '/waitMs'],
    [{ id: 1, op: 'acquire', name: 'a', mode: 7 }, 1, '/mode'],
    [{ id: 1, op: 'acquire', name: '\ud800' }, 1, '/name'],
    [{ id: 1, op: 'release', name: 'a' }, 1, '/lockToken'],
    [{ id: 1, op: 'ping', x: 1 }, 1, '/x'],
    [{ id: '"</', op: 'nope' }, '"</', '/op'],
  ])('%j', async (sent, id, pointer) => {
    send(sent);
    const [response] = await jsonResponses(client, 1);
    expect(response).toMatchObject({ id, status: 400, code: 'bad_request', retryable: false });
    expect(response.detail).toBeTruthy();
    expect((response.errors as { pointer: string }[] | undefined)?.[0].pointer).toBe(pointer);
    send({ id: 9, op: 'ping' });
    expect(await jsonResponses(client, 1)).toEqual([{ id: 9, status: 200 }]);
  });

  test('deeply nested brackets', async () => {
    send('['.repeat(500_000));
    send(`${'['.repeat(50_000)}${']'.repeat(50_000)}`);
    expect((await jsonResponses(client, 2)).map(({ id, status }) => [id, status])).toEqual([
      [null, 400],
      [null, 400],
    ]);
  });

  test('a duplicate id does not disturb the open request', async () => {
    rig.worker.silent = true;
    send({ id: 1, op: 'get', name: 'first' });
    send({ id: 1, op: 'get', name: 'second' });
    expect((await jsonResponses(client, 1))[0]).toMatchObject({
      id: null,
      status: 400,
      errors: [{ pointer: '/id' }],
    });
    expect(rig.front.connections.open).toBe(1);
  });

  test('a binary frame', async () => {
    client.ws.send(Buffer.from('{"id":1,"op":"ping"}'));
    expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: null, status: 400 });
  });

  test('one bad request in an array fails alone', async () => {
    send([{ id: 1, op: 'get', name: 'a' }, { id: 2, op: 'get' }, 5]);
    const responses = await jsonResponses(client, 3);
    expect(new Map(responses.map(({ id, status }) => [id, status]))).toEqual(
      new Map<unknown, number>([
        [1, 200],
        [2, 400],
        [null, 400],
      ]),
    );
  });

  test('a frame over the limit, and one far over it', async () => {
    send(`[${' '.repeat(1_024 * 1_024)}]`);
    expect((await jsonResponses(client, 1))[0]).toMatchObject({ id: null, status: 413, code: 'too_large' });
    send(' '.repeat(3 * 1_024 * 1_024));
    // uWebSockets.js sends no close frame, and ws sends the standard code.
    expect([1006, 1009]).toContain((await client.end()).code);
  });

  test('text that is not UTF-8 ends the socket', async () => {
    client.ws.send(Buffer.from([0x22, 0xff, 0x22]), { binary: false });
    expect([1006, 1007]).toContain((await client.end()).code);
  });
});

test('cancel has no response of its own', async () => {
  send({ op: 'cancel', id: 5 });
  send({ id: 6, op: 'ping' });
  expect(await jsonResponses(client, 1)).toEqual([{ id: 6, status: 200 }]);
});

test("a worker's error is passed on, with the token if the outcome is unknown", async () => {
  rig.worker.fate = rejecting('outcome_unknown');
  send({ id: 1, op: 'acquire', name: 'a', lockToken: TOKEN });
  expect((await jsonResponses(client, 1))[0]).toMatchObject({
    id: 1,
    status: 504,
    code: 'outcome_unknown',
    retryable: true,
    lockToken: TOKEN,
  });
  rig.worker.fate = rejecting('shard_unavailable');
  send({ id: 1, op: 'acquire', name: 'a' });
  const [response] = await jsonResponses(client, 1);
  expect(response).toMatchObject({ id: 1, status: 503, code: 'shard_unavailable', retryAfterMs: 250 });
  expect(response).not.toHaveProperty('lockToken');
});

test('a socket that closes leaves nothing open', async () => {
  rig.worker.silent = true;
  send(Array.from({ length: 100 }, (_, id) => ({ id, op: 'get', name: 'a' })));
  await until(() => expect(rig.front.connections.open).toBe(100));
});

describe('the handshake', () => {
  const status = (url: string, protocols: string[], headers = {}): Promise<number | string> =>
    new Promise((resolve) => {
      const ws = new WebSocket(url.replace('http', 'ws'), protocols, { headers });
      ws.on('open', () => {
        resolve(ws.protocol);
        ws.close();
      });
      ws.on('unexpected-response', (_, response) => {
        resolve(response.statusCode ?? 0);
        response.resume();
        ws.terminate();
      });
      ws.on('error', () => {});
    });

  test('protocols', async () => {
    const url = `${rig.url}/v1/ws`;
    expect(await status(url, [])).toBe('');
    expect(await status(url, ['holdfast.v1.json'])).toBe('holdfast.v1.json');
    expect(await status(url, ['holdfast.v9', 'holdfast.v1.bin', 'holdfast.v1.json'])).toBe('holdfast.v1.bin');
    expect(await status(url, ['chat'])).toBe(400);
    await until(() => expect(rig.front.sockets).toBe(1));
  });

  test('origins, queries, other paths', async () => {
    expect(await status(`${rig.url}/v1/ws`, [], { origin: 'https://evil.example' })).toBe(403);
    expect(await status(`${rig.url}/v1/ws?key=1`, [])).toBe(400);
    expect(await status(`${rig.url}/v1/wss`, [])).toBe(404);
  });
});
