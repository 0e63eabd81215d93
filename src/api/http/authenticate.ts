/**
 * Finds out who sends a request, before any work is done for it.
 *
 *   ─► known ─► go
 *   ├─► a token that is not known yet ─ verified ─► known
 *   └─► nobody ─► 401, or 429 rate_limited by address
 */
import type { Clock } from '../../platform/clock.ts';
import { type Authenticator, UNAUTHENTICATED, UNCHECKED } from '../auth/auth.ts';
import { Identity } from '../auth/identity.ts';
import type { Exchange } from './exchange.ts';

export interface AuthenticationContext {
  readonly auth: Authenticator;
  readonly clock: Clock;
}

/**
 * Calls `go` once the caller is known, or answers with an error.
 *
 * @param authorization the Authorization header; '' = none
 * @returns true: a token must be verified first, so `go` is called later
 */
export function authenticate(
  context: AuthenticationContext,
  exchange: Exchange,
  authorization: string,
  go: () => void,
): boolean {
  const { auth, clock } = context;
  const identity = auth.authenticate(authorization);
  if (identity instanceof Identity) {
    exchange.identity = identity;
    go();
    return false;
  }
  // Verifying a token is work, too, so strangers pay for it in advance.
  const bucket = auth.strangers.of(exchange.remoteAddress);
  if (bucket?.take(1, clock.now()) === 0) {
    auth.rejections.count('rate');
    exchange.rateLimited(bucket.waitMs);
    return false;
  }
  if (identity === UNAUTHENTICATED) {
    const unusable = auth.whyUnusable(authorization);
    if (unusable === undefined) exchange.unauthenticated();
    else exchange.rejectToken(unusable);
    return false;
  }
  auth
    .check(authorization)
    .then((found) => {
      if (!exchange.waiting) return;
      if (!(found instanceof Identity)) return exchange.rejectToken(found);
      bucket?.charge(-1);
      exchange.identity = found;
      go();
    })
    .catch((error: unknown) => exchange.crashed(error));
  return identity === UNCHECKED;
}
