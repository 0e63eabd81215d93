/**
 * Renews the leases of one etcd shard for the keeper thread. Each keep-alive is a stream with a
 * single request, so that it can have a deadline.
 */
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { LeaseRenewer } from '../store.ts';
import { Channel } from './channel/channel.ts';
import { readAccess } from './grpc/credentials.ts';
import { decodeKeepAlive, encodeKeepAlive } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';

export function openEtcdLeaseRenewer(shard: ShardSettings, timeoutMs: number): LeaseRenewer {
  const channel = new Channel(readAccess(shard), timeoutMs);
  return {
    renew: async (lease) =>
      1_000 * decodeKeepAlive(await channel.call(Method.leaseKeepAlive, [encodeKeepAlive(lease)])),
    // etcd grants at least one and a half election timeouts.
    longLeaseWarning: (ttlMs) =>
      `etcd extends leases to ${ttlMs / 1_000} s because of its --election-timeout: ` +
      'other processes have to wait that long before they take over the locks of a dead process',
    close: () => channel.close(),
  };
}
