/** A batch with ops that get no response, as those for a failed shard. No timeout ends within these tests. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { http } from '../../../../src/client/http-link.ts';
import { Holdfast } from '../../../../src/client/index.ts';
import { call, TOKEN } from '../../rig/calls.ts';
import { type Rig, startRig } from '../../rig/rig.ts';

const SILENT = { op: 'renew', name: 'silent', lockToken: TOKEN };
const UNKNOWN = { status: 504, code: 'outcome_unknown' };
let rig: Rig;

beforeAll(async () => {
  rig = await startRig({ requestTimeoutMs: 600_000 });
  rig.worker.onOp = (op) => {
    const name = Buffer.from(op.bytes.subarray(op.keyAt, op.keyAt + op.keyLength)).toString();
    // The front drops the responses to a connection that it doesn't know.
    if (name === SILENT.name) op.connection = 0x7fff_ffff;
  };
});
afterAll(() => rig.stop());

const batch = async (ops: object[], more = {}) =>
  (await call(rig, 'POST', '/v1/batch', { ops, ...more })).body;

test.concurrent.for([
  ['acquire', 'renew', { name: 'renewed', lockToken: TOKEN }],
  ['session.open', 'session.keepalive', { sessionId: 's'.repeat(22) }],
] as const)('after %s, the result of %s does not wait for them', async ([first, op, subject]) => {
  await batch([{ op: first, ...subject, ttlMs: 15_000 }]);
  expect((await batch([SILENT, { op, ...subject }])).results).toMatchObject([UNKNOWN, { status: 200 }]);
});

test.concurrent('with stragglerMs, no result waits for them', async () => {
  const ops = ['silent', 'acquired'].map((name) => ({ op: 'acquire', name }));
  expect((await batch(ops, { stragglerMs: 1 })).results).toMatchObject([
    { ...UNKNOWN, lockToken: expect.any(String) },
    { status: 201 },
  ]);
});

test.concurrent("the client's release does not wait for them", async () => {
  await using holdfast = new Holdfast({ url: rig.url, transport: http, timeoutMs: 600_000 });
  const lock = await holdfast.acquire('released');
  // The release follows the read of its lock, so all three share a batch.
  for (const name of ['silent', 'released']) holdfast.get(name).catch(() => {});
  await lock.release();
  expect(rig.worker.held.has('released')).toBe(false);
});

test.each([0, 1.5, '1', null, 60_001])('stragglerMs cannot be %j', async (stragglerMs) => {
  expect(await batch([], { stragglerMs })).toMatchObject({ errors: [{ pointer: '/stragglerMs' }] });
});
