/**
 * One operation (op) on a lock or a session: its kinds, modes, flags and fields.
 *
 * An `Op` is a cursor: the same object is pointed at one record of a batch after
 * the other, so that no op needs an object of its own. `worker/channel/op-record.ts`
 * reads and writes the records.
 */

export const Kind = {
  acquire: 1,
  renew: 2,
  release: 3,
  get: 4,
  verify: 5,
  /** One page of a listing. Each worker answers it for each of its shards. Not public. */
  list: 6,
  /** Ends the wait or watch with the same `connection` and `attempt`. */
  cancel: 8,
  watch: 9,
  /** Releases the claim `fencingToken` by force; 0 = all holders. `metadata` has the reason. */
  force: 10,

  // ---- sent to the session's own slot (key: SESSION_KEY and the session's id)
  sessionOpen: 11,
  /** Extends the session itself. The answer names the slots whose stubs have to be extended as well. */
  sessionRenew: 12,
  sessionEnd: 13,
  sessionGet: 14,
  /** Registers the slot `fencingToken`, which is about to get locks of the session. Not public. */
  sessionJoin: 15,
  /** The registered slot has locks of the session: from now on the session ends if that slot's stub is missing. Not public. */
  sessionActivate: 16,

  // ---- sent to a slot with locks of a session or of an atomic batch. Not public
  stubRenew: 17,
  /** Ends the stub and every claim that is bound to it. */
  stubEnd: 18,
  /** Grants the claims of an atomic batch in one step. `fencingToken` is their number. */
  confirm: 19,
} as const;
export type Kind = (typeof Kind)[keyof typeof Kind];

/** A number between `list` and `cancel`. Only the front handles pings, so no op has this kind. */
export const PING = 7;
export const KIND_MAX = Kind.confirm;

/** By kind: its name in metrics and logs. */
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

/** Flags of an op record. */
export const OpFlag = {
  /** The answer has every field of the claim, not only the new ones. JSON needs them. */
  full: 1,
  /** The front generated the lock token, so the answer must include it. */
  madeToken: 2,
  /** Another process forwarded the op here. It is not forwarded again. */
  forwarded: 4,
  /** The token was derived from an Idempotency-Key: the claim's end is remembered for LIMITS.idempotencyWindowMs. */
  keyed: 8,
  /** On a get, where the flag before this one has no meaning: the answer also says who waits. */
  waiters: 8,
  /** A wait or watch that an earlier owner of the slot had accepted. It continues in its old place. */
  resumed: 16,
  /** The socket `origin` gets an event when the claim is lost or contended. */
  events: 32,
  /** The session has no locks in this slot yet, so a stub may be created. Without this flag a missing stub means that the session ended. */
  newStub: 64,
  /**
   * On a get, where the flag before this one has no meaning: the answer may be a moment
   * old. If another process forwarded the get, its answer is about to be kept in the cache.
   */
  cached: 64,
} as const;

const EMPTY = new Uint8Array(0);

/** A length of 0 means that the op doesn't have the field. */
export class Op {
  /** The bytes that the texts are in; every `…At` is an offset into them. */
  bytes: Uint8Array = EMPTY;
  kind = 0;
  flags = 0;
  /** The requester's id for this op, unique among the open ops of its connection. */
  id = 0;
  /** Number of the connection that gets the answer, given by the front. */
  connection = 0;
  /** When the request had been read, in monotonic ms. Not earlier: TTLs are counted from here. */
  receivedAt = 0;
  slot = 0;
  /** Keyed hash of the whole key (namespace and name), 32 bits, unsigned. */
  hash = 0;
  /** The key: the name, after `namespace \0` unless the namespace is `default`. */
  keyAt = 0;
  keyLength = 0;
  /** Bytes of the key before the name. Used for routing only; records don't have it. */
  namespaceLength = 0;
  /** Acquire, renew: 0 = the default (acquire: 30 s; renew: the claim's own TTL). */
  ttlMs = 0;
  /** 16 bytes (a UUID) or 22–64 characters. Length 0 if a verify names a fencing token instead. */
  tokenAt = 0;
  tokenLength = 0;
  ownerAt = 0;
  ownerLength = 0;
  /** JSON text of an object. A renew with length 0 keeps the claim's metadata. */
  metadataAt = 0;
  metadataLength = 0;
  /** Verify: 0 = check the lock token instead. Force: 0 = all holders. List: the slot to start from. Other kinds: see `Kind`. */
  fencingToken = 0;

  // ---- fields that most ops don't have: 0 or empty
  mode = 0;
  /** Places of a semaphore; 0 for other modes. */
  limit = 0;
  /** Acquire: how long to wait for the lock; 0 = don't wait. */
  waitMs = 0;
  lockDelayMs = 0;
  /** The socket that gets events of the claim, by the number that its own front gave it. */
  origin = 0;
  /** Identifies a wait or watch, together with `connection`. Never 0 for these. */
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

  // ---- only for the audit trail
  /** The client's IP address, 4 or 16 bytes: addressBytes[addressAt, +addressLength) */
  addressBytes: Uint8Array = EMPTY;
  addressAt = 0;
  addressLength = 0;

  /** A get whose answer may be a moment old. */
  get isCachedRead(): boolean {
    return this.kind === Kind.get && (this.flags & OpFlag.cached) !== 0;
  }

  /** The op has none of the fields that most ops don't have. */
  get isPlain(): boolean {
    return (
      (this.mode |
        this.limit |
        this.waitMs |
        this.lockDelayMs |
        this.origin |
        this.attempt |
        this.sessionLength |
        this.principalLength |
        this.batchLength) ===
      0
    );
  }

  /** A wait or watch may get interim answers before its last one, which can come at any time. */
  get isWaitOrWatch(): boolean {
    return this.kind === Kind.watch || (this.kind === Kind.acquire && this.waitMs > 0);
  }

  /** Most often they are those of the last op. Storing a young object in an old one costs a call of the garbage collector. */
  setBytes(bytes: Uint8Array): void {
    if (this.bytes !== bytes) this.bytes = bytes;
  }

  /** Sets the client's IP address; empty: it is not recorded. */
  setAddress(address: Uint8Array): void {
    this.addressBytes = address;
    this.addressAt = 0;
    this.addressLength = address.length;
  }

  /** Resets kind, flags and texts. */
  clear(): void {
    this.makePlain();
    this.kind = 0;
    this.flags = 0;
    this.ttlMs = 0;
    this.fencingToken = 0;
    this.keyLength = 0;
    this.tokenLength = 0;
    this.ownerLength = 0;
    this.metadataLength = 0;
  }

  /** Resets the fields that most ops don't have. */
  makePlain(): void {
    this.namespaceLength = 0;
    this.mode = 0;
    this.limit = 0;
    this.waitMs = 0;
    this.lockDelayMs = 0;
    this.origin = 0;
    this.attempt = 0;
    this.sessionLength = 0;
    this.principalLength = 0;
    this.batchLength = 0;
    this.addressLength = 0;
  }
}
