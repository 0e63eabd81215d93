/** What keeps a flood of each HTTP route from delaying other callers. A new route needs a row here. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Route, type RouteId, ROUTES } from '../../../src/protocol/openapi/routes.ts';
import { isPolled, pathOf, ROUTE_OF_OP } from '../../sim/overload/generated/routes.ts';
import { setLimits } from '../../worker/rig.ts';
import { call, TOKEN, withToken } from '../rig/calls.ts';
import { type Rig, startRig } from '../rig/rig.ts';

/**
 * - `gate`: it sends ops, which wait for admission and count as open requests.
 * - `expensive read`: it waits for one of the route's permits.
 * - `sockets`: it counts toward the limit on WebSockets.
 * - `constant`: a response of a few bytes from memory, which a probe must get during any flood.
 * - `operator`: it needs the right `operate`, whose holder can stop the cluster anyway.
 * - `key manager`: it needs `admin` and `operate`, whose holder can make any key.
 */
type Bound = 'gate' | 'expensive read' | 'sockets' | 'constant' | 'operator' | 'key manager';

const BOUNDS: Readonly<Record<RouteId, Bound>> = {
  acquire: 'gate',
  renew: 'gate',
  release: 'gate',
  acquireLock: 'gate',
  renewLock: 'gate',
  releaseLock: 'gate',
  cancelWait: 'gate',
  getLock: 'gate',
  verifyLock: 'gate',
  downgradeLock: 'gate',
  adoptLock: 'gate',
  getLockHistory: 'expensive read',
  listLocks: 'expensive read',
  getTopLocks: 'expensive read',
  getTopLocksHistory: 'expensive read',
  getWaits: 'expensive read',
  runBatch: 'gate',
  listJobs: 'expensive read',
  getJob: 'expensive read',
  resetFiring: 'gate',
  skipFiring: 'gate',
  openSession: 'gate',
  keepSessionAliveByHeader: 'gate',
  endSessionByHeader: 'gate',
  getSessionByHeader: 'gate',
  getShards: 'expensive read',
  planShards: 'operator',
  applyShards: 'operator',
  pauseShardMoves: 'operator',
  resumeShardMoves: 'operator',
  undoShards: 'operator',
  acceptRestoredShard: 'operator',
  replaceLostShard: 'operator',
  listKeys: 'key manager',
  createKey: 'key manager',
  revokeKey: 'key manager',
  getAuditEvents: 'expensive read',
  getActivity: 'expensive read',
  getActivityHistory: 'expensive read',
  getCaller: 'expensive read',
  getCluster: 'expensive read',
  openWebSocket: 'sockets',
  getHealth: 'constant',
  getReadiness: 'constant',
  getMetrics: 'expensive read',
  getOpenApi: 'expensive read',
};

const BODIES: Partial<Record<RouteId, object>> = {
  acquire: { name: 'a' },
  renew: { name: 'a', lockToken: TOKEN },
  release: { name: 'a', lockToken: TOKEN },
  cancelWait: { owner: 'a', reason: 'a' },
  verifyLock: { lockToken: TOKEN },
  adoptLock: { newLockToken: 'n'.repeat(22) },
  runBatch: { ops: [{ op: 'get', name: 'a' }] },
  resetFiring: { key: 'a' },
  skipFiring: { key: 'a' },
};

const IDS = Object.keys(ROUTES) as RouteId[];
const boundBy = (bound: Bound): RouteId[] => IDS.filter((id) => BOUNDS[id] === bound);
let rig: Rig;

beforeAll(async () => {
  // A read without a permit is rejected after a quarter of this.
  rig = await startRig({ requestTimeoutMs: 100 });
});
afterAll(() => rig.stop());

/** The error code or status of a valid request to each route. */
async function outcomesOf(ids: readonly RouteId[]): Promise<Record<string, unknown>> {
  const headers = { ...withToken, 'holdfast-session-id': 's'.repeat(22) };
  const outcomes = ids.map(async (id) => {
    const { status, body } = await call(rig, ROUTES[id].method, pathOf(id, 'a'), BODIES[id], headers);
    return [id, body.code ?? status];
  });
  return Object.fromEntries(await Promise.all(outcomes));
}

const all = (ids: readonly RouteId[], outcome: unknown) => Object.fromEntries(ids.map((id) => [id, outcome]));

test('every route has a bound', () => {
  expect(Object.keys(BOUNDS).sort()).toEqual(IDS.toSorted());
});

test.each([
  ['gate', { processRequestsMax: 0 }],
  ['expensive read', { expensiveReadsRunningMax: 0 }],
] as const)('the bound "%s" rejects all its routes, and no probe', async (bound, limits) => {
  setLimits(limits);
  expect(await outcomesOf(boundBy(bound))).toEqual(all(boundBy(bound), 'overloaded'));
  expect(await outcomesOf(boundBy('constant'))).toEqual(all(boundBy('constant'), 200));
});

test('only probes and changes of the shards have no queue', () => {
  const routesOf = (bound: Bound): Route[] => boundBy(bound).map((id) => ROUTES[id]);
  expect(routesOf('constant').filter(({ isOpen }) => !isOpen)).toEqual([]);
  for (const { method, path } of routesOf('operator'))
    expect(`${method} ${path}`).toMatch('POST /v1/shards/');
});

test('the generated floods use every route that an application or a dashboard may call', () => {
  const asTransports = ['runBatch', 'openWebSocket'];
  // These three differ from the routes of single ops only in where the name stands.
  const withNameInBody = ['acquire', 'renew', 'release'];
  const flooded = [...Object.values(ROUTE_OF_OP), ...asTransports, ...withNameInBody];
  expect(IDS.filter((id) => !isPolled(id) && !flooded.includes(id))).toEqual([
    ...boundBy('operator'),
    ...boundBy('key manager'),
  ]);
});
