/** Runs a suite on the embedded store or on two real etcd shards. Each test file has its own servers. */
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { PROVISION_MS, startTestShards, type EtcdCluster } from '../../harness/servers/etcd.ts';
import {
  startHoldfast,
  spawnHoldfast,
  temporaryFolder,
  type HoldfastServer,
} from '../../harness/servers/holdfast.ts';
import { HttpClient } from './http.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { slotsOwnedIn } from '../../harness/servers/processes.ts';
import { until } from '../../harness/patience.ts';

export type StoreName = 'embedded' | 'etcd';
/** Number of members of each etcd shard. */
const SHARDS: readonly (1 | 3)[] = [1, 1];

export interface StartOptions {
  readonly port?: number;
  readonly program?: string;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly apiKey?: string;
}

/** The store of a suite. It can start several servers on it, one after the other or in parallel. */
export class Stage {
  readonly store: StoreName;
  server!: HoldfastServer;
  private readonly servers: HoldfastServer[] = [];
  private temporary: Awaited<ReturnType<typeof temporaryFolder>> | undefined;
  private clusters: EtcdCluster[] = [];

  private readonly shards: readonly (1 | 3)[];

  constructor(store: StoreName, shards: readonly (1 | 3)[] = SHARDS) {
    this.store = store;
    this.shards = shards;
  }

  get http(): HttpClient {
    return new HttpClient(this.server.url);
  }

  get etcd(): readonly EtcdCluster[] {
    return this.clusters;
  }

  get folder(): string {
    return this.temporary!.path;
  }

  async open(): Promise<void> {
    this.temporary = await temporaryFolder();
    if (this.store === 'etcd') this.clusters = await startTestShards(this.shards);
  }

  /** Starts the server for `server` and `http`, and waits until it serves. */
  async start(options: StartOptions = {}): Promise<HoldfastServer> {
    this.server = await startHoldfast({ ...this.where(), ...options });
    this.servers.push(this.server);
    return this.server;
  }

  /** Starts another server without waiting for it. */
  async spawn(options: StartOptions = {}): Promise<HoldfastServer> {
    const server = await spawnHoldfast({ ...this.where(), ...options });
    this.servers.push(server);
    return server;
  }

  /** Starts another server and waits until it has its part of the slots, so that some requests are forwarded. */
  async join(options: StartOptions): Promise<HoldfastServer> {
    const server = await this.spawn(options);
    await server.listening();
    const http = new HttpClient(server.url, options.apiKey);
    const owned = async (): Promise<number> =>
      slotsOwnedIn(String((await http.call('GET', '/metrics')).body));
    await until(async () => expect(await owned()).toBeGreaterThan(1_000), { interval: 100 });
    return server;
  }

  /** The metrics of all running servers. A gateway has none of locks or jobs. */
  async metrics(): Promise<string> {
    const running = this.servers.filter((server) => server.isRunning);
    const texts = running.map(async ({ url }) => (await fetch(`${url}/metrics`)).text());
    return (await Promise.all(texts)).join('');
  }

  async close(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.kill()));
    await Promise.all(this.clusters.map((cluster) => cluster.stop()));
    await this.temporary?.remove();
  }

  private where() {
    const etcd = this.clusters.map((cluster) => cluster.endpoints);
    return { folder: this.folder, ...(this.store === 'etcd' ? { etcd } : {}) };
  }
}

/** Tests that need a running server, whichever store it has. */
export type Suite = (stage: Stage) => void;

export function onStore(title: string, store: StoreName, suite: Suite): void {
  describe.skipIf(store === 'etcd' && etcdMissing)(`${title} on ${store}`, () => {
    const stage = new Stage(store);
    beforeAll(async () => {
      await stage.open();
      await stage.start();
    }, PROVISION_MS);
    afterAll(() => stage.close());
    suite(stage);
  });
}
