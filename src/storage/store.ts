/**
 * The interface to a shard: an ordered key-value store with revisions,
 * conditional transactions, leases and watches. etcd, LMDB and the model store
 * of the simulation implement it, so workers run on any of them.
 *
 * Revisions: every transaction that changes something raises the store's
 * revision by one. The `modRevision` of a key is the revision that last wrote
 * it, or 0 if the key is absent.
 *
 * Every call ends within its timeout. A failed call rejects with a
 * `ShardError`; its `outcome` says whether the call may still take effect.
 */
import { Pager, type ReadRange } from './pager.ts';

export interface KeyValue {
  readonly key: string;
  readonly value: Uint8Array;
  readonly modRevision: number;
}

/** A condition of a transaction. If one of them is false, nothing of the transaction is applied. */
export interface Compare {
  readonly key: string;
  /** 0 requires the key to be absent. */
  readonly modRevision: number;
}

export type Change =
  | {
      readonly put: string;
      readonly value: Uint8Array;
      readonly lease?: string;
      /** The key is in no watch, so the store needn't report the change. */
      readonly unwatched?: true;
    }
  /** Deletes the keys in [delete, upTo), or one key if `upTo` is missing. `unwatched` keys must be in no watch. */
  | { readonly delete: string; readonly upTo?: string; readonly unwatched?: true };

export interface Txn {
  readonly compares: readonly Compare[];
  readonly changes: readonly Change[];
  /** Keys to read in the same step if a compare fails. */
  readonly orElseGet?: readonly string[];
}

export interface TxnResult {
  readonly succeeded: boolean;
  readonly revision: number;
  /** The keys of `orElseGet` that exist, if the transaction did not succeed. */
  readonly found: readonly KeyValue[];
}

export interface Page {
  readonly entries: readonly KeyValue[];
  readonly revision: number;
  /** There are more keys after the last one. */
  readonly more: boolean;
  /** On the last page of `changedAfter`: the number of keys in the range, changed or not. */
  readonly total?: number;
  /**
   * The id of the store's cluster, if it has one. It helps to detect two shards that are configured with
   * the same store.
   */
  readonly cluster?: string;
}

export interface RangeOptions {
  readonly limit: number;
  readonly keysOnly?: boolean;
  /** Reads the store at this revision. Rejects if that history was compacted. */
  readonly revision?: number;
}

/**
 * One commit in the sequence of a term. The journal entry starts at `entryAt` in
 * `buffer`, so that an engine can write its header in front of it without
 * copying.
 */
export interface Commit {
  readonly termKey: string;
  /** The mod revision of the term key after the last commit. */
  readonly expectedRevision: number;
  /**
   * If set, the term key must have this value, and `expectedRevision` is ignored. A commit can then be sent
   * before the previous one has returned its revision. Only for engines that are shared.
   */
  readonly expectedValue?: Uint8Array;
  /** The new value of the term key. The key keeps its lease. */
  readonly termValue: Uint8Array;
  readonly journalKey: string;
  readonly buffer: Uint8Array;
  /** ≥ COMMIT_HEADROOM. */
  readonly entryAt: number;
  readonly entryEnd: number;
  /** Further changes in the same transaction: checkpoint chunks, slot records, deletions. */
  readonly changes: readonly Change[];
}

/** Bytes in front of an entry that an engine may overwrite. */
export const COMMIT_HEADROOM = 2_048;

export interface CommitResult {
  /** False if the term key had another revision or was gone. Nothing was written then. */
  readonly succeeded: boolean;
  readonly revision: number;
}

export interface WatchEvent {
  readonly key: string;
  /** Undefined if the key was deleted. */
  readonly value: Uint8Array | undefined;
  readonly modRevision: number;
}

export interface Watch {
  close(): void;
}

export interface ShardStatus {
  /** Size of the store on disk, and the part of it in use. */
  readonly bytes: number;
  readonly bytesInUse: number;
  /** The size at which the store rejects writes, or 0 if that is unknown or unlimited. */
  readonly quotaBytes: number;
  /** The store has reached its quota and accepts only deletions until an operator clears the alarm. */
  readonly noSpace: boolean;
  readonly version: string;
  readonly revision: number;
  /** The store denies its status to this user: the sizes are 0 and the version is empty. */
  readonly isDenied?: true;
  /** The last or the running compaction took over LIMITS.slowCompactionMs. Reported above a quarter of the quota. */
  readonly isCompactionSlow?: true;
  /** For a store that a disk limits instead of a quota: its part of that disk, and how much more it can write. */
  readonly disk?: { readonly capacityBytes: number; readonly roomBytes: number } | undefined;
}

/** Returns 0 if the capacity is unknown. */
export function capacityOf({ disk, quotaBytes }: ShardStatus): number {
  return disk?.capacityBytes ?? quotaBytes;
}

/** Reads that don't have to see the newest state. */
export interface Reader {
  range(from: string, to: string, options: Pick<RangeOptions, 'limit'>): Promise<Page>;
  /** See `getMany`. */
  getMany(keys: readonly string[]): Promise<readonly KeyValue[]>;
}

/** The member of a replicated store through which every commit goes. */
export interface StoreLeader {
  /** Returns the regions that the leader belongs to, usually just one. */
  regions(): Promise<readonly string[]>;
  /** Makes a member in this region the leader. */
  moveTo(region: string): Promise<void>;
}

/** The links between the leader of a replicated store and the other members. */
export interface LeaderLinks {
  /** Whether recent delays make a check worthwhile. */
  readonly areSuspect: boolean;
  /** Makes a healthy member the leader if the current one delays the others. Returns whether it did. */
  moveIfLossy(): Promise<boolean | 'skipped'>;
}

/**
 * Everything that differs between the kinds of store, apart from their calls. engines.ts lists the
 * engines.
 */
export interface Engine {
  /**
   * True for a server that several processes can use at the same time. It has leases, which end the
   * terms of a dead process.
   *
   * False for a store that runs inside this process, in the data folder. It has no leases, so the
   * folder is locked to one process, and every term of another process is known to be over.
   */
  readonly isShared: boolean;
  /**
   * Completes the sentence "the shard is empty: it lost its data, ..." with other causes and the remedies.
   */
  emptyStoreAdvice(shard: string): string;
  /** What limits the store's size, in messages. */
  readonly spaceName: string;
  /** For a store that rejects writes. */
  readonly fullWarning: string;
  /** Returns a warning if the quota is unknown, or too small for this many workers. */
  quotaWarning?(status: ShardStatus, workers: number): string | undefined;
  /** Returns a warning if `ShardStatus.version` is not recommended. */
  versionWarning?(version: string): string | undefined;
}

export interface ShardStore {
  readonly name: string;
  readonly engine: Engine;

  /** Linearizable. */
  get(key: string): Promise<KeyValue | undefined>;
  /**
   * Reads a page of the keys in [from, to), in key order. Linearizable. Its cost grows with the whole range, so
   * read a long one with `pagerOf`.
   */
  range(from: string, to: string, options: RangeOptions): Promise<Page>;
  /**
   * Reads like `range`, but only keys written after `revision`. For frequent
   * calls. `limit` entries must fit in 8 MiB.
   */
  changedAfter(from: string, to: string, revision: number, limit: number): Promise<Page>;
  txn(txn: Txn): Promise<TxnResult>;

  /**
   * Commits a journal entry; the most frequent call. It is exactly the Txn "mod
   * revision of termKey == expectedRevision → put termKey (ignore_lease), put
   * journalKey, changes".
   */
  commit(commit: Commit): Promise<CommitResult>;
  /** Reads the mod revision of the term key, or 0 if the key is gone. Linearizable. */
  confirm(termKey: string): Promise<number>;

  /**
   * Calls `onEvents` with every change of keys in [from, to) after
   * `afterRevision`; of a commit, only its `changes` count. Calls `onReset` if it may have missed some; the
   * caller then reads the range again and starts a new watch. A watch is only a hint, never proof.
   */
  watch(
    from: string,
    to: string,
    afterRevision: number,
    onEvents: (events: readonly WatchEvent[]) => void,
    onReset: (reason: Error) => void,
  ): Watch;

  /** Why a watch can't connect. Undefined if all watches are connected, or the store has no connections. */
  readonly watchFailure?: ShardError | undefined;

  /**
   * Creates a lease for a term key. Returns '' if the store needs none. The
   * caller must have its lease keeper renew it.
   */
  grantLease(ttlMs: number): Promise<string>;
  revokeLease(lease: string): Promise<void>;

  /**
   * Deletes the history up to `revision`, and resolves when its space is free, which may take minutes. It first
   * waits for an earlier compaction, whoever requested that. After a long wait for one, it may delete
   * nothing and resolve with 'waited', so that the caller can choose a newer revision.
   */
  compact(revision: number): Promise<void | 'waited'>;
  status(): Promise<ShardStatus>;
  /** Undefined unless the store has members in several regions. */
  readonly leader?: StoreLeader | undefined;
  readonly leaderLinks?: LeaderLinks;
  /**
   * Returns a reader of the state at `revision` or later, which avoids the round trip to a quorum.
   * Undefined if the quorum is nearby.
   */
  readonly readerFrom?: ((revision: number) => Reader) | undefined;
  /** For a store with a commit log: `listener` is told when that fails or is lost. No commit is lost then. */
  onLogFailure?(listener: (cause: unknown) => void): void;
  /** @param onUnclean is told why the store is left as after a crash, which loses nothing */
  close(onUnclean?: (cause: unknown) => void): Promise<void>;
}

/**
 * - refused: the call has not taken effect and never will
 * - unknown: the call may take effect now or later
 */
export type ShardOutcome = 'rejected' | 'unknown';

/**
 * Why a store is unavailable. The error's detail has more, such as which check a certificate failed.
 */
export type ShardReason =
  /** Nothing listens at the address. */
  | 'refused'
  | 'name_not_found'
  /** No response in time: a frozen member, a firewall, or a network failure. */
  | 'no_answer'
  /** A proxy can't reach the store or is throttling, or the store says that it can't serve at the moment. */
  | 'unavailable'
  /** The client rejected the server's certificate, or the server rejected the client's. */
  | 'certificate'
  | 'wrong_password'
  /** The store requires a user, and none is configured. */
  | 'login_required'
  /** The user lacks the permission. */
  | 'not_allowed'
  /** The member cannot reach a quorum of the others. */
  | 'no_quorum'
  /** The member does not vote yet and serves no clients. */
  | 'learner'
  /** The member belongs to another cluster than the others. */
  | 'wrong_cluster'
  /** The server does not speak the protocol of the store, or uses TLS where none is expected. */
  | 'not_understood'
  /** A password, certificate or key file can't be used. */
  | 'file'
  | 'full'
  | 'slow_disk'
  /** The store, or a proxy in front of it, limits the size of messages. */
  | 'too_large'
  /** The store will never accept this request, such as a transaction that writes a key twice. */
  | 'invalid'
  /** The shard is halted until an operator confirms that its data is valid. */
  | 'halted'
  /** A gateway waits for an owner to create the cluster. */
  | 'no_cluster'
  /** The cluster was replaced or has got other places since this process started. */
  | 'other_layout'
  | 'other';

/** The failure at one address of a store. */
export interface AddressFailure {
  /** An origin such as `http://127.0.0.1:2379`, with the IP address if its host name has several. */
  readonly address: string;
  readonly reason: ShardReason;
  readonly detail: string;
}

export interface ShardErrorOptions {
  readonly noSpace?: boolean;
  readonly cause?: unknown;
  readonly reason?: ShardReason;
  readonly addresses?: readonly AddressFailure[];
}

export class ShardError extends Error {
  readonly outcome: ShardOutcome;
  /** The store is full and accepts only deletions. */
  readonly noSpace: boolean;
  readonly reason: ShardReason;
  /** The addresses that failed, if the store has any. */
  readonly addresses: readonly AddressFailure[];

  constructor(outcome: ShardOutcome, detail: string, options: ShardErrorOptions = {}) {
    super(detail, { cause: options.cause });
    this.name = 'ShardError';
    this.outcome = outcome;
    this.noSpace = options.noSpace ?? false;
    this.reason = options.reason ?? (this.noSpace ? 'full' : 'other');
    this.addresses = options.addresses ?? [];
  }
}

/** A commit was rejected for its size, so sending it again is useless. */
export class CommitTooLarge extends ShardError {
  readonly bytes: number;

  constructor(bytes: number, cause: ShardError) {
    const { outcome, message, reason, addresses } = cause;
    super(outcome, message, { cause, reason, addresses });
    this.name = 'CommitTooLarge';
    this.bytes = bytes;
  }
}

/** Returns the end of the range with all keys that begin with `prefix`. */
export function prefixEnd(prefix: string): string {
  const last = prefix.charCodeAt(prefix.length - 1);
  return prefix.slice(0, -1) + String.fromCharCode(last + 1);
}

/** Returns a pager for the keys in [from, to). */
export function pagerOf(
  store: Pick<ShardStore, 'range'>,
  from: string,
  to: string,
  { keysOnly = false, expectsMore = false } = {},
): Pager<Page> {
  const read: ReadRange<Page> = (start, end, limit) => store.range(start, end, { limit, keysOnly });
  return new Pager(read, from, to, { expectsMore });
}

const KEYS_PER_PAGE = 1_000;

/**
 * Visits every entry under `prefix` in key order. It reads in pages, so the result is not one snapshot.
 * Use it only for small values.
 */
export async function eachEntry(
  store: ShardStore,
  prefix: string,
  { keysOnly = false, pageKeys = KEYS_PER_PAGE }: { keysOnly?: boolean; pageKeys?: number },
  visit: (entry: KeyValue) => void,
): Promise<void> {
  await eachPage(pagerOf(store, prefix, prefixEnd(prefix), { keysOnly }), pageKeys, visit);
}

/** This many slot records, the largest values that are read this way, take a few hundred KB. */
const CHANGED_PER_PAGE = 500;

/**
 * Visits entries like `eachEntry`, but only those written after `revision`.
 * Returns the revision of the first page: later writes may be missing.
 */
export function eachChangedAfter(
  store: ShardStore,
  prefix: string,
  revision: number,
  visit: (entry: KeyValue) => void,
): Promise<number> {
  const read: ReadRange<Page> = (from, to, limit) => store.changedAfter(from, to, revision, limit);
  return eachPage(new Pager(read, prefix, prefixEnd(prefix)), CHANGED_PER_PAGE, visit);
}

async function eachPage(
  pager: Pager<Page>,
  limit: number,
  visit: (entry: KeyValue) => void,
): Promise<number> {
  let revision: number | undefined;
  for (;;) {
    const page = await pager.next(limit);
    revision ??= page.revision;
    for (const entry of page.entries) visit(entry);
    if (!page.more || page.entries.length === 0) return revision;
  }
}

/** No key reaches this revision, so a compare with it always fails. */
const NEVER = Number.MAX_SAFE_INTEGER;

/**
 * Reads at most LIMITS.txnOpsMax keys at one revision, in one round trip.
 * Returns those that exist, in the order of `keys`.
 */
export async function getMany(store: ShardStore, keys: readonly string[]): Promise<readonly KeyValue[]> {
  if (keys.length === 0) return [];
  const compares = [{ key: keys[0], modRevision: NEVER }];
  const { found } = await store.txn({ compares, changes: [], orElseGet: keys });
  return found;
}

/** False if the revision has been compacted, or is in the future because it stems from another history. */
export async function isReadable(
  store: Pick<ShardStore, 'range'>,
  key: string,
  revision: number,
): Promise<boolean> {
  try {
    await store.range(key, `${key}\0`, { limit: 1, keysOnly: true, revision });
    return true;
  } catch (error) {
    if (error instanceof ShardError && /compacted|future revision/.test(error.message)) return false;
    throw error;
  }
}

/** Returns a reader of the newest state. */
export function newestReader(store: ShardStore): Reader {
  return {
    range: (from, to, options) => store.range(from, to, options),
    getMany: (keys) => getMany(store, keys),
  };
}

/** Renews leases from its own thread, but only while the worker's progress counter moves. */
export interface LeaseKeeper {
  keep(shard: string, lease: string): void;
  drop(shard: string, lease: string): void;
}

/** The connection over which the keeper thread renews the leases of one shard. */
export interface LeaseRenewer {
  /** Resolves with the TTL that the store granted, in ms, or with 0 if the lease has ended. */
  renew(lease: string): Promise<number>;
  /** Returns the warning for a store that grants a longer TTL than was requested. */
  longLeaseWarning(ttlMs: number): string;
  close(): void;
}
