/**
 * The `issuers:` section of the keys file: identity providers whose access tokens (JWT) are accepted in
 * addition to API keys, and the rules that map claims to rights.
 */
import { createPublicKey, type webcrypto } from 'node:crypto';
import { dirname } from 'node:path';
import * as z from 'zod';
import { LIMITS } from '../../limits.ts';
import { isLoopback } from '../urls/address.ts';
import { ConfigError, shown } from '../error.ts';
import { absolutePath } from '../path.ts';
import { type Right, rights } from './rights.ts';
import { integer, oneOf, strict } from '../schema.ts';
import { readText } from '../text-file.ts';

/** Public-key signatures only. `none` and the HMAC algorithms can never be enabled. */
const ALGORITHMS = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
] as const;
const LEEWAY_MS_DEFAULT = 30_000;

/** A set of public keys, as RFC 7517 defines it. */
export interface PublicKeys {
  readonly keys: readonly Readonly<Record<string, unknown>>[];
}

/** Applies to tokens that match all of `claims`. Strings may contain `${claim}`. */
export interface TokenRule {
  readonly claims: Readonly<Record<string, string | number | boolean>>;
  readonly namespace: string;
  readonly prefixes: readonly string[] | undefined;
  readonly rights: readonly Right[];
}

export interface Issuer {
  /** The `iss` claim of the issuer's tokens. */
  readonly issuer: string;
  /** The `aud` claim must contain one of these values. */
  readonly audience: readonly string[];
  /** The URL of the issuer's public keys, or the keys themselves. */
  readonly jwks: URL | PublicKeys;
  /** The file that the keys were read from, if any. */
  readonly jwksFile?: string;
  readonly algorithms: readonly string[];
  /** Tolerated clock skew between the issuer and the service. */
  readonly leewayMs: number;
  /** May contain `${claim}`. */
  readonly principal: string;
  /** The first rule that matches a token applies. */
  readonly rules: readonly TokenRule[];
}

const ISSUER = 'the iss claim of the tokens, such as https://id.example.com';
const AUDIENCE = 'the aud claim of the tokens, or a list of accepted values';
const JWKS = 'an https:// address of a JWKS, or the path of a JWKS file';
const ALLOWED = `a list of one or more of ${ALGORITHMS.join(', ')}`;
const CLAIMS = `up to ${LIMITS.ruleClaimsMax} claims, each with a string, a number, true or false`;
const PREFIXES = `a list of 1–${LIMITS.keyPrefixesMax} prefixes, or none for all names`;
const TEMPLATE = 'a string in which ${claim} stands for the value of a claim';
const SEPARATOR =
  'a prefix with a separator after its last claim, such as ${team}/. Otherwise team a would get the names of team ab';
const OWN_PRINCIPAL =
  "a template such as 'sso:${sub}'. With the default, two issuers' callers with the same sub would be one principal";
const RULES = `a list of 1–${LIMITS.issuerRulesMax} rules`;

const text = (allowed: string): z.ZodString => z.string(allowed).regex(/^[^\p{Cc}\p{Cs}]{1,1024}$/u, allowed);

const ruleSchema = strict({
  claims: z
    .record(z.string(), z.union([text(CLAIMS), z.number(CLAIMS), z.boolean(CLAIMS)], CLAIMS), CLAIMS)
    .refine((claims) => Object.keys(claims).length <= LIMITS.ruleClaimsMax, CLAIMS)
    .default({}),
  namespace: text(TEMPLATE).default('default'),
  prefixes: z
    .array(
      text(TEMPLATE).refine((prefix) => !/\$\{[^}]*\}$/.test(prefix), SEPARATOR),
      PREFIXES,
    )
    .min(1, PREFIXES)
    .max(LIMITS.keyPrefixesMax, PREFIXES)
    .optional(),
  rights,
});

export const issuerSchema = strict({
  issuer: text(ISSUER),
  audience: z.preprocess(
    (value) => (typeof value === 'string' ? [value] : value),
    z.array(text(AUDIENCE), AUDIENCE).min(1, AUDIENCE),
  ),
  jwks: text(JWKS),
  algorithms: z
    .array(oneOf(ALGORITHMS, ALLOWED), ALLOWED)
    .min(1, ALLOWED)
    .default([...ALGORITHMS]),
  leewayMs: integer(0, LIMITS.leewayMsMax).default(LEEWAY_MS_DEFAULT),
  principal: text(TEMPLATE).optional(),
  rules: z.array(ruleSchema, RULES).min(1, RULES).max(LIMITS.issuerRulesMax, RULES),
});

/**
 * Reads the keys that the issuers name as files, and checks what the schema cannot.
 *
 * @param path the keys file. Relative paths are relative to its folder
 * @throws ConfigError
 */
export function openIssuers(
  parsed: readonly z.output<typeof issuerSchema>[],
  path: string,
): readonly Issuer[] {
  const known = new Set<string>();
  return parsed.map((one, i) => {
    const at = `${path}: issuers[${i}]`;
    if (known.has(one.issuer)) {
      throw new ConfigError(
        `${at}.issuer is ${shown(one.issuer)}; allowed: an issuer that is not listed twice`,
      );
    }
    known.add(one.issuer);
    if (one.principal === undefined && parsed.slice(0, i).some(({ principal }) => principal === undefined))
      throw new ConfigError(`${at}.principal is missing; allowed: ${OWN_PRINCIPAL}`);
    const { principal = '${sub}' } = one;
    const rules = one.rules.map((rule) => ({ ...rule, prefixes: rule.prefixes }));
    return { ...one, principal, rules, ...keysOf(one.jwks, path, `${at}.jwks`) };
  });
}

function keysOf(jwks: string, path: string, setting: string): Pick<Issuer, 'jwks' | 'jwksFile'> {
  if (!/^\w+:\/\//.test(jwks)) {
    const jwksFile = absolutePath(jwks, dirname(path), setting);
    return { jwks: readPublicKeys(jwksFile), jwksFile };
  }
  const url = URL.canParse(jwks) ? new URL(jwks) : undefined;
  const isPrivate = url?.protocol === 'https:' || (url?.protocol === 'http:' && isLoopback(url.hostname));
  if (url === undefined || !isPrivate || url.username !== '' || url.password !== '') {
    // Anyone who can replace the keys in transit can forge tokens.
    throw new ConfigError(
      `${setting} is ${shown(jwks)}; allowed: ${JWKS}; http:// only for loopback addresses`,
    );
  }
  return { jwks: url };
}

/**
 * Parses a set of public keys from a file or an issuer. Returns the keys, or a description of the problem.
 */
export function parsePublicKeys(content: string): PublicKeys | string {
  let value: unknown;
  try {
    value = JSON.parse(content);
  } catch {
    return 'is not JSON';
  }
  const keys = (value as { keys?: unknown } | null)?.keys;
  if (!Array.isArray(keys) || !keys.every((key) => typeof key === 'object' && key !== null)) {
    return 'has no list "keys" of JSON Web Keys';
  }
  const all = keys as Record<string, unknown>[];
  if (all.some((key) => 'd' in key || key['kty'] === 'oct')) return 'has secret keys; allowed: public keys';
  // Keys of unsupported types are skipped.
  const usable = all.filter(isPublicKey);
  return usable.length === 0 ? 'has no public key that can be used' : { keys: usable };
}

function isPublicKey(key: webcrypto.JsonWebKey): boolean {
  try {
    return createPublicKey({ key, format: 'jwk' }).type === 'public';
  } catch {
    return false;
  }
}

function readPublicKeys(path: string): PublicKeys {
  const parsed = parsePublicKeys(readText(path, 'the JWKS file'));
  if (typeof parsed !== 'string') return parsed;
  throw new ConfigError(`${path}: the JWKS file ${parsed}`);
}
