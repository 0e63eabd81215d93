/** What the reports on waits and busy locks say when a part of the cluster can't contribute. */
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Kind } from '../../../../src/platform/op.ts';
import { waits } from '../../../../src/protocol/openapi/wait-schemas.ts';
import { call, expectProblem, TOKEN } from '../../rig/calls.ts';
import { type Rig, slotsOf, startRig } from '../../rig/rig.ts';
import { Client, jsonResponses } from '../../rig/sockets.ts';

let rig: Rig;
let socket: Client;

beforeEach(async () => {
  rig = await startRig();
  socket = await Client.open(rig.url, 'holdfast.v1.json');
});

afterEach(() => {
  socket.ws.terminate();
  rig.stop();
});

const report = async (query = '') => waits.parse((await call(rig, 'GET', `/v1/waits${query}`)).body);

/** Takes each lock, and queues for it. */
async function contend(names: readonly string[], fields: object = {}): Promise<void> {
  const acquires = names.flatMap((name) => [{ name }, { name, waitMs: LIMITS.waitMsMax }]);
  socket.ws.send(JSON.stringify(acquires.map((one, id) => ({ id, op: 'acquire', ...one, ...fields }))));
  await until(() => rig.worker.waiters.length === names.length);
}

test.each(['/v1/waits', '/v1/top?by=held', '/v1/top?by=contention', '/v1/top/history'])(
  '%s is incomplete while slots have no owner',
  async (path) => {
    expect((await call(rig, 'GET', path)).body.missing).toEqual([]);
    // The front may already know an owner that is still loading its slots.
    const loading = await startRig({ layout: [slotsOf(0), slotsOf(1).subarray(0, -1)] });
    onTestFinished(() => loading.stop());
    loading.announce(1, 'owned', slotsOf(1));
    expect((await call(loading, 'GET', path)).body.missing).toEqual(['slots']);
    rig.announce(0, 'lost', slotsOf(0));
    expect((await call(rig, 'GET', path)).body.missing).toEqual(['slots']);
  },
);

test.each(['/v1/waits', '/v1/top?by=held', '/v1/top/history'])(
  '%s names a shard that is down, although the worker still has its slots',
  async (path) => {
    const report = (up: boolean) =>
      rig.front.core.workerMessage(0, {
        kind: 'shard',
        shard: 's1',
        up,
        reason: 'no answer',
        detail: 'gone',
      });
    report(false);
    expect((await call(rig, 'GET', path)).body.missing).toEqual(['shard:s1']);
    report(true);
    expect((await call(rig, 'GET', path)).body.missing).toEqual([]);
  },
);

test('more locks than one response can have are reported as truncated', async () => {
  await contend(Array.from({ length: LIMITS.listLimitMax + 5 }, (_, i) => `many/${i}`));
  const all = await report('?limit=1000');
  expect([all.locks.length, all.truncated]).toEqual([LIMITS.listLimitMax, true]);
  expect(await report('?prefix=many%2F1004')).toMatchObject({
    locks: [{ name: 'many/1004' }],
    truncated: false,
  });
});

test("both routes respond, without the session's id, if its owner can't be read", async () => {
  await call(rig, 'POST', '/v1/sessions', { sessionId: TOKEN, owner: 'worker-7' });
  await call(rig, 'POST', '/v1/locks/bound', { sessionId: TOKEN });
  socket.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: 'bound', sessionId: TOKEN, waitMs: 60_000 }));
  await jsonResponses(socket, 1);
  const lock = async () => (await call(rig, 'GET', '/v1/locks/bound?waiters=true')).body;
  const known = [{ owner: 'worker-7' }];
  expect(await lock()).toMatchObject({ holders: known, waiters: known });
  expect(await report()).toMatchObject({ locks: [{ holders: known, waiters: known }], missing: [] });

  rig.worker.fate = ({ kind }) =>
    kind === Kind.sessionGet ? { delayMs: 0, loseResponse: 'silent' } : undefined;
  const unknown = [{ owner: '', ownerUnknown: true }];
  const [state, all] = await Promise.all([lock(), call(rig, 'GET', '/v1/waits')]);
  expect(state).toMatchObject({ holders: unknown, waiters: unknown });
  expect(all.body).toMatchObject({ locks: [{ holders: unknown, waiters: unknown }], missing: ['sessions'] });
  const batch = await call(rig, 'POST', '/v1/batch', { ops: [{ op: 'get', name: 'bound', waiters: true }] });
  expect(JSON.stringify(state) + all.text + batch.text).not.toContain('"session"');
});

test.each([
  ['limit=0', 'query/limit'],
  ['standbys=yes', 'query/standbys'],
  ['cursor=a', 'query/cursor'],
])('?%s is rejected', async (query, pointer) => {
  expect(expectProblem(await call(rig, 'GET', `/v1/waits?${query}`), 'bad_request')).toEqual([pointer]);
});
