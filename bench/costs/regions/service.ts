/**
 * One lock service in three regions: an etcd cluster across all regions for the global place, and a separate
 * etcd and place for each region.
 *
 *   region: up ─ lose: all its processes are killed, its links cut ─► lost ─ bring back ─► up
 */
import { execFileSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Child } from '../../../src/cli/dev/servers/children.ts';
import { recommendedFlags } from '../../../src/cli/dev/servers/etcd.ts';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { Holdfast, type HoldfastOptions } from '../../../src/client/index.ts';
import { pause, ROOT } from '../../../harness/servers/holdfast.ts';
import { TEST_FRONT } from '../../../harness/servers/front.ts';
import { sumOf } from '../../system/scrape.ts';
import { addressOf, Network, REGIONS, type Region } from './network.ts';
import { until } from '../../../harness/patience.ts';

export const HOME: Region = 'us-east';
/** The number of slots that `src/storage/slots` gives a multi-region place. */
const GLOBAL_SLOTS = 512;
const GLOBAL_PORT = 2379;
const REGIONAL_PORT = 2479;
const PLAIN_PORT = 2579;
const HTTP_PORT = 7420;
const PLAIN_HTTP_PORT = 7421;
const READY_MS = 90_000;
const STOP_MS = 5_000;
const MAIN = 'dist/cli/main.js';
const RIGHTS = ['lock', 'read', 'admin'].flatMap((right) => ['--right', right]);

interface ShardReport {
  readonly name: string;
  readonly slots: number;
  readonly owners: readonly { readonly address: string }[];
}

export class RegionalService {
  readonly network: Network;
  readonly apiKey: string;
  private readonly folder: string;
  private readonly etcdCommand: readonly string[];
  private readonly programs: readonly string[];
  /** Keyed like "us-east holdfast". */
  private readonly children = new Map<string, Child>();

  private constructor(
    folder: string,
    network: Network,
    etcdCommand: readonly string[],
    programs: readonly string[],
  ) {
    this.programs = programs;
    this.folder = folder;
    this.network = network;
    this.etcdCommand = etcdCommand;
    const keys = ['keys', 'create', '--file', this.path('keys.yaml'), '--principal', 'bench', ...RIGHTS];
    this.apiKey = execFileSync(process.execPath, [join(ROOT, MAIN), ...keys], {
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();
    writeFileSync(this.path('cluster-key'), 'a key for this benchmark alone', { mode: 0o600 });
    writeFileSync(this.path('shards.yaml'), JSON.stringify(shardsFile()));
  }

  /** @param programs the built folder that each region runs, or one for all */
  static async start(folder: string, programs: readonly string[]): Promise<RegionalService> {
    const etcd = await provideProgram('etcd');
    const etcdCommand = [etcd.path, ...(await recommendedFlags(etcd))];
    const service = new RegionalService(folder, await Network.make(folder), etcdCommand, programs);
    for (const region of REGIONS) service.startEtcds(region);
    // The first process at home creates the cluster.
    for (const regions of [[HOME], REGIONS.filter((region) => region !== HOME)]) {
      for (const region of regions) service.startHoldfast(region);
      for (const region of regions) await service.serving(region);
    }
    await service.settled();
    return service;
  }

  url(region: Region): string {
    return `http://${this.network.nearAddress(region)}:${HTTP_PORT}`;
  }

  /** A client in this region. */
  client(region: Region, options: Partial<HoldfastOptions> = {}): Holdfast {
    return new Holdfast({ url: this.url(region), apiKey: this.apiKey, ...options });
  }

  /** Kills everything in a region, as in a power failure. */
  async lose(region: Region): Promise<void> {
    // The links go first, or the other regions would see the connections close.
    const cut = this.network.cut(region);
    const inside = [...this.children].filter(([key]) => key.startsWith(region));
    for (const [key, child] of inside) {
      child.process.kill('SIGKILL');
      this.children.delete(key);
    }
    await Promise.all([cut, ...inside.map(([, child]) => child.ended)]);
  }

  /** Kills one program of a region: `holdfast`, or the member of the global etcd. */
  async killOne(region: Region, name: 'holdfast' | 'global'): Promise<void> {
    const child = this.children.get(`${region} ${name}`)!;
    this.children.delete(`${region} ${name}`);
    child.process.kill('SIGKILL');
    await child.ended;
  }

  /** Starts the region's programs that are not running. */
  start(region: Region): void {
    this.startEtcds(region);
    if (!this.children.has(`${region} holdfast`)) this.startHoldfast(region);
  }

  async bringBack(region: Region): Promise<void> {
    this.network.heal();
    this.start(region);
    await this.serving(region);
  }

  /** Freezes or resumes a process. A frozen process accepts connections but does not respond. */
  freeze(region: Region, signal: 'SIGSTOP' | 'SIGCONT', name: 'holdfast' | 'global' = 'holdfast'): void {
    this.children.get(`${region} ${name}`)!.process.kill(signal);
  }

  /** The URL of a baseline process without places, on its own etcd. It is started on first use. */
  async plainUrl(region: Region): Promise<string> {
    const url = `http://${this.network.nearAddress(region)}:${PLAIN_HTTP_PORT}`;
    if (this.children.has(`${region} plain`)) return url;
    const shards = [{ name: 's0', engine: 'etcd', endpoints: [`http://${addressOf(region)}:${PLAIN_PORT}`] }];
    writeFileSync(this.path('plain.yaml'), JSON.stringify({ shards }));
    this.startEtcd(region, 'plain etcd', PLAIN_PORT, [region]);
    this.startProcess(region, 'plain', ['--shards', this.path('plain.yaml')], PLAIN_HTTP_PORT);
    await this.untilReady(url, `${region} plain`);
    return url;
  }

  /**
   * Starts a client inside a region, with the URLs of all servers. `granted` is called for each lock that it
   * acquires. Returns a function that stops the client.
   */
  startTraveller(region: Region, granted: () => void): () => void {
    const url = [region, ...REGIONS.filter((other) => other !== region)].map(
      (one) => `http://${addressOf(one)}:${HTTP_PORT}`,
    );
    const program = fileURLToPath(new URL('./traveller.ts', import.meta.url));
    const settings = JSON.stringify({ url, apiKey: this.apiKey });
    const [command, ...args] = [...this.network.inside(region), process.execPath, program, settings];
    const child = new Child({ command, args, stdio: ['ignore', 'pipe', 'inherit'] });
    child.process.stdout!.on('data', granted);
    return () => void child.process.kill('SIGKILL');
  }

  /** Brings back whatever is cut off, frozen or killed. */
  async repair(): Promise<void> {
    for (const region of REGIONS) {
      for (const name of ['holdfast', 'global'] as const)
        if (this.children.has(`${region} ${name}`)) this.freeze(region, 'SIGCONT', name);
      await this.bringBack(region);
    }
  }

  /** Resolves when the region's process reports ready. */
  async serving(region: Region): Promise<void> {
    await this.untilReady(this.url(region), `${region} holdfast`);
  }

  /**
   * Resolves when the home region owns all global slots and has the etcd leader, which is moved if necessary.
   * All etcd members are in touch by then. Otherwise the next fault would be a second one, and cost the quorum.
   */
  async settled(): Promise<void> {
    await pause(Math.max(0, this.network.recoveredAt - performance.now()));
    for (const region of REGIONS)
      await waitFor(`the member in ${region} to catch up`, READY_MS, () => this.hasCaughtUp(region));
    await waitFor('the slots to be home', 180_000, async () => (await this.ownerOfGlobal()) === HOME);
    await this.moveLeaderHome();
    await waitFor('the leader to be home', 30_000, async () => (await this.leader()) === HOME);
  }

  /** The region that owns all global slots; undefined if there is no single owner or the regions disagree. */
  async ownerOfGlobal(): Promise<Region | undefined> {
    const owners = await Promise.all(REGIONS.map((region) => this.ownerSeenFrom(region)));
    return owners.every((owner) => owner === owners[0]) ? owners[0] : undefined;
  }

  async ownerSeenFrom(asked: Region): Promise<Region | undefined> {
    const cluster = await this.json<{ shards: ShardReport[] }>(`${this.url(asked)}/v1/cluster`, {});
    const global = cluster?.shards.find(({ name }) => name === 'g0');
    if (global?.slots !== GLOBAL_SLOTS || global.owners.length !== 1) return undefined;
    return REGIONS.find((region) => global.owners[0].address.startsWith(`${addressOf(region)}:`));
  }

  /** How many processes the one in this region has evicted since its start. */
  async evictionsBy(region: Region): Promise<number> {
    const headers = { authorization: `Bearer ${this.apiKey}` };
    const response = await fetch(`${this.url(region)}/metrics`, { headers });
    if (!response.ok) throw new Error(`the metrics of ${region} have status ${response.status}`);
    return sumOf(await response.text(), 'holdfast_evictions_total');
  }

  /** A member responds to a linearizable read only when it has applied everything that was committed. */
  private async hasCaughtUp(region: Region): Promise<boolean> {
    const url = `http://${this.network.nearAddress(region)}:${GLOBAL_PORT}/v3/kv/range`;
    return (
      (await this.json(url, { method: 'POST', body: JSON.stringify({ key: btoa('any') }) })) !== undefined
    );
  }

  /** The region of the global etcd's leader. */
  async leader(): Promise<Region | undefined> {
    for (const region of REGIONS) {
      const status = await this.status(region);
      if (status !== undefined && status.leader === status.header.member_id) return region;
    }
    return undefined;
  }

  /** Does what `etcdctl move-leader` does. */
  private async moveLeaderHome(): Promise<void> {
    const [from, home] = [await this.leader(), await this.status(HOME)];
    if (from === undefined || from === HOME || home === undefined) return;
    const body = JSON.stringify({ targetID: home.header.member_id });
    const url = `http://${this.network.nearAddress(from)}:${GLOBAL_PORT}/v3/maintenance/transfer-leadership`;
    await this.json(url, { method: 'POST', body });
  }

  async stop(): Promise<void> {
    await Promise.all([...this.children.values()].map((child) => child.stop(STOP_MS, 'SIGKILL')));
    await this.network.stop();
  }

  private status(region: Region) {
    const url = `http://${this.network.nearAddress(region)}:${GLOBAL_PORT}/v3/maintenance/status`;
    type Status = { readonly leader: string; readonly header: { readonly member_id: string } };
    return this.json<Status>(url, { method: 'POST', body: '{}' });
  }

  private async json<T>(url: string, request: RequestInit): Promise<T | undefined> {
    const headers = { authorization: `Bearer ${this.apiKey}` };
    try {
      const response = await fetch(url, { ...request, headers, signal: AbortSignal.timeout(2_000) });
      return response.ok ? ((await response.json()) as T) : undefined;
    } catch {
      return undefined;
    }
  }

  private async untilReady(url: string, name: string): Promise<void> {
    const hasEnded = (): boolean => !this.children.get(name)!.isRunning;
    const isReady = async (): Promise<boolean> => (await this.json(`${url}/readyz`, {})) !== undefined;
    const inTime = await until(() => hasEnded() || isReady(), { timeout: READY_MS }).catch(() => false);
    if (!inTime || hasEnded())
      throw new Error(
        `${name} is not ready: ${readFileSync(this.path(`${name}.log`), 'utf8').slice(-4_000)}`,
      );
  }

  private path(name: string): string {
    return join(this.folder, name);
  }

  private startEtcds(region: Region): void {
    const isRunning = (name: string): boolean => this.children.has(`${region} ${name}`);
    if (!isRunning('global')) this.startEtcd(region, 'global', GLOBAL_PORT, REGIONS);
    if (!isRunning('regional')) this.startEtcd(region, 'regional', REGIONAL_PORT, [region]);
  }

  private startEtcd(region: Region, name: string, port: number, members: readonly Region[]): void {
    const peer = (of: Region): string => `http://${addressOf(of)}:${port + 1}`;
    const client = `http://${addressOf(region)}:${port}`;
    const args = [
      ...[`--name=${region}`, `--data-dir=${this.path(`${region}-${name}`)}`],
      ...[`--initial-cluster=${members.map((member) => `${member}=${peer(member)}`).join(',')}`],
      ...[`--listen-peer-urls=${peer(region)}`, `--initial-advertise-peer-urls=${peer(region)}`],
      ...[`--listen-client-urls=http://0.0.0.0:${port}`, `--advertise-client-urls=${client}`],
      ...(members.length > 1 ? ['--heartbeat-interval=150', '--election-timeout=1500'] : []),
      '--log-level=warn',
    ];
    this.launch(region, name, [...this.etcdCommand, ...args]);
  }

  private startHoldfast(region: Region): void {
    const advertise = `${addressOf(region)}:${HTTP_PORT}`;
    const more = ['--region', region, '--advertise', advertise, '--cluster-key', this.path('cluster-key')];
    this.startProcess(region, 'holdfast', ['--shards', this.path('shards.yaml'), ...more], HTTP_PORT);
  }

  private startProcess(region: Region, name: string, more: readonly string[], port: number): void {
    const own = ['--host', '0.0.0.0', '--port', String(port), '--data', this.path(`${region}-${name}`)];
    const main = join(this.programs[REGIONS.indexOf(region)] ?? this.programs[0], MAIN);
    const args = [main, 'serve', ...own, '--keys', this.path('keys.yaml'), '--workers', '1', ...more];
    this.launch(region, name, [process.execPath, ...args, '--front', TEST_FRONT]);
  }

  private launch(region: Region, name: string, program: readonly string[]): void {
    const [command, ...args] = [...this.network.inside(region), ...program];
    const cwd = this.path(region);
    mkdirSync(cwd, { recursive: true });
    const log = openSync(this.path(`${region} ${name}.log`), 'a');
    const env = Object.fromEntries(
      Object.entries(process.env).filter(([key]) => !key.startsWith('HOLDFAST_')),
    );
    this.children.set(
      `${region} ${name}`,
      new Child({ command, args, cwd, env, stdio: ['ignore', log, log] }),
    );
    closeSync(log);
  }
}

async function waitFor(what: string, msMax: number, isThere: () => Promise<boolean>): Promise<void> {
  await until(isThere, { timeout: msMax, interval: 250 }).catch((cause: unknown) => {
    throw new Error(`waited ${msMax / 1_000} s for ${what}`, { cause });
  });
}

function shardsFile(): object {
  const at = (region: Region, port: number): string[] => [`http://${addressOf(region)}:${port}`];
  const global = Object.fromEntries(REGIONS.map((region) => [region, at(region, GLOBAL_PORT)]));
  return {
    places: [
      { name: 'global', regions: REGIONS },
      ...REGIONS.map((region) => ({ name: region, regions: [region] })),
    ],
    shards: [
      { name: 'g0', place: 'global', engine: 'etcd', endpoints: global },
      ...REGIONS.map((region, i) => ({
        name: `r${i}`,
        place: region,
        engine: 'etcd',
        endpoints: { [region]: at(region, REGIONAL_PORT) },
      })),
    ],
  };
}
