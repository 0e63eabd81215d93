/**
 * One peer, once: its servers with fresh data, then
 *
 *   (first time: the sweep) ─► saturation, closed loop ─► the common rate, open model ─► stopped, data removed
 */
import { mkdir, rm } from 'node:fs/promises';
import { runLoad, type Measured } from './child.ts';
import type { LoadOrder } from './load.ts';
import { NAMES, Unavailable, type Peer, type RunningPeer } from './alternative.ts';

export interface Times {
  /** Measured time of a saturation run, of each step of the sweep (0: none, the second step of each is taken), of the common rate. */
  readonly seconds: number;
  readonly sweepSeconds: number;
  readonly rateSeconds: number;
  /** Before each of them. */
  readonly warmupSeconds: number;
  /** Lock ops a second that all peers are compared at. */
  readonly rate: number;
  /** All are measured with so many blocks in flight that they have this P95; undefined: with the best rate. */
  readonly p95Ms?: number;
}

export interface SweepStep {
  readonly concurrency: number;
  readonly opsPerSecond: number;
  readonly p95Ms: number;
}

/** All that was found out about a peer, run by run. */
export interface PeerRuns {
  readonly peer: Peer;
  readonly sweep: SweepStep[];
  /** Blocks in flight while it was saturated; undefined: it was not. */
  concurrency?: number;
  readonly saturated: Measured[];
  readonly paced: Measured[];
  /** Why there is nothing, or no more. */
  missing: string | undefined;
}

/** The smallest one whose rate is at least this part of the best. */
const NEARLY = 0.97;
/** Blocks that the client of the open model is prepared for at a time. */
const PACED_CONCURRENCY = 64;
/** Different names there: enough that none comes again within a minute at the usual rate. */
const PACED_NAMES = 16_384;

/** The number of blocks in flight to measure with: no more than the best rate needs. */
export function bestConcurrency(sweep: readonly SweepStep[]): number {
  if (sweep.length === 1) return sweep[0].concurrency;
  const best = Math.max(...sweep.map((step) => step.opsPerSecond));
  const enough = sweep.filter((step) => step.opsPerSecond >= best * NEARLY);
  return Math.min(...enough.map((step) => step.concurrency));
}

/**
 * The number of blocks in flight with this P95: in a saturated closed loop the latency
 * grows evenly with them. At least that of the first step, at most that of the last.
 */
export function concurrencyAt(p95Ms: number, sweep: readonly SweepStep[]): number {
  const above = sweep.findIndex((step) => step.p95Ms > p95Ms);
  if (above <= 0) return sweep.at(above)!.concurrency;
  const [from, to] = [sweep[above - 1], sweep[above]];
  const part = (p95Ms - from.p95Ms) / (to.p95Ms - from.p95Ms);
  return Math.round(from.concurrency + part * (to.concurrency - from.concurrency));
}

function lineOf({ opsPerSecond, latency, refused: rejected }: Measured): string {
  const overload = rejected === 0 ? '' : `, ${rejected} acquires refused for overload`;
  return `${opsPerSecond.toFixed(0)} ops/s, P50 ${latency.p50Ms.toFixed(2)} P95 ${latency.p95Ms.toFixed(2)} ms${overload}`;
}

export class Session {
  private readonly times: Times;
  private readonly say: (line: string) => void;
  private readonly ending = new AbortController();
  private running: RunningPeer | undefined;
  private folder = '';

  constructor(times: Times, say: (line: string) => void) {
    this.times = times;
    this.say = say;
  }

  /** Adds a run to `runs`. What can't be had, or breaks, is noted there and not thrown. */
  async run(runs: PeerRuns, folder: string): Promise<void> {
    if (runs.missing !== undefined || this.isEnded) return;
    this.folder = folder;
    try {
      await mkdir(folder, { recursive: true, mode: 0o755 });
      this.running = await runs.peer.start(folder);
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

  /** Ends the run that is under way, load first; there is none after it. */
  async end(): Promise<void> {
    this.ending.abort();
    await this.clear();
  }

  /** Ends the servers and removes their data. */
  private async clear(): Promise<void> {
    const running = this.running;
    this.running = undefined;
    await running?.stop();
    if (this.folder !== '') await rm(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }

  private async sweep({ peer, sweep }: PeerRuns): Promise<void> {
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

  private async measure(runs: PeerRuns): Promise<void> {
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
    peer: Peer,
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
