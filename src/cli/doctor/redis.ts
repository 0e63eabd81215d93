/** Checks Redis with the probe of the read cache. The probe's keys have expired when the check ends. */
import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { keyPrefix, TAGS } from '../../api/cache/entries.ts';
import { connectRedis, remedyFor } from '../../api/cache/redis-link.ts';
import type { RedisAddress } from '../../platform/config/urls/redis-url.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';

const UNREACHABLE = 'start Redis, or correct --redis (rediss:// for TLS)';

const FIXES: readonly (readonly [RegExp, string])[] = [
  [/READONLY/, 'name the master in --redis, not a replica'],
  [/MOVED/, 'this is a cluster: use redis+cluster://'],
  [/cluster support disabled/, 'this is a single server: use redis://'],
  [/OOM/, 'raise maxmemory, or set maxmemory-policy to volatile-ttl'],
];

export async function checkRedis(address: RedisAddress): Promise<Finding[]> {
  const check = new Check('redis', address.hosts.map(({ host, port }) => `${host}:${port}`).join(','));
  const link = connectRedis(address);
  const findings = await check.run(UNREACHABLE, async () => {
    // In a cluster, the tags reach every server.
    const keys = Array.from(
      { length: link.isCluster ? TAGS : 1 },
      (_, tag) => keyPrefix('doctor', tag) + randomUUID(),
    );
    const probes = await Promise.allSettled(keys.map((key) => link.probe(key)));
    const failed = probes.find((probe) => probe.status === 'rejected');
    const reason = failed && link.reasonOf(failed.reason as Error);
    await pause(LIMITS.cachedAgeMsMax + 10);
    // Reading an expired key deletes it.
    await Promise.allSettled(keys.map((key) => link.read([key])));
    if (reason === undefined) return check.ok('may read, write and run scripts');
    const fix = remedyFor(reason) ?? FIXES.find(([pattern]) => pattern.test(reason))?.[1] ?? UNREACHABLE;
    // Redis quotes the arguments of a command that it does not know, such as a disabled AUTH.
    return check.fail(reason.replace(/,? with args beginning with.*/s, ''), fix);
  });
  link.close();
  return findings;
}
