/**
 * One operation (op) on a lock or a session: its kinds, modes, flags and fields.
 *
 * An `Op` is a cursor: one object is pointed at each record of a batch in turn, so that nothing is
 * allocated per op. `worker/channel/op-record.ts` reads and writes the records.
 */

export const Kind = {
  acquire: 1,
  renew: 2,
  release: 3,
  get: 4,
  verify: 5,
  /** A query to a worker or a peer, such as a page of a listing (protocol/binary/queries.ts). Not public. */
  list: 6,
  /** Ends the wait or watch with the same `connection` and `attempt`. */
  cancel: 8,
  watch: 9,
  /** Force-releases one claim or all holders. `metadata` is the reason. */
  force: 10,

  // ---- sent to the session's own slot (key: SESSION_KEY and the session's id)
  sessionOpen: 11,
  /** Extends the session itself. The response lists the slots whose stubs must be extended as well. */
  sessionRenew: 12,
  sessionEnd: 13,
  sessionGet: 14,
  /** Registers a slot that is about to hold locks of the session. Not public. */
  sessionJoin: 15,
  /**
   * Confirms that a registered slot holds locks of the session. From then on, the session ends if that
   * slot's stub is missing. Not public.
   */
  sessionActivate: 16,

  // ---- sent to a slot with locks of a session or of an atomic batch. Not public
  stubRenew: 17,
  /** Ends the stub and every claim that is bound to it. */
  stubEnd: 18,
  /** Grants the claims of an atomic batch in one step. */
  confirm: 19,

  /** Turns an exclusive claim into a shared one. Public, like the following kinds: kinds are never renumbered. */
  downgrade: 20,
  /** Replaces the token of a claim, and renews it. `owner` is the new token, in its stored form. */
  adopt: 21,

  // ---- on a job's records, only over HTTP
  /** A page of at most `limit` firings. */
  jobGet: 22,
  jobReset: 23,
  jobSkip: 24,

  /** An admin ends the wait with this `waiterNumber` and `owner`. `metadata` is the reason. Only over HTTP. */
  cancelWait: 25,
} as const;
export type Kind = (typeof Kind)[keyof typeof Kind];

/** The gap in `Kind` between `list` and `cancel`. The front handles pings, so no op has this kind. */
export const PING = 7;
export const KIND_MAX = Kind.cancelWait;

function setOf(...kinds: Kind[]): number {
  return kinds.reduce<number>((bits, kind) => bits | (1 << kind), 0);
}

const UPKEEP_KINDS = setOf(
  Kind.renew,
  Kind.release,
  Kind.downgrade,
  Kind.adopt,
  Kind.cancel,
  Kind.sessionRenew,
  Kind.sessionEnd,
  Kind.stubRenew,
  Kind.stubEnd,
);

/** Whether ops of this kind keep or free what a client already has. All others are new work. */
export function isUpkeep(kind: number): boolean {
  return kind <= KIND_MAX && (UPKEEP_KINDS & (1 << kind)) !== 0;
}

/** Whether a lock or session is lost if an op of this kind is late. */
export function isRenewal(kind: number): boolean {
  return kind === Kind.renew || kind === Kind.sessionRenew || kind === Kind.stubRenew;
}

/** A bound on open or waiting ops is twice as high for upkeep, so that new work can't crowd it out. */
export function boundFor(kind: number, bound: number): number {
  return isUpkeep(kind) ? 2 * bound : bound;
}

/** The name of each kind in metrics and logs. */
export const KIND_NAMES = [
  '',
  'acquire',
  'renew',
  'release',
  'get',
  'verify',
  'list',
  'ping',
  'cancel',
  'watch',
  'force',
  'session.open',
  'session.keepalive',
  'session.end',
  'session.get',
  'session.join',
  'session.activate',
  'stub.renew',
  'stub.end',
  'confirm',
  'downgrade',
  'adopt',
  'job.get',
  'job.reset',
  'job.skip',
  'wait.cancel',
] as const;

export const Mode = { exclusive: 0, shared: 1, semaphore: 2 } as const;
export type Mode = (typeof Mode)[keyof typeof Mode];
export const MODE_NAMES = ['exclusive', 'shared', 'semaphore'] as const;

/**
 * Keys that are not locks: the first byte of the name part is one of these, and
 * the id in its stored form follows. Lock names have no control characters.
 */
export const SESSION_KEY = 0x01;
/** A session's stub in a slot that has locks of the session. */
export const STUB_KEY = 0x02;
/** The record of an atomic batch in a slot that has claims of the batch. */
export const BATCH_KEY = 0x03;

/** The flags that mean the same on every kind of op. */
export const OpFlag = {
  /** The response includes every field of the claim, not only the new ones. JSON responses need them. */
  full: 1,
  /** The front generated the lock token, so the response must include it. */
  madeToken: 2,
  /** Another process forwarded the op here. It is not forwarded again. */
  forwarded: 4,
  /** The socket `origin` gets an event when the claim is lost or contended. */
  events: 32,
  /** The op names a firing. Without this flag, `Op`'s fields of the firing have no meaning. */
  firing: 128,
} as const;

/** The bits of `Op.flags` whose meaning depends on the kind. Forwards carry them, so no flag may change its bit. */
export const KIND_FLAG_BITS = 8 | 16 | 64;

export interface KindFlag {
  /** For code that reads or writes bytes instead of an `Op`, and has checked the kind. */
  readonly bit: number;
  /** A bit set. */
  readonly kinds: number;
}

function flagOf(bit: 8 | 16 | 64, ...kinds: Kind[]): KindFlag {
  return { bit, kinds: setOf(...kinds) };
}

/** The flags that only some kinds have. `Op.has` and `Op.set` throw for any other kind. */
export const KindFlag = {
  /** The token was derived from an Idempotency-Key: the claim's end is remembered for LIMITS.idempotencyWindowMs. */
  keyed: flagOf(8, Kind.acquire),
  /** A wait or watch that a previous owner of the slot had accepted. A wait keeps its queue position. */
  resumed: flagOf(16, Kind.acquire, Kind.watch),
  /**
   * The session has no locks in this slot yet, so a stub may be created. Without this flag a missing
   * stub means that the session ended.
   */
  newStub: flagOf(64, Kind.acquire),

  /** The client sent the claim's acquire exactly once, so no copy of it can arrive later. */
  sentOnce: flagOf(64, Kind.release),
  /** The outcome of the claim's firing. */
  succeeded: flagOf(8, Kind.release),
  failed: flagOf(16, Kind.release),

  /** The response also lists the waiters. */
  waiters: flagOf(8, Kind.get),
  /** With `waiters`: the response has principals and secret session ids, so the front must not pass it on as it is. */
  identified: flagOf(16, Kind.get),
  /** The response may be slightly stale. If another process forwarded the get, that process will cache it. */
  cached: flagOf(64, Kind.get),

  /** The client's connection has closed, and it may have sent the wait again on another one. */
  disconnected: flagOf(8, Kind.cancel),
  /** The client will return through another process, so its waiter is only detached. */
  detach: flagOf(16, Kind.cancel),
  /** The client has stopped responding, so its waiter is passed over until the wait is sent again. */
  silent: flagOf(64, Kind.cancel),

  /** The claim with the fencing token ends as if its TTL had passed. No client protocol has this flag. */
  expires: flagOf(8, Kind.force),

  /** All stubs of the wide session are renewed. */
  afterStubs: flagOf(16, Kind.sessionRenew),
  /** Widens the session: joins the slot and all lower ones of its place. */
  widens: flagOf(64, Kind.sessionJoin),
  /** For the stubs in all slots of the term. */
  wholeTerm: flagOf(64, Kind.stubRenew, Kind.stubEnd),
  /**
   * With `wholeTerm`: the session's home no longer tracks which slots of this place have its locks, so the worker may
   * create and delete stubs without telling it.
   */
  opensPlace: flagOf(16, Kind.stubRenew),
  /** The response lists the session's claims that were forced out (protocol/binary/trailers.ts). */
  wantsForced: flagOf(8, Kind.stubRenew),
} as const;

const VERIFY_OR_FORCE = setOf(Kind.verify, Kind.force);
const JOIN_OR_ACTIVATE = setOf(Kind.sessionJoin, Kind.sessionActivate);

/** The acquire options among the fields of `Op`. protocol/acquire-options.ts declares their rules. */
export type OptionName = 'mode' | 'limit' | 'waitMs' | 'lockDelayMs' | 'permits';

const EMPTY = new Uint8Array(0);

/** A length of 0 means that the op doesn't have the field. */
export class Op {
  /** The buffer that holds the op's strings. Every `…At` field is an offset into it. */
  bytes: Uint8Array = EMPTY;
  kind = 0;
  /** The bits of `OpFlag` and `KindFlag`. */
  flags = 0;
  /** The requester's id for this op, unique among the open ops of its connection. */
  id = 0;
  /** The connection that receives the response, as numbered by the front. */
  connection = 0;
  /** When the request was fully read, in monotonic ms. Must not be earlier, because TTLs count from here. */
  receivedAt = 0;
  /** Upper bound on a forward's time between two processes, which `receivedAt` leaves out. Whole ms. */
  transitMs = 0;
  slot = 0;
  /** Keyed hash of the whole key (namespace and name), 32 bits, unsigned. */
  hash = 0;
  /** The key: the name, after `namespace \0` unless the namespace is `default`. */
  keyAt = 0;
  keyLength = 0;
  /** Length of the key's namespace prefix. Only routing needs it, so op records omit it. */
  namespaceLength = 0;
  /** 0 selects the default: 30 s for an acquire, the claim's current TTL for a renewal. */
  ttlMs = 0;
  /** 16 bytes (a UUID) or 22–64 characters. Length 0 if a verify names a fencing token instead. */
  tokenAt = 0;
  tokenLength = 0;
  ownerAt = 0;
  ownerLength = 0;
  /** JSON text of an object. A renew with length 0 keeps the claim's metadata. */
  metadataAt = 0;
  metadataLength = 0;
  /** A number whose meaning depends on the kind. Only codecs use it directly; the accessors below name it. */
  argument = 0;

  // ---- optional fields: the acquire options, which are 0 if they were not given
  mode = 0;
  /** The number of permits of a semaphore; 0 in other modes. */
  limit = 0;
  /** Acquire: how long to wait for the lock; 0 = don't wait. */
  waitMs = 0;
  lockDelayMs = 0;
  /** How many of a semaphore's permits the claim takes. The parsers store the default of 1 as 0. */
  permits = 0;

  // ---- the other optional fields
  /** The socket that receives the claim's events, as numbered by the front that accepted the socket. */
  origin = 0;
  /** Identifies a wait or watch, together with `connection`. Never 0 for a wait or watch. */
  attempt = 0;
  /** The session's id, in the stored form of a token. */
  sessionAt = 0;
  sessionLength = 0;
  /** The principal of the API key that the request used; empty without keys. */
  principalAt = 0;
  principalLength = 0;
  /** The atomic batch that the claim belongs to: 16 bytes, or none. */
  batchAt = 0;
  batchLength = 0;

  // ---- only with OpFlag.firing
  /** The key of the firing. */
  firingAt = 0;
  firingLength = 0;
  /** 0: none was given. */
  keepMs = 0;

  // ---- only for the audit trail
  /** The client's IP address, 4 or 16 bytes: addressBytes[addressAt, +addressLength) */
  addressBytes: Uint8Array = EMPTY;
  addressAt = 0;
  addressLength = 0;

  has({ bit, kinds }: KindFlag): boolean {
    this.requireKind(kinds);
    return (this.flags & bit) !== 0;
  }

  set({ bit, kinds }: KindFlag, isSet = true): void {
    this.requireKind(kinds);
    this.flags = isSet ? this.flags | bit : this.flags & ~bit;
  }

  /** The claim that is meant. With 0, a verify checks the lock token instead, and a force ends all holders. */
  get wantedFencingToken(): number {
    this.requireKind(VERIFY_OR_FORCE);
    return this.argument;
  }
  set wantedFencingToken(value: number) {
    this.requireKind(VERIFY_OR_FORCE);
    this.argument = value;
  }

  /** The number of the effect that queued the waiter. */
  get waiterNumber(): number {
    this.requireKind(1 << Kind.cancelWait);
    return this.argument;
  }
  set waiterNumber(value: number) {
    this.requireKind(1 << Kind.cancelWait);
    this.argument = value;
  }

  /** Whether this acquire's wait lasts for ever by design, like that of an election's follower. */
  get isStandby(): boolean {
    return this.kind === Kind.acquire && this.argument !== 0;
  }
  set isStandby(value: boolean) {
    this.requireKind(1 << Kind.acquire);
    this.argument = Number(value);
  }

  /** Whether this release's caller accepts an interim response, and retries until it has the final one. */
  get isEarly(): boolean {
    return this.kind === Kind.release && this.argument !== 0;
  }
  set isEarly(value: boolean) {
    this.requireKind(1 << Kind.release);
    this.argument = Number(value);
  }

  /** The slot in which the session has locks. `slot` is the session's home. */
  get joinedSlot(): number {
    this.requireKind(JOIN_OR_ACTIVATE);
    return this.argument;
  }
  set joinedSlot(value: number) {
    this.requireKind(JOIN_OR_ACTIVATE);
    this.argument = value;
  }

  /** How many pending claims the atomic batch must have in the slot. */
  get claimCount(): number {
    this.requireKind(1 << Kind.confirm);
    return this.argument;
  }
  set claimCount(value: number) {
    this.requireKind(1 << Kind.confirm);
    this.argument = value;
  }

  /** With `wholeTerm`: the session had lost no lock this long before `receivedAt`. */
  get sinceIntactMs(): number {
    this.requireKind(1 << Kind.stubRenew);
    return this.argument;
  }
  set sinceIntactMs(value: number) {
    this.requireKind(1 << Kind.stubRenew);
    this.argument = value;
  }

  /** The index of the shard whose term is asked. A query has no key to hash, so this is kept in `hash`. */
  get queriedShard(): number {
    this.requireKind(1 << Kind.list);
    return this.hash;
  }
  set queriedShard(value: number) {
    this.requireKind(1 << Kind.list);
    this.hash = value;
  }

  /** The page begins with the firing whose number is the highest below this one. 0: with the newest. */
  get firingsBefore(): number {
    this.requireKind(1 << Kind.jobGet);
    return this.argument;
  }
  set firingsBefore(value: number) {
    this.requireKind(1 << Kind.jobGet);
    this.argument = value;
  }

  get hasFiring(): boolean {
    return (this.flags & OpFlag.firing) !== 0;
  }

  setFiring(at: number, length: number, keepMs: number): void {
    this.flags |= OpFlag.firing;
    this.firingAt = at;
    this.firingLength = length;
    this.keepMs = keepMs;
  }

  private requireKind(kinds: number): void {
    if ((kinds & (1 << this.kind)) === 0)
      throw new TypeError(`an op of kind "${KIND_NAMES[this.kind]}" has no such flag or field`);
  }

  /** No server had read the request before this time. */
  get earliestReceivedAt(): number {
    return this.receivedAt - this.transitMs;
  }

  /** Whether this is a get that accepts a slightly stale response. */
  get isCachedRead(): boolean {
    return this.kind === Kind.get && this.has(KindFlag.cached);
  }

  /**
   * Whether any acquire option is set. This getter and `clearOptions` run for every op, so they name the
   * options instead of looping over them. A test compares both with the declaration.
   */
  get hasOptions(): boolean {
    return (this.mode | this.limit | this.waitMs | this.lockDelayMs | this.permits) !== 0;
  }

  clearOptions(): void {
    this.mode = 0;
    this.limit = 0;
    this.waitMs = 0;
    this.lockDelayMs = 0;
    this.permits = 0;
  }

  /** Whether the op has none of the optional fields. */
  get isPlain(): boolean {
    return (
      !this.hasOptions &&
      (this.origin | this.attempt | this.sessionLength | this.principalLength | this.batchLength) === 0
    );
  }

  /** A wait or watch may get interim responses, and its final response can come at any time. */
  get isWaitOrWatch(): boolean {
    return this.kind === Kind.watch || (this.kind === Kind.acquire && this.waitMs > 0);
  }

  /**
   * Skips the store if the buffer is unchanged, as it usually is: storing a young object in an old one
   * triggers the garbage collector's write barrier.
   */
  setBytes(bytes: Uint8Array): void {
    if (this.bytes !== bytes) this.bytes = bytes;
  }

  /** Sets the client's IP address. An empty address is not recorded. */
  setAddress(address: Uint8Array): void {
    this.addressBytes = address;
    this.addressAt = 0;
    this.addressLength = address.length;
  }

  /** Resets kind, flags, TTL, argument, strings and optional fields. */
  clear(): void {
    this.makePlain();
    this.kind = 0;
    this.flags = 0;
    this.ttlMs = 0;
    this.argument = 0;
    this.keyLength = 0;
    this.tokenLength = 0;
    this.ownerLength = 0;
    this.metadataLength = 0;
  }

  /** Resets the optional fields, the namespace length, the transit time and the client's address. */
  makePlain(): void {
    this.namespaceLength = 0;
    this.transitMs = 0;
    this.clearOptions();
    this.origin = 0;
    this.attempt = 0;
    this.sessionLength = 0;
    this.principalLength = 0;
    this.batchLength = 0;
    this.addressLength = 0;
  }
}
