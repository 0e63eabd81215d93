/**
 * A model of one shard. It keeps etcd's promises about keys, revisions,
 * transactions, leases, watches and history, but does not imitate how etcd works.
 * Each call here happens at one instant. model-connection.ts simulates the network.
 *
 * `log` keeps every applied write for the checker.
 */
import {
  ShardError,
  type Change,
  type KeyValue,
  type Page,
  type ShardStatus,
  type Txn,
  type TxnResult,
  type WatchEvent,
} from '../../../src/storage/store.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Random } from '../../../harness/random.ts';
import type { Scheduler, SimEvent } from './scheduler.ts';

/** One applied write: who sent it, when (true time), and the values after it. */
export interface Applied {
  readonly at: number;
  readonly revision: number;
  readonly by: string;
  readonly changes: readonly AppliedChange[];
}

export interface AppliedChange {
  readonly key: string;
  /** undefined: deleted. */
  readonly value: Uint8Array | undefined;
}

interface Version {
  readonly revision: number;
  readonly value: Uint8Array | undefined;
  readonly lease: string;
}

interface Lease {
  readonly id: string;
  readonly ttlMs: number;
  readonly keys: Set<string>;
  expiry: SimEvent;
}

/** A change to write; `keepLease` is etcd's ignore_lease. */
export type ModelChange = Change & { readonly keepLease?: boolean };

/** The `by` of the log entry that marks the loss of all data. */
export const LOSS = 'loss';
/** Begins the error for a request that no correct client sends. */
export const INVALID = 'invalid request';
/** etcd rejects larger requests. */
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024;
/** etcd checks for expired leases twice a second. */
const EXPIRY_CHECK_MS = 500;

export class ModelStore {
  readonly name: string;
  /** Unlike the name, it is not given to a later store. */
  readonly address: string;
  readonly log: Applied[] = [];
  revision = 1;
  compacted = 0;
  /** The cost of all range reads. etcd walks every key of a range, whatever the limit. */
  readonly reads = { requests: 0, keysWalked: 0 };
  /** The store accepts only deletions. */
  full = false;
  /** The store reports that nearly all of its quota is in use. */
  isLow = false;
  /** Commits with more bytes of values are rejected, as by a proxy. */
  commitBytesMax = Infinity;
  /** Every commit on one of these term keys fails with its error. */
  readonly barredTerms = new Map<string, ShardError>();
  /** The store can't be reached, and leases do not expire, as in an etcd without a leader. */
  down = false;
  /** Share of the writes that are committed although their calls time out, as with a slow disk. */
  slowWrites = 0;
  /** Matters only if there are places. */
  leaderRegion = 'r0';
  /** An embedded store has no leases. */
  engine: 'etcd' | 'embedded' = 'etcd';
  /** Called after every applied write. */
  readonly watchers = new Set<(events: readonly WatchEvent[], revision: number) => void>();

  private readonly scheduler: Scheduler;
  private readonly random: Random;
  private readonly keys: string[] = [];
  private readonly versions = new Map<string, Version[]>();
  /** Keys that a compaction may shorten: those that were deleted or have older versions. */
  private readonly compactable = new Set<string>();
  private keyBytes = 0;
  private readonly leasesById = new Map<string, Lease>();

  constructor(scheduler: Scheduler, random: Random, name: string, address = name) {
    this.address = address;
    this.scheduler = scheduler;
    this.random = random;
    this.name = name;
  }

  get(key: string): KeyValue | undefined {
    return this.read(key, Infinity);
  }

  /** Returns the mod revision of a key, 0 if the key does not exist. */
  modRevision(key: string): number {
    return this.read(key, Infinity)?.modRevision ?? 0;
  }

  range(from: string, to: string, limit: number, keysOnly: boolean, revision = 0): Page {
    if (revision > this.revision) throw rejected(`revision ${revision} is in the future`);
    if (revision > 0 && revision < this.compacted) throw rejected(`revision ${revision} has been compacted`);
    this.countRead(from, to);
    const at = revision === 0 ? Infinity : revision;
    const entries: KeyValue[] = [];
    let bytes = 0;
    for (let i = lowerBound(this.keys, from); i < this.keys.length && this.keys[i] < to; i++) {
      const found = this.read(this.keys[i], at);
      if (found === undefined) continue;
      // Like a real etcd store: a page may have fewer entries than its limit.
      if (entries.length === limit || bytes >= LIMITS.pageBytesMax)
        return { entries, revision: this.revision, more: true };
      entries.push(keysOnly ? { ...found, value: new Uint8Array(0) } : found);
      bytes += found.key.length + (keysOnly ? 0 : found.value.length);
    }
    return { entries, revision: this.revision, more: false };
  }

  changedAfter(from: string, to: string, revision: number, limit: number): Page {
    let total = 0;
    this.countRead(from, to);
    const found: KeyValue[] = [];
    for (let i = lowerBound(this.keys, from); i < this.keys.length && this.keys[i] < to; i++) {
      const entry = this.read(this.keys[i], Infinity);
      if (entry !== undefined) total++;
      if (entry !== undefined && entry.modRevision > revision) found.push(entry);
    }
    return { entries: found.slice(0, limit), revision: this.revision, more: found.length > limit, total };
  }

  txn(txn: Txn, by: string): TxnResult {
    const changes: readonly ModelChange[] = txn.changes;
    this.check(txn.compares.length, changes);
    if (!txn.compares.every(({ key, modRevision }) => this.modRevision(key) === modRevision)) {
      const found = (txn.orElseGet ?? []).map((key) => this.get(key)).filter((entry) => entry !== undefined);
      return { succeeded: false, revision: this.revision, found };
    }
    // Check leases only now: etcd checks only those in the branch that it executes.
    for (const change of changes) if ('put' in change) this.checkLease(change);
    this.apply(changes, by);
    return { succeeded: true, revision: this.revision, found: [] };
  }

  grant(ttlMs: number): string {
    if (this.full) throw new ShardError('rejected', `${this.name}: no space`, { noSpace: true });
    const id = this.random.hex(8);
    // Leases in etcd last whole seconds.
    const ttl = Math.ceil(ttlMs / 1000) * 1000;
    this.leasesById.set(id, { id, ttlMs: ttl, keys: new Set(), expiry: this.expireLater(id, ttl) });
    return id;
  }

  /** Returns false if the lease has ended. */
  keepAlive(id: string): boolean {
    const lease = this.leasesById.get(id);
    if (lease === undefined) return false;
    lease.expiry.cancelled = true;
    lease.expiry = this.expireLater(id, lease.ttlMs);
    return true;
  }

  /** Ends a lease and deletes its keys, like an expiry or a revoke. */
  endLease(id: string, by: string): void {
    const lease = this.leasesById.get(id);
    if (lease === undefined) return;
    lease.expiry.cancelled = true;
    this.leasesById.delete(id);
    const keys = [...lease.keys].sort();
    this.apply(
      keys.map((key) => ({ delete: key })),
      by,
    );
  }

  get leases(): readonly string[] {
    return [...this.leasesById.keys()];
  }

  /** The lease of a key, '' = none. */
  leaseOf(key: string): string {
    return this.findLease(key) ?? '';
  }

  /** Returns the events after `revision` for keys in [from, to). undefined: some of them were compacted. */
  eventsAfter(from: string, to: string, revision: number): WatchEvent[] | undefined {
    if (revision < this.compacted) return undefined;
    const events: WatchEvent[] = [];
    // Every write asks every watch, so the usual case must not walk thousands of slot records.
    const last = this.log.at(-1);
    const isOnlyWrite = last?.revision === this.revision && last.revision === revision + 1;
    if (isOnlyWrite && last.changes.every(({ key }) => key < from || key >= to)) return events;
    for (let i = lowerBound(this.keys, from); i < this.keys.length && this.keys[i] < to; i++) {
      const versions = this.versions.get(this.keys[i])!;
      if (versions[versions.length - 1].revision <= revision) continue;
      for (const version of versions) {
        if (version.revision <= revision) continue;
        events.push({ key: this.keys[i], value: version.value, modRevision: version.revision });
      }
    }
    return events.sort((a, b) => a.modRevision - b.modRevision);
  }

  compact(revision: number): void {
    if (revision > this.revision) throw rejected(`revision ${revision} is in the future`);
    if (revision <= this.compacted) return;
    this.compacted = revision;
    for (const key of this.compactable) {
      const versions = this.versions.get(key)!;
      let keep = versions.findLastIndex((version) => version.revision <= revision);
      if (keep >= 0 && versions[keep].value === undefined) keep++;
      if (keep > 0) versions.splice(0, keep);
      if (versions.length === 0) this.forget(key);
      if (versions.length === 0 || isLive(versions)) this.compactable.delete(key);
    }
  }

  /** Copies the current content. Call the returned function to restore it, as from a backup. */
  snapshot(): () => void {
    const { revision, compacted } = this;
    const keys = [...this.keys];
    const versions = new Map([...this.versions].map(([key, all]) => [key, [...all]]));
    const leases = [...this.leasesById.values()].map(({ id, ttlMs, keys: of }) => ({
      id,
      ttlMs,
      keys: [...of],
    }));
    const keyBytes = this.keyBytes;
    return () => {
      Object.assign(this, { revision, compacted });
      this.keyBytes = keyBytes;
      this.keys.splice(0, Infinity, ...keys);
      this.versions.clear();
      this.compactable.clear();
      for (const [key, all] of versions) {
        this.versions.set(key, [...all]);
        if (!isLive(all)) this.compactable.add(key);
      }
      for (const { expiry } of this.leasesById.values()) expiry.cancelled = true;
      this.leasesById.clear();
      for (const { id, ttlMs, keys: of } of leases)
        this.leasesById.set(id, { id, ttlMs, keys: new Set(of), expiry: this.expireLater(id, ttlMs) });
    };
  }

  /** Takes the store down, and makes all watches notice it. */
  breakWatches(): void {
    this.down = true;
    for (const watcher of this.watchers) watcher([], this.revision);
  }

  /** Replaces the store with an empty one. If the store is down, all watches break. */
  lose(): void {
    for (const watcher of this.watchers) watcher([], this.revision);
    for (const { expiry } of this.leasesById.values()) expiry.cancelled = true;
    this.leasesById.clear();
    this.keys.length = 0;
    this.versions.clear();
    this.compactable.clear();
    this.keyBytes = 0;
    Object.assign(this, { revision: 1, compacted: 0 });
    this.log.push({ at: this.scheduler.now, revision: 0, by: LOSS, changes: [] });
  }

  status(): ShardStatus {
    let bytes = this.keyBytes;
    for (const versions of this.versions.values()) bytes += versions[versions.length - 1].value?.length ?? 0;
    const { revision, full: noSpace } = this;
    return {
      bytes,
      bytesInUse: bytes,
      quotaBytes: this.isLow ? bytes : 0,
      noSpace,
      version: '3.6.16',
      revision,
    };
  }

  private countRead(from: string, to: string): void {
    this.reads.requests++;
    this.reads.keysWalked += Math.max(0, lowerBound(this.keys, to) - lowerBound(this.keys, from));
  }

  private read(key: string, revision: number): KeyValue | undefined {
    const versions = this.versions.get(key);
    if (versions === undefined) return undefined;
    let at = versions.length - 1;
    while (at >= 0 && versions[at].revision > revision) at--;
    const version = versions[at];
    if (version?.value === undefined) return undefined;
    return { key, value: version.value, modRevision: version.revision };
  }

  /** Rejects what etcd rejects regardless of the compares. */
  private check(compares: number, changes: readonly ModelChange[]): void {
    if (compares > LIMITS.txnOpsMax || changes.length > LIMITS.txnOpsMax)
      throw invalid('too many operations in txn');
    let bytes = 0;
    const puts = new Set<string>();
    for (const change of changes) {
      if (!('put' in change)) continue;
      bytes += change.put.length + change.value.length;
      if (puts.has(change.put)) throw invalid(`duplicate key ${change.put} in txn`);
      puts.add(change.put);
      if (this.full) throw new ShardError('rejected', `${this.name}: no space`, { noSpace: true });
    }
    if (bytes > REQUEST_BYTES_MAX) throw invalid('the request is too large');
    for (const change of changes) {
      if ('put' in change) continue;
      const { delete: from, upTo } = change;
      for (const key of puts) {
        if (key === from || (upTo !== undefined && key >= from && key < upTo))
          throw invalid(`duplicate key ${key} in txn`);
      }
    }
  }

  private checkLease(change: Extract<ModelChange, { readonly put: string }>): void {
    if (change.keepLease && this.get(change.put) === undefined)
      throw rejected(`key ${change.put} is not found`);
    const { lease } = change;
    if (lease && !this.leasesById.has(lease)) throw rejected('the lease is not found');
  }

  private apply(changes: readonly ModelChange[], by: string): void {
    const revision = this.revision + 1;
    const applied: AppliedChange[] = [];
    for (const change of changes) {
      if ('put' in change) {
        const lease = change.keepLease ? (this.findLease(change.put) ?? '') : (change.lease ?? '');
        this.write(change.put, { revision, value: new Uint8Array(change.value), lease }, applied);
        continue;
      }
      const upTo = change.upTo ?? `${change.delete}\0`;
      for (let i = lowerBound(this.keys, change.delete); i < this.keys.length && this.keys[i] < upTo; i++) {
        if (this.get(this.keys[i]) === undefined) continue;
        this.write(this.keys[i], { revision, value: undefined, lease: '' }, applied);
      }
    }
    if (applied.length === 0) return;
    this.revision = revision;
    this.log.push({ at: this.scheduler.now, revision, by, changes: applied });
    const events = applied.map(({ key, value }) => ({ key, value, modRevision: revision }));
    for (const watcher of this.watchers) watcher(events, revision);
  }

  private write(key: string, version: Version, applied: AppliedChange[]): void {
    let versions = this.versions.get(key);
    if (versions === undefined) {
      versions = [];
      this.versions.set(key, versions);
      this.keys.splice(lowerBound(this.keys, key), 0, key);
      this.keyBytes += key.length;
    }
    const before = this.findLease(key);
    if (before !== undefined) this.leasesById.get(before)?.keys.delete(key);
    if (version.lease !== '') this.leasesById.get(version.lease)?.keys.add(key);
    versions.push(version);
    if (!isLive(versions)) this.compactable.add(key);
    applied.push({ key, value: version.value });
  }

  private findLease(key: string): string | undefined {
    const lease = this.versions.get(key)?.at(-1)?.lease;
    return lease === undefined || lease === '' ? undefined : lease;
  }

  private forget(key: string): void {
    this.versions.delete(key);
    this.keys.splice(lowerBound(this.keys, key), 1);
    this.keyBytes -= key.length;
  }

  private expireLater(id: string, ttlMs: number): SimEvent {
    const wait = ttlMs + this.random.between(0, EXPIRY_CHECK_MS);
    return this.scheduler.after(wait, `${this.name} lease ends`, () => this.expire(id));
  }

  private expire(id: string): void {
    const lease = this.leasesById.get(id);
    if (lease === undefined) return;
    // Without a leader no lease expires. A new leader extends every lease to its full TTL.
    if (this.down) lease.expiry = this.expireLater(id, lease.ttlMs);
    else this.endLease(id, 'lease');
  }
}

function invalid(detail: string): ShardError {
  return new ShardError('rejected', `${INVALID}: ${detail}`, { reason: 'invalid' });
}

function rejected(detail: string): ShardError {
  return new ShardError('rejected', detail);
}

/** The key has a value and no older versions. */
function isLive(versions: readonly Version[]): boolean {
  return versions.length === 1 && versions[0].value !== undefined;
}

function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (keys[middle] < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
