/** Turns the claims of a verified token into principal, namespace, prefixes and rights. */
import type { Issuer, TokenRule } from '../../platform/config/access/issuers.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Grants } from './identity.ts';

export type Claims = Readonly<Record<string, unknown>>;

const SCOPES = /(?:^|\.)(?:scope|scopes|scp)$/;

/** Thrown when a claim cannot be substituted into a template. */
class UnusableClaim extends Error {}

/** Returns what the token grants, or a message that explains why it grants nothing. */
export function grantsOf(issuer: Issuer, claims: Claims): Grants | string {
  const rule = issuer.rules.find((one) => matches(one, claims));
  if (rule === undefined) return 'no rule of the keys file matches its claims';
  try {
    return {
      principal: fillTemplate(issuer.principal, claims, LIMITS.principalBytesMax),
      namespace: fillTemplate(rule.namespace, claims, LIMITS.namespaceBytesMax),
      prefixes: rule.prefixes?.map((prefix) => fillTemplate(prefix, claims, LIMITS.nameBytesMax)),
      rights: rule.rights,
    };
  } catch (error) {
    if (error instanceof UnusableClaim) return error.message;
    throw error;
  }
}

function matches({ claims: wanted }: TokenRule, claims: Claims): boolean {
  return Object.entries(wanted).every(([name, value]) => {
    if (SCOPES.test(name) && typeof value === 'string') return hasScopes(claims, name, value);
    const found = claimOf(claims, name);
    return Array.isArray(found) ? found.includes(value) : found === value;
  });
}

/** Providers write scopes as a list or as one string with spaces, and call the claim `scope` or `scp`. */
function hasScopes(claims: Claims, name: string, wanted: string): boolean {
  const found = claimOf(claims, name) ?? (name === 'scope' ? claimOf(claims, 'scp') : undefined);
  const granted = typeof found === 'string' ? found.split(' ').filter((scope) => scope !== '') : found;
  if (!Array.isArray(granted)) return false;
  return granted.includes(wanted) || wanted.split(' ').every((scope) => granted.includes(scope));
}

/**
 * Follows a path such as `kubernetes.io.serviceaccount.name`. A dot may be a separator or part of a name, so
 * every split is tried, longest name first.
 */
function claimOf(value: unknown, path: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  const members = value as Claims;
  if (Object.hasOwn(members, path)) return members[path];
  for (let dot = path.lastIndexOf('.'); dot > 0; dot = path.lastIndexOf('.', dot - 1)) {
    const name = path.slice(0, dot);
    const found = Object.hasOwn(members, name) ? claimOf(members[name], path.slice(dot + 1)) : undefined;
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * Substitutes each `${claim}`. The claim must be a number or a non-empty string: all callers
 * with an empty claim would share their principal, namespace or names.
 */
function fillTemplate(template: string, claims: Claims, bytesMax: number): string {
  const text = template.replaceAll(/\$\{([^}]*)\}/g, (_, name: string) => {
    const value = claimOf(claims, name);
    const isUsable = typeof value === 'number' || (typeof value === 'string' && value !== '');
    if (!isUsable) throw new UnusableClaim(`its claim ${name} is missing, or neither a string nor a number`);
    return String(value);
  });
  if (/[\p{Cc}\p{Cs}]/u.test(text)) throw new UnusableClaim(`a claim for ${template} has control characters`);
  if (Buffer.byteLength(text) > bytesMax) {
    throw new UnusableClaim(`a claim for ${template} is too long: more than ${bytesMax} bytes`);
  }
  return text;
}
