/** The request id links the client's error to the log line. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { http } from '../../../src/client/http-link.ts';
import { Holdfast, type HoldfastError } from '../../../src/client/index.ts';
import { Failures } from '../../../src/api/transports/failures.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { call } from '../rig/calls.ts';
import { type Rig, startRig } from '../rig/rig.ts';
import { binaryResponses, Client, frameOf, jsonResponses } from '../rig/sockets.ts';
import { until } from '../../../harness/patience.ts';
import { rejecting } from '../rig/fate.ts';

let rig: Rig;

beforeEach(async () => {
  rig = await startRig();
});
afterEach(() => rig.stop());

const TOKEN = 'a-token-of-a-session-1234';

test('over HTTP, with the id that the client has sent', async () => {
  expect((await call(rig, 'POST', '/v1/locks/a%22%2Fb', {})).status).toBe(201);
  expect((await call(rig, 'POST', '/v1/locks/a%22%2Fb', {})).status).toBe(409);
  rig.worker.fate = rejecting('shard_unavailable');
  const failed = await call(rig, 'POST', '/v1/locks/a%22%2Fb', {}, { 'x-request-id': 'mine-7' });
  expect([failed.status, failed.body.requestId]).toEqual([503, 'mine-7']);
  await call(rig, 'PUT', '/v1/sessions', {}, { 'x-request-id': 'mine-8', 'holdfast-session-id': TOKEN });
  const ops = [{ op: 'get', name: 'c' }];
  const batch = await call(rig, 'POST', '/v1/batch', { ops }, { 'x-request-id': 'mine-9' });
  expect(batch.body.results).toMatchObject([{ status: 503, requestId: 'mine-9' }]);
  const message = 'a request failed: shard_unavailable';
  const code = 'shard_unavailable';
  expect(rig.told).toEqual([
    { requestId: 'mine-7', code, op: 'POST /v1/locks/{name}', lock: 'a"/b', message },
    { requestId: 'mine-8', code, op: 'PUT /v1/sessions', lock: undefined, message },
    { requestId: 'mine-9', code, op: 'get', lock: 'c', message },
  ]);
});

/** Opens a socket. Returns the request id in the handshake response. */
async function open(protocol: string): Promise<{ client: Client; id: string }> {
  const client = new Client(`${rig.url}/v1/ws`, [protocol]);
  const id = new Promise<string>((resolve) =>
    client.ws.once('upgrade', ({ headers }) => resolve(String(headers['x-request-id']))),
  );
  await until(() => client.ws.readyState === client.ws.OPEN);
  return { client, id: await id };
}

test("on a WebSocket, the id combines the handshake's id and the request's id", async () => {
  const json = await open('holdfast.v1.json');
  const binary = await open('holdfast.v1.bin');
  expect(json.id).toMatch(/^[\w-]{5,}$/);
  rig.worker.fate = rejecting('outcome_unknown');
  json.client.ws.send(JSON.stringify({ id: 'x"y', op: 'acquire', name: 'a' }));
  const [response] = await jsonResponses(json.client, 1);
  expect(response).toMatchObject({ id: 'x"y', status: 504, requestId: `${json.id}.x"y` });
  binary.client.ws.send(frameOf({ id: 9, name: 'b' }));
  await binaryResponses(binary.client, 1);
  expect(rig.told).toMatchObject([
    { requestId: response.requestId, code: 'outcome_unknown', op: 'acquire', lock: 'a' },
    { requestId: `${binary.id}.9`, code: 'outcome_unknown' },
  ]);
});

test.each([
  ['a WebSocket', undefined],
  ['HTTP', http],
])("the TypeScript client's error has it over %s", async (_, transport) => {
  const holdfast = new Holdfast({ url: rig.url, timeoutMs: 1_000, transport });
  await holdfast.get('a');
  rig.worker.fate = rejecting('shard_unavailable');
  const error = await holdfast.get('a').catch((reason: unknown) => reason as HoldfastError);
  expect(error).toMatchObject({ code: 'shard_unavailable', requestId: expect.any(String) });
  const { requestId } = error as HoldfastError;
  expect(rig.told.map((line) => line.requestId)).toContain(requestId);
  rig.worker.fate = rejecting();
  const rejected = await holdfast
    .release('a', 'a-token-that-holds-nothing')
    .catch((reason: unknown) => reason);
  expect(rejected).toMatchObject({ code: 'not_held', requestId: '' });
  await holdfast.close();
});

test('when many requests fail, the log has the first few and a count of the rest', () => {
  const lines: string[] = [];
  const failures = new Failures({ info: (_, message) => void lines.push(message) });
  const fail = (times: number): void => {
    for (let i = 0; i < times; i++) failures.add(() => ({ requestId: 'a', code: 'moving' }));
  };
  failures.sweep(0);
  fail(LIMITS.failuresLoggedMax + 5);
  failures.sweep(LIMITS.failuresLoggedMs - 1);
  fail(1);
  expect(lines).toEqual(Array(LIMITS.failuresLoggedMax).fill('a request failed: moving'));
  lines.length = 0;
  failures.sweep(LIMITS.failuresLoggedMs);
  fail(1);
  expect(lines).toEqual(['6 more requests failed', 'a request failed: moving']);
});

test('under overload, the log has one rejection and a summary, and still shows other failures', () => {
  const lines: string[] = [];
  const failures = new Failures({ info: (_, message) => void lines.push(message) });
  for (let i = 0; i < 5_000; i++)
    failures.add(() => ({ requestId: 'a', code: i === 50 ? 'internal' : 'overloaded' }));
  failures.sweep(0);
  expect(lines).toEqual([
    'a request failed: overloaded',
    'a request failed: internal',
    '4998 more requests failed while the service was overloaded',
  ]);
});
