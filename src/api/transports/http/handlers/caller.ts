/** `GET /v1/caller`: the caller's identity, rights and quotas. */
import type { Quota } from '../../../../platform/config/access/allowances.ts';
import type { Caller, Key } from '../../../../protocol/responses.ts';
import type { Authenticator } from '../../../identity/auth.ts';
import type { Exchange } from '../exchange.ts';

/** Returns the response body. Admins also see the keys within their own scope, without secrets. */
export function reportCaller(auth: Authenticator, { identity }: Pick<Exchange, 'identity'>): string {
  const { principal, namespace, prefixes, rights, credential, rate } = identity;
  const keys = (): Key[] =>
    auth.sources
      .list(auth.wallNow())
      .filter((key) => key.namespace === namespace && identity.covers(key.prefixes))
      .map(withoutOperators);
  return JSON.stringify({
    principal,
    namespace,
    prefixes: prefixes?.map(String),
    rights,
    ...(Number.isFinite(credential.expiresAt) && { expires: new Date(credential.expiresAt).toISOString() }),
    ...rate.rate,
    quotas: [
      quotaOf(auth.quotas, 'principals', principal),
      quotaOf(auth.quotas, 'namespaces', namespace),
    ].filter((quota) => quota !== undefined),
    needsKey: auth.needsKey,
    ...(identity.can('audit') && auth.needsKey && { keys: keys() }),
  } satisfies Caller);
}

function quotaOf(
  quotas: readonly Quota[],
  scope: Quota['scope'],
  name: string,
): Caller['quotas'][number] | undefined {
  const ofScope = quotas.filter((quota) => quota.scope === scope);
  const found = ofScope.find((quota) => quota.name === name) ?? ofScope.find((quota) => quota.name === '*');
  if (found === undefined) return undefined;
  const { locks, waiters, sessions, sockets } = found;
  return { of: scope === 'principals' ? 'principal' : 'namespace', locks, waiters, sessions, sockets };
}

/** The operators who manage keys, and their comments, may belong to other namespaces. */
function withoutOperators(key: Key): Key {
  return { ...key, createdBy: undefined, revokedBy: undefined, comment: undefined };
}
