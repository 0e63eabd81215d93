/** The properties of etcd shards, and the advice that operators get about them. */
import { LIMITS } from '../../platform/limits.ts';
import { formatMib } from '../outage.ts';
import type { Engine, ShardStatus } from '../store.ts';
import { versionWarning } from './version.ts';

export const ETCD_ENGINE: Engine = {
  isShared: true,

  emptyStoreAdvice: (shard) =>
    'or the endpoints are wrong. Correct them or restore a backup. If the data is gone for good: stop that etcd, ' +
    `start Holdfast, start etcd again, and run holdfast shards apply --lost ${shard}`,

  spaceName: 'etcd storage quota',
  fullWarning:
    'etcd is full and has raised its NOSPACE alarm: no lock of this shard can be granted or released until the ' +
    'alarm is disarmed (holdfast shards defrag): docs/operating/etcd.md, "When etcd is full"',

  quotaWarning,
  versionWarning,
};

function quotaWarning({ quotaBytes, version, isDenied }: ShardStatus, workers: number): string | undefined {
  if (isDenied)
    return (
      'this etcd reports its size only to users with the role root, so it can fill up without a warning: ' +
      'upgrade to 3.5.32, 3.6.12 or newer (docs/operating/etcd.md, "An etcd user of its own")'
    );
  if (quotaBytes === 0)
    return (
      `etcd ${version} does not report its quota, so it can fill up without a warning: in the shards file, ` +
      "set this shard's quotaBytes to etcd's --quota-backend-bytes (2147483648 by default)"
    );
  const neededBytes = 2 * workers * LIMITS.workerSpaceBytesMin;
  if (quotaBytes >= neededBytes) return undefined;
  return (
    `the quota of this etcd, ${formatMib(quotaBytes)}, is small for ${workers} workers: acquires may be rejected ` +
    `(overloaded) under load. Start etcd with --quota-backend-bytes=${neededBytes} or more`
  );
}
