/**
 * Authenticates callers. Without a keys file, everyone has full access to the namespace `default`. With a
 * keys file, each HTTP request carries an API key or an access token (access-tokens.ts), and a WebSocket
 * sends one in its handshake. A socket keeps its identity (identity.ts), so each frame costs only a check of
 * `revoked`.
 */
import { timingSafeEqual } from 'node:crypto';
import type { Quota, DefaultRates } from '../../platform/config/access/allowances.ts';
import type { KeyRecord } from '../../platform/config/access/key-record.ts';
import {
  type Callers,
  hashOfKey,
  idOfKey,
  type KeyEntry,
  NO_HASH,
} from '../../platform/config/access/keys.ts';
import type { Log } from '../../platform/log.ts';
import { ALL_GRANTS, type Credential, FULL_ACCESS, type Grants, Identity } from './identity.ts';
import { KeySources } from './key-sources.ts';
import { AddressRates, PrincipalRates } from './rates.ts';
import { type Cause, Rejections } from './rejections.ts';
import { AccessTokens, type TokenRejection } from './access-tokens.ts';

export const UNAUTHENTICATED = 'unauthenticated';
/** The header has an access token that must be verified first: see `Authenticator.check`. */
export const UNCHECKED = 'unchecked';

export const KEY_NEEDED = 'Send a valid API key in the header: Authorization: Bearer <key>.';

const BEARER = /^bearer +([!-~]{1,128}) *$/i;
/** Browsers send the API key as a subprotocol with this prefix, because they cannot set headers on a WebSocket. */
const KEY_PROTOCOL = 'holdfast.bearer.';
/** Longer headers are rejected without parsing, unless they contain an access token. */
const HEADER_CHARACTERS_MAX = 256;

/** How many keys are valid, and how many a reload added, changed and removed. */
export interface KeyChanges {
  readonly keys: number;
  readonly added: number;
  readonly changed: number;
  readonly removed: number;
}

const NO_LOG: Log<'warn'> = { warn() {} };
const UNLIMITED: DefaultRates = { principal: undefined, address: undefined };

interface KnownKey {
  readonly entry: KeyEntry;
  readonly identity: Identity;
}

/**
 * Returns the Authorization header to use for a WebSocket handshake. A key in the header takes precedence
 * over a key among the subprotocols. If there is such a subprotocol, a header that is not a bearer key is
 * ignored, because browsers add proxy passwords on their own.
 */
export function authorizationOf(header: string, protocols: readonly string[]): string {
  if (/^bearer /i.test(header)) return header;
  const offered = protocols.find((protocol) => protocol.startsWith(KEY_PROTOCOL));
  return offered === undefined ? header : `Bearer ${offered.slice(KEY_PROTOCOL.length)}`;
}

export class Authenticator {
  readonly rejections = new Rejections();
  /** Returns ms since 1970. Keys expire by wall-clock time. */
  readonly wallNow: () => number;
  /** The quotas of principals and namespaces. */
  quotas: readonly Quota[] = [];
  /** Only `replace` and `replaceStored` change it. */
  readonly sources = new KeySources();
  /** The valid keys of `sources` by id, or undefined if the service runs without keys. */
  private known: ReadonlyMap<string, KnownKey> | undefined;
  private readonly tokens: AccessTokens;
  private readonly rates: PrincipalRates;
  /** Rate limits for callers without a valid key. */
  readonly addressRates: AddressRates;
  /** The identity of all callers when there are no keys. */
  private readonly anyone: Identity;

  /** @param callers undefined to give everyone full access */
  constructor(
    callers: Callers | undefined,
    wallNow: () => number = Date.now,
    log: Log<'warn'> = NO_LOG,
    usual: DefaultRates = UNLIMITED,
  ) {
    this.wallNow = wallNow;
    this.rates = new PrincipalRates(usual.principal);
    this.addressRates = new AddressRates(usual.address);
    const { rates, rejections } = this;
    this.anyone = usual.principal
      ? new Identity(ALL_GRANTS, { rejections, rate: rates.of('') })
      : FULL_ACCESS;
    const identityOf = (grants: Grants, credential: Credential): Identity =>
      this.identityOf(grants, credential);
    this.tokens = new AccessTokens({ rejections, wallNow, log, identityOf });
    if (callers !== undefined) this.replace(callers);
  }

  /**
   * `header` is the Authorization header, or '' if there is none. Costs a hash and a comparison, about 2 µs.
   */
  authenticate(header: string): Identity | typeof UNAUTHENTICATED | typeof UNCHECKED {
    if (this.known === undefined) return this.anyone;
    if (header === '') return this.reject('no_key');
    const token = this.tokens.tokenIn(header);
    if (token !== undefined) return this.tokens.find(token) ?? UNCHECKED;
    if (this.whyUnusable(header) !== undefined) return this.reject('wrong_token');
    if (header.length > HEADER_CHARACTERS_MAX) return this.reject('wrong_key');
    const key = BEARER.exec(header)?.[1];
    const id = key === undefined ? undefined : idOfKey(key);
    if (key === undefined || id === undefined) return this.reject('wrong_key');
    const known = this.known.get(id);
    const isRight = timingSafeEqual(hashOfKey(key), known?.entry.hash ?? NO_HASH);
    if (known === undefined || !isRight) return this.reject('wrong_key');
    return known.identity.isOver(this.wallNow()) ? this.reject('expired_key') : known.identity;
  }

  get needsKey(): boolean {
    return this.known !== undefined;
  }

  /** The principals that are known to take locks. Those of access tokens are not. */
  lockingPrincipals(): Identity[] {
    if (this.known === undefined) return [this.anyone];
    return [...this.known.values()].map(({ identity }) => identity).filter((one) => one.can('lock'));
  }

  /** Verifies the access token in a header for which `authenticate` has returned UNCHECKED, now or earlier. */
  check(header: string): Promise<Identity | TokenRejection> {
    return this.tokens.check(this.tokens.tokenIn(header) ?? '');
  }

  /**
   * Explains why the header's access token is rejected without verification. Returns undefined if there is no
   * such token.
   */
  whyUnusable(header: string): TokenRejection | undefined {
    return this.tokens.whyUnusable(header);
  }

  private reject(cause: Cause): typeof UNAUTHENTICATED {
    this.rejections.count(cause);
    return UNAUTHENTICATED;
  }

  /** Replaces the contents of the keys file. */
  replace({ keys, issuers, allowances }: Callers): KeyChanges {
    this.tokens.replace(issuers);
    this.rates.replace(allowances.rates);
    this.quotas = allowances.quotas;
    this.sources.file = keys;
    return this.replaceKeys(this.sources.valid);
  }

  /** Replaces the keys and revocations that the cluster stores. Only for a service with a keys file. */
  replaceStored(record: KeyRecord): void {
    this.sources.stored = record;
    this.replaceKeys(this.sources.valid);
  }

  /**
   * The identities of removed or changed keys are revoked. If a changed key
   * still has the same secret, its old identity points to the new one as its successor.
   */
  private replaceKeys(entries: readonly KeyEntry[]): KeyChanges {
    const before = this.known;
    const known = new Map<string, KnownKey>();
    let added = 0;
    let changed = 0;
    for (const entry of entries) {
      const earlier = before?.get(entry.id);
      const isSame = earlier !== undefined && sameGrants(earlier.entry, entry);
      known.set(entry.id, isSame ? { ...earlier, entry } : { entry, identity: this.identityOfKey(entry) });
      if (earlier === undefined) added++;
      else if (!isSame) changed++;
    }
    let removed = 0;
    for (const [id, { entry, identity }] of before ?? []) {
      const now = known.get(id);
      if (now === undefined) removed++;
      if (now?.identity === identity) continue;
      identity.revoked = true;
      if (now !== undefined && Buffer.compare(now.entry.hash, entry.hash) === 0)
        identity.successor = now.identity;
    }
    this.known = known;
    return { keys: known.size, added, changed, removed };
  }

  close(): void {
    this.tokens.replace([]);
  }

  private identityOfKey(entry: KeyEntry): Identity {
    return this.identityOf(entry, { kind: 'API key', id: entry.id, expiresAt: entry.expiresAt });
  }

  private identityOf(grants: Grants, credential: Credential): Identity {
    const { rejections } = this;
    return new Identity(grants, { credential, rejections, rate: this.rates.of(grants.principal) });
  }
}

/** Whether two entries are equal apart from their descriptive fields. */
function sameGrants(a: KeyEntry, b: KeyEntry): boolean {
  const grants = ({ hash, principal, namespace, prefixes, rights, expiresAt }: KeyEntry): string =>
    JSON.stringify([Buffer.from(hash).toString('hex'), principal, namespace, prefixes, rights, expiresAt]);
  return grants(a) === grants(b);
}
