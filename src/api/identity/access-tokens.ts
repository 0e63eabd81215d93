/**
 * Access tokens (JWTs) from identity providers, accepted in addition to API keys. Verification is slow, so
 * each token is verified once and then looked up by its hash.
 *
 *   unknown ─ check ─► valid ─► revoked     it has expired
 *                │       └─────► unknown     its issuer's entry changed
 *                └───► rejected, with the reason
 */
import { hash } from 'node:crypto';
import { decodeJwt, errors, jwtVerify } from 'jose';
import type { Issuer } from '../../platform/config/access/issuers.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { type Credential, type Grants, Identity } from './identity.ts';
import type { Rejections } from './rejections.ts';
import { type Claims, grantsOf } from './claims.ts';
import { type IssuerKeys, openIssuerKeys } from './issuer-keys.ts';

/** Verified access tokens in the cache, about 1 KiB each, and verifications in progress. */
const ACCESS_TOKENS_MAX = 16_384;
const ACCESS_TOKEN_CHECKS_MAX = 1_024;

export interface TokenContext {
  readonly rejections: Rejections;
  /** Ms since 1970. */
  readonly wallNow: () => number;
  readonly log: Log<'warn'>;
  readonly identityOf: (grants: Grants, credential: Credential) => Identity;
}

export interface TokenRejection {
  /** `overloaded` means that the token could not be checked, and the client should retry. */
  readonly code: 'unauthenticated' | 'overloaded';
  readonly detail: string;
}

class KnownIssuer {
  readonly issuer: Issuer;
  readonly keys: IssuerKeys;
  /** The issuer's entry was changed or removed, so its tokens must be verified again. */
  isReplaced = false;

  constructor(issuer: Issuer, log: Log<'warn'>) {
    this.issuer = issuer;
    this.keys = openIssuerKeys(issuer, (why) =>
      log.warn({ issuer: issuer.issuer, why }, 'cannot fetch the public keys of an access token issuer'),
    );
  }
}

const TOO_MANY: TokenRejection = {
  code: 'overloaded',
  detail: 'Too many access tokens are being checked. Nothing was done; send the request again.',
};
const NO_KEYS: TokenRejection = {
  code: 'overloaded',
  detail: 'The public keys of the token issuer cannot be fetched. Nothing was done; send the request again.',
};

const TOKEN = /^bearer +([\w-]+\.[\w-]+\.[\w-]+) *$/i;
/** Every JWT begins with `{"` in base64url. */
const TOKEN_START = /^bearer +eyJ/i;
/** The longest token, plus a margin for `Bearer` and the spaces around it. */
const HEADER_CHARACTERS_MAX = LIMITS.accessTokenBytesMax + 32;

export class AccessTokens {
  private issuers = new Map<string, KnownIssuer>();
  /** Verified identities by token hash, oldest first. */
  private readonly valid = new Map<string, Identity>();
  private checks = new Map<string, Promise<Identity | TokenRejection>>();
  private readonly context: TokenContext;

  constructor(context: TokenContext) {
    this.context = context;
  }

  /**
   * Returns the token in an Authorization header, or undefined if there is none or no issuer is configured.
   */
  tokenIn(header: string): string | undefined {
    if (this.issuers.size === 0 || header.length > HEADER_CHARACTERS_MAX) return undefined;
    return TOKEN.exec(header)?.[1];
  }

  /**
   * Explains why `tokenIn` found no token in the header. Returns undefined if the header does not look like a
   * token.
   */
  whyUnusable(header: string): TokenRejection | undefined {
    if (!TOKEN_START.test(header)) return undefined;
    if (this.issuers.size === 0) return rejection('the keys file lists no issuers');
    if (header.length <= HEADER_CHARACTERS_MAX) return rejection('it is malformed');
    const bytes = header.slice('bearer'.length).trim().length;
    return rejection(`it is too long: it has ${bytes} bytes, and the limit is ${LIMITS.accessTokenBytesMax}`);
  }

  /** Returns the identity of a token that has already been verified. */
  find(token: string): Identity | undefined {
    const key = keyOf(token);
    const identity = this.valid.get(key);
    if (identity === undefined) return undefined;
    if (!identity.isOutdated && !identity.isOver(this.context.wallNow())) return identity;
    this.valid.delete(key);
    return undefined;
  }

  /** Verifies a token. Concurrent requests with the same token share one verification. */
  check(token: string): Promise<Identity | TokenRejection> {
    const key = keyOf(token);
    const { checks } = this;
    const open = checks.get(key);
    if (open !== undefined) return open;
    if (checks.size >= ACCESS_TOKEN_CHECKS_MAX) return Promise.resolve(TOO_MANY);
    const check = this.verify(token)
      .then((found) => {
        if (found instanceof Identity) this.remember(key, found);
        return found;
      })
      .finally(() => checks.delete(key));
    checks.set(key, check);
    return check;
  }

  /** Replaces all issuers. Tokens from changed or removed issuers must be verified again. */
  replace(issuers: readonly Issuer[]): void {
    const before = this.issuers;
    // Checks under way use the old entries, so later requests must not join them.
    this.checks = new Map();
    this.issuers = new Map(
      issuers.map((issuer) => {
        const known = before.get(issuer.issuer);
        const isSame = known !== undefined && JSON.stringify(known.issuer) === JSON.stringify(issuer);
        return [issuer.issuer, isSame ? known : new KnownIssuer(issuer, this.context.log)];
      }),
    );
    for (const [name, known] of before) {
      if (this.issuers.get(name) === known) continue;
      known.isReplaced = true;
      known.keys.close();
    }
  }

  private remember(key: string, identity: Identity): void {
    if (this.valid.size >= ACCESS_TOKENS_MAX) this.valid.delete(this.valid.keys().next().value!);
    this.valid.set(key, identity);
  }

  private async verify(token: string): Promise<Identity | TokenRejection> {
    const known = this.issuerOf(token);
    if (known === undefined) return this.reject('wrong_token', 'its issuer is not in the keys file');
    const { issuer, keys } = known;
    let claims: Claims & { readonly exp?: number };
    try {
      ({ payload: claims } = await jwtVerify(token, keys.get, {
        issuer: issuer.issuer,
        audience: [...issuer.audience],
        algorithms: [...issuer.algorithms],
        clockTolerance: issuer.leewayMs / 1_000,
        currentDate: new Date(this.context.wallNow()),
        requiredClaims: ['exp'],
      }));
    } catch (error) {
      return this.rejectionOf(error);
    }
    const grants = grantsOf(issuer, claims);
    if (typeof grants === 'string') return this.reject('wrong_token', grants);
    const expiresAt = claims.exp! * 1_000 + issuer.leewayMs;
    return this.context.identityOf(grants, { kind: 'access token', expiresAt, issuer: known });
  }

  private issuerOf(token: string): KnownIssuer | undefined {
    try {
      return this.issuers.get(decodeJwt(token).iss ?? '');
    } catch {
      return undefined;
    }
  }

  private rejectionOf(error: unknown): TokenRejection {
    if (error instanceof errors.JWTExpired) return this.reject('expired_token', 'it has expired');
    if (error instanceof errors.JWTClaimValidationFailed) {
      return this.reject('wrong_token', `its claim ${error.claim} is missing or wrong`);
    }
    const reason = REASONS.find(([kind]) => error instanceof kind);
    // Any other error comes from fetching the keys, and says nothing about the token.
    return reason === undefined ? NO_KEYS : this.reject('wrong_token', reason[1]);
  }

  private reject(cause: 'wrong_token' | 'expired_token', why: string): TokenRejection {
    this.context.rejections.count(cause);
    return rejection(why);
  }
}

function rejection(why: string): TokenRejection {
  return { code: 'unauthenticated', detail: `This access token was rejected: ${why}.` };
}

const REASONS = [
  [errors.JOSEAlgNotAllowed, 'its algorithm is not allowed'],
  [errors.JWSSignatureVerificationFailed, 'its signature is wrong'],
  [errors.JWKSNoMatchingKey, 'its issuer has no such key'],
  [errors.JWKSMultipleMatchingKeys, 'it does not say which of the keys of its issuer signed it'],
  [errors.JWSInvalid, 'it is malformed'],
  [errors.JWTInvalid, 'it is malformed'],
  [errors.JOSENotSupported, 'it uses an unsupported feature'],
] as const;

function keyOf(token: string): string {
  return hash('sha256', token, 'base64');
}
