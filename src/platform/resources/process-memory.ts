/** How close this process is to running out of memory. Standby copies give way before it does. */
import { freemem } from 'node:os';
import { MessageChannel } from 'node:worker_threads';
import { systemFile } from './cgroups.ts';
import type { Clock } from '../clock.ts';
import { LIMITS } from '../limits.ts';

/** The process's memory is measured at most this often. A worker loads about 20 MB in this time. */
const MEMORY_CHECK_MS = 50;

export interface MemoryLimit {
  readonly limitBytes: number;
  /** The memory that the kernel can't reclaim, which excludes mapped files. 0 if it can't be measured now. */
  residentBytes(): number;
}

export function residentBytes(): number {
  if (process.platform !== 'linux') return process.memoryUsage.rss();
  return 1_024 * numberAfter('RssAnon:', '/proc/self/status');
}

export interface ProcessMemory {
  /**
   * The part of its tightest limit that the process uses, from 0 to 1.
   * @throws Error if no file descriptor is free, because Linux reports memory in files
   */
  usedShare(): number;
  /** Gives up a buffer. If memory is or becomes short, it is freed without waiting for a garbage collection. */
  free(buffer: ArrayBuffer): void;
}

/** The limits of `ulimit -v` and `ulimit -d`, by the field of /proc/self/status that counts towards each. */
const RESOURCE_LIMITS = { VmSize: 'address space', VmData: 'data size' };

export class SystemMemory implements ProcessMemory, MemoryLimit {
  limitBytes: number;
  readonly residentBytes = residentBytes;
  private readonly clock: Pick<Clock, 'now'>;
  private readonly resourceLimits = Object.entries(RESOURCE_LIMITS)
    .map(([field, name]) => ({ field, bytes: numberAfter(`Max ${name}`, '/proc/self/limits') }))
    .filter(({ bytes }) => bytes > 0);
  private garbage: WeakRef<ArrayBuffer>[] = [];
  private share = 0;
  private measuredAt = -Infinity;

  constructor(clock: Pick<Clock, 'now'>, limitBytes: number) {
    this.clock = clock;
    this.limitBytes = limitBytes;
  }

  usedShare(): number {
    const now = this.clock.now();
    if (now - this.measuredAt < MEMORY_CHECK_MS) return this.share;
    const resident = process.memoryUsage.rss();
    this.measuredAt = now;
    // Other programs use the machine's memory too. Only Linux counts reclaimable caches as available.
    const reachable = process.platform === 'linux' ? resident + freemem() : Infinity;
    const reserved = this.resourceLimits.map(
      ({ field, bytes }) => (1_024 * numberAfter(`${field}:`, '/proc/self/status')) / bytes,
    );
    this.share = Math.max(resident / Math.min(this.limitBytes, reachable), ...reserved);
    this.freeGarbageIfShort();
    return this.share;
  }

  free(buffer: ArrayBuffer): void {
    this.garbage = [...this.garbage.filter((one) => one.deref() !== undefined), new WeakRef(buffer)];
    this.freeGarbageIfShort();
  }

  /** Only in a shortage, because after the first transfer V8 checks every typed array access in this thread. */
  private freeGarbageIfShort(): void {
    if (this.share < LIMITS.standbyLoadMemoryShare || this.garbage.length === 0) return;
    const buffers = this.garbage.splice(0).flatMap((one) => one.deref() ?? []);
    const { port1, port2 } = new MessageChannel();
    // Closing the channel discards the message, which owns the memory by then.
    port1.postMessage(undefined, buffers);
    port2.close();
  }
}

/** Returns 0 if no line of the file begins with the label and a number. */
function numberAfter(label: string, file: string): number {
  return Number(new RegExp(`^${label}\\s+(\\d+)`, 'm').exec(systemFile(file))?.[1] ?? 0);
}
