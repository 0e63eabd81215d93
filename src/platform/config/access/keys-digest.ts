/** Lets processes compare their keys files. */
import { hash } from 'node:crypto';
import type { Callers } from './keys.ts';

const digests = new WeakMap<Callers, string>();

/** Equal for files that let the same callers do the same, whatever their layout, comments, order of keys and path. */
export function digestOf(callers: Callers): string {
  return digests.getOrInsertComputed(callers, ({ keys, issuers, allowances }) => {
    const entries = [
      ...keys.map(({ id, hash: secret, principal, namespace, prefixes, rights, expiresAt }) => {
        const hex = Buffer.from(secret).toString('hex');
        return [id, hex, principal, namespace, prefixes?.toSorted(), rights.toSorted(), expiresAt];
      }),
      ...issuers.map((issuer) => ({ ...issuer, jwksFile: undefined })),
      ...allowances.rates,
      ...allowances.quotas,
    ];
    const lines = entries.map((entry) => JSON.stringify(entry)).sort();
    return hash('sha256', lines.join('\n'), 'base64url').slice(0, 22);
  });
}
