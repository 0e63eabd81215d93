/**
 * The owners of a benchmark, which come and go as pods do: each new one has a new address. It also keeps a load
 * running through one of them.
 */
import { isSafe } from '../../../loadtest/results/result.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { ManagedProcess } from '../../../harness/servers/processes.ts';
import { applyLoad } from '../../load/load.ts';
import { type Target, targetOf } from '../../system/security.ts';
import type { RunningSystem } from '../../system/system.ts';

const LOAD_SECONDS_MAX = 900;
const GRACE_MS = LIMITS.stopTimeoutMsDefault + LIMITS.supervisorMarginMs;

interface Load {
  readonly rate: number;
  readonly through: ManagedProcess;
  end(): Promise<void>;
}

export class Fleet {
  /** Oldest first, without those that are stopping. */
  readonly owners: ManagedProcess[];
  /** Past, present and future owners. */
  readonly all: readonly ManagedProcess[];
  readonly apiKey: string;
  private readonly system: RunningSystem;
  private readonly spares: ManagedProcess[];
  private load: Load | undefined;

  private constructor(system: RunningSystem, ports: readonly number[]) {
    this.system = system;
    this.apiKey = system.targets[0].apiKey!;
    this.owners = [...system.processes!.places];
    this.spares = ports.map((port, i) => this.owners[0].sibling(`spare${i}`, port));
    this.all = [...this.owners, ...this.spares];
  }

  /** @param spares how often `add` will be called, so that clients can know all addresses in advance */
  static async of(system: RunningSystem, spares: number): Promise<Fleet> {
    return new Fleet(system, await freePorts(spares));
  }

  get targets(): Target[] {
    return this.owners.map(({ server }) => targetOf(server, this.apiKey));
  }

  /** Resolves when the new owner is ready. */
  async add(): Promise<void> {
    const owner = this.system.cluster.stopLater(this.spares.shift()!);
    await owner.start();
    this.owners.push(owner);
  }

  /** Sends SIGTERM to the oldest owners at once. Resolves with the time until the last one has exited. */
  async remove(count = 1): Promise<number> {
    const leaving = this.owners.splice(0, count);
    // The driver has only one address, and would offer no load to the rest of the cluster.
    if (this.load && leaving.includes(this.load.through)) await this.moveLoad(this.load);
    const from = performance.now();
    await Promise.all(leaving.map(({ server }) => server.stop(GRACE_MS)));
    return Math.round(performance.now() - from);
  }

  /** Runs `work` under a load that lasts as long as it does. */
  async underLoad<Result>(rate: number, work: () => Promise<Result>): Promise<Result> {
    this.load = await this.startLoad(rate);
    try {
      return await work();
    } finally {
      await this.load.end();
      this.load = undefined;
    }
  }

  private async moveLoad(old: Load): Promise<void> {
    await old.end();
    this.load = await this.startLoad(old.rate);
  }

  /** Resolves once the load runs. */
  private startLoad(rate: number): Promise<Load> {
    const through = this.owners.at(-1)!;
    const run = { workload: 'acquire-release', rate, seconds: LOAD_SECONDS_MAX, warmupSeconds: 0 };
    return new Promise((started, failed) => {
      const until = (): Promise<void> =>
        new Promise((stop) => started({ rate, through, end: () => (stop(), ended) }));
      const load = { ...run, through: this.targets.slice(-1), expectsErrors: true, until };
      const ended = applyLoad(this.system, load).then(({ result }) => {
        if (!isSafe(result)) throw new Error(`violations: ${result.safety.examples.join('; ')}`);
        console.log(
          `the load achieved ${result.achieved.toFixed(0)} ops/s, errors ${JSON.stringify(result.errors)}`,
        );
      });
      ended.catch(failed);
    });
  }
}
