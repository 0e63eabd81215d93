/** Several real processes with a cluster key and both front ends, on two etcd shards. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startTestShards, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { LONG_FAILURE_TIMEOUT } from '../../../harness/servers/failure-timeout.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import { Processes, type ManagedProcess } from '../../../harness/servers/processes.ts';
import { HttpClient } from '../http.ts';

export class Several {
  https: readonly HttpClient[] = [];
  private processes: Processes | undefined;
  private shards: EtcdCluster[] = [];
  private folder: Awaited<ReturnType<typeof temporaryFolder>> | undefined;

  get places(): readonly ManagedProcess[] {
    return this.processes!.places;
  }

  async start(count: number): Promise<void> {
    this.folder = await temporaryFolder();
    this.shards = await startTestShards([1, 1]);
    const key = join(this.folder.path, 'cluster-key');
    await writeFile(key, '\ufeffa secret of the cluster, for tests\n');
    this.processes = await Processes.start({
      count,
      mixesFronts: true,
      etcd: this.shards.map((shard) => shard.endpoints),
      folder: this.folder.path,
      args: ['--cluster-key', key],
      env: LONG_FAILURE_TIMEOUT,
    });
    this.https = this.places.map((place) => new HttpClient(place.url));
  }

  /** Returns the first of `tag/0`, `tag/1` … whose slot the process owns. */
  async nameOf(place: ManagedProcess, tag: string): Promise<string> {
    const owners = await Owners.read(this.shards.map((shard) => shard.endpoints));
    for (let i = 0; ; i++) if (owners.addressOf(`${tag}/${i}`) === place.address) return `${tag}/${i}`;
  }

  async close(): Promise<void> {
    await this.processes?.kill();
    await Promise.all(this.shards.map((shard) => shard.stop()));
    await this.folder?.remove();
  }
}
