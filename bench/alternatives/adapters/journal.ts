/**
 * The ceiling: the load process commits Holdfast-sized journal entries directly to etcd, without sockets,
 * locks or decisions.
 */
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { leaderOf } from '../../../harness/servers/etcd.ts';
import type { Members } from '../../../loadtest/slo/members.ts';
import { startSystem } from '../../system/system.ts';
import { Chain, type Arrivals } from '../../load/ceiling/chain.ts';
import type { LockClient, Alternative, Shape, RunningAlternative } from '../alternative.ts';

const LEASE_MS = 600_000;

interface Target {
  /** The leader, so that clients with a single connection don't pay for an extra hop. */
  readonly endpoint: string;
}

/** Starts one etcd cluster with fsync, configured as for Holdfast, plus `settings`. */
export async function startOneEtcd(
  parent: Cluster,
  members: Members,
  settings: readonly (readonly [string, string])[] = [],
): Promise<RunningAlternative> {
  const { cluster, pids } = await startSystem(parent, { processes: 0, members, etcd: { settings } });
  const target: Target = { endpoint: (await leaderOf(cluster.shards[0])).url };
  return { pids, target };
}

export const JOURNAL: Alternative = {
  key: 'ceiling',
  name: 'bare journal (ceiling)',
  how: "Holdfast's journal bytes, one commit in flight, 64 ops per block; no lock service",
  durable: 'yes: etcd, fsync before the response',
  fencing: 'no locks',
  nodeLoss: 'no locks',
  expiry: 'no locks',
  client: import.meta.url,
  locksPerBlock: 64,
  concurrencies: [8, 64, 256, 512],
  start: startOneEtcd,
};

/** Completes each block when its commit returns. */
class JournalClient implements LockClient, Arrivals {
  private readonly chain: Chain;
  private readonly locks: number;
  private readonly waiting = new Map<number, { resolve(): void; reject(error: unknown): void }>();

  constructor(endpoint: string, shape: Shape) {
    const store = openEtcdStore({ name: 's0', engine: 'etcd', endpoints: [endpoint], weight: 1 });
    this.locks = shape.locksPerBlock;
    this.chain = new Chain(store, this);
  }

  begin(): Promise<void> {
    return this.chain.begin(LEASE_MS);
  }

  acquire(block: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.waiting.set(block, { resolve, reject });
      this.chain.arrived(block, this.locks);
    });
  }

  release(block: number): Promise<void> {
    return this.acquire(block);
  }

  async close(): Promise<void> {
    await this.chain.end();
  }

  committed(block: number): void {
    const waiting = this.waiting.get(block);
    this.waiting.delete(block);
    waiting?.resolve();
  }

  wrote(): void {}

  failed(error: unknown): void {
    for (const { reject } of this.waiting.values()) reject(error);
    this.waiting.clear();
  }
}

export async function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const client = new JournalClient((target as Target).endpoint, shape);
  await client.begin();
  return client;
}
