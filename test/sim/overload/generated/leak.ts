/** A caller that never releases, and a memory limit that it reaches within seconds. */
import type { SimProcess } from '../../process.ts';
import type { ApplicationKind } from './kinds.ts';
import { type Call, tokenOf, type Wire } from './wire.ts';

const TTL_MS = 10_000;
/** By then its last requests have left the queues, and their locks have expired. */
export const RECOVERY_MS = TTL_MS + 6_000;
const MIB = 2 ** 20;
/** More than any lock of an application counts as, and about as much as one of the leak. */
const LOCK_BYTES = 800;
const STEPS_TO_FILL = 200;
const PROBES = 50;

export class Leak {
  /** When an owner was first full. */
  fullAt = Infinity;
  unservedProbes = PROBES;
  openProbes = PROBES;
  private readonly wire: Wire;
  private readonly allowedBytes: number;
  private sent = 0;

  constructor(applications: readonly ApplicationKind[], wire: Wire) {
    this.wire = wire;
    this.allowedBytes = applications.reduce((sum, { locks }) => sum + locks * LOCK_BYTES, 2 * MIB);
  }

  /** Also gives the limit to owners that have just joined. */
  watch(now: number, processes: readonly SimProcess[]): void {
    const { allowedBytes } = this;
    const limitBytes = Math.min(8 * allowedBytes, (allowedBytes + 160 * MIB) / 0.75);
    for (const { worker } of processes.flatMap(({ workers }) => workers)) {
      Object.assign(worker.host.dependencies, { memory: { limitBytes, residentBytes: () => 0 } });
      if (worker.host.counters.memoryUse.isFull) this.fullAt = Math.min(this.fullAt, now);
    }
  }

  step(): void {
    this.acquire(Math.ceil(this.allowedBytes / LOCK_BYTES / STEPS_TO_FILL), () => {});
  }

  probe(): void {
    this.acquire(PROBES, (outcome) => {
      this.openProbes--;
      if (outcome === 'ok') this.unservedProbes--;
    });
  }

  private acquire(length: number, onResponse: Call[1]): void {
    const next = (): Call => {
      const lockToken = tokenOf(`leak-${this.sent++}`);
      return [{ op: 'acquire', name: lockToken.padEnd(500, '-'), lockToken, ttlMs: TTL_MS }, onResponse];
    };
    this.wire(Array.from({ length }, next));
  }
}
