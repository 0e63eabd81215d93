/** Claims with a generated token whose client disconnected before it got the response. */
import { connect, type Socket } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { call, expectQuiet, fresh, TOKEN } from '../rig/calls.ts';
import { raw } from '../rig/rig.ts';
import { startSharedRig } from '../rig/shared-rig.ts';
import { Client } from '../rig/sockets.ts';
import { until } from '../../../harness/patience.ts';

const rig = await startSharedRig({ requestTimeoutMs: 300 });

afterEach(async () => {
  rig.worker.onOp = () => {};
  expectQuiet(rig);
  await rig.worker.reset();
});

function post(path: string, body: object, headers = ''): string {
  const text = JSON.stringify(body);
  return `POST ${path} HTTP/1.1\r\nHost: x\r\n${headers}Content-Length: ${text.length}\r\n\r\n${text}`;
}

/** A client whose `request` has reached the worker, but has no response yet. */
async function asking(request: string): Promise<Socket> {
  rig.worker.silent = true;
  const { open } = rig.front.connections;
  const socket = connect(rig.port, '127.0.0.1', () => socket.write(request));
  await until(() => expect(rig.front.connections.open).toBeGreaterThan(open));
  return socket;
}

const settled = (): Promise<void> => until(() => expect(rig.front.connections.open).toBe(0));

const names = ['a', 'b'].map((name) => ({ op: 'acquire', name }));

test.each([
  ['a try', () => post(fresh(), {})],
  ['a wait', () => post(fresh(), { waitMs: 5_000 })],
  ['a batch', () => post('/v1/batch', { ops: names })],
  ['pipelined tries', () => post(fresh(), {}) + post(fresh(), {})],
])('of %s are released', async (_, request) => {
  const before = rig.worker.ops;
  const socket = await asking(request());
  socket.destroy();
  // The front notices the disconnect before the worker responds.
  await raw(rig.port, 'GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n');
  rig.worker.speak();
  await until(() => expect(rig.worker.ops).toBeGreaterThan(before + 1));
  await settled();
  expect(rig.worker.held.size).toBe(0);
});

test.each([
  ['a lock token of its own', () => post(fresh(), { lockToken: TOKEN })],
  ['an Idempotency-Key', () => post(fresh(), {}, 'Idempotency-Key: "k"\r\n')],
  ['tokens in a batch', () => post('/v1/batch', { ops: [{ ...names[0], lockToken: TOKEN }] })],
])('but with %s a retry finds the claim', async (_, request) => {
  const text = request();
  const socket = await asking(text);
  socket.destroy();
  await raw(rig.port, 'GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n');
  rig.worker.speak();
  await until(() => expect(rig.worker.held.size).toBe(1));
  await settled();
  expect((await raw(rig.port, text)).text).toMatch(/HTTP\/1.1 200|"status":200/);
});

test('a client that closes its connection while the response is on its way to it', async () => {
  const socket = await asking(post(fresh(), {}));
  // Both in one turn, so the front has not polled its sockets in between.
  socket.destroy();
  rig.worker.speak();
  await settled();
  expect(rig.worker.held.size).toBe(0);
});

test('of a WebSocket that closes with open requests are released, unless the client chose the tokens', async () => {
  const client = await Client.open(rig.url, 'holdfast.v1.json');
  rig.worker.silent = true;
  const requests = [{ name: 'made' }, { name: 'own', lockToken: TOKEN }];
  client.ws.send(JSON.stringify(requests.map((request, id) => ({ id, op: 'acquire', ...request }))));
  await until(() => expect(rig.front.connections.open).toBe(2));
  client.ws.terminate();
  await until(() => expect(rig.front.sockets).toBe(0));
  rig.worker.speak();
  await until(() => expect([...rig.worker.held.keys()]).toEqual(['own']));
  await settled();
});

test('in a session are released when their WebSocket closes', async () => {
  const { sessionId } = (await call(rig, 'POST', '/v1/sessions', { ttlMs: 60_000 })).body;
  await call(rig, 'POST', '/v1/locks/%7Bslot%7Down', { sessionId });
  const client = await Client.open(rig.url, 'holdfast.v1.json');
  rig.worker.silent = true;
  client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: '{slot}made', sessionId }));
  await until(() => expect(rig.front.connections.open).toBe(1));
  client.ws.terminate();
  await until(() => expect(rig.front.sockets).toBe(0));
  rig.worker.speak();
  await settled();
  expect([...rig.worker.held.keys()]).toEqual(['{slot}own']);
});

test('a release that overtakes an acquire while that joins its session leaves no claim', async () => {
  const { sessionId } = (await call(rig, 'POST', '/v1/sessions', { ttlMs: 60_000 })).body;
  const client = await Client.open(rig.url, 'holdfast.v1.json');
  const lock = { name: 'aborted', lockToken: TOKEN };
  const before = rig.worker.ops;
  client.ws.send(
    JSON.stringify([
      { id: 1, op: 'acquire', ...lock, sessionId },
      { id: 2, op: 'release', ...lock },
    ]),
  );
  await until(() => expect(rig.worker.ops).toBeGreaterThan(before + 1));
  await settled();
  expect(rig.worker.held.size).toBe(0);
  client.ws.terminate();
  await until(() => expect(rig.front.sockets).toBe(0));
});

test('a client that stays connected gets its response and keeps its claim', async () => {
  const path = fresh();
  const { status, body } = await call(rig, 'POST', path, {});
  expect([status, rig.worker.held.size]).toEqual([201, 1]);
  const headers = { 'holdfast-lock-token': String(body.lockToken) };
  expect((await call(rig, 'DELETE', path, undefined, headers)).status).toBe(204);
});

test('a worker that responds long after the timeout', async () => {
  const socket = await asking(post(fresh(), {}));
  socket.destroy();
  // The front gives up with outcome_unknown, which no client receives.
  await until(() => expect(rig.front.connections.size).toBe(2));
  rig.worker.speak();
  await until(() => expect(rig.worker.ops).toBeGreaterThan(1));
  await settled();
  await until(() => expect(rig.worker.held.size).toBe(0));
});

test('an outcome that is unknown after a lost link is reported with the token', async () => {
  rig.worker.onOp = ({ connection, id }) => rig.front.connections.reject(connection, id, 'outcome_unknown');
  const { status, body } = await call(rig, 'POST', fresh(), {});
  expect([status, body.code, body.lockToken]).toEqual([504, 'outcome_unknown', expect.any(String)]);
  const batch = await call(rig, 'POST', '/v1/batch', { ops: names });
  const results = batch.body.results as Record<string, unknown>[];
  for (const result of results) expect(result).toMatchObject({ status: 504, lockToken: expect.any(String) });
});
