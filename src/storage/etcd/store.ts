/**
 * `ShardStore` over an etcd cluster (3.4 – 3.7). Calls share one connection
 * (storage/etcd/channel/channel.ts), and each watch has its own.
 */
import type { ShardSettings } from '../../platform/config/shards.ts';
import { CommitTooLarge, ShardError } from '../store.ts';
import type {
  Commit,
  CommitResult,
  KeyValue,
  Page,
  RangeOptions,
  ShardStatus,
  ShardStore,
  Txn,
  TxnResult,
  Watch,
  WatchEvent,
} from '../store.ts';
import { ETCD_ENGINE } from './engine.ts';
import { Channel } from './channel/channel.ts';
import { Compactions } from './compactions.ts';
import { readAccess } from './grpc/credentials.ts';
import type { Access } from './grpc/credentials.ts';
import { EtcdError, isDenied, neverSent, decodeResponse } from './grpc/failure.ts';
import { EtcdLeader } from './leader.ts';
import {
  clusterOf,
  decodeCommit,
  decodeConfirm,
  decodePage,
  decodeStatus,
  encodeCommit,
  encodeConfirm,
  encodeEmpty,
} from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { LossyLeader } from './lossy-leader.ts';
import { NearReader } from './near-reader.ts';
import { PageSizer } from './page-sizer.ts';
import {
  decodeLeaseGrant,
  decodeTxn,
  encodeLeaseGrant,
  encodeLeaseRevoke,
  encodeProbe,
  encodeRange,
  encodeTxn,
} from './grpc/rare-messages.ts';
import { EtcdWatch } from './watch.ts';

/**
 * Opens the store, which connects on first use: if etcd is down, calls fail, not
 * this function. Throws a ConfigError if a file of `tls` cannot be read.
 */
export function openEtcdStore(settings: ShardSettings): EtcdStore {
  return new EtcdStore(readAccess(settings), settings);
}

export class EtcdStore implements ShardStore {
  readonly name: string;
  readonly engine = ETCD_ENGINE;
  private readonly access: Access;
  /** From the settings, because etcd 3.4 and 3.5 do not report it. */
  private readonly quotaBytes: number;
  private readonly channel: Channel;
  private readonly compactions: Compactions;
  private readonly watches = new Set<EtcdWatch>();
  private readonly pages = new PageSizer();
  /** Reused memory for the encoded changes of commits, one buffer for each commit that was in flight at once. */
  private readonly spareBuffers: Uint8Array[] = [];
  readonly leader: EtcdLeader | undefined;
  readonly leaderLinks: LossyLeader;
  /** The watch that etcd cancelled last, until another one is started. */
  private cancelled: EtcdWatch | undefined;
  /** etcd rejected the last commit for lack of space, and has granted no lease since. */
  private wasFull = false;
  private closed = false;

  constructor(
    access: Access,
    { quotaBytes = 0, byRegion }: Pick<ShardSettings, 'quotaBytes' | 'byRegion'> = {},
  ) {
    this.name = access.shard;
    this.access = access;
    this.quotaBytes = quotaBytes;
    this.channel = new Channel(access, access.limits.commitTimeoutMs, (address) => {
      for (const watch of this.watches) watch.addressLost(address);
    });
    this.compactions = new Compactions(access, this);
    this.leader = byRegion && new EtcdLeader(access, this.channel.login, byRegion);
    this.leaderLinks = new LossyLeader(access, this.channel);
    // Between regions, late calls are normal, and the region decides the member and the leader.
    if (byRegion === undefined || access.near === access.endpoints.length) this.channel.avoidSlowMembers();
  }

  async commit(commit: Commit): Promise<CommitResult> {
    let buffer = this.spareBuffers.pop() ?? new Uint8Array(0);
    const pieces = encodeCommit(commit, (bytes) => {
      if (buffer.length < bytes) buffer = new Uint8Array(Math.max(bytes, 2 * buffer.length));
      return buffer.subarray(0, bytes);
    });
    try {
      const response = await this.channel.call(Method.txn, pieces);
      this.wasFull = false;
      return decodeResponse(decodeCommit, response);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      if (error.noSpace) return this.resolveNoSpace(commit, error);
      if (error.reason !== 'too_large') throw error;
      const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0);
      throw new CommitTooLarge(bytes, error);
    } finally {
      this.spareBuffers.push(buffer);
    }
  }

  /**
   * Determines whether a commit took effect although etcd responded with "no space". etcd applies the
   * commit that crosses the quota but not later ones, and returns this error for all of them. The commit
   * is no longer in progress, so a read shows the result.
   */
  private async resolveNoSpace(commit: Commit, error: EtcdError): Promise<CommitResult> {
    this.wasFull = true;
    const term = await this.get(commit.termKey).catch(() => {
      throw error;
    });
    // The term key is gone. The commit may have been applied before the lease ended.
    if (term === undefined) throw error;
    if (term.modRevision !== commit.expectedRevision) {
      // Another value proves nothing: it may be that of a commit that was sent early, behind this one.
      if (Buffer.compare(term.value, commit.termValue) !== 0) throw error;
      return { succeeded: true, revision: term.modRevision };
    }
    throw new ShardError('rejected', error.message, { noSpace: true, cause: error });
  }

  async confirm(termKey: string): Promise<number> {
    return decodeResponse(decodeConfirm, await this.channel.call(Method.range, [encodeConfirm(termKey)]));
  }

  async status(): Promise<ShardStatus> {
    try {
      const status = decodeResponse(decodeStatus, await this.channel.call(Method.status, [encodeEmpty()]));
      const quotaBytes = status.quotaBytes || this.quotaBytes;
      // It takes another read, and matters only on the way to half of the quota.
      const isSlow =
        quotaBytes > 0 && status.bytesInUse > quotaBytes / 4 && (await this.compactions.areSlow());
      return { ...status, quotaBytes, ...(isSlow && { isCompactionSlow: true }) };
    } catch (error) {
      if (!isDenied(error)) throw error;
    }
    const page = await this.channel.call(Method.range, encodeProbe({ serializable: false }));
    const { revision } = decodeResponse(decodePage, page);
    const unknown = { bytes: 0, bytesInUse: 0, version: '', isDenied: true } as const;
    return { ...unknown, quotaBytes: this.quotaBytes, noSpace: this.wasFull, revision };
  }

  async get(key: string): Promise<KeyValue | undefined> {
    const request = encodeRange({ key, limit: 1 });
    return (await this.channel.request('idempotent', Method.range, request, decodePage)).entries[0];
  }

  /**
   * A page also ends early if it would become much larger than
   * LIMITS.pageBytesMax; `more` is then true.
   */
  async range(from: string, to: string, options: RangeOptions): Promise<Page> {
    const { keysOnly = false, revision } = options;
    const limit = keysOnly ? options.limit : this.pages.limit(from, options.limit);
    const request = encodeRange({ key: from, to, limit, revision, keysOnly });
    const page = await this.channel.request('idempotent', Method.range, request, (response) => ({
      ...decodePage(response),
      cluster: clusterOf(response),
    }));
    if (!keysOnly) this.pages.learn(from, page.entries);
    return page;
  }

  /** The reader queries only the current member, so it needs no quorum. */
  get readerFrom(): ShardStore['readerFrom'] {
    if (this.access.near === 0) return undefined;
    return (revision) => new NearReader(this.channel, revision);
  }

  changedAfter(from: string, to: string, revision: number, limit: number): Promise<Page> {
    const request = encodeRange({ key: from, to, limit, afterRevision: revision });
    return this.channel.request('idempotent', Method.range, request, decodePage);
  }

  txn(txn: Txn): Promise<TxnResult> {
    return this.channel.request('once', Method.txn, encodeTxn(txn), decodeTxn);
  }

  watch(
    from: string,
    to: string,
    afterRevision: number,
    onEvents: (events: readonly WatchEvent[]) => void,
    onReset: (reason: Error) => void,
  ): Watch {
    if (this.closed) throw neverSent(`${this.name}: closed`);
    // A watch can't tell that its member is slow or lags, so it uses the member of the calls.
    const pick = (tries: number): number => this.channel.member + tries;
    const watch = new EtcdWatch(
      this.access,
      this.channel.login,
      pick,
      { from, to, afterRevision },
      onEvents,
      (reason) => {
        this.watches.delete(watch);
        this.cancelled = watch;
        onReset(reason);
      },
    );
    // After a cancellation, the failure stays visible until etcd has created the new watch.
    watch.failure = this.cancelled?.failure;
    this.cancelled = undefined;
    this.watches.add(watch);
    return {
      close: () => {
        this.watches.delete(watch);
        watch.close();
      },
    };
  }

  get watchFailure(): ShardError | undefined {
    return [this.cancelled, ...this.watches].find((watch) => watch?.failure !== undefined)?.failure;
  }

  /** etcd uses whole seconds, and extends short leases to about two election timeouts. */
  async grantLease(ttlMs: number): Promise<string> {
    const request = encodeLeaseGrant(Math.ceil(ttlMs / 1000));
    const { lease, error } = await this.channel.request('once', Method.leaseGrant, request, decodeLeaseGrant);
    if (error !== '') throw neverSent(`${this.name}: ${error}`);
    this.wasFull = false;
    return lease;
  }

  revokeLease(lease: string): Promise<void> {
    const call = this.channel.request(
      'idempotent',
      Method.leaseRevoke,
      encodeLeaseRevoke(lease),
      () => undefined,
    );
    return unless('requested lease not found', call);
  }

  compact(revision: number): Promise<void | 'waited'> {
    return this.compactions.compact(revision);
  }

  async close(): Promise<void> {
    this.closed = true;
    for (const watch of this.watches) watch.close();
    this.watches.clear();
    this.channel.close();
    this.compactions.close();
  }
}

/** Ignores a failure whose message contains `already`, which means that there was nothing left to do. */
async function unless(already: string, call: Promise<unknown>): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!(error instanceof ShardError) || !error.message.includes(already)) throw error;
  }
}
