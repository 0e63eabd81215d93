/**
 * One run of one alternative. It starts the servers with fresh data, and then:
 *
 *   (first time: the sweep) ─► saturation, closed loop ─► the common rate, open model ─► stopped, data removed
 */
import { mkdir, rm } from 'node:fs/promises';
import type { Members } from '../system/etcd-members.ts';
import { runLoad, type Measured } from './child.ts';
import type { LoadOrder } from './load.ts';
import { NAMES, Unavailable, type Alternative, type RunningAlternative } from './alternative.ts';

export interface Times {
  /**
   * The measured times at saturation, of each sweep step, and at the common rate. A `sweepSeconds` of 0 skips
   * the sweep and uses each alternative's second concurrency.
   */
  readonly seconds: number;
  readonly sweepSeconds: number;
  readonly rateSeconds: number;
  /** The warm-up before each measurement. */
  readonly warmupSeconds: number;
  /** The common rate at which latencies are compared, in lock ops/s. */
  readonly rate: number;
  /** If set, the concurrency is chosen to give this P95 instead of the highest rate. */
  readonly p95Ms?: number;
  /** The size of the etcd cluster; 1 by default. */
  readonly members?: Members;
}

export interface SweepStep {
  readonly concurrency: number;
  readonly opsPerSecond: number;
  readonly p95Ms: number;
}

/** All results of one alternative, run by run. */
export interface AlternativeRuns {
  readonly peer: Alternative;
  readonly sweep: SweepStep[];
  /** Blocks in flight at saturation; undefined if saturation was not measured. */
  concurrency?: number;
  readonly saturated: Measured[];
  readonly paced: Measured[];
  /** Why the results are missing or incomplete. */
  missing: string | undefined;
}

/** The sweep picks the lowest concurrency that reaches this share of the best rate. */
const NEARLY = 0.97;
/** The concurrency for which the client of the open model is prepared. */
const PACED_CONCURRENCY = 64;
/** Distinct names in the open model: enough that none is reused within a minute at the default rate. */
const PACED_NAMES = 16_384;

/** Returns the lowest concurrency that nearly reaches the best rate. */
export function bestConcurrency(sweep: readonly SweepStep[]): number {
  if (sweep.length === 1) return sweep[0].concurrency;
  const best = Math.max(...sweep.map((step) => step.opsPerSecond));
  const enough = sweep.filter((step) => step.opsPerSecond >= best * NEARLY);
  return Math.min(...enough.map((step) => step.concurrency));
}

/**
 * Interpolates the concurrency that gives this P95, within the range of the sweep. In a saturated closed
 * loop, latency grows linearly with concurrency.
 */
export function concurrencyAt(p95Ms: number, sweep: readonly SweepStep[]): number {
  const above = sweep.findIndex((step) => step.p95Ms > p95Ms);
  if (above <= 0) return sweep.at(above)!.concurrency;
  const [from, to] = [sweep[above - 1], sweep[above]];
  const part = (p95Ms - from.p95Ms) / (to.p95Ms - from.p95Ms);
  return Math.round(from.concurrency + part * (to.concurrency - from.concurrency));
}

function lineOf({ opsPerSecond, latency, refused: rejected }: Measured): string {
  const overload = rejected === 0 ? '' : `, ${rejected} acquires rejected as overloaded`;
  return `${opsPerSecond.toFixed(0)} ops/s, P50 ${latency.p50Ms.toFixed(2)} P95 ${latency.p95Ms.toFixed(2)} ms${overload}`;
}

export class Session {
  private readonly times: Times;
  private readonly say: (line: string) => void;
  private readonly ending = new AbortController();
  private running: RunningAlternative | undefined;
  private folder = '';

  constructor(times: Times, say: (line: string) => void) {
    this.times = times;
    this.say = say;
  }

  /** Adds a run to `runs`. A failure is recorded there instead of being thrown. */
  async run(runs: AlternativeRuns, folder: string): Promise<void> {
    if (runs.missing !== undefined || this.isEnded) return;
    this.folder = folder;
    try {
      await mkdir(folder, { recursive: true, mode: 0o755 });
      this.running = await runs.peer.start(folder, this.times.members ?? 1);
      if (runs.sweep.length === 0) await this.sweep(runs);
      await this.measure(runs);
    } catch (error) {
      if (this.isEnded) return;
      const { message } = error as Error;
      runs.missing = error instanceof Unavailable ? message : `it failed: ${message}`;
      this.say(`!! ${runs.peer.name}: ${runs.missing}`);
    } finally {
      await this.clear();
    }
  }

  get isEnded(): boolean {
    return this.ending.signal.aborted;
  }

  /** Aborts the current run, stopping the load first, and prevents further runs. */
  async end(): Promise<void> {
    this.ending.abort();
    await this.clear();
  }

  /** Stops the servers and removes their data. */
  private async clear(): Promise<void> {
    const running = this.running;
    this.running = undefined;
    await running?.stop();
    if (this.folder !== '') await rm(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }

  private async sweep({ peer, sweep }: AlternativeRuns): Promise<void> {
    if (this.times.sweepSeconds === 0) {
      sweep.push({ concurrency: peer.concurrencies[1], opsPerSecond: NaN, p95Ms: NaN });
      return;
    }
    for (const concurrency of peer.concurrencies) {
      const ms = this.times.sweepSeconds * 1000;
      const { opsPerSecond, latency } = await this.load(peer, { concurrency, ms });
      this.say(`  ${concurrency * peer.locksPerBlock} ops in flight: ${opsPerSecond.toFixed(0)} ops/s`);
      sweep.push({ concurrency, opsPerSecond, p95Ms: latency.p95Ms });
    }
  }

  private async measure(runs: AlternativeRuns): Promise<void> {
    const { peer, sweep, saturated, paced } = runs;
    const { seconds, rate, rateSeconds, p95Ms } = this.times;
    const concurrency = p95Ms === undefined ? bestConcurrency(sweep) : concurrencyAt(p95Ms, sweep);
    runs.concurrency = concurrency;
    const full = await this.load(peer, { concurrency, ms: seconds * 1000 });
    saturated.push(full);
    this.say(`  ${lineOf(full)}`);
    if (rateSeconds === 0) return;
    const order = {
      concurrency: PACED_CONCURRENCY,
      locksPerBlock: 1,
      names: Math.min(PACED_NAMES, peer.names ?? NAMES),
      opsPerSecond: rate,
      ms: rateSeconds * 1000,
    };
    const calm = await this.load(peer, order);
    paced.push(calm);
    this.say(`  at ${rate} ops/s ${lineOf(calm)}`);
  }

  private load(
    peer: Alternative,
    what: Partial<LoadOrder> & { concurrency: number; ms: number },
  ): Promise<Measured> {
    const order: LoadOrder = {
      client: peer.client,
      target: this.running!.target,
      names: peer.names ?? NAMES,
      locksPerBlock: peer.locksPerBlock,
      warmupMs: this.times.warmupSeconds * 1000,
      ...what,
    };
    return runLoad(order, this.running!.pids, this.ending.signal);
  }
}
