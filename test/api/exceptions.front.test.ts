/** An exception in a handler ends its own request and nothing else. Vitest fails the run if one escapes. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Authenticator } from '../../src/api/identity/auth.ts';
import type { Connection } from '../../src/api/connections/connections.ts';
import type { ShardOperations } from '../../src/api/transports/http/handlers/shards.ts';
import { ResponseBytes } from '../../src/protocol/binary/response.ts';
import { call, expectProblem, fresh } from './rig/calls.ts';
import { type Rig, startRig } from './rig/rig.ts';
import { Client } from './rig/sockets.ts';
import { until } from '../../harness/patience.ts';

function fail(): never {
  throw new Error('broken');
}

let auth: Authenticator;
let rig: Rig;

beforeEach(async () => {
  auth = new Authenticator(undefined);
  rig = await startRig({ auth, shardOperations: { lost: fail } as unknown as ShardOperations });
});

afterEach(async () => {
  expect(rig.logged[0]).toContain('broken');
  expect((await call(rig, 'POST', fresh(), {})).status).toBe(201);
  rig.stop();
});

test('after the body was read', async () => {
  expectProblem(await call(rig, 'POST', '/v1/shards/lost', { shard: 's0' }), 'internal');
});

test('in a later attempt', async () => {
  vi.spyOn(rig.routing, 'shares').mockReturnValueOnce([]).mockImplementationOnce(fail);
  expectProblem(await call(rig, 'GET', '/v1/locks'), 'internal');
});

test('in a handshake', async () => {
  vi.spyOn(auth, 'authenticate').mockImplementationOnce(fail);
  await expect(Client.open(rig.url)).rejects.toThrow('500');
});

test('in a connection that gets a response, is flushed, or is swept', async () => {
  const { connections } = rig.front;
  const broken: Connection = { responses: fail, reject: fail, flush: fail, sweep: fail, shutDown() {} };
  const number = connections.add(broken);
  connections.deliver(number, new ResponseBytes(), 0, 0);
  connections.reject(number, 0, 'overloaded');
  connections.flushLater(broken);
  await until(() => expect(rig.logged.length).toBeGreaterThanOrEqual(4), { timeout: 15_000 });
});
