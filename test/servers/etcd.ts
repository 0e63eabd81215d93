/**
 * Starts real etcd servers for tests, with data in a temporary folder and on
 * free ports. They are stopped at the end of the test file.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ShardSettings } from '../../src/platform/config/shards.ts';
import { Child } from '../../src/cli/dev/servers/children.ts';
import { freePorts, startEtcd } from '../../src/cli/dev/servers/etcd.ts';
import type { EtcdCluster, EtcdMember, EtcdOptions } from '../../src/cli/dev/servers/etcd.ts';

export type { EtcdCluster, EtcdMember } from '../../src/cli/dev/servers/etcd.ts';

/** Enough time to build etcd once on a new machine. */
export const PROVISION_MS = 15 * 60_000;

// The test runner stops its workers with SIGTERM, which alone would leave the servers running.
process.once('SIGTERM', () => process.exit(143));

/** `stop` also deletes the data. */
export async function startTestEtcd(options: Omit<EtcdOptions, 'dataFolder'> = {}): Promise<EtcdCluster> {
  const dataFolder = await mkdtemp(join(tmpdir(), 'holdfast-test-etcd-'));
  const remove = () => rm(dataFolder, { recursive: true, force: true, maxRetries: 3 });
  try {
    const cluster = await startEtcd({ ...options, dataFolder });
    return {
      ...cluster,
      async stop() {
        await cluster.stop();
        await remove();
      },
    };
  } catch (error) {
    await remove();
    throw error;
  }
}

/** Starts `etcd grpc-proxy` in front of the cluster. */
export async function startGrpcProxy(
  cluster: EtcdCluster,
  flags: readonly string[] = [],
): Promise<{ url: string; stop(): Promise<void> }> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const url = `http://${address}`;
  const addresses = [
    `--endpoints=${cluster.endpoints.join(',')}`,
    `--listen-addr=${address}`,
    `--advertise-client-url=${address}`,
  ];
  const args = ['grpc-proxy', 'start', ...addresses, ...flags];
  const child = new Child({ command: cluster.binary.path, args, stdio: 'ignore' });
  while (!(await fetch(`${url}/health`).catch(() => undefined))?.ok) {
    if (!child.isRunning) throw new Error('etcd grpc-proxy ended while starting');
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return { url, stop: async () => void (await child.stop(1_000)) };
}

/** Returns the settings of a shard on this cluster. */
export function shardOn(cluster: EtcdCluster, name = 's0'): ShardSettings {
  return { name, engine: 'etcd', endpoints: cluster.endpoints, weight: 1 };
}

/**
 * Starts one cluster per shard, with the given numbers of members, in parallel.
 * If one fails, stops all of them.
 */
export async function startTestShards(members: readonly (1 | 3)[]): Promise<EtcdCluster[]> {
  const started = await Promise.allSettled(members.map((count) => startTestEtcd({ members: count })));
  const clusters = started.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  const failed = started.find((one) => one.status === 'rejected');
  if (failed === undefined) return clusters;
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  throw failed.reason;
}

/** Returns the current leader of the cluster, as reported by any member. */
export async function leaderOf(cluster: EtcdCluster): Promise<EtcdMember> {
  for (let tries = 0; tries < 100; tries++) {
    for (const member of cluster.members) {
      const status = await statusOf(member);
      if (status !== undefined && status.leader === status.header.member_id) return member;
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error(`no leader: ${cluster.endpoints.join(', ')}`);
}

interface MemberStatus {
  readonly header: { readonly member_id: string };
  readonly leader: string;
}

async function statusOf(member: EtcdMember): Promise<MemberStatus | undefined> {
  try {
    const url = `${member.url}/v3/maintenance/status`;
    const response = await fetch(url, { method: 'POST', body: '{}', signal: AbortSignal.timeout(1_000) });
    return (await response.json()) as MemberStatus;
  } catch {
    return undefined;
  }
}
