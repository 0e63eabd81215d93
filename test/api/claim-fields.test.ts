/**
 * Random claims pass the worker's encoders, on its fast and general paths, and then either the
 * hand-written encoder or the derived writer. Each response must have exactly the declared fields, in order.
 */
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import type { ZodObject } from 'zod';
import { LIMITS } from '../../src/platform/limits.ts';
import {
  claim,
  type ClaimField,
  holder,
  stateHolder,
  verified,
  waiter,
} from '../../src/protocol/claim-fields.ts';
import { call, TOKEN } from './rig/calls.ts';
import { startRig } from './rig/rig.ts';
import { Client, jsonResponses } from './rig/sockets.ts';

const SESSION = { sessionId: TOKEN, ttlMs: 600_000 };
const text = fc.string({
  unit: fc.constantFrom('a', ' ', '"', '\\', 'ü', '🔒', '\ufeff'),
  minLength: 1,
  maxLength: 30,
});
const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined, freq: 2 });
const acquires = fc
  .tuple(
    fc.record({
      name: text,
      lockToken: fc.oneof(fc.uuid(), fc.stringMatching(/^[a-z~]{22,64}$/)),
      owner: maybe(text),
      metadata: maybe(text.map((value) => ({ value }))),
    }),
    fc.constantFrom<object>(
      { mode: 'exclusive' },
      { mode: 'shared' },
      { mode: 'semaphore', limit: 300 },
      { mode: 'semaphore', limit: 300, permits: 257 },
    ),
    fc.option(fc.record({ ttlMs: fc.integer({ min: SESSION.ttlMs, max: LIMITS.ttlMsMax }) })),
  )
  .map(([labels, mode, ttl]): Values => ({ ...labels, ...mode, ...(ttl ?? { sessionId: TOKEN }) }));

/** The other fields are tested in test/worker/ops/claim-ages.test.ts and test/e2e/blocked.leases.test.ts. */
const timedWaiter = waiter.omit({ waitedAtLeast: true, standby: true, principal: true, ownerUnknown: true });

type Values = Partial<Record<ClaimField, unknown>>;

/** By schema: the fields that some response had. */
const seen = new Map<ZodObject, Set<string>>();

function expectFields(schema: ZodObject, actual: unknown, values: Values): void {
  const expected = Object.keys(schema.shape)
    .map((field) => [field, values[field as ClaimField]] as const)
    .filter(([, value]) => value !== undefined);
  expect(Object.entries(actual as object)).toEqual(expected);
  schema.parse(actual);
  seen.set(schema, new Set([...(seen.get(schema) ?? []), ...expected.map(([field]) => field)]));
}

test('every encoder writes the declared fields', async () => {
  const rig = await startRig();
  onTestFinished(() => rig.stop());
  await call(rig, 'POST', '/v1/sessions', SESSION);
  const client = await Client.open(rig.url, 'holdfast.v1.json');
  let lastId = 0;
  const ask = async (op: string, fields: object): Promise<Record<string, any>> => {
    client.ws.send(JSON.stringify({ id: ++lastId, op, ...fields }));
    for (;;) {
      const [{ id, status: _, ...body }] = await jsonResponses(client, 1);
      if (id === lastId) return body;
    }
  };
  for (const [i, drawn] of (await fc.sample(acquires, { seed: 1, numRuns: 40 })).entries()) {
    const name = `${i}${String(drawn.name)}`;
    const { lockToken, mode, limit, owner = '' } = drawn;
    const granted = await ask('acquire', { ...drawn, name });
    const times = { ttlMs: SESSION.ttlMs, expiresInMs: expect.any(Number), waitedMs: expect.any(Number) };
    const values = { ...times, ...drawn, name, fencingToken: granted.fencingToken };
    expectFields(claim, granted, values);
    if (drawn.ttlMs !== undefined) expectFields(claim, await ask('renew', { name, lockToken }), values);
    const retry = await call(rig, 'POST', `/v1/locks/${encodeURIComponent(name)}`, {
      ...drawn,
      name: undefined,
    });
    expectFields(claim, retry.body, values);
    const batch = await call(rig, 'POST', '/v1/batch', { ops: [{ op: 'acquire', ...drawn, name }] });
    const [{ status: _status, ...item }] = (batch.body as { results: Record<string, unknown>[] }).results;
    expectFields(claim, item, values);
    const { current: _, ...verdict } = await ask('verify', { name, lockToken });
    expectFields(verified, verdict, values);
    expectFields(stateHolder, (await ask('get', { name })).holders[0], { ...values, owner });
    const rival = { name, owner, mode: mode === 'shared' ? 'exclusive' : mode, limit, permits: limit };
    expectFields(holder, (await ask('acquire', rival)).holder, { ...values, owner });
    await ask('acquire', { ...rival, waitMs: LIMITS.waitMsMax });
    const queued = { ...times, ...rival, waitId: expect.any(Number) };
    expectFields(timedWaiter, (await ask('get', { name, waiters: true })).waiters[0], queued);
  }
  for (const [schema, fields] of seen) expect(fields).toEqual(new Set(Object.keys(schema.shape)));
});
