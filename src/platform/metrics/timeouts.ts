/** The metrics and the log of expired claims and of waits that timed out, in this process's slots. */
import { Counter, Registry } from 'prom-client';
import type { Clock } from '../clock.ts';
import type { Log } from '../log.ts';
import { EXPIRY_SAMPLES_MAX, type Principal, type TimeoutCounts, TimeoutTally } from './timeout-tally.ts';

type SeesPrincipal = (principal: Principal) => boolean;

const LOG_WINDOW_MS = 60_000;
/** Each gets EXPIRY_SAMPLES_MAX lines, so one that lets locks expire by design doesn't hide the others. */
export const LOGGED_PRINCIPALS_MAX = 20;

export class TimeoutMetrics {
  private readonly totals = new TimeoutTally();
  private readonly clock: Clock;
  private readonly log: Log<'info'>;
  /** The lines of each principal in the current window. */
  private readonly logged = new Map<TimeoutCounts, number>();
  private windowEndsAt = -Infinity;

  constructor(clock: Clock, log: Log<'info'>) {
    this.clock = clock;
    this.log = log;
  }

  receive(report: readonly TimeoutCounts[]): void {
    this.totals.add(report);
    const now = this.clock.now();
    if (now >= this.windowEndsAt) {
      this.windowEndsAt = now + LOG_WINDOW_MS;
      this.logged.clear();
    }
    for (const counts of report) if (counts.expired > 0) this.logSamples(counts);
  }

  /**
   * In the Prometheus text format 0.0.4.
   * @param known get series even at 0, because a rate misses the first increase of a series that has just appeared
   */
  metricsText(sees: SeesPrincipal, known: readonly Principal[]): Promise<string> {
    const registry = new Registry();
    const perPrincipal = { labelNames: ['lock_namespace', 'principal'], registers: [registry] };
    const expired = new Counter({
      name: 'holdfast_expired_total',
      help: "Claims that ended because their TTL, or their session's, ran out. Without a namespace: all principals beyond the first 1,000.",
      ...perPrincipal,
    });
    const waitTimeouts = new Counter({
      name: 'holdfast_wait_timeouts_total',
      help: 'Waits that left the queue because their time was up. Standby waiters do not count.',
      ...perPrincipal,
    });
    const shown = new TimeoutTally();
    shown.add(this.totals.all);
    for (const principal of known) shown.of(principal);
    for (const counts of shown.all.filter(sees)) {
      const labels = { lock_namespace: counts.namespace, principal: counts.principal };
      expired.inc(labels, counts.expired);
      waitTimeouts.inc(labels, counts.waitTimeouts);
    }
    return registry.metrics();
  }

  private logSamples(counts: TimeoutCounts): void {
    const total = this.totals.of(counts);
    const lines = this.logged.get(total) ?? 0;
    if (lines === 0 && this.logged.size >= LOGGED_PRINCIPALS_MAX) return;
    const samples = counts.samples.slice(0, EXPIRY_SAMPLES_MAX - lines);
    this.logged.set(total, lines + samples.length);
    const { namespace, principal } = counts;
    for (const { name, owner, inSession } of samples)
      this.log.info(
        { namespace, principal, lock: name, owner },
        inSession ? 'a lock expired with its session' : 'a lock expired',
      );
  }
}
