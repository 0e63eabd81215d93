/** Counts rejected callers and requests by cause, for `holdfast_refusals_total`. */
import type { AuditTrail } from '../../audit/query.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Rejected } from '../../worker/channel/rejected.ts';

export const CAUSES = [
  /** Neither an API key nor a token was sent. */
  'no_key',
  'wrong_key',
  'expired_key',
  'wrong_token',
  'expired_token',
  /** The request came from a web page whose origin is not allowed. */
  'origin',
  /** The name in the Host header is not allowed. */
  'host',
  /** The caller lacks the right for the request. */
  'right',
  /** The caller has the right, but not for this name. */
  'name',
  /** The caller sent too many requests. */
  'rate',
  /** The caller has too many sockets. Other quotas are in `holdfast_ops_total`. */
  'quota',
] as const;
export type Cause = (typeof CAUSES)[number];

export class Rejections {
  /** Ops that were rejected because the caller lacked permission. */
  readonly requests = new Rejected();
  private readonly counts = new Map<Cause, number>(CAUSES.map((cause) => [cause, 0]));

  count(cause: Cause, rejected = 1): void {
    this.counts.set(cause, this.counts.get(cause)! + rejected);
  }

  of(cause: Cause): number {
    return this.counts.get(cause)!;
  }

  /** From now on, passes new rejections to the audit trail once per second. */
  reportTo(trail: AuditTrail): void {
    let reported = this.of('rate');
    const report = (): void => {
      const forbidden = this.requests.take();
      if (forbidden !== undefined) trail.rejected('forbidden', forbidden);
      const count = this.of('rate') - reported;
      if (count > 0) trail.rejected('rate_limited', { count, samples: [] });
      reported += count;
    };
    setInterval(report, LIMITS.rejectedEveryMs).unref();
  }

  entries(): Iterable<readonly [Cause, number]> {
    return this.counts.entries();
  }
}
