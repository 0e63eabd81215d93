/** The servers on which the cells of one condition run. Each cell is a principal of its own. */
import { mkdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { until } from '../../../harness/patience.ts';
import { Cluster } from '../../../harness/servers/cluster.ts';
import { PATIENT_SERVER } from '../../../harness/servers/failure-timeout.ts';
import { type HoldfastServer, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { Holdfast } from '../../../src/client/index.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';

/** A busy machine evicts nobody, but requests for a shard that is down fail as early as by default. */
const ENV = { HOLDFAST_FAILURE_TIMEOUT: PATIENT_SERVER.HOLDFAST_FAILURE_TIMEOUT };
export const WITNESS = 'witness';

export class Service {
  readonly cluster: Cluster;
  /** The ports that ordinary clients connect to. */
  ports: readonly number[] = [];
  /** The ports that clients with direct routing connect to. */
  ownerPorts: readonly number[] = [];
  /** Whether the lock can't be read or changed while the condition lasts. Undefined if all can. */
  isDown: ((name: string) => boolean) | undefined;
  hasRateLimit = false;
  /** It connects to `owner`, has no rate limit, and outlasts an outage. */
  witness!: Holdfast;
  owner!: HoldfastServer;
  private readonly keys: Map<string, ReturnType<typeof makeKey>>;

  private constructor(cluster: Cluster, principals: readonly string[]) {
    this.cluster = cluster;
    this.keys = new Map([WITNESS, ...principals].map((principal) => [principal, makeKey()]));
  }

  /** No server runs yet. */
  static async create(principals: readonly string[]): Promise<Service> {
    const service = new Service(await Cluster.inTemporaryFolder('table'), principals);
    await service.writeKeys([]);
    return service;
  }

  keyOf(principal: string): string {
    return this.keys.get(principal)!.key;
  }

  headersOf(principal = WITNESS): Record<string, string> {
    return { authorization: `Bearer ${this.keyOf(principal)}` };
  }

  /** Starts one process on embedded shards. */
  async startEmbedded(args: readonly string[]): Promise<HoldfastServer> {
    const folder = join(this.cluster.folder, 'embedded');
    await mkdir(folder);
    return this.cluster.stopLater(await startHoldfast({ ...this.optionsWith(args), folder }));
  }

  async startTwoOwners(shards: number): Promise<void> {
    await this.cluster.startShards(shards);
    const { places } = await this.cluster.startProcesses(2, this.optionsWith([]));
    const ports = places.map(({ port }) => port);
    this.open(places[0].server, ports);
  }

  open(owner: HoldfastServer, ports: readonly number[], ownerPorts = ports): void {
    const apiKey = this.keyOf(WITNESS);
    Object.assign(this, { owner, ports, ownerPorts });
    this.witness = new Holdfast({
      url: owner.url,
      apiKey,
      owner: WITNESS,
      ttlMs: 600_000,
      timeoutMs: 120_000,
    });
  }

  /** Limits every cell, and returns when all processes apply that. Infinity removes the limit. */
  async limitRate(requestsPerSecond: number): Promise<void> {
    const principals = [...this.keys.keys()].filter((principal) => principal !== WITNESS);
    const isLimited = requestsPerSecond < Infinity;
    await this.writeKeys(isLimited ? principals.map((principal) => ({ principal, requestsPerSecond })) : []);
    const headers = this.headersOf(principals[0]);
    for (const port of this.ports) {
      await until(async () => {
        const caller = await (await fetch(`http://127.0.0.1:${port}/v1/caller`, { headers })).text();
        return /"requestsPerSecond":\d/.test(caller) === isLimited && caller.includes(principals[0]);
      });
    }
  }

  async stop(): Promise<void> {
    await this.witness?.close({ release: false });
    await this.cluster.kill();
  }

  private get keysFile(): string {
    return join(this.cluster.folder, 'keys.yaml');
  }

  private optionsWith(args: readonly string[]) {
    const own = ['--keys', this.keysFile, '--workers', '1', '--direct-routing'];
    return { args: [...own, ...args], env: ENV, apiKey: this.keyOf(WITNESS) };
  }

  private async writeKeys(limits: readonly object[]): Promise<void> {
    const rights = ['lock', 'read', 'route'];
    const keys = [...this.keys].map(([principal, { id, hash }]) => ({ id, hash, principal, rights }));
    await writeFile(`${this.keysFile}.new`, JSON.stringify({ keys, limits }), { mode: 0o600 });
    await rename(`${this.keysFile}.new`, this.keysFile);
  }
}
