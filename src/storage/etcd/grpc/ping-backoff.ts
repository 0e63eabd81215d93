/**
 * How often a thread may ping the members of one shard. A server that finds pings too frequent closes the
 * connection with `too_many_pings`, without naming its limit. Later connections then ping half as often.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { nextBackoffMs } from '../../../platform/backoff.ts';

export class PingBackoff {
  intervalMs: number = LIMITS.etcdPingMsMin;

  get isSlowed(): boolean {
    return this.intervalMs > LIMITS.etcdPingMsMin;
  }

  /** Returns true if a connection that was lost for `reason` had sent too many pings. */
  slowDownIfAsked(reason: string): boolean {
    if (!reason.includes('too_many_pings')) return false;
    this.intervalMs = nextBackoffMs(this.intervalMs, LIMITS.etcdPingMsMax);
    return true;
  }
}
