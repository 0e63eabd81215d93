/** etcd's own lock service (Lock and Unlock). Each worker has its own lease, which outlasts the run. */
import { Etcd3 } from 'etcd3';
import { leaderOf } from '../../../harness/servers/etcd.ts';
import { startSystem } from '../../system/system.ts';
import { etcdLease, etcdLock, etcdUnlock } from '../services/etcd-lock.ts';
import { GrpcConnection } from '../services/grpc.ts';
import type { LockClient, Alternative, Shape } from '../alternative.ts';

const LEASE_SECONDS = 600;
const CONNECTIONS_MAX = 8;

export const ETCD_LOCK: Alternative = {
  key: 'etcd-lock',
  name: "etcd's lock service",
  client: import.meta.url,
  locksPerBlock: 1,
  concurrencies: [1, 8, 64, 256],
  target: 100,
  async start(parent, members) {
    const { cluster, pids } = await startSystem(parent, { processes: 0, members });
    return { pids, target: { endpoint: (await leaderOf(cluster.shards[0])).url } };
  },
};

export async function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const { endpoint } = target as { endpoint: string };
  const etcd = new Etcd3({ hosts: endpoint });
  const count = Math.min(CONNECTIONS_MAX, shape.concurrency);
  const connections = Array.from({ length: count }, () => new GrpcConnection(endpoint));
  const leases: number[] = [];
  for (let i = 0; i < shape.concurrency; i++) leases.push(await etcdLease(etcd, LEASE_SECONDS));
  const keys = new Map<number, Uint8Array>();
  return {
    async acquire(block) {
      const lease = leases[block % leases.length];
      keys.set(block, await etcdLock(connections[block % count], shape.nameOf(block), lease));
    },
    async release(block) {
      await etcdUnlock(connections[block % count], keys.get(block)!);
      keys.delete(block);
    },
    async close() {
      for (const connection of connections) connection.close();
      etcd.close();
    },
  };
}
