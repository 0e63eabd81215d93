/**
 * Handles requests while the process is starting and does not know its cluster yet. `/healthz` reports that
 * the process is alive, `/readyz` reports why it is not ready, and every other request is rejected without
 * effect.
 */
import { Exchange } from './exchange.ts';
import type { RequestHandler } from '../listeners/listener.ts';
import type { HostCheck } from './host-check.ts';
import type { Outages } from '../../../cluster/routing/outages.ts';
import { readinessBody, startingDetail } from '../../health/readiness.ts';

/** No body is read, so none is shed. */
const CONTEXT = { isDraining: () => false, shedReport: { count: (): void => {} } };

export const ALIVE = '{"alive":true}';

/** @param shards names of the shards */
export function respondWhileStarting(
  shards: readonly string[],
  outages: Outages,
  hosts?: HostCheck,
): RequestHandler {
  return (res, request) => {
    const exchange = new Exchange(CONTEXT, res, request);
    if (hosts?.admits(exchange, request.getHeader('host')) === false) return;
    if (exchange.path === '/healthz') return exchange.json(200, ALIVE);
    if (exchange.path === '/readyz') {
      const states = shards.map((name) => ({ name, up: false }));
      return exchange.json(503, readinessBody(false, states, outages));
    }
    exchange.fault('shard_unavailable', startingDetail(shards, outages));
  };
}
