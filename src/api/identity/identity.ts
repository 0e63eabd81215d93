/**
 * The sender of a request, and its permissions. Every op, and every item of a batch, is authorized
 * separately.
 *
 *   valid ─► revoked      its key or token has expired, or its key was removed or changed
 *
 * An identity never changes. A key that was edited has a `successor`, which its sockets switch to.
 */
import {
  type Ability,
  ADMIN_BITS,
  Bit,
  bitsOf,
  type Right,
  rightsFor,
} from '../../platform/config/access/rights.ts';
import type { KeyEntry } from '../../platform/config/access/keys.ts';
import type { Principal } from '../../platform/metrics/timeout-tally.ts';
import { Kind, KIND_MAX, type Op } from '../../platform/op.ts';
import { type Caller, CallerBytes, DEFAULT_NAMESPACE } from '../../protocol/caller.ts';
import { TokenBucket } from './token-bucket.ts';
import { Rejections } from './rejections.ts';

/** The ability that each kind of op requires. Clients cannot send kinds that are not listed. */
const ABILITY_OF_KIND = new Map<number, Ability>([
  [Kind.acquire, 'lock'],
  [Kind.renew, 'lock'],
  [Kind.release, 'lock'],
  [Kind.downgrade, 'lock'],
  [Kind.adopt, 'lock'],
  [Kind.get, 'read'],
  [Kind.verify, 'read'],
  [Kind.watch, 'read'],
  [Kind.force, 'force'],
  [Kind.cancelWait, 'force'],
  [Kind.jobGet, 'read'],
  [Kind.jobReset, 'force'],
  [Kind.jobSkip, 'force'],
  [Kind.sessionOpen, 'lock'],
  [Kind.sessionRenew, 'lock'],
  [Kind.sessionEnd, 'lock'],
  [Kind.sessionGet, 'lock'],
]);
const SESSION_KINDS: readonly number[] = [
  Kind.sessionOpen,
  Kind.sessionRenew,
  Kind.sessionEnd,
  Kind.sessionGet,
];
/** The required ability bit for each kind, or 0 if clients cannot send the kind. */
const BIT_OF_KIND = new Uint8Array(KIND_MAX + 1);
/** 1 for each kind of op that names a lock, in which case the name must be allowed as well. */
const HAS_NAME = new Uint8Array(KIND_MAX + 1);
for (const [kind, ability] of ABILITY_OF_KIND) {
  BIT_OF_KIND[kind] = Bit[ability];
  HAS_NAME[kind] = SESSION_KINDS.includes(kind) ? 0 : 1;
}

/** An error message lists at most this many of a key's prefixes, each cut to this length. */
const PREFIXES_SHOWN_MAX = 3;
const PREFIX_CHARACTERS_SHOWN_MAX = 64;

/** The entry of the keys file without its secret. */
export type Grants = Pick<KeyEntry, 'principal' | 'namespace' | 'prefixes' | 'rights'>;

/** The API key or access token behind an identity. */
export interface Credential {
  readonly kind: 'API key' | 'access token';
  /** The id of an API key. */
  readonly id?: string;
  /** Ms since 1970. */
  readonly expiresAt: number;
  /** The issuer of a token. */
  readonly issuer?: { readonly isReplaced: boolean };
}

/** State that an identity shares with other identities. */
export interface IdentityParts {
  readonly credential: Credential;
  readonly rejections: Rejections;
  /** Shared by all keys and tokens of the principal. */
  readonly rate: TokenBucket;
}

const ENDLESS: Credential = { kind: 'API key', expiresAt: Infinity };

export class Identity implements Caller {
  readonly principal: string;
  readonly namespace: string;
  /** Namespace and principal, encoded for use in ops. */
  readonly caller: CallerBytes;
  /** Lock names must begin with one of these prefixes. If undefined, all names are allowed. */
  readonly prefixes: readonly Buffer[] | undefined;
  /** Requests with this identity are rejected. */
  revoked = false;
  /** The identity that replaced this one when its key was edited. */
  successor: Identity | undefined;
  /** As written in the keys file; `lock` and `admin` include other rights. */
  readonly rights: readonly Right[];
  private readonly bits: number;
  private readonly isUnlimited: boolean;
  readonly rate: TokenBucket;
  private readonly rejections: Rejections;
  readonly credential: Credential;

  constructor({ principal, namespace, prefixes, rights }: Grants, parts: Partial<IdentityParts> = {}) {
    this.principal = principal;
    this.namespace = namespace;
    this.caller = new CallerBytes({ namespace, principal });
    this.prefixes = prefixes?.map((prefix) => Buffer.from(prefix));
    this.rights = rights;
    this.bits = bitsOf(rights);
    this.isUnlimited = (this.bits & ADMIN_BITS) === ADMIN_BITS && prefixes === undefined;
    this.rate = parts.rate ?? new TokenBucket(undefined);
    this.rejections = parts.rejections ?? new Rejections();
    this.credential = parts.credential ?? ENDLESS;
  }

  /**
   * Whether the identity is revoked. Revokes it first if its credential has expired.
   *
   * @param now ms since 1970
   */
  isOver(now: number): boolean {
    if (this.credential.expiresAt <= now) this.revoked = true;
    return this.revoked;
  }

  /** Whether the token's issuer was edited, so that the token must be verified again. */
  get isOutdated(): boolean {
    return this.credential.issuer?.isReplaced ?? false;
  }

  /** The close reason for the sockets of a revoked identity. */
  get endReason(): string {
    return `the ${this.credential.kind} is no longer valid`;
  }

  /** Whether the client may send this op. Runs for every op. */
  permits(op: Op): boolean {
    if (this.isUnlimited) return true;
    const { kind, namespaceLength } = op;
    if (kind === Kind.cancel) return true;
    if ((BIT_OF_KIND[kind] & this.bits) === 0) return false;
    if (HAS_NAME[kind] === 0 || this.prefixes === undefined) return true;
    return this.inPrefixes(op.bytes, op.keyAt + namespaceLength, op.keyLength - namespaceLength);
  }

  /** Whether `permits` holds for every op of this kind. */
  permitsAll(kind: number): boolean {
    return this.isUnlimited || ((BIT_OF_KIND[kind] & this.bits) !== 0 && this.prefixes === undefined);
  }

  /** Whether the caller has this ability for at least some names. */
  can(ability: Ability): boolean {
    return (this.bits & Bit[ability]) !== 0;
  }

  /** Whether the caller has this ability for the given lock name. */
  canWith(ability: Ability, name: Uint8Array): boolean {
    return this.can(ability) && (this.prefixes === undefined || this.inPrefixes(name, 0, name.length));
  }

  /** An operator gets the metrics of all namespaces. Anybody else gets those of the jobs that it may read. */
  monitorsJob(namespace: string, name: string): boolean {
    return this.can('operate') || (namespace === this.namespace && this.canWith('read', Buffer.from(name)));
  }

  /** A principal's counts can be about any name, so a caller with prefixes gets only its own. */
  monitorsPrincipal({ namespace, principal }: Principal): boolean {
    if (this.can('operate')) return true;
    return namespace === this.namespace && (this.prefixes === undefined || principal === this.principal);
  }

  /** Whether the caller may use every name under the given prefixes. undefined stands for all names. */
  covers(prefixes: readonly string[] | undefined): boolean {
    if (this.prefixes === undefined) return true;
    return (prefixes ?? ['']).every((one) => this.inPrefixes(Buffer.from(one), 0, Buffer.byteLength(one)));
  }

  /** Whether this identity may continue a wait or watch that was started under another identity. */
  permitsToContinue(kind: number, name: Uint8Array): boolean {
    if (kind === Kind.watch) return this.canWith('read', name);
    return kind !== Kind.acquire || this.canWith('lock', name);
  }

  /**
   * Counts one request against the principal's rate limit. If false, reject the request with `rate_limited`.
   */
  admit(now: number): boolean {
    if (this.rate.take(1, now) === 1) return true;
    this.rejections.count('rate');
    return false;
  }

  /**
   * Records an op that `permits` denied, and returns the reason: a right is missing, or the name is not
   * allowed.
   */
  reject(op: Op): string {
    this.rejections.requests.see(op);
    return this.rejectTo(ABILITY_OF_KIND.get(op.kind) ?? 'force');
  }

  /** Like `reject`, for a request that is not an op. */
  rejectTo(ability: Ability): string {
    if (this.can(ability)) {
      this.rejections.count('name');
      return this.rejectionOfName;
    }
    this.rejections.count('right');
    return `This ${this.credential.kind} lacks the right ${rightsFor(ability)[0]}; it has ${this.rights.join(', ') || 'none'}.`;
  }

  private get rejectionOfName(): string {
    const shown = (this.prefixes ?? [])
      .slice(0, PREFIXES_SHOWN_MAX)
      .map((prefix) => `"${shortened(prefix.toString())}"`);
    const more = (this.prefixes?.length ?? 0) > PREFIXES_SHOWN_MAX ? ' and others' : '';
    const names = `names of the namespace ${this.namespace} that begin with ${shown.join(', ')}${more}`;
    return `This ${this.credential.kind} cannot be used for this name, only for ${names}.`;
  }

  private inPrefixes(bytes: Uint8Array, at: number, length: number): boolean {
    for (const prefix of this.prefixes!) if (startsWith(bytes, at, length, prefix)) return true;
    return false;
  }
}

function shortened(prefix: string): string {
  const characters = [...prefix];
  if (characters.length <= PREFIX_CHARACTERS_SHOWN_MAX) return prefix;
  return `${characters.slice(0, PREFIX_CHARACTERS_SHOWN_MAX).join('')}…`;
}

function startsWith(bytes: Uint8Array, at: number, length: number, prefix: Uint8Array): boolean {
  if (length < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (bytes[at + i] !== prefix[i]) return false;
  return true;
}

/** What every client of a service without keys may do. */
export const ALL_GRANTS: Grants = {
  principal: '',
  namespace: DEFAULT_NAMESPACE,
  prefixes: undefined,
  rights: ['admin', 'operate', 'route'],
};

/** The identity of every client of a service without keys and limits. */
export const FULL_ACCESS = new Identity(ALL_GRANTS);

/** The identity of a request before its key is checked. */
export const NO_ACCESS = new Identity({
  principal: '',
  namespace: DEFAULT_NAMESPACE,
  prefixes: [],
  rights: [],
});
