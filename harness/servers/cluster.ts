/**
 * Starts the servers of a benchmark: etcd shards with fsync, and Holdfast on them, with all data in one
 * temporary folder. Whether the work ends, fails or is interrupted, no server is left running, and the folder
 * is removed.
 *
 *   runWithCluster ─► work: startShards, startHoldfast … ─► servers stopped, folder removed
 *                       └─ Ctrl-C, SIGTERM ─► servers killed, folder removed, exit
 */
import { rmSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startEtcd, type EtcdCluster, type EtcdOptions } from '../../src/cli/dev/servers/etcd.ts';
import { startHoldfast, type HoldfastServer, type ServerOptions } from './holdfast.ts';
import { Processes, type ProcessesOptions } from './processes.ts';
import { exitCodeOf, interruption } from '../../loadtest/interruption.ts';

export interface Stoppable {
  stop(): Promise<unknown>;
  /** A faster alternative to `stop`, for when no data needs to be kept. */
  kill?(): Promise<unknown>;
}

const REMOVE = { recursive: true, force: true, maxRetries: 5 } as const;

export class Cluster implements Stoppable {
  /** For all data of the servers, and for other temporary files. */
  readonly folder: string;
  readonly shards: EtcdCluster[] = [];
  private readonly started: Stoppable[] = [];

  /** @param folder is removed with all its contents when the cluster is stopped */
  constructor(folder: string) {
    this.folder = folder;
  }

  /**
   * Creates a cluster in a new temporary folder `holdfast-NAME-…`, which is removed at the latest when this
   * process exits.
   */
  static async inTemporaryFolder(name: string): Promise<Cluster> {
    const folder = await mkdtemp(join(tmpdir(), `holdfast-${name}-`));
    process.on('exit', () => rmSync(folder, REMOVE));
    return new Cluster(folder);
  }

  /** Adds etcd clusters, of one member each unless `options` say otherwise. */
  async startShards(count: number, options: Omit<EtcdOptions, 'dataFolder'> = {}): Promise<void> {
    for (let i = 0; i < count; i++) {
      const dataFolder = this.dataFolder(this.shards.length);
      const shard = await startEtcd({ ownGroup: true, ...options, dataFolder });
      this.shards.push(shard);
      this.stopLater({
        stop: () => shard.stop(),
        kill: () => Promise.all(shard.members.map((member) => member.kill())),
      });
    }
  }

  /** Returns the folder of a shard. Each member has a subfolder. */
  dataFolder(shard: number): string {
    return join(this.folder, `etcd-s${shard}`);
  }

  /** Endpoints of each shard. */
  get endpoints(): (readonly string[])[] {
    return this.shards.map((shard) => shard.endpoints);
  }

  /** Pids of the first member of each shard, by the label "etcd s0" and so on. */
  get etcdPids(): [label: string, pid: number][] {
    return this.shards.map((shard, i) => [`etcd s${i}`, shard.members[0].pid!]);
  }

  /** Starts one process on the shards, or on the embedded store if there are no shards. */
  async startHoldfast(options: Omit<ServerOptions, 'folder'> = {}): Promise<HoldfastServer> {
    const etcd = this.shards.length === 0 ? {} : { etcd: this.endpoints };
    return this.stopLater(await startHoldfast({ ...etcd, ...options, folder: this.folder }));
  }

  /** Starts several processes on the shards; resolves once each owns its part of the slots. */
  async startProcesses(
    count: number,
    options: Partial<Omit<ProcessesOptions, 'count' | 'folder'>> = {},
  ): Promise<Processes> {
    const { endpoints, folder } = this;
    return this.stopLater(await Processes.start({ etcd: endpoints, ...options, count, folder }));
  }

  /**
   * Creates a second cluster in a subfolder. It is stopped with this cluster, unless it was stopped earlier.
   */
  async startAnother(name: string): Promise<Cluster> {
    const folder = join(this.folder, name);
    await mkdir(folder, { recursive: true });
    return this.stopLater(new Cluster(folder));
  }

  /** Registers `server` to be stopped with the cluster. Servers are stopped in reverse order. */
  stopLater<T extends Stoppable>(server: T): T {
    this.started.push(server);
    return server;
  }

  async stop(): Promise<void> {
    for (const server of this.started.splice(0).reverse()) await server.stop();
    await rm(this.folder, REMOVE);
  }

  async kill(): Promise<void> {
    for (const server of this.started.splice(0).reverse()) await (server.kill?.() ?? server.stop());
    await rm(this.folder, REMOVE);
  }
}

/**
 * Runs `work` with a new cluster, and then stops its servers. A signal kills the servers and exits this
 * process.
 */
export async function runWithCluster<T>(name: string, work: (cluster: Cluster) => Promise<T>): Promise<T> {
  const interrupted = interruption();
  const cluster = await Cluster.inTemporaryFolder(name);
  const interruptedWork = new Promise<never>((_, reject) => {
    interrupted.addEventListener('abort', () => reject(new Error(`interrupted by ${interrupted.reason}`)));
  });
  try {
    return await Promise.race([work(cluster), interruptedWork]);
  } finally {
    if (interrupted.aborted) {
      await cluster.kill();
      process.exit(exitCodeOf(interrupted));
    }
    await cluster.stop();
  }
}
