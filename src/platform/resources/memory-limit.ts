/** The memory limit of this process. A container can be resized while it runs. */
import { totalmem } from 'node:os';
import type { Clock, Timer } from '../clock.ts';
import type { Log } from '../log.ts';
import { groupMemory } from './cgroups.ts';

const POLL_MS = 5_000;

/**
 * The container's limit, or else the machine's memory.
 * @param root the folder that contains `proc` and `sys`
 * @throws Error if no file descriptor is free
 */
export function systemMemoryBytes(root = '/'): number {
  const { maxBytes, highBytes, reservations } = groupMemory(root);
  // Node may know further limits of the system, but on cgroup v1 it takes a reservation for one.
  const constrained = process.constrainedMemory() || Infinity;
  return Math.min(
    totalmem(),
    maxBytes,
    highBytes,
    reservations.includes(constrained) ? Infinity : constrained,
  );
}

export class MemoryLimitWatcher {
  bytes: number;
  private readonly isFixed: boolean;
  private readonly clock: Clock;
  private readonly log: Log<'info' | 'debug'>;
  private timer: Timer | undefined;

  /** @param fixedBytes the setting, which takes precedence */
  constructor(fixedBytes: number | undefined, clock: Clock, log: Log<'info' | 'debug'>) {
    this.bytes = fixedBytes ?? systemMemoryBytes();
    this.isFixed = fixedBytes !== undefined;
    this.clock = clock;
    this.log = log;
  }

  start(onChange: (bytes: number) => void): void {
    if (this.isFixed) return;
    this.timer = this.clock.after(POLL_MS, () => {
      this.start(onChange);
      const bytes = this.read();
      if (bytes === this.bytes) return;
      this.log.info({ fromBytes: this.bytes, toBytes: bytes }, 'the memory limit has changed');
      this.bytes = bytes;
      onChange(bytes);
    });
  }

  stop(): void {
    this.timer?.cancel();
  }

  private read(): number {
    try {
      return systemMemoryBytes();
    } catch (error) {
      this.log.debug({ err: error }, 'the memory limit could not be read, so the last one applies');
      return this.bytes;
    }
  }
}
