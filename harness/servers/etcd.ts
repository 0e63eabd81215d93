/**
 * Starts real etcd servers for tests, with data in a temporary folder and on
 * free ports. They are stopped at the end of the test file.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ShardSettings } from '../../src/platform/config/shards.ts';
import { Child } from '../../src/cli/dev/servers/children.ts';
import { startEtcd } from '../../src/cli/dev/servers/etcd.ts';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import type { EtcdCluster, EtcdMember, EtcdOptions } from '../../src/cli/dev/servers/etcd.ts';
import { until } from '../patience.ts';

export type { EtcdCluster, EtcdMember } from '../../src/cli/dev/servers/etcd.ts';

/** Enough time to start the servers of a suite. test/servers/setup.ts has installed their programs. */
export const PROVISION_MS = 5 * 60_000;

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
  await until(async () => !child.isRunning || (await fetch(`${url}/health`)).ok);
  if (!child.isRunning) throw new Error('etcd grpc-proxy ended while starting');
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

const LEADER_MS = 60_000;

/** Returns the member that reports itself as the leader. Members may be stopped or paused. */
export async function leaderOf(cluster: EtcdCluster): Promise<EtcdMember> {
  const search = new AbortController();
  const timer = setTimeout(() => search.abort(), LEADER_MS);
  try {
    return await Promise.any(cluster.members.map((member) => untilLeader(member, search.signal)));
  } catch (error) {
    throw new Error(`no leader: ${(error as AggregateError).errors.join('; ')}`, { cause: error });
  } finally {
    clearTimeout(timer);
    search.abort();
  }
}

interface MemberStatus {
  readonly header?: { readonly member_id: string };
  readonly leader?: string;
}

/** Polls until the member leads. When `signal` aborts, throws with the member's state and last response. */
async function untilLeader(member: EtcdMember, signal: AbortSignal): Promise<EtcdMember> {
  let last = 'no response';
  for (; !signal.aborted; await pause(100)) {
    try {
      const url = `${member.url}/v3/maintenance/status`;
      last = await (await fetch(url, { method: 'POST', body: '{}', signal })).text();
      const { header, leader } = JSON.parse(last) as MemberStatus;
      if (leader !== undefined && leader === header?.member_id) return member;
    } catch (error) {
      if (!signal.aborted) last = String((error as Error).cause ?? error);
    }
  }
  const state = member.pid === undefined ? `ended with ${await member.ended}` : 'running';
  throw new Error(`${member.url} (${state}): ${last}`);
}
