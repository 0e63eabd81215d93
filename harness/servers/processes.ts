/**
 * Runs several real processes on the same shards. Each has its own port and
 * folder, which it keeps when it is started again.
 *
 *   down ─ start ─► up ─ kill (SIGKILL), stop (SIGTERM) ─► down
 *                     └─ freeze (SIGSTOP) ─► frozen ─ wake (SIGCONT) ─► up
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { spawnHoldfast, type Ended, type HoldfastServer, type ServerOptions } from './holdfast.ts';
import { until } from '../patience.ts';

const ALL_OWN_MS = 90_000;
const POLL_MS = 300;

export interface ProcessesOptions extends Pick<
  ServerOptions,
  'args' | 'env' | 'nodeArgs' | 'program' | 'apiKey'
> {
  readonly count: number;
  /** Whether `args` turn TLS on. This process must trust the certificate. */
  readonly isTls?: boolean;
  /** Every second process gets `--front node`. */
  readonly mixesFronts?: boolean;
  /** Endpoints of each shard. */
  readonly etcd: readonly (readonly string[])[];
  /** Each process gets a folder in it. */
  readonly folder: string;
}

type ProcessOptions = ServerOptions & Pick<ProcessesOptions, 'isTls'>;

/** The port and folder of a process, and its current run. */
export class ManagedProcess {
  readonly name: string;
  readonly port: number;
  private readonly options: ProcessOptions;
  /** The folder that contains the dist/ for the next start. undefined means the current version. */
  program: string | undefined;
  /** The last started process. */
  server!: HoldfastServer;

  constructor(name: string, port: number, options: ProcessOptions) {
    this.name = name;
    this.port = port;
    this.program = options.program;
    this.options = options;
  }

  get folder(): string {
    return this.options.folder;
  }

  /** The address in its term records in etcd. */
  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  get url(): string {
    return `${this.options.isTls ? 'https' : 'http'}://${this.address}`;
  }

  get wsUrl(): string {
    return `${this.url.replace('http', 'ws')}/v1/ws`;
  }

  /** Returns another process with the same settings, which is not started yet. */
  sibling(name: string, port: number): ManagedProcess {
    return new ManagedProcess(name, port, { ...this.options, folder: join(this.folder, '..', name) });
  }

  /** Starts the process, with further arguments for this run. Resolves once it listens. */
  async start(...moreArgs: string[]): Promise<void> {
    await mkdir(this.options.folder, { recursive: true });
    const { program: _, ...options } = this.options;
    const { port, program } = this;
    const args = [...(options.args ?? []), ...moreArgs];
    this.server = await spawnHoldfast({ ...options, args, port, ...(program && { program }) });
    await this.server.listening();
  }

  kill(): Promise<void> {
    return this.server.kill();
  }

  stop(): Promise<Ended> {
    return this.server.stop();
  }

  freeze(): void {
    this.server.signal('SIGSTOP');
  }

  wake(): void {
    this.server.signal('SIGCONT');
  }

  /** Returns the number of slots that the process reports in its metrics, or 0 if it does not respond. */
  async slotsOwned(): Promise<number> {
    const { apiKey } = this.options;
    const headers = apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` };
    const signal = AbortSignal.timeout(2_000);
    const response = await fetch(`${this.url}/metrics`, { headers, signal }).catch(() => {});
    return slotsOwnedIn((await response?.text().catch(() => '')) ?? '');
  }
}

/** The number of slots that a process owns, according to the text of its metrics. */
export function slotsOwnedIn(metrics: string): number {
  const counts = [...metrics.matchAll(/^holdfast_slots_owned\{.*\} (\d+)$/gm)];
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}

export class Processes {
  readonly places: readonly ManagedProcess[];

  private constructor(places: readonly ManagedProcess[]) {
    this.places = places;
  }

  /** Starts all processes. Resolves once each owns its share of the slots. */
  static async start(options: ProcessesOptions): Promise<Processes> {
    const { count, folder, etcd, args, env, nodeArgs, program, mixesFronts, apiKey, isTls } = options;
    const ports = await freePorts(count);
    const places = ports.map((port, i) => {
      const own = { etcd, folder: join(folder, `p${i}`) };
      return new ManagedProcess(`p${i}`, port, {
        ...own,
        ...(args && { args }),
        env: { ...env, ...(mixesFronts && i % 2 === 1 && { HOLDFAST_FRONT: 'node' }) },
        ...(nodeArgs && { nodeArgs }),
        ...(program && { program }),
        ...(apiKey && { apiKey }),
        ...(isTls && { isTls }),
      });
    });
    const processes = new Processes(places);
    try {
      // Start the first process alone: on new shards it creates the records.
      await places[0].start();
      await Promise.all(places.slice(1).map((place) => place.start()));
      await processes.settled();
    } catch (error) {
      await processes.kill();
      throw error;
    }
    return processes;
  }

  /** Resolves once the processes own all slots, each at least half of its share, and no slot moves. */
  async settled(slots = LIMITS.slots): Promise<void> {
    const least = slots / this.places.length / 2;
    let owned: number[] = [];
    const isSettled = async (): Promise<boolean> => {
      const before = owned.join();
      owned = await Promise.all(this.places.map((place) => place.slotsOwned()));
      const all = owned.reduce((sum, count) => sum + count, 0);
      return all === slots && Math.min(...owned) >= least && owned.join() === before;
    };
    await until(isSettled, { timeout: ALL_OWN_MS, interval: POLL_MS }).catch((cause: unknown) => {
      const outputs = this.places.map(({ name, server }) => `${name}: ${server.output.slice(-2_000)}`);
      throw new Error(`slots owned by each process: ${owned.join(', ')}\n${outputs.join('\n')}`, { cause });
    });
  }

  async kill(): Promise<void> {
    await Promise.all(this.places.map((place) => place.server?.kill()));
  }

  async stop(): Promise<void> {
    await Promise.all(this.places.map((place) => place.server?.stop()));
  }
}
