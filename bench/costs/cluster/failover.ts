/**
 * The failover targets of `npm run bench -- faults`. Each measurement ends when a lock in every affected slot
 * has been renewed, so it includes detection, eviction, recovery and routing.
 */
import { isSafe } from '../../../loadtest/results/result.ts';
import { Child } from '../../../src/cli/dev/servers/children.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { HeldLocks } from '../../../harness/chaos/held-locks.ts';
import { Steady } from '../../../harness/chaos/steady.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import type { ManagedProcess } from '../../../harness/servers/processes.ts';
import { applyLoad } from '../../load/load.ts';
import { until } from '../../../harness/patience.ts';
import type { Target } from '../../system/security.ts';
import { growthFromNow, type RunningSystem, totalsOf } from '../../system/system.ts';
import { interleave } from '../../runner/interleave.ts';
import { median, quantile } from '../../../loadtest/results/statistics.ts';
import { whole } from '../../../loadtest/report/text.ts';
import { stealFromNow } from '../../../loadtest/report/steal.ts';

export interface Figure {
  readonly what: string;
  readonly value: number;
  readonly unit: 'ms' | '';
  /** Infinity if there is no target. */
  readonly target: number;
  /** For the median of a failover: its description, and the time and the steal time of each run. */
  readonly fault?: string;
  readonly times?: number[];
  readonly steals?: number[];
}

/** The targets are for up to a million locks. Beyond that, they are this much longer. */
const FEW_LOCKS = 1_000_000;
const MANY_LOCKS_EXTRA_MS = 1_500;

const FAULTS = {
  kill: {
    title: 'kill -9',
    medianMs: 500,
    worstMs: 1_000,
    begin: (target: ManagedProcess): void => target.server.signal('SIGKILL'),
    end: (target: ManagedProcess): Promise<void> => target.kill().then(() => target.start()),
  },
  freeze: {
    title: 'SIGSTOP',
    medianMs: 2_500,
    worstMs: 2_500,
    begin: (target: ManagedProcess): void => target.freeze(),
    end: async (target: ManagedProcess): Promise<void> => target.wake(),
  },
} as const;

/** Acquires and releases that run for `seconds` before each fault, and go on during it. */
export interface Load {
  readonly rate: number;
  readonly seconds: number;
}

const STANDBY_POLL = { timeout: 120_000, interval: 250 };
const LOAD_AFTER_SECONDS = 6;
/** Under load, the targets are this many times as long. */
const LOADED_FACTOR = 2;

/** Strikes each process in turn, and asks the next one for the locks of the victim. That one also gets the load. */
export async function failover(
  fault: keyof typeof FAULTS,
  system: RunningSystem,
  held: HeldLocks,
  runs: number,
  load?: Load,
): Promise<Figure[]> {
  const { medianMs, worstMs, begin, end } = FAULTS[fault];
  const title =
    FAULTS[fault].title + (load ? ` after ${load.seconds} s at ${whole(load.rate)} ops/s` : ' while idle');
  const processes = system.processes!;
  const { places } = processes;
  const times: number[] = [];
  const steals: number[] = [];
  for (let run = 0; run < runs; run++) {
    await standbysLoaded(system);
    const victim = places[run % places.length];
    const names = await namesOf(victim, system, held);
    const successor = system.targets[(run + 1) % places.length];
    const strike = async (): Promise<number> => {
      const [from, steal] = [performance.now(), stealFromNow()];
      begin(victim);
      await held.renew(successor.wsUrl, names);
      steals.push(steal());
      return performance.now() - from;
    };
    times.push(await (load ? underLoad(system, successor, load, strike) : strike()));
    say(`${victim.name}, ${title}: ${names.length} slots served after ${times[run].toFixed(0)} ms`);
    await end(victim);
    await processes.settled();
  }
  const figure = (which: string, part: number, targetMs: number): Figure => ({
    what: `${title}: all slots served, ${which} of ${runs}`,
    value: quantile(times, part),
    unit: 'ms',
    target: targetMs * (load ? LOADED_FACTOR : 1) + (held.count > FEW_LOCKS ? MANY_LOCKS_EXTRA_MS : 0),
  });
  return [{ ...figure('median', 0.5, medianMs), fault: title, times, steals }, figure('worst', 1, worstMs)];
}

/** One held lock of each slot that the process owns. */
export async function namesOf(
  owner: ManagedProcess,
  { cluster }: RunningSystem,
  held: HeldLocks,
): Promise<string[]> {
  const owners = await Owners.read(cluster.endpoints);
  return held.onePerSlot(owners).filter((name) => owners.addressOf(name) === owner.address);
}

/** A process with HOLDFAST_STANDBY=off has neither copies nor a lag. */
async function standbysLoaded({ targets }: RunningSystem): Promise<void> {
  await until(async () => {
    const [slots, lag] = await totalsOf(targets, ['holdfast_standby_slots', 'holdfast_standby_lag_seconds']);
    return [0, LIMITS.slots].includes(slots) && lag === 0;
  }, STANDBY_POLL);
}

export async function underLoad<T>(
  system: RunningSystem,
  through: Target,
  { rate, seconds }: Load,
  strike: () => Promise<T>,
): Promise<T> {
  const run = {
    through: [through],
    workload: 'acquire-release',
    rate,
    seconds: seconds + LOAD_AFTER_SECONDS,
    warmupSeconds: 0,
    expectsErrors: true,
  };
  const [{ result }, measured] = await Promise.all([
    applyLoad(system, run),
    pause(seconds * 1_000).then(strike),
  ]);
  if (!isSafe(result)) throw new Error(`violations: ${result.safety.examples.join('; ')}`);
  say(`the load achieved ${result.achieved.toFixed(0)} ops/s`);
  return measured;
}

/** Restarts a single process at once, in turns after SIGTERM and after kill -9. Times count from its exit. */
export async function restart(
  system: RunningSystem,
  target: ManagedProcess,
  held: HeldLocks,
  runs: number,
): Promise<Figure[]> {
  const names = held.onePerSlot(await Owners.read(system.cluster.endpoints));
  const times = await interleave(['stop', 'kill'] as const, runs, async (how) => {
    await target[how]();
    const from = performance.now();
    await target.start();
    await held.renew(target.wsUrl, names);
    const ms = performance.now() - from;
    say(`restart after ${how}: all slots served after ${ms.toFixed(0)} ms`);
    return ms;
  });
  const [clean, crash] = times.map(median);
  return [
    { what: `restart after SIGTERM, median of ${runs}`, value: clean, unit: 'ms', target: Infinity },
    { what: `restart after kill -9, median of ${runs}`, value: crash, unit: 'ms', target: clean + 500 },
  ];
}

/** Serves a steady load while busy loops compete for the CPU. */
export async function overload(
  { cluster, targets }: RunningSystem,
  { busyLoops, busySeconds, rate, groups }: Record<'busyLoops' | 'busySeconds' | 'rate' | 'groups', number>,
): Promise<Figure[]> {
  const evictions = await growthFromNow(targets, ['holdfast_evictions_total']);
  say(`${busyLoops} busy loops for ${busySeconds} s`);
  const loops = Array.from({ length: busyLoops }, () => {
    const loop = new Child({ command: process.execPath, args: ['--eval', 'for (;;);'], stdio: 'ignore' });
    return cluster.stopLater({ stop: () => loop.stop(0, 'SIGKILL') });
  });
  const responseMs = 2 * LIMITS.requestTimeoutMsDefault;
  const steady = new Steady({
    processes: targets.map(({ wsUrl }) => wsUrl),
    rate,
    groups,
    ttlMs: 30_000,
    responseMs,
  });
  steady.start();
  await pause(busySeconds * 1_000);
  await steady.stop();
  await Promise.all(loops.map((loop) => loop.stop()));
  if (steady.wrong.length > 0) throw new Error(`violations: ${steady.wrong.join('; ')}`);
  const beside = `${busySeconds} s beside ${busyLoops} busy loops`;
  return [
    { what: `${beside}: evictions`, value: (await evictions())[0], unit: '', target: 0 },
    { what: `${beside}: slowest op`, value: quantile(steady.take().tookMs, 1), unit: 'ms', target: Infinity },
  ];
}

export function figureLine({ what, value, unit, target }: Figure): string {
  const text = (number: number): string => `${number.toFixed(0)} ${unit}`.trim();
  const verdict = target === Infinity ? '' : ` (target ${text(target)}${value > target ? ': MISSED' : ''})`;
  return `${what}: ${text(value)}${verdict}`;
}
