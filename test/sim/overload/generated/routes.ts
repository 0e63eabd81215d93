/** How the floods reach the HTTP routes. A new route that reads is polled without a change here. */
import { type Route, type RouteId, ROUTES } from '../../../../src/protocol/openapi/routes.ts';

/** The route of each op that travels alone. */
export const ROUTE_OF_OP: Readonly<Record<string, RouteId>> = {
  acquire: 'acquireLock',
  renew: 'renewLock',
  release: 'releaseLock',
  force: 'releaseLock',
  get: 'getLock',
  verify: 'verifyLock',
  downgrade: 'downgradeLock',
  adopt: 'adoptLock',
  list: 'listLocks',
  'wait.cancel': 'cancelWait',
  'job.get': 'getJob',
  'job.reset': 'resetFiring',
  'job.skip': 'skipFiring',
  'session.open': 'openSession',
  'session.get': 'getSessionByHeader',
  'session.keepalive': 'keepSessionAliveByHeader',
  'session.end': 'endSessionByHeader',
};

/** In a flood, the route's id stands in place of an op. */
export type PolledRoute = Extract<RouteId, `get${string}` | `list${string}`>;

const OF_OPS: readonly string[] = [...Object.values(ROUTE_OF_OP), 'openWebSocket'];

/** Every route that reads, unless a flood of ops uses it, or only the managers of keys may call it. */
export const POLLED_ROUTES = Object.entries<Route>(ROUTES).flatMap(([id, { method }]) =>
  method === 'GET' && !OF_OPS.includes(id) && id !== 'listKeys' ? [id as PolledRoute] : [],
);

export function isPolled(op: string): op is PolledRoute {
  return (POLLED_ROUTES as readonly string[]).includes(op);
}

/** The required parameters, and those that make a request most expensive. */
const QUERIES: Partial<Record<RouteId, string>> = {
  getAuditEvents: '?principal=flood',
  getActivity: '?scope=cluster',
};

export function pathOf(id: RouteId, name: string): string {
  return ROUTES[id].path.replace('{name}', name) + (QUERIES[id] ?? '');
}
