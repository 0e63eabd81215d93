/**
 * The deployment that the docs recommend: three owners, a gateway, two etcd shards, TLS, keys, quotas, Redis,
 * Kafka and the sink.
 */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { killAtExit } from '../../../src/cli/dev/servers/children.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import type { PostgresServer } from '../../../src/cli/dev/servers/postgres.ts';
import type { RedisServer } from '../../../src/cli/dev/servers/redis.ts';
import { holdfast } from '../../cli/command.ts';
import { until } from '../../../harness/patience.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { HoldfastServer, ROOT } from '../../../harness/servers/holdfast.ts';
import { TestKafka } from '../../../harness/servers/kafka.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { ManagedProcess, type Processes } from '../../../harness/servers/processes.ts';
import { startRedis } from '../../../harness/servers/redis.ts';
import { type Certificate, Secrets } from './secrets.ts';

export class Deployment {
  readonly cluster: Cluster;
  readonly secrets: Secrets;
  owners!: Processes;
  gateway!: ManagedProcess;
  kafka!: TestKafka;
  redis!: RedisServer;
  postgres!: PostgresServer;
  sink!: HoldfastServer;
  /** Every run of a process or a sink, by a name for its log. */
  private readonly runs = new Map<string, HoldfastServer>();

  constructor(cluster: Cluster, certificates: readonly Certificate[]) {
    this.cluster = cluster;
    this.secrets = new Secrets(cluster.folder, certificates);
  }

  /** The processes of both roles. */
  get processes(): ManagedProcess[] {
    return [this.gateway, ...this.owners.places];
  }

  get urls(): string[] {
    return this.processes.map(({ url }) => url);
  }

  private get shardsFile(): string {
    return join(this.cluster.folder, 'shards.yaml');
  }

  async start(): Promise<void> {
    const { cluster, secrets } = this;
    this.kafka = cluster.stopLater(await TestKafka.start());
    this.postgres = cluster.stopLater(await startPostgres(cluster.folder));
    this.redis = cluster.stopLater(await startRedis(cluster.folder));
    await cluster.startShards(2);
    this.writeShards([1, 1]);
    const stores = ['--shards', this.shardsFile, '--kafka', this.kafka.address];
    const args = [
      ...secrets.flags,
      ...stores,
      '--redis',
      `redis://127.0.0.1:${this.redis.port}`,
      '--log',
      'json',
    ];
    this.owners = await cluster.startProcesses(3, { args, apiKey: secrets.operator.key, isTls: true });
    for (const { name, server } of this.owners.places) this.record(name, server);
    const options = {
      folder: join(cluster.folder, 'gateway'),
      args: [...args, '--role', 'gateway'],
      isTls: true,
    };
    this.gateway = new ManagedProcess('gateway', (await freePorts(1))[0], options);
    await this.startAgain(this.gateway);
    cluster.stopLater(this.gateway);
    await this.startSink();
    cluster.stopLater({ stop: () => this.sink.kill() });
  }

  async startAgain(place: ManagedProcess): Promise<void> {
    await place.start().finally(() => this.record(place.name, place.server));
    await this.settled();
  }

  /** Resolves when each owner has its share of the slots, and the gateway is ready. */
  async settled(): Promise<void> {
    await this.owners.settled();
    await until(async () => (await fetch(`${this.gateway.url}/readyz`)).ok, { interval: 100 });
  }

  async startSink(): Promise<void> {
    const command = [join(ROOT, 'dist', 'cli', 'main.js'), 'audit', 'sink'];
    const flags = ['--kafka', this.kafka.address, '--postgres', this.postgres.url];
    const child = spawn(process.execPath, [...command, ...flags], { cwd: this.cluster.folder });
    killAtExit(child);
    this.sink = new HoldfastServer(child, 0);
    this.record('sink', this.sink);
  }

  /** Resolves when the slots have moved. */
  async rebalance(weights: readonly number[], url: string): Promise<void> {
    const { folder } = this.cluster;
    this.writeShards(weights);
    const { code, stdout, stderr } = await holdfast(['shards', 'apply'], folder, {
      HOLDFAST_URL: url,
      HOLDFAST_API_KEY: this.secrets.operator.key,
      XDG_STATE_HOME: folder,
    });
    if (code !== 0) throw new Error(`shards apply exited with ${code}: ${stdout}${stderr}`);
  }

  /** Describes the programs that should run but have ended. */
  unexpectedEnds(): string[] {
    const current = [this.sink, ...this.processes.map(({ server }) => server)];
    const ended = [...this.runs].filter(([, run]) => current.includes(run) && !run.isRunning);
    return ended.map(([name]) => `${name} ended by itself`);
  }

  logs(): [name: string, text: string][] {
    return Array.from(this.runs, ([name, run]) => [name, run.output]);
  }

  private record(name: string, run: HoldfastServer): void {
    this.runs.set(`${name}-run-${this.runs.size}`, run);
  }

  private writeShards(weights: readonly number[]): void {
    const shards = this.cluster.endpoints.map((endpoints, i) => {
      return { name: `s${i}`, engine: 'etcd', endpoints, weight: weights[i] };
    });
    writeFileSync(this.shardsFile, JSON.stringify({ shards }));
  }
}
