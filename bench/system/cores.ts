/**
 * Measures the cores used by each server including its child processes. PostgreSQL has one per connection.
 */
import { readFileSync } from 'node:fs';
import { TickSampler, ticksOf } from '../../loadtest/cpu.ts';

export class CoresSampler {
  private readonly ticks: TickSampler;

  /** @param roots pids by label */
  constructor(roots: ReadonlyMap<string, number>) {
    this.ticks = new TickSampler(
      () => new Map([...roots].map(([label, pid]) => [label, ticksBelow(pid)] as const)),
    );
  }

  stop(): void {
    this.ticks.stop();
  }

  /** Cores by label between two wall-clock times. */
  between(fromWallMs: number, toWallMs: number): Record<string, number> {
    const used = this.ticks.between(fromWallMs, toWallMs);
    // The difference is negative if a child process has exited.
    return Object.fromEntries([...used].map(([label, cores]) => [label, Math.max(0, cores)]));
  }
}

/** User plus system time of a process and all its living descendants. */
function ticksBelow(pid: number): number {
  const own = ticksOf(`/proc/${pid}/stat`);
  return own === undefined ? 0 : own + childrenOf(pid).reduce((sum, child) => sum + ticksBelow(child), 0);
}

function childrenOf(pid: number): number[] {
  try {
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').split(' ');
    return children.filter((child) => child !== '').map(Number);
  } catch {
    return [];
  }
}
