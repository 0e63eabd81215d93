/**
 * Serves cached reads, and stores lock states in Redis.
 *
 *   a cached read
 *     ──► this process has a recent copy of the state ──► served from the copy
 *     ──► a local worker owns the slot ──► served by the worker
 *     ──► hit in Redis ──► served from the entry
 *     ──► miss in Redis ──► served by the owner, from memory if possible, and written to Redis
 *     ──► Redis is unavailable ──► served by the owner as a strong read
 *
 * A hit on an entry that is close to expiry triggers a background refresh, so the states of frequently read
 * locks are always in Redis.
 *
 *   a commit changes a recently cached lock ──► its owner writes the new state
 *
 * To the rest of the front, the cache is one more connection. It receives the owners' responses, and change
 * reports from the local workers (worker/ops/responses/cached-names.ts).
 */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../platform/clock.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { KindFlag, type Op } from '../../platform/op.ts';
import type { Log } from '../../platform/log.ts';
import { ResponseGroups, type Deliver } from '../../cluster/peers/response-groups.ts';
import { appendAged, readAge } from '../../protocol/binary/aged-response.ts';
import {
  OpResponse,
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
  ResponseBytes,
  FINAL_STATUS_MIN,
  readResponse,
  Section,
  STATE_REVISION_AT,
} from '../../protocol/binary/response.ts';
import { ProtocolError, readU64 } from '../../protocol/bytes.ts';
import type { CacheChecker } from './checker.ts';
import {
  type CacheTimes,
  ENTRY_HEAD_BYTES,
  entryOf,
  hasState,
  keyPrefix,
  NEVER_MS,
  sinceOf,
  TAGS,
} from './entries.ts';
import { CallBatcher, type Reader } from './call-batcher.ts';
import { RecentStates } from './recent-states.ts';
import { type RedisLink, remedyFor } from './redis-link.ts';

export interface ReadCacheDependencies {
  readonly link: RedisLink;
  /** The cluster's id: several clusters may use one Redis. */
  readonly cluster: string;
  readonly clock: Clock;
  /** Default: LIMITS. */
  readonly times?: CacheTimes;
  /** Sends a read to the owner of its slot. */
  readonly askOwner: (op: Op) => void;
  readonly deliver: Deliver;
  readonly reject: (connection: number, id: number, code: ErrorCode) => void;
  /** undefined if responses are not checked. */
  readonly checker: CacheChecker | undefined;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

/** A read that has been sent to the owner. */
interface Miss {
  readonly connection: number;
  readonly id: number;
  readonly receivedAt: number;
  readonly hash: number;
  readonly key: string;
  readonly askedAt: number;
  /** Redis's time in ms before the owner was queried, or undefined if the owner is a local worker. */
  readonly askedMs: number | undefined;
}

/** The connection number of background refreshes, which no client waits for. */
const NOBODY = 0;
const response = new OpResponse();

export class RedisReadCache implements Reader {
  /** The number of this connection; set before the first read. */
  connection = 0;
  hits = 0;
  /** Reads that were served from this process's recent states. */
  recentHits = 0;
  misses = 0;
  /** Reads that were sent to the owner because Redis could not be used. */
  unavailable = 0;
  private readonly dependencies: ReadCacheDependencies;
  private readonly batchers: readonly CallBatcher[];
  private readonly prefixes: readonly string[];
  private readonly times: CacheTimes;
  private readonly recent: RecentStates;
  private isSendDue = false;
  private readonly open = new Map<number, Miss>();
  /** Hashes of the names that are being refreshed in the background. */
  private readonly renewed = new Set<number>();
  private lastId = 0;
  private readonly out = new ResponseBytes();
  private readonly groups = new ResponseGroups();
  /** The key and the batcher of the lock whose changed state is reported next. */
  private changedKey: string | undefined;
  private changedBatcher: CallBatcher | undefined;
  private timer: { cancel(): void } | undefined;

  constructor(dependencies: ReadCacheDependencies) {
    this.dependencies = dependencies;
    const { link, clock, cluster, log, times = LIMITS } = dependencies;
    this.times = times;
    this.recent = new RecentStates(times.cacheRenewMs);
    this.prefixes = Array.from({ length: TAGS }, (_, tag) => keyPrefix(cluster, tag));
    let wasUp: boolean | undefined;
    /** Remedies already logged during this outage, whose cause may change over time. */
    const advised = new Set<string>();
    const onChange = (reason: string): void => {
      const hasChanged = this.isUp !== wasUp;
      wasUp = this.isUp;
      const remedy = remedyFor(reason);
      const message = `Redis can't be used, so cached reads go to the owners of the locks: ${reason}`;
      if (wasUp) {
        advised.clear();
        if (hasChanged) log.info({}, 'cached reads are kept in Redis');
      } else if (remedy !== undefined && !advised.has(remedy)) {
        advised.add(remedy);
        log.error({}, `${message}; ${remedy}`);
      } else if (hasChanged) log.warn({}, message);
    };
    this.batchers = this.prefixes
      .slice(0, link.isCluster ? TAGS : 1)
      .map((prefix) => new CallBatcher(link, clock, times.cacheCallMsMax, prefix, this, onChange));
    this.probeLater();
  }

  /** Whether every Redis server is available. */
  get isUp(): boolean {
    return this.batchers.every((batcher) => batcher.isUp);
  }

  /** Calls to Redis that failed or took too long. */
  get failedReads(): number {
    return this.batchers.reduce((sum, batcher) => sum + batcher.failedReads, 0);
  }

  get failedWrites(): number {
    return this.batchers.reduce((sum, batcher) => sum + batcher.failedWrites, 0);
  }

  /** The checker's results, or undefined if responses are not checked. */
  get checks(): CacheChecker['counts'] | undefined {
    return this.dependencies.checker?.counts;
  }

  // ---- reads

  take(op: Op): boolean {
    const key = this.keyOfOp(op);
    if (this.respondFromRecent(key, op) || this.batcherOf(op.hash).read(key, op)) return true;
    this.unavailable++;
    op.set(KindFlag.cached, false);
    return false;
  }

  takeOwn(op: Op): boolean {
    // This is the cache's own query for a read that missed.
    if (op.connection === this.connection) return false;
    const key = this.keyOfOp(op);
    if (this.respondFromRecent(key, op)) return true;
    this.expectResponse(op, key, undefined);
    return false;
  }

  found(op: Op, key: string, entry: Buffer | null, fromMs: number, toMs: number): void {
    const ageMs = entry === null ? Infinity : this.respondFromEntry(entry, key, op, toMs);
    if (ageMs === Infinity) this.misses++;
    else {
      this.hits++;
      if (ageMs < this.times.cacheRenewMs || this.renewed.has(op.hash)) return;
      this.renewed.add(op.hash);
      op.connection = NOBODY;
    }
    this.askOwner(op, key, fromMs);
  }

  private askOwner(op: Op, key: string, askedMs: number): void {
    this.expectResponse(op, key, askedMs);
    this.dependencies.askOwner(op);
  }

  /** Redirects the response to `op` to this cache. */
  private expectResponse(op: Op, key: string, askedMs: number | undefined): void {
    const { connection, id, receivedAt, hash } = op;
    const askedAt = this.dependencies.clock.now();
    do this.lastId = (this.lastId + 1) >>> 0;
    while (this.open.has(this.lastId));
    this.open.set(this.lastId, { connection, id, receivedAt, hash, key, askedAt, askedMs });
    op.id = this.lastId;
    op.connection = this.connection;
  }

  failed(op: Op): void {
    this.unavailable++;
    op.set(KindFlag.cached, false);
    this.dependencies.askOwner(op);
  }

  done(): void {
    this.groups.deliver(this.out, this.dependencies.deliver);
    this.out.reset();
  }

  /** Returns whether `op` was served. The response is sent with others at the end of the event-loop turn. */
  private respondFromRecent(key: string, op: Op): boolean {
    const now = this.dependencies.clock.now();
    const state = this.recent.get(key, now);
    if (state === undefined || !this.respondFrom(state.entry, op, Math.ceil(now - state.since))) return false;
    this.recentHits++;
    if (!this.isSendDue) {
      this.isSendDue = true;
      setImmediate(this.sendRecent);
    }
    return true;
  }

  private readonly sendRecent = (): void => {
    this.isSendDue = false;
    this.done();
  };

  /**
   * Returns the age of the state that was served. Returns Infinity if nothing was served because the entry is
   * too old, only marks a change, or was not written by Holdfast.
   */
  private respondFromEntry(entry: Buffer, key: string, op: Op, toMs: number): number {
    if (!hasState(entry)) return Infinity;
    const ageMs = Math.ceil(toMs - sinceOf(entry));
    if (!(ageMs > 0 && ageMs <= this.times.cachedAgeMsMax)) return Infinity;
    if (!this.respondFrom(entry, op, ageMs)) return Infinity;
    const now = this.dependencies.clock.now();
    this.recent.add(key, { entry, since: now - ageMs, isOwn: false }, now);
    return ageMs;
  }

  private respondFrom(entry: Buffer, op: Op, ageMs: number): boolean {
    const { out } = this;
    const start = out.length;
    // One frame can request a gigabyte of entries. The remaining reads go to the owner, which bounds its
    // responses.
    if (start >= LIMITS.requestLargeStatesBytesMax) return false;
    const view = new DataView(entry.buffer, entry.byteOffset, entry.length);
    const source = { bytes: entry, view, length: entry.length };
    try {
      if (!appendAged(out, source, ENTRY_HEAD_BYTES, op.id, ageMs)) return false;
    } catch (error) {
      if (error instanceof ProtocolError) return false;
      throw error;
    }
    this.groups.add(op.connection, start, out.length);
    this.dependencies.checker?.responded(op, out, start);
    return true;
  }

  // ---- as a connection

  responses(source: ResponseBytes, at: number, end: number): void {
    // Send the responses from `out` that are waiting for the end of the turn: `groups` serves one buffer at a
    // time.
    if (this.isSendDue) this.done();
    const { view } = source;
    for (let from = at, next = at; from < end; from = next) {
      next = from + view.getUint32(from, true);
      const status = view.getUint16(from + RESPONSE_STATUS_AT, true);
      if (status < FINAL_STATUS_MIN) {
        this.changed(source, from, next);
        continue;
      }
      const miss = this.close(view.getUint32(from + RESPONSE_ID_AT, true));
      if (miss === undefined) continue;
      if (status === 200) this.keepResponse(miss, source, from, next);
      if (miss.connection === NOBODY) continue;
      view.setUint32(from + RESPONSE_ID_AT, miss.id, true);
      this.groups.add(miss.connection, from, next);
    }
    this.groups.deliver(source, this.dependencies.deliver);
  }

  reject(id: number, code: ErrorCode): void {
    const miss = this.close(id);
    if (miss !== undefined && miss.connection !== NOBODY)
      this.dependencies.reject(miss.connection, miss.id, code);
  }

  flush(): void {}

  /** Only drops overdue entries: the client's own connection responds to a late request. */
  sweep(_now: number, overdue: number): void {
    for (const [id, { receivedAt }] of this.open) if (receivedAt < overdue) this.close(id);
  }

  shutDown(): void {
    this.timer?.cancel();
    this.open.clear();
    this.dependencies.link.close();
  }

  private close(id: number): Miss | undefined {
    const miss = this.open.get(id);
    this.open.delete(id);
    if (miss?.connection === NOBODY) this.renewed.delete(miss.hash);
    return miss;
  }

  // ---- writes

  /**
   * A worker reports a changed lock in two messages: first its key, with the hash as the id, and then its
   * state.
   */
  private changed(source: ResponseBytes, at: number, end: number): void {
    readResponse(source, at, response);
    if (response.sections === Section.detail) {
      const { id, detailAt, detailLength } = response;
      this.changedKey = this.keyOf(id, source.bytes, detailAt, detailAt + detailLength);
      this.changedBatcher = this.batcherOf(id);
    } else if (this.changedKey !== undefined) {
      const revision = readU64(source.view, at + STATE_REVISION_AT);
      const entry = entryOf(revision, NEVER_MS, source.bytes, at, endOfState(at, end));
      this.changedBatcher!.write(this.changedKey, entry);
      this.recent.change(this.changedKey, entry);
    }
  }

  /** Stores the state that an owner returned. A state served from memory is backdated by its reported age. */
  private keepResponse(
    { key, hash, askedAt, askedMs }: Miss,
    source: ResponseBytes,
    at: number,
    end: number,
  ): void {
    readResponse(source, at, response);
    const ageMs = readAge(response) ?? 0;
    const revision = readU64(source.view, at + STATE_REVISION_AT);
    const isOwn = askedMs === undefined;
    const sinceMs = isOwn ? NEVER_MS : askedMs - ageMs;
    const entry = entryOf(revision, sinceMs, source.bytes, at, endOfState(at, end));
    if (!isOwn) this.batcherOf(hash).write(key, entry);
    this.recent.add(key, { entry, since: askedAt - ageMs, isOwn }, this.dependencies.clock.now());
  }

  private batcherOf(hash: number): CallBatcher {
    return this.batchers[hash % this.batchers.length];
  }

  private keyOfOp({ hash, bytes, keyAt, keyLength }: Op): string {
    return this.keyOf(hash, bytes, keyAt, keyAt + keyLength);
  }

  private keyOf(hash: number, bytes: Uint8Array, at: number, end: number): string {
    return this.prefixes[hash % TAGS] + textOf(bytes, at, end);
  }

  private probeLater(): void {
    this.timer = this.dependencies.clock.after(LIMITS.cacheProbeMs, () => {
      for (const batcher of this.batchers) batcher.probe();
      this.probeLater();
    });
  }
}

/**
 * Returns the end of the bytes to cache from the response at [at, end). A large state is not cached: its
 * entry only marks that the state has changed.
 */
function endOfState(at: number, end: number): number {
  return end - at > LIMITS.cacheStateBytesMax ? at : end;
}

/** Names have been validated as UTF-8, so decoding loses nothing. */
function textOf({ buffer, byteOffset }: Uint8Array, at: number, end: number): string {
  return Buffer.from(buffer, byteOffset + at, end - at).toString();
}
