/** Starts the read cache if Redis is configured. */
import { CacheChecker } from './checker.ts';
import { RedisReadCache } from './read-cache.ts';
import { connectRedis } from './redis-link.ts';
import { systemClock } from '../../platform/clock.ts';
import type { Settings } from '../../platform/config/settings.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import type { Connections } from '../connections/connections.ts';
import type { Op } from '../../platform/op.ts';
import type { Log } from '../../platform/log.ts';
import type { Deliver } from '../../cluster/peers/response-groups.ts';
import type { Routing } from '../../cluster/routing/routing.ts';
import type { ClusterRecord } from '../../storage/slots/records.ts';

/** Returns undefined if Redis is not configured. Cached reads are then served as strong reads. */
export function openReadCache(
  { redis, cacheCheck }: Settings,
  { id, slots }: ClusterRecord,
  routing: Routing,
  connections: Connections,
  log: Log,
): RedisReadCache | undefined {
  if (redis === undefined) return undefined;
  const shared = {
    clock: systemClock,
    askOwner: (op: Op): void => routing.submitMissed(op),
    deliver: (...responses: Parameters<Deliver>): void => connections.deliver(...responses),
    reject: (...rejection: [number, number, ErrorCode]): void => connections.reject(...rejection),
    log,
  };
  const checker =
    cacheCheck === 0
      ? undefined
      : new CacheChecker({ ...shared, share: cacheCheck, slots, random: Math.random });
  const cache = new RedisReadCache({ ...shared, link: connectRedis(redis), cluster: id, checker });
  cache.connection = connections.add(cache);
  if (checker !== undefined) checker.connection = connections.add(checker);
  routing.readFrom(cache, checker);
  return cache;
}
