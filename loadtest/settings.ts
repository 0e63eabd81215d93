/** The settings of a load run. They are plain data, so that they can be passed to child processes. */
import { randomBytes } from 'node:crypto';
import type { ProfileName } from './schedule/profile.ts';
import { scaled, type Stretch } from './schedule/rate.ts';
import type { Protocol } from './results/result.ts';
import { sum } from './results/statistics.ts';
import { opsOf, type Step, stepsOf } from './steps.ts';
import type { Workload } from './workload.ts';
import type { Server } from './transport/target.ts';

export interface LoadSettings {
  readonly servers: readonly Server[];
  /** Whether each op goes directly to its lock's owner. */
  readonly isRouted: boolean;
  readonly workload: Workload;
  readonly protocol: Protocol;
  readonly profile: ProfileName;
  /** The rate of this process during the measured time, in ops/s. */
  readonly stretches: readonly Stretch[];
  /** If set, the load is a closed loop that keeps this many ops in flight. */
  readonly inFlight?: number | undefined;
  /** Whether the rate is a maximum for the closed loop, which otherwise ignores it. */
  readonly isRateCapped: boolean;
  /** The most ops/s that this process sends for the workload's setup; undefined for no limit. */
  readonly setupRate: number | undefined;
  readonly seconds: number;
  /** The warm-up runs at the initial rate and is not measured. */
  readonly warmupSeconds: number;
  readonly sockets: number;
  /**
   * Exact for prepared frames. The general engine treats it as a maximum and batches only ops that are due
   * together.
   */
  readonly opsPerFrame: number;
  /** The number of the workload's names. A part may have its own besides (pools.ts). */
  readonly names: number;
  /** A file of lock names, one per line and all the same length. If undefined, the driver generates names. */
  readonly namesFile: string | undefined;
  /** A file with one line per name: the zero-based index in `servers` of the server that owns it. */
  readonly ownersFile: string | undefined;
  /** It precedes every lock name. */
  readonly prefix?: string | undefined;
  /** The start of generated names, shared by all processes of a run. */
  readonly run: string;
  /** Whether all processes use the same names instead of their own. */
  readonly areNamesShared: boolean;
  /** The number of clients of the general engine. */
  readonly clients: number;
  /** HTTP only: requests in flight per connection. */
  readonly pipelining: number;
  /** Busy-polls the clock instead of using a 1 ms timer. This uses a whole core. */
  readonly isSpinning: boolean;
  /** Whether a release says that its acquire was sent once, if that is true and the server accepts it. */
  readonly usesSentOnce: boolean;
  /** At the end, how long to wait for a server that makes no progress. */
  readonly drainSeconds: number;
  readonly process: number;
  readonly processes: number;
}

export function newRunName(): string {
  return `load-${randomBytes(3).toString('hex')}`;
}

/** With direct routing, each server gets the same number of sockets. */
export function socketsFor(
  { isRouted, servers }: Pick<LoadSettings, 'isRouted' | 'servers'>,
  wanted: number,
): number {
  return isRouted ? servers.length * Math.ceil(wanted / servers.length) : wanted;
}

/** Divides the load among several processes. */
export function share(settings: LoadSettings, processes: number): LoadSettings[] {
  const { areNamesShared, names, sockets, clients, inFlight, setupRate } = settings;
  return Array.from({ length: processes }, (_, process) => ({
    ...settings,
    process,
    processes,
    stretches: scaled(settings.stretches, 1 / processes),
    inFlight: inFlight && Math.ceil(inFlight / processes),
    setupRate: setupRate && setupRate / processes,
    sockets: socketsFor(settings, Math.max(1, Math.round(sockets / processes))),
    clients: Math.max(1, Math.ceil(clients / processes)),
    names: areNamesShared ? names : Math.ceil(names / processes),
  }));
}

/**
 * Whether the fast engine can run the workload. There, each client owns one frame's worth of names and sends
 * the same op for all of them at once.
 */
export function isForFrames({ protocol, workload }: Pick<LoadSettings, 'protocol' | 'workload'>): boolean {
  const isPlain = (step: Step): boolean =>
    step.call === 'hold'
      ? step.ms[0] === step.ms[1]
      : ['acquire', 'renew', 'release', 'get', 'cached'].includes(step.call) &&
        step.times === 1 &&
        (endsFree(workload) || (step.mode === 'exclusive' && step.waitMs === 0));
  const areAlternating = (steps: readonly Step[]): boolean =>
    steps.every((step, i) => step.call !== 'hold' || (i > 0 && steps[i - 1].call !== 'hold'));
  return (
    protocol === 'binary' &&
    workload.popularity === 'own' &&
    workload.parts.every(({ pool }) => pool === undefined) &&
    workload.expect.length === 0 &&
    // All its acquires are the same frames, on the same names.
    stepsOf(workload).filter(({ call }) => call === 'acquire').length <= 1 &&
    workload.parts.every(
      ({ before, cycle, after }) => [...before, ...cycle, ...after].every(isPlain) && areAlternating(cycle),
    )
  );
}

/** Whether every acquire finds its lock free. The fast engine does not measure queues or count holders. */
function endsFree({ parts }: Workload): boolean {
  return parts.every(
    ({ cycle }) => cycle.findLast(({ call }) => call === 'acquire' || call === 'release')?.call !== 'acquire',
  );
}

/** How long the workload's setup takes at its rate. */
export function setupSecondsOf(settings: LoadSettings): number {
  const { workload, names, clients, setupRate = Infinity } = settings;
  const ops = sum(workload.parts.map(({ before }) => opsOf({ before: [], cycle: before })));
  return (ops * (isForFrames(settings) ? names : clients / workload.parts.length)) / setupRate;
}

/** The average number of ops per arrival, over the parts of the mix. */
export function opsOfArrival(workload: Workload): number {
  const weights = workload.parts.reduce((sum, part) => sum + part.weight, 0);
  // A part's weight is its share of the ops, so its share of the arrivals is weight / ops.
  const arrivals = workload.parts.reduce((sum, part) => sum + part.weight / opsOf(part), 0);
  return weights / arrivals;
}

/** Assigns arrivals to the parts of the mix, keeping their shares at every moment and not only on average. */
export class Mix {
  private readonly shares: number[];
  private readonly owed: number[];

  constructor(workload: Workload) {
    const arrivals = workload.parts.map((part) => part.weight / opsOf(part));
    const all = arrivals.reduce((sum, n) => sum + n, 0);
    this.shares = arrivals.map((n) => n / all);
    this.owed = arrivals.map(() => 0);
  }

  next(): number {
    const owed = this.owed;
    if (owed.length === 1) return 0;
    let most = 0;
    for (let i = 0; i < owed.length; i++) {
      owed[i] += this.shares[i];
      if (owed[i] > owed[most]) most = i;
    }
    owed[most]--;
    return most;
  }
}
