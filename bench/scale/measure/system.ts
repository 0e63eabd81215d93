/**
 * Starts the system that a point describes: real Holdfast processes on etcd with fsync or on the embedded
 * store. Stopping the cluster stops them.
 */
import type { Cluster } from '../../../test/servers/cluster.ts';
import { Owners } from '../../../test/servers/owners.ts';
import { residentBytes } from '../../../loadtest/cpu.ts';
import { scrapeSum } from '../../scrape.ts';
import { startFarEtcd, type ShardServer } from './far-etcd.ts';
import type { Memory, System } from '../point.ts';

/** A running Holdfast process. */
export interface Running {
  /** HOST:PORT, as advertised in its terms. */
  readonly address: string;
  readonly url: string;
  readonly wsUrl: string;
  readonly pid: number;
}

export class RunningSystem {
  readonly system: System;
  readonly processes: readonly Running[];
  private readonly etcd: readonly ShardServer[];

  private constructor(system: System, etcd: readonly ShardServer[], processes: readonly Running[]) {
    this.system = system;
    this.etcd = etcd;
    this.processes = processes;
  }

  /** @param cluster an empty cluster */
  static async start(system: System, cluster: Cluster): Promise<RunningSystem> {
    const etcd: ShardServer[] = [];
    for (let i = 0; system.store === 'etcd' && i < system.shards; i++) {
      etcd.push(await startShard(cluster, i, system));
    }
    return new RunningSystem(system, etcd, await startProcesses(system, etcd, cluster));
  }

  get etcdEndpoints(): (readonly string[])[] {
    return this.etcd.map(({ endpoints }) => endpoints);
  }

  /** The mean measured distance of the shards. */
  get distanceMs(): number {
    return this.etcd.reduce((sum, { distanceMs }) => sum + distanceMs, 0) / Math.max(1, this.etcd.length);
  }

  /** By label: "holdfast …", "etcd …", "relay …". */
  get pids(): Map<string, number> {
    const pids = new Map(this.processes.map(({ pid }, i): [string, number] => [`holdfast p${i}`, pid]));
    for (const [i, { pid, relayPid }] of this.etcd.entries()) {
      pids.set(`etcd s${i}`, pid);
      if (relayPid !== undefined) pids.set(`relay s${i}`, relayPid);
    }
    return pids;
  }

  memory(): Memory {
    const all = (pids: readonly number[]): number => pids.reduce((sum, pid) => sum + residentBytes(pid), 0);
    return {
      holdfast: all(this.processes.map(({ pid }) => pid)),
      etcd: all(this.etcd.map(({ pid }) => pid)),
    };
  }

  /** Totals over all processes and shards since they started. */
  async commits(): Promise<{ count: number; seconds: number }> {
    let count = 0;
    let seconds = 0;
    for (const { url } of this.processes) {
      count += await scrapeSum(url, 'holdfast_commit_duration_seconds_count');
      seconds += await scrapeSum(url, 'holdfast_commit_duration_seconds_sum');
    }
    return { count, seconds };
  }

  owners(): Promise<Owners> {
    return Owners.read(this.etcdEndpoints);
  }
}

async function startShard(
  cluster: Cluster,
  i: number,
  { distanceMs, etcd = {} }: System,
): Promise<ShardServer> {
  if (distanceMs > 0) return startFarEtcd(cluster, i, distanceMs);
  await cluster.startShards(1, {
    settings: etcd.settings ?? [],
    env: etcd.gogc === undefined ? {} : { GOGC: String(etcd.gogc) },
  });
  const { endpoints, members } = cluster.shards[i];
  return { endpoints, pid: members[0].pid!, relayPid: undefined, distanceMs: 0 };
}

async function startProcesses(
  system: System,
  shards: readonly ShardServer[],
  cluster: Cluster,
): Promise<Running[]> {
  const args = ['--workers', String(system.lanes)];
  const etcd = shards.map(({ endpoints }) => endpoints);
  if (system.processes > 1) {
    const { places } = await cluster.startProcesses(system.processes, { etcd, args });
    return places.map(({ address, url, wsUrl, server }) => {
      return { address, url, wsUrl, pid: server.pid };
    });
  }
  const server = await cluster.startHoldfast({ args, ...(system.store === 'etcd' ? { etcd } : {}) });
  const { url, wsUrl, pid, port } = server;
  return [{ address: `127.0.0.1:${port}`, url, wsUrl, pid }];
}
