/**
 * Reads from /proc how many cores each process used: its main thread, and its other threads, busiest first.
 * Sampling is continuous, and the measured time is selected from the samples afterwards.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { sum } from './results/statistics.ts';

const SAMPLE_MS = 250;
/**
 * USER_HZ: the unit of CPU times in /proc on almost every Linux system, regardless of the kernel's tick rate.
 */
const TICKS_PER_SECOND = 100;

interface Sample {
  readonly wallMs: number;
  /** CPU ticks by thread or process label. */
  readonly ticks: ReadonlyMap<string, number>;
}

/** Samples CPU times periodically until it is stopped. */
export class TickSampler {
  private readonly read: () => Map<string, number>;
  private readonly samples: Sample[] = [];
  private readonly timer: NodeJS.Timeout;

  constructor(read: () => Map<string, number>) {
    this.read = read;
    this.sample();
    this.timer = setInterval(() => this.sample(), SAMPLE_MS);
  }

  stop(): void {
    clearInterval(this.timer);
    this.sample();
  }

  /** Cores used between two wall-clock times, for each key of the final sample. */
  between(fromWallMs: number, toWallMs: number): Map<string, number> {
    const from = this.samples.findLast((sample) => sample.wallMs <= fromWallMs) ?? this.samples[0];
    // Use the last sample before the end, because the load driver may have exited by the next one.
    const to = this.samples.findLast((sample) => sample.wallMs <= toWallMs) ?? this.samples.at(-1)!;
    const seconds = Math.max(SAMPLE_MS, to.wallMs - from.wallMs) / 1000;
    const cores = new Map<string, number>();
    for (const [key, ticks] of to.ticks)
      cores.set(key, (ticks - (from.ticks.get(key) ?? 0)) / TICKS_PER_SECOND / seconds);
    return cores;
  }

  private sample(): void {
    this.samples.push({ wallMs: performance.timeOrigin + performance.now(), ticks: this.read() });
  }
}

export interface ProcessCpu {
  readonly total: number;
  readonly main: number;
  /** Cores used by each of the other threads, busiest first. */
  readonly others: readonly number[];
}

export class CpuSampler {
  private readonly pids: ReadonlyMap<string, number>;
  private readonly ticks: TickSampler;

  /** @param pids by label */
  constructor(pids: ReadonlyMap<string, number>) {
    this.pids = pids;
    this.ticks = new TickSampler(() => this.read());
  }

  stop(): void {
    this.ticks.stop();
  }

  /** Cores used between two wall-clock times. */
  between(fromWallMs: number, toWallMs: number): Map<string, ProcessCpu> {
    const used = this.ticks.between(fromWallMs, toWallMs);
    const usage = new Map<string, ProcessCpu>();
    for (const [label, pid] of this.pids) {
      let main = 0;
      const others: number[] = [];
      for (const [key, cores] of used) {
        if (!key.startsWith(`${label} `)) continue;
        if (key === `${label} ${pid}`) main = cores;
        else others.push(cores);
      }
      others.sort((a, b) => b - a);
      usage.set(label, { total: main + others.reduce((sum, cores) => sum + cores, 0), main, others });
    }
    return usage;
  }

  /** Returns ticks keyed by "<label> <thread id>". */
  private read(): Map<string, number> {
    const ticks = new Map<string, number>();
    for (const [label, pid] of this.pids) {
      for (const thread of threadsOf(pid)) {
        const used = ticksOf(`/proc/${pid}/task/${thread}/stat`);
        if (used !== undefined) ticks.set(`${label} ${thread}`, used);
      }
    }
    return ticks;
  }
}

function threadsOf(pid: number): string[] {
  try {
    return readdirSync(`/proc/${pid}/task`);
  } catch {
    return [];
  }
}

/** User plus system time from a /proc stat file; undefined if the process or thread has exited. */
export function ticksOf(path: string): number | undefined {
  try {
    const stat = readFileSync(path, 'latin1');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return Number(fields[11]) + Number(fields[12]);
  } catch {
    return undefined;
  }
}

/** Resident memory of a process, in bytes. */
export function residentBytes(pid: number): number {
  return statusBytes(pid, 'VmRSS');
}

/** Peak resident memory of a process, in bytes. */
export function peakResidentBytes(pid: number): number {
  return statusBytes(pid, 'VmHWM');
}

function statusBytes(pid: number, field: string): number {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1');
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1] ?? 0) * 1024;
}

/** Holdfast's main threads, workers and other threads, and the programs beside it. */
export type CoresByPart = Readonly<Record<'front' | 'lanes' | 'other' | 'etcd' | 'load' | 'relay', number>>;

/** @param workers workers per process, which are assumed to be its busiest threads besides the main thread */
export function coresByPart(cpu: ReadonlyMap<string, ProcessCpu>, workers = 1): CoresByPart {
  const of = (prefix: string, part = (used: ProcessCpu): number => used.total): number =>
    sum([...cpu].map(([label, used]) => (label.startsWith(prefix) ? part(used) : 0)));
  return {
    front: of('holdfast', ({ main }) => main),
    lanes: of('holdfast', ({ others }) => sum(others.slice(0, workers))),
    other: of('holdfast', ({ others }) => sum(others.slice(workers))),
    ...{ etcd: of('etcd'), load: of('load'), relay: of('relay') },
  };
}
