/**
 * Handles requests while the process is starting and does not know its cluster yet. `/healthz` reports that
 * the process is alive, `/readyz` reports why it is not ready, and every other request is rejected without
 * effect.
 */
import { randomUUID } from 'node:crypto';
import type { UnownedGroup } from '../../cluster/routing/unowned-slots.ts';
import { Exchange } from '../http/exchange.ts';
import type { RequestHandler } from '../server/listener.ts';
import type { HostCheck } from '../auth/host-check.ts';
import type { Outages } from '../../cluster/routing/outages.ts';

const CONTEXT = { newRequestId: randomUUID, isDraining: () => false };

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

/** The body of `/readyz`. The path needs no key, so the body gives reasons but no details. */
export function readinessBody(
  ready: boolean,
  shards: readonly { readonly name: string; readonly up: boolean }[],
  outages: Outages,
  unowned: readonly UnownedGroup[] = [],
  cutOffReason?: string,
): string {
  const states = shards.map(({ name, up }) => ({
    name,
    up,
    reason: up ? undefined : outages.of(name)?.reason,
  }));
  const groups = unowned.map(({ shard, slots, forMs, reason }) => ({ shard, slots, forMs, reason }));
  return JSON.stringify({
    ready,
    reason: cutOffReason,
    shards: states,
    ...(groups.length > 0 && { unowned: groups }),
  });
}

/** The error detail for requests that arrive during startup. */
export function startingDetail(shards: readonly string[], outages: Outages): string {
  const reasons = shards.flatMap((name) => {
    const outage = outages.of(name);
    return outage === undefined ? [] : [`shard ${name}: ${outage.reason}`];
  });
  const waits = reasons.length === 0 ? 'its shards to respond' : reasons.join('; ');
  return `The service is starting and is waiting for ${waits}.`;
}
