import { once } from 'node:events';
import { connect } from 'node:net';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { CODES } from '../../src/platform/errors.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { Kind } from '../../src/platform/op.ts';
import { problem } from '../../src/protocol/openapi/schemas.ts';
import { raw, type Rig, startRig } from './rig/rig.ts';
import { binaryResponses, frameOf, jsonResponses, open, terminateClients } from './rig/sockets.ts';
import { until } from '../../harness/patience.ts';
import { TOKEN } from './rig/calls.ts';
import { sleep, turnClock } from './rig/turn-clock.ts';

const JSON_TYPE = { 'content-type': 'application/json' };
let rig: Rig;

afterEach(() => {
  terminateClients();
  expect(rig.logged).toEqual([]);
  rig.stop();
});

async function acquire(name: string): Promise<{ status: number; body: unknown; headers: Headers }> {
  const response = await fetch(`${rig.url}/v1/locks/${name}`, {
    method: 'POST',
    headers: JSON_TYPE,
    body: JSON.stringify({ lockToken: TOKEN }),
  });
  return { status: response.status, body: await response.json(), headers: response.headers };
}

describe('slots without an owner', () => {
  test('requests wait for an owner', async () => {
    rig = await startRig({ owned: false });
    const [json, binary] = [await open(rig, 'holdfast.v1.json'), await open(rig, 'holdfast.v1.bin')];
    const http = acquire('a');
    json.ws.send('{"id":1,"op":"acquire","name":"b"}');
    binary.ws.send(frameOf({ id: 2, name: 'c' }));
    await sleep(150);
    expect(rig.worker.ops).toBe(0);
    rig.own(true);
    expect((await http).status).toBe(201);
    expect((await jsonResponses(json, 1))[0]).toMatchObject({ id: 1, status: 201 });
    expect((await binaryResponses(binary, 1))[0]).toMatchObject({ id: 2, status: 201 });
  });

  test('requests wait no longer than their timeout, and then fail without effect', async () => {
    rig = await startRig({ owned: false, requestTimeoutMs: 300 });
    const [json, binary] = [await open(rig, 'holdfast.v1.json'), await open(rig, 'holdfast.v1.bin')];
    const started = performance.now();
    json.ws.send('[{"id":1,"op":"acquire","name":"b"},{"id":2,"op":"get","name":"b"}]');
    binary.ws.send(frameOf({ id: 2, name: 'c' }, { id: 3, name: 'd' }));
    const http = await acquire('a');
    expect(performance.now() - started).toBeGreaterThan(290);
    expect(problem.parse(http.body)).toMatchObject({ code: 'moving', retryable: true, retryAfterMs: 250 });
    expect(http.headers.get('retry-after')).toBe('1');
    for (const response of await jsonResponses(json, 2))
      expect(response).toMatchObject({ status: 503, code: 'moving', retryable: true });
    const responses = await binaryResponses(binary, 2);
    expect(responses.map(({ id, code }) => [id, code])).toEqual([
      [2, CODES.moving.wire],
      [3, CODES.moving.wire],
    ]);
    expect(rig.front.connections.open).toBe(0);
  });
});

test('a request to a stuck worker ends as outcome_unknown, with the token', async () => {
  rig = await startRig({ requestTimeoutMs: 300 });
  rig.worker.silent = true;
  const [json, binary] = [await open(rig, 'holdfast.v1.json'), await open(rig, 'holdfast.v1.bin')];
  json.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: 'b', lockToken: TOKEN }));
  binary.ws.send(frameOf({ id: 2, name: 'c' }));
  const batch = fetch(`${rig.url}/v1/batch`, {
    method: 'POST',
    headers: JSON_TYPE,
    body: `{"ops":[{"op":"acquire","name":"x","lockToken":"${TOKEN}"}]}`,
  });
  const http = await acquire('a');
  expect(http.status).toBe(504);
  expect(problem.parse(http.body)).toMatchObject({ code: 'outcome_unknown', lockToken: TOKEN });
  expect((await jsonResponses(json, 1))[0]).toMatchObject({
    id: 1,
    status: 504,
    code: 'outcome_unknown',
    lockToken: TOKEN,
  });
  expect(await (await batch).json()).toMatchObject({
    results: [{ status: 504, code: 'outcome_unknown', lockToken: TOKEN }],
  });
  expect((await binary.end()).code).toBe(1011);
  expect(rig.front.connections.open).toBe(0);
  // The late response is dropped, and the front continues to serve.
  rig.worker.silent = false;
  expect((await acquire('later')).status).toBe(201);
});

test('a busy binary socket whose worker is fine is left alone', async () => {
  rig = await startRig({ requestTimeoutMs: 100 });
  const binary = await open(rig, 'holdfast.v1.bin');
  const end = turnClock.now() + 2_500;
  let id = 0;
  while (turnClock.now() < end) {
    binary.ws.send(frameOf({ kind: Kind.get, id: id++, name: 'a' }));
    await sleep(5);
  }
  expect((await binaryResponses(binary, id)).length).toBe(id);
  expect(binary.closed).toBeUndefined();
});

test('a process that has not reached any shard yet is not ready, and accepts no WebSockets', async () => {
  rig = await startRig({ owned: false, ready: false });
  await expect(open(rig, 'holdfast.v1.json')).rejects.toThrow('503');
  for (const shard of ['s0', 's1'])
    rig.front.core.workerMessage(0, { kind: 'shard', shard, up: true, reason: '', detail: 'answers' });
  // The shards are up, but no slot has an owner, so requests would have to wait.
  expect((await fetch(`${rig.url}/readyz`)).status).toBe(503);
  rig.own(true);
  await open(rig, 'holdfast.v1.json');
  // After the start, lost shards do not make the process unready.
  rig.own(false);
  await open(rig, 'holdfast.v1.bin');
});

test('a process whose shards are all gone is not ready', async () => {
  rig = await startRig({ owned: false, ready: false });
  const ready = async () => {
    const response = await fetch(`${rig.url}/readyz`);
    return [response.status, await response.json()];
  };
  const shards = (up: boolean) => [
    { name: 's0', up },
    { name: 's1', up },
  ];
  expect(await ready()).toEqual([503, { ready: false, shards: shards(false) }]);
  rig.own(true);
  expect(await ready()).toEqual([200, { ready: true, shards: shards(true) }]);
  rig.front.core.workerMessage(0, {
    kind: 'shard',
    shard: 's0',
    up: false,
    reason: 'no answer',
    detail: 'gone',
  });
  expect(await ready()).toEqual([
    200,
    {
      ready: true,
      shards: [
        { name: 's0', up: false, reason: 'no answer' },
        { name: 's1', up: true },
      ],
    },
  ]);
  const cluster = (await (await fetch(`${rig.url}/v1/cluster`)).json()) as { shards: unknown[] };
  expect(cluster.shards[0]).toMatchObject({ name: 's0', state: 'down', detail: 'gone' });
});

test('shutdown: new work is rejected, requests in flight complete, sockets get 1012', async () => {
  rig = await startRig({ owned: false });
  const [json, binary] = [await open(rig, 'holdfast.v1.json'), await open(rig, 'holdfast.v1.bin')];
  const inFlight = acquire('a');
  json.ws.send('{"id":1,"op":"acquire","name":"b"}');
  binary.ws.send(frameOf({ id: 2, name: 'c' }));
  const keptAlive = raw(rig.port, 'GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n', 100);
  await until(() => expect(rig.front.connections.open).toBe(3));
  rig.front.core.rejectClients();
  const drained = rig.front.core.drain(2_000);
  json.ws.send('{"id":7,"op":"get","name":"b"}');
  binary.ws.send(frameOf({ kind: Kind.get, id: 8, name: 'c' }));
  expect((await jsonResponses(json, 1))[0]).toMatchObject({
    id: 7,
    status: 503,
    code: 'draining',
    retryable: true,
  });
  expect((await binaryResponses(binary, 1))[0]).toMatchObject({
    id: 8,
    status: 503,
    code: CODES.draining.wire,
  });
  await keptAlive;
  rig.own(true);
  const { status, headers } = await inFlight;
  expect([status, headers.get('connection')]).toEqual([201, 'close']);
  expect((await jsonResponses(json, 1))[0]).toMatchObject({ id: 1, status: 201 });
  expect((await binaryResponses(binary, 1))[0]).toMatchObject({ id: 2, status: 201 });
  await drained;
  await rig.front.close();
  await expect(raw(rig.port, '')).rejects.toThrow(/ECONNREFUSED/);
  expect((await json.end()).code).toBe(1012);
  expect((await binary.end()).code).toBe(1012);
});

test('shutdown: waits and watches end with an error and do not delay it', async () => {
  rig = await startRig();
  const [json, binary] = [await open(rig, 'holdfast.v1.json'), await open(rig, 'holdfast.v1.bin')];
  await acquire('a');
  const headers = JSON_TYPE;
  const http = fetch(`${rig.url}/v1/locks/a`, { method: 'POST', headers, body: '{"waitMs":60000}' });
  json.ws.send('[{"id":1,"op":"acquire","name":"a","waitMs":60000},{"id":2,"op":"watch","name":"a"}]');
  binary.ws.send(frameOf({ id: 3, name: 'a', waitMs: 60_000 }, { kind: Kind.watch, id: 4, name: 'a' }));
  await binaryResponses(binary, 2);
  await until(() => json.frames.length > 1);
  await until(() => expect(rig.worker.waiters).toHaveLength(3));
  await until(() => expect(rig.worker.watchers).toBe(2));
  json.frames.length = 0;
  rig.front.core.rejectClients();
  expect((await http).status).toBe(503);
  const finals: unknown[] = [];
  while (finals.length === 0)
    finals.push(...(await jsonResponses(json, 1)).filter(({ status }) => status !== undefined));
  expect(finals).toMatchObject([{ id: 1, status: 503, code: 'draining', retryable: true }]);
  const responses: (readonly [number, number])[] = [];
  while (responses.length < 2) {
    for (const { id, status, code } of await binaryResponses(binary, 1))
      if (status >= 200) responses.push([id, code]);
  }
  expect(responses.sort()).toEqual([
    [3, CODES.draining.wire],
    [4, CODES.draining.wire],
  ]);
  expect(rig.front.connections.open).toBe(0);
  await rig.front.core.drain(5_000);
  await until(() => expect(rig.worker.waiters.length + rig.worker.watchers).toBe(0));
});

test('shutdown: locks can be renewed and released until the slots are handed over', async () => {
  rig = await startRig();
  const [json, binary] = [await open(rig, 'holdfast.v1.json'), await open(rig, 'holdfast.v1.bin')];
  const http = connect(rig.port, '127.0.0.1');
  const token = Buffer.from('one token, 16 B.');
  json.ws.send(`{"id":1,"op":"acquire","name":"a","lockToken":"${TOKEN}"}`);
  await jsonResponses(json, 1);
  json.ws.send('{"id":2,"op":"session.open","sessionId":"one-session-of-26-letters."}');
  await jsonResponses(json, 1);
  binary.ws.send(frameOf({ id: 1, name: 'b', token }));
  await binaryResponses(binary, 1);

  rig.front.core.rejectClients();
  const rest = `"name":"a","lockToken":"${TOKEN}"}`;
  json.ws.send(`[{"id":3,"op":"renew",${rest},{"id":4,"op":"acquire","name":"c"}]`);
  json.ws.send('{"id":5,"op":"session.keepalive","sessionId":"one-session-of-26-letters."}');
  const responses = await jsonResponses(json, 3);
  expect(responses.sort((x, y) => Number(x.id) - Number(y.id))).toMatchObject([
    { id: 3, status: 200 },
    { id: 4, status: 503, code: 'draining' },
    { id: 5, status: 200 },
  ]);
  http.write(`PUT /v1/locks/a HTTP/1.1\r\nHost: x\r\nHoldfast-Lock-Token: ${TOKEN}\r\n\r\n`);
  expect(String((await once(http, 'data'))[0])).toMatch(/^HTTP\/1\.1 200 /);
  binary.ws.send(
    frameOf({ kind: Kind.renew, id: 6, name: 'b', token }, { kind: Kind.get, id: 7, name: 'b' }),
  );
  const packed = await binaryResponses(binary, 2);
  expect(packed.map(({ id, status }) => [id, status]).sort()).toEqual([
    [6, 200],
    [7, 503],
  ]);
  json.ws.send(`{"id":8,"op":"release",${rest}`);
  binary.ws.send(frameOf({ kind: Kind.release, id: 9, name: 'b', token }));
  expect((await jsonResponses(json, 1))[0]).toMatchObject({ id: 8, status: 204 });
  expect((await binaryResponses(binary, 1))[0]).toMatchObject({ id: 9, status: 204 });

  await rig.front.core.drain(5_000);
  expect([(await json.end()).code, (await binary.end()).code]).toEqual([1012, 1012]);
});

test('shutdown: a long handover closes only the sockets whose requests it rejects', async () => {
  rig = await startRig({ requestTimeoutMs: 1_000, handOverSlots: () => new Promise(() => {}) });
  const [json, binary] = [await open(rig, 'holdfast.v1.json'), await open(rig, 'holdfast.v1.bin')];
  await open(rig, 'holdfast.v1.json');
  void rig.front.core.leave(Infinity);
  json.ws.send('{"id":1,"op":"acquire","name":"a"}');
  binary.ws.send(frameOf({ id: 1, name: 'b' }));
  expect([(await json.end()).code, (await binary.end()).code]).toEqual([1012, 1012]);
  expect(rig.front.sockets).toBe(1);
});

test('shutdown: a slow request keeps its socket open only briefly', async () => {
  rig = await startRig({ requestTimeoutMs: 20_000 });
  rig.worker.silent = true;
  const json = await open(rig, 'holdfast.v1.json');
  json.ws.send(`{"id":1,"op":"acquire","name":"b","lockToken":"${TOKEN}"}`);
  await until(() => expect(rig.front.connections.open).toBe(1));
  await rig.front.core.drain(20_000);
  expect((await jsonResponses(json, 1))[0]).toMatchObject({
    id: 1,
    code: 'outcome_unknown',
    lockToken: TOKEN,
  });
  expect((await json.end()).code).toBe(1012);
});

test('shutdown does not wait forever', async () => {
  rig = await startRig({ requestTimeoutMs: 60_000 });
  rig.worker.silent = true;
  const json = await open(rig, 'holdfast.v1.json');
  json.ws.send('{"id":1,"op":"get","name":"b"}');
  const http = acquire('a');
  await until(() => expect(rig.front.connections.open).toBe(2));
  await rig.front.core.drain(200);
  expect(rig.front.connections.open).toBeGreaterThan(0);
  await rig.front.close();
  expect((await http).status).toBe(504);
  expect((await json.end()).code).toBe(1012);
});

test.each([
  ['has ended in time', true, 60_000 + LIMITS.stallMs],
  ['has timed out', false, LIMITS.lateDrainMs],
])('after a handover that %s, open requests get their time', async (_, isInTime, drainMs) => {
  rig = await startRig({ requestTimeoutMs: 60_000, handOverSlots: async () => isInTime });
  const drain = vi.spyOn(rig.front.core, 'drain');
  await rig.front.core.leave(Infinity);
  expect(drain).toHaveBeenCalledExactlyOnceWith(drainMs);
});

test('open requests get no time beyond the deadline of the stop', async () => {
  rig = await startRig({ requestTimeoutMs: 60_000 });
  const { core } = rig.front;
  const drain = vi.spyOn(core, 'drain');
  await core.leave(core.settings.clock.now() + 1_000);
  expect(drain.mock.calls[0][0]).toBeLessThanOrEqual(1_000);
});

test('a port is never shared by accident', async () => {
  rig = await startRig();
  await expect(startRig({ port: rig.port })).rejects.toThrow(/cannot listen on 127\.0\.0\.1/);
});

test('a response is dropped if its client has disconnected', async () => {
  let finish: (text: string) => void = () => {};
  const metrics = new Promise<string>((resolve) => {
    finish = resolve;
  });
  rig = await startRig({ metrics: () => metrics });
  const abort = new AbortController();
  const asked = fetch(`${rig.url}/metrics`, { signal: abort.signal });
  await sleep(50);
  abort.abort();
  await expect(asked).rejects.toThrow();
  await sleep(50);
  finish('late');
  await sleep(20);
  expect((await fetch(`${rig.url}/healthz`)).status).toBe(200);
});
