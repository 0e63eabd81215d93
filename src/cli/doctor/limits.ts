/** Finds limits and settings that are valid on their own, but contradict each other. */
import { join } from 'node:path';
import type { Callers } from '../../platform/config/access/keys.ts';
import type { Settings } from '../../platform/config/settings.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { failureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import { isSharedShard } from '../../storage/engines.ts';

const check = new Check('files.limits');
const QUOTAS = ['locks', 'waiters', 'sessions', 'sockets'] as const;

export function checkLimits(
  settings: Settings,
  shards: readonly ShardSettings[],
  callers: Callers | undefined,
): Finding[] {
  const found = [...inSettings(settings, shards), ...(callers === undefined ? [] : inKeysFile(callers))];
  return found.length > 0 ? found : [check.ok('no contradictions')];
}

function* inSettings(settings: Settings, shards: readonly ShardSettings[]): Generator<Finding> {
  const { requestTimeoutMs, workers, audit, data } = settings;
  const { leaseMs, extraMs } = failureTimes(settings.failureTimeoutMs);
  if (shards.some(isSharedShard) && requestTimeoutMs <= leaseMs) {
    yield check.warn(
      `request-timeout-ms is ${requestTimeoutMs}, but a failover takes more than ${leaseMs} ms, so requests fail during one`,
      extraMs === 0
        ? `use the default of ${LIMITS.requestTimeoutMsDefault}`
        : `raise it to ${Math.min(LIMITS.requestTimeoutMsMax, LIMITS.requestTimeoutMsDefault + extraMs)}, or lower failure-timeout`,
    );
  }
  const neededBytes = 2 * workers * LIMITS.workerSpaceBytesMin;
  for (const { name, engine, quotaBytes = Infinity } of shards) {
    if (quotaBytes < neededBytes) {
      yield check.warn(
        `quotaBytes of shard ${name} is ${quotaBytes}, too little for ${workers} workers`,
        `raise it and etcd's --quota-backend-bytes to ${neededBytes} or more`,
      );
    }
    if (!isSharedShard({ engine }) && audit === join(data, name))
      yield check.fail(`audit is the folder of shard ${name}`, 'give the audit log a folder of its own');
  }
  if (settings.cacheCheck > 0 && settings.redis === undefined)
    yield check.warn('cache-check has no effect without redis', 'set redis, or remove cache-check');
  if (settings.auditRenewals && audit === undefined && settings.kafka === undefined)
    yield check.warn('audit-renewals has no effect without an audit trail', 'set audit or kafka');
}

function* inKeysFile({ keys, issuers, allowances }: Callers): Generator<Finding> {
  const { quotas, rates } = allowances;
  for (const quota of quotas) {
    const { scope, name, locks = Infinity, waiters = 0 } = quota;
    const owner = `${scope.slice(0, -1)} ${name}`;
    if (waiters > locks) {
      const message = `${owner} may have ${waiters} waiters, but only ${locks} locks, and a waiter counts as a lock`;
      yield check.warn(message, 'raise locks or lower waiters');
    }
    if (scope !== 'principals') continue;
    const namespaces = new Set(keys.filter((key) => key.principal === name).map((key) => key.namespace));
    // With tokens or several namespaces, the principal is not bound by a single namespace's quota.
    if (namespaces.size !== 1 || issuers.length > 0) continue;
    const [namespace] = namespaces;
    const of = (wanted: string) => quotas.find((one) => one.scope === 'namespaces' && one.name === wanted);
    const outer = of(namespace) ?? of('*');
    for (const kind of QUOTAS) {
      if ((quota[kind] ?? 0) <= (outer?.[kind] ?? Infinity)) continue;
      const message = `${owner} may have ${quota[kind]} ${kind}, but its namespace ${namespace} only ${outer![kind]}`;
      yield check.warn(message, "raise the namespace's limit or lower the principal's");
    }
  }
  // Access tokens can bring any principal and namespace.
  if (issuers.length > 0) return;
  const known = new Set(keys.flatMap((key) => [`principal ${key.principal}`, `namespace ${key.namespace}`]));
  const limited = [
    ...quotas.filter(({ name }) => name !== '*').map(({ scope, name }) => `${scope.slice(0, -1)} ${name}`),
    ...rates.map(({ principal }) => `principal ${principal}`),
  ];
  for (const owner of new Set(limited))
    if (!known.has(owner))
      yield check.warn(`${owner} has limits but no key`, 'correct the name, or remove the limits');
}
