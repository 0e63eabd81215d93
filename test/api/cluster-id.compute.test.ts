/** A process tells clients which cluster it belongs to, and rejects requests that expect another one. */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { Authenticator } from '../../src/api/identity/auth.ts';
import { PING } from '../../src/platform/op.ts';
import { call, expectProblem, fresh } from './rig/calls.ts';
import { CLUSTER_ID, RESTORE, type Rig, startRig } from './rig/rig.ts';
import { binaryResponses, closeClients, frameOf, jsonResponses, open } from './rig/sockets.ts';

let rig: Rig;
/** Its rate limit is used up after the first request. */
let limited: Rig;

beforeAll(async () => {
  const rates = { principal: { perSecond: 0.001, burst: 1 }, address: undefined };
  rig = await startRig();
  limited = await startRig({ auth: new Authenticator(undefined, Date.now, undefined, rates) });
});
afterEach(closeClients);
afterAll(() => Promise.all([rig.stop(), limited.stop()]));

test('a JSON ping names the cluster since v1.2, even over the rate limit', async () => {
  const [current, older] = [
    await open(limited, 'holdfast.v1.2.json'),
    await open(limited, 'holdfast.v1.1.json'),
  ];
  for (const { ws } of [current, older]) ws.send('{"id":1,"op":"ping"}');
  expect(await jsonResponses(current, 1)).toEqual([
    { id: 1, status: 200, cluster: CLUSTER_ID, storage: 'etcd', restore: RESTORE, earlyRelease: true },
  ]);
  expect(await jsonResponses(older, 1)).toMatchObject([{ code: 'rate_limited' }]);
});

test('a binary ping names the cluster since v1.2, even over the rate limit', async () => {
  const [current, older] = [
    await open(limited, 'holdfast.v1.2.bin'),
    await open(limited, 'holdfast.v1.1.bin'),
  ];
  for (const { ws } of [current, older]) ws.send(frameOf({ kind: PING, id: 1 }));
  const [{ status, detail, response }] = await binaryResponses(current, 1);
  const { tokenBytes, tokenAt, tokenLength } = response;
  expect([status, detail]).toEqual([200, 'etcd']);
  expect(Buffer.from(tokenBytes).toString('utf8', tokenAt, tokenAt + tokenLength)).toBe(CLUSTER_ID);
  expect(await binaryResponses(older, 1)).toMatchObject([{ status: 429 }]);
});

test('an HTTP request for another cluster has no effect', async () => {
  const path = fresh();
  const rejected = await call(rig, 'POST', path, {}, { 'holdfast-cluster': '0'.repeat(16) });
  expectProblem(rejected, 'wrong_cluster');
  expect(rejected.headers.get('holdfast-cluster')).toBe(CLUSTER_ID);
  expect((await call(rig, 'POST', path, {}, { 'holdfast-cluster': CLUSTER_ID })).status).toBe(201);
});

test('a request of a client that has seen a later restore has no effect', async () => {
  const acquire = (seen: unknown) =>
    call(rig, 'POST', '/v1/locks/restored', {}, { 'holdfast-restore': String(seen) });
  const rejected = await acquire(RESTORE + 1);
  expectProblem(rejected, 'wrong_cluster');
  expect(rejected.headers.get('holdfast-restore')).toBe(String(RESTORE));
  expect(expectProblem(await acquire('soon'), 'bad_request')).toEqual(['header/Holdfast-Restore']);
  expect((await acquire(RESTORE)).status).toBe(201);
});
