/**
 * Explains to operators why a shard cannot be used. The log gets a message when an
 * outage begins, when its reason changes, and every minute while it lasts; `/readyz`
 * shows the current reason.
 *
 *   up ─ lost ─► down ─ back ─► up
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import type { Outage } from '../../storage/outage.ts';

export class Outages {
  private readonly log: Log<'info' | 'warn'>;
  private readonly clock: Clock;
  private readonly current = new Map<string, Outage>();
  /**
   * When each message was last logged. The members of an etcd cluster may take turns failing for different
   * reasons, and each reason should not be logged every time it comes up.
   */
  private readonly loggedAt = new Map<string, number>();
  /** Shards whose outage was logged. */
  private readonly logged = new Set<string>();

  constructor(log: Log<'info' | 'warn'>, clock: Clock) {
    this.log = log;
    this.clock = clock;
  }

  of(shard: string): Outage | undefined {
    return this.current.get(shard);
  }

  lost(shard: string, outage: Outage): void {
    this.current.set(shard, outage);
    this.report(shard, outage);
  }

  back(shard: string): void {
    this.current.delete(shard);
    if (this.logged.delete(shard)) this.log.info({ shard }, `shard ${shard} is available`);
  }

  /** Logs ongoing outages again. Called periodically. */
  remind(): void {
    for (const [shard, outage] of this.current) this.report(shard, outage);
  }

  private report(shard: string, { detail, endsAt }: Outage): void {
    const now = this.clock.now();
    for (const [message, at] of this.loggedAt)
      if (now - at >= LIMITS.outageLogIntervalMs) this.loggedAt.delete(message);
    const isFault = endsAt === undefined;
    const message = isFault ? `shard ${shard} can't be used: ${detail}` : `shard ${shard} is ${detail}`;
    if (this.loggedAt.has(message)) return;
    this.loggedAt.set(message, now);
    this.logged.add(shard);
    this.log[isFault ? 'warn' : 'info']({ shard }, message);
  }
}
