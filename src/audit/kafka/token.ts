/** Access tokens for Kafka's login mechanism OAUTHBEARER. */
import * as z from 'zod';
import { readTokenFile, type TokenEndpoint, type TokenSource } from '../../platform/config/kafka.ts';
import { LIMITS } from '../../platform/limits.ts';
import { lastUsable } from '../../platform/secrets/last-usable.ts';
import { causesOf } from './errors.ts';

interface CachedToken {
  readonly token: Promise<string>;
  refreshAt: number;
}

const tokenResponse = z.object({ access_token: z.string().min(1), expires_in: z.coerce.number().catch(0) });
const errorResponse = z.object({ error: z.string().regex(/^[a-z_]{1,40}$/) });

/** Tokens are cached because every connection logs in, and providers limit how many tokens they issue. */
const cache = new WeakMap<TokenEndpoint, CachedToken>();
const readers = new WeakMap<TokenSource, () => string>();

/** Called for each login, also when a broker asks an open connection to log in again. */
export async function tokenOf(source: TokenSource): Promise<string> {
  if ('token' in source) return source.token;
  if ('file' in source) {
    if (!readers.has(source))
      readers.set(
        source,
        lastUsable(() => readTokenFile(source.file)),
      );
    return readers.get(source)!();
  }
  const cached = cache.get(source);
  if (cached !== undefined && performance.now() < cached.refreshAt) return cached.token;
  const entry: CachedToken = {
    refreshAt: Infinity,
    token: requestToken(source).then(
      ({ access_token: token, expires_in: seconds }) => {
        entry.refreshAt = performance.now() + (seconds * 1_000) / 2;
        return token;
      },
      (error: unknown) => {
        cache.delete(source);
        throw new Error(`token-url ${new URL(source.url).origin} gave no token: ${causesOf(error)}`);
      },
    ),
  };
  cache.set(source, entry);
  return entry.token;
}

/** Drops the cached token after a broker has rejected it. */
export function forgetToken(source: TokenSource): void {
  if ('url' in source) cache.delete(source);
}

async function requestToken(endpoint: TokenEndpoint): Promise<z.infer<typeof tokenResponse>> {
  const { url, clientId, clientSecret, scope } = endpoint;
  const credentials = btoa(`${encodeURIComponent(clientId)}:${encodeURIComponent(clientSecret)}`);
  const response = await fetch(url, {
    method: 'POST',
    headers: { authorization: `Basic ${credentials}`, accept: 'application/json' },
    body: new URLSearchParams({ grant_type: 'client_credentials', ...(scope !== undefined && { scope }) }),
    redirect: 'error',
    // Shorter than the login that waits for it, so that this cause is the one reported.
    signal: AbortSignal.timeout(LIMITS.kafkaTimeoutMs * 0.8),
  });
  const body: unknown = await response.json().catch(() => undefined);
  const parsed = tokenResponse.safeParse(body);
  if (response.ok && parsed.success) return parsed.data;
  throw new Error(
    `status ${response.status}, ${errorResponse.safeParse(body).data?.error ?? 'no access_token'}`,
  );
}
