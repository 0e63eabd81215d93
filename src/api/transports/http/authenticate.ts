/**
 * Authenticates a request before any work is done for it.
 *
 *   ─► a known key or token ─► proceed
 *   ├─► a new token ─ verified ─► proceed
 *   └─► no valid credential ─► 401, or 429 if the address is over its rate limit
 */
import type { Clock } from '../../../platform/clock.ts';
import { type Authenticator, UNAUTHENTICATED } from '../../identity/auth.ts';
import { Identity } from '../../identity/identity.ts';
import type { ShedReport } from '../../admission/overload/shed-report.ts';
import type { Exchange } from './exchange.ts';

export interface AuthenticationContext {
  readonly auth: Authenticator;
  readonly clock: Clock;
  readonly shedReport: Pick<ShedReport, 'count'>;
}

/** `pending`: a token must be verified first, so the request is accepted or rejected in a later turn. */
export type Authentication = 'accepted' | 'rejected' | 'pending';

/**
 * Calls `proceed` once the caller is authenticated, or responds with an error.
 *
 * @param authorization the Authorization header, or '' if there is none
 */
export function authenticate(
  context: AuthenticationContext,
  exchange: Exchange,
  authorization: string,
  proceed: () => void,
): Authentication {
  const { auth, clock } = context;
  const identity = auth.authenticate(authorization);
  if (identity instanceof Identity) {
    exchange.identity = identity;
    proceed();
    return 'accepted';
  }
  // Verifying a token costs CPU time, so it is charged to the address's rate limit first, and refunded on
  // success.
  const bucket = auth.addressRates.of(exchange.remoteAddress);
  if (bucket?.take(1, clock.now()) === 0) {
    auth.rejections.count('rate');
    exchange.rateLimited(bucket.waitMs);
    return 'rejected';
  }
  if (identity === UNAUTHENTICATED) {
    const unusable = auth.whyUnusable(authorization);
    if (unusable === undefined) exchange.unauthenticated();
    else exchange.rejectToken(unusable);
    return 'rejected';
  }
  auth
    .check(authorization)
    .then((found) => {
      if (!exchange.waiting) return;
      if (!(found instanceof Identity)) {
        if (found.code === 'overloaded') context.shedReport.count('access_token');
        return exchange.rejectToken(found);
      }
      bucket?.charge(-1);
      exchange.identity = found;
      proceed();
    })
    .catch((error: unknown) => exchange.crashed(error));
  return 'pending';
}
