/**
 * Finds processes that seem to have died although their leases have not expired yet: they have terms, but no
 * link to or from this process. This is only a hint, which workers use to prepare a takeover.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { PeerReport } from '../../cluster/peers/peers.ts';

export class SilentProcesses {
  private readonly onChange: (processes: readonly string[]) => void;
  /** For each process without a link, the time at which that was first seen. */
  private since = new Map<string, number>();
  private reported = '';

  constructor(onChange: (processes: readonly string[]) => void) {
    this.onChange = onChange;
  }

  /**
   * @param links the outgoing links to all other living processes
   * @param heard the processes that have a live link to this one
   */
  update(
    links: readonly Pick<PeerReport, 'process' | 'state'>[],
    heard: readonly string[],
    now: number,
  ): void {
    const unlinked = links.filter(({ process, state }) => state !== 'up' && !heard.includes(process));
    this.since = new Map(unlinked.map(({ process }) => [process, this.since.get(process) ?? now]));
    const silent = [...this.since].filter(([, at]) => now - at >= LIMITS.silentAfterMs).map(([id]) => id);
    if (silent.join() === this.reported) return;
    this.reported = silent.join();
    this.onChange(silent);
  }
}
