/** Says why a process is not ready. */
import type { Outages } from '../../cluster/routing/outages.ts';
import type { UnownedGroup } from '../../cluster/routing/unowned-slots.ts';
import type { ResourceUse } from '../../platform/metrics/activity-fields.ts';
import { FILLING_RATIO } from '../../platform/metrics/space.ts';

/** The body of `/readyz`. The path needs no key, so the body gives reasons but no details. */
export function readinessBody(
  ready: boolean,
  shards: readonly { readonly name: string; readonly up: boolean }[],
  outages: Outages,
  unowned: readonly UnownedGroup[] = [],
  cutOffReason?: string,
  space: readonly ResourceUse[] = [],
  isFinal = true,
): string {
  const states = shards.map(({ name, up }) => ({
    name,
    up,
    reason: up ? undefined : outages.of(name)?.reason,
  }));
  const groups = unowned.map(({ shard, slots, forMs, reason }) => ({ shard, slots, forMs, reason }));
  const filling = space
    .filter(({ ratio }) => ratio > FILLING_RATIO)
    .map(({ resource, shard, isFull }) => ({ resource, shard, isFull }));
  return JSON.stringify({
    ready,
    reason: cutOffReason,
    shards: states,
    ...(groups.length > 0 && { unowned: groups }),
    ...(filling.length > 0 && { filling }),
    ...(!isFinal && { upgrading: true }),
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
