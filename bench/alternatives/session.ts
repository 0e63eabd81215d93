/**
 * One run of one alternative. It starts the servers with fresh data, and then:
 *
 *   (first time: the sweep) ─► saturation, closed loop ─► the common rate, open model ─► stopped, data removed
 */
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import type { Members } from '../../loadtest/slo/members.ts';
import { NAMES, Unavailable, type Alternative } from './alternative.ts';
import { type Measured, type Order, runLoad } from './child.ts';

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
  readonly members: Members;
}

export interface SweepStep {
  readonly concurrency: number;
  readonly opsPerSecond: number;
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
  missing?: string | undefined;
}

/** The sweep picks the lowest concurrency that reaches this share of the best rate. */
const NEARLY = 0.97;
/** The concurrency for which the client of the open model is prepared. */
const PACED_CONCURRENCY = 64;
/** Distinct names in the open model: enough that none is reused within a minute at the default rate. */
const PACED_NAMES = 16_384;

/** Returns the lowest concurrency that nearly reaches the best rate. */
export function bestConcurrency(sweep: readonly SweepStep[]): number {
  const best = Math.max(...sweep.map((step) => step.opsPerSecond));
  const enough = sweep.filter((step) => step.opsPerSecond >= best * NEARLY);
  return Math.min(...enough.map((step) => step.concurrency));
}

function lineOf({ achieved: opsPerSecond, latency, errors }: Measured): string {
  const rejected = errors['overloaded'] ?? 0;
  const overload = rejected === 0 ? '' : `, ${rejected} acquires rejected as overloaded`;
  return `${opsPerSecond.toFixed(0)} ops/s, P50 ${latency.p50Ms.toFixed(2)} P95 ${latency.p95Ms.toFixed(2)} ms${overload}`;
}

/** Adds a run to `runs`. A failure is recorded there instead of being thrown. */
export async function addRun(parent: Cluster, runs: AlternativeRuns, times: Times): Promise<void> {
  if (runs.missing !== undefined) return;
  const { peer } = runs;
  const cluster = await parent.startAnother(peer.key);
  try {
    const running = await peer.start(cluster, times.members);
    const always = { names: NAMES, locksPerBlock: peer.locksPerBlock, warmupMs: times.warmupSeconds * 1000 };
    await measure(runs, times, (order) => runLoad(peer, running, { ...always, ...order }));
  } catch (error) {
    const { message } = error as Error;
    runs.missing = error instanceof Unavailable ? message : `it failed: ${message}`;
    say(`!! ${peer.name}: ${runs.missing}`);
  } finally {
    await cluster.kill();
  }
}

async function measure(
  runs: AlternativeRuns,
  { sweepSeconds, seconds, rate, rateSeconds }: Times,
  load: (order: Partial<Order> & Pick<Order, 'concurrency' | 'ms'>) => Promise<Measured>,
): Promise<void> {
  const { peer, sweep, saturated, paced } = runs;
  for (const concurrency of sweep.length === 0 && sweepSeconds > 0 ? peer.concurrencies : []) {
    const { achieved: opsPerSecond } = await load({ concurrency, ms: sweepSeconds * 1000 });
    say(`  ${concurrency * peer.locksPerBlock} ops in flight: ${opsPerSecond.toFixed(0)} ops/s`);
    sweep.push({ concurrency, opsPerSecond });
  }
  runs.concurrency = sweep.length === 0 ? peer.concurrencies[1] : bestConcurrency(sweep);
  saturated.push(await load({ concurrency: runs.concurrency, ms: seconds * 1000 }));
  say(`  ${lineOf(saturated.at(-1)!)}`);
  if (rateSeconds === 0) return;
  const shape = { concurrency: PACED_CONCURRENCY, locksPerBlock: 1, names: PACED_NAMES };
  paced.push(await load({ ...shape, opsPerSecond: rate, ms: rateSeconds * 1000 }));
  say(`  at ${rate} ops/s ${lineOf(paced.at(-1)!)}`);
}
