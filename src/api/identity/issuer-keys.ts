/**
 * The public keys of an issuer. Keys at a URL are fetched at startup, then every `issuerKeysEveryMs`, and
 * sooner when a token names an unknown key. While the issuer is unreachable, the last fetched keys stay in
 * use.
 */
import { createLocalJWKSet, createRemoteJWKSet, customFetch, type JWTVerifyGetKey } from 'jose';
import { type Issuer, parsePublicKeys, type PublicKeys } from '../../platform/config/access/issuers.ts';
import { LIMITS } from '../../platform/limits.ts';

export interface IssuerKeys {
  readonly get: JWTVerifyGetKey;
  close(): void;
}

/** @param failed called with the reason when fetching fails, once per outage */
export function openIssuerKeys({ jwks }: Issuer, failed: (why: string) => void): IssuerKeys {
  if (!(jwks instanceof URL))
    return { get: createLocalJWKSet(jwks as Parameters<typeof createLocalJWKSet>[0]), close() {} };
  let isFailing = false;
  const keys = createRemoteJWKSet(jwks, {
    timeoutDuration: LIMITS.issuerKeysTimeoutMs,
    // Old keys are better than none. The timer below replaces them.
    cacheMaxAge: Infinity,
    [customFetch]: async (url, options) => {
      try {
        const found = await fetchKeys(url, options);
        isFailing = false;
        return Response.json(found);
      } catch (error) {
        if (!isFailing) failed(reasonOf(error));
        isFailing = true;
        throw error;
      }
    },
  });
  // The failure has already been reported through `failed`.
  const reload = (): void => void keys.reload().catch(() => undefined);
  reload();
  const timer = setInterval(reload, LIMITS.issuerKeysEveryMs).unref();
  return { get: keys, close: () => clearInterval(timer) };
}

async function fetchKeys(url: string, options: RequestInit): Promise<PublicKeys> {
  const response = await fetch(url, options);
  if (response.status !== 200) {
    await response.body?.cancel();
    throw new Error(`it responded with status ${response.status}`);
  }
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of response.body ?? []) {
    size += (chunk as Uint8Array).length;
    if (size > LIMITS.issuerKeysBytesMax) throw new Error('its response is too large');
    chunks.push(chunk as Uint8Array);
  }
  const keys = parsePublicKeys(Buffer.concat(chunks).toString());
  if (typeof keys === 'string') throw new Error(`its response ${keys}`);
  return keys;
}

/** `fetch` hides the reason of a failed connection in `cause`. */
function reasonOf(error: unknown): string {
  const { message, cause } = error as Error;
  return cause instanceof Error ? cause.message || String((cause as NodeJS.ErrnoException).code) : message;
}
