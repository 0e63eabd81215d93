/**
 * Answers cached reads, and keeps the answers in Redis.
 *
 *   a cached read
 *     ──► this process got the state a moment ago ───────────► answered
 *     ──► one of its workers owns the slot ──► the worker answers ─► answered
 *     ──► Redis has the state ───────────────────────────────► answered
 *     ──► it doesn't ──► the owner answers, if it can from memory ──► written to Redis, answered
 *     ──► Redis can't be used ──► the owner answers a strong read
 *
 * A state that is found late in its time is asked for again, though nobody waits for it.
 * So the states of locks that are read all the time are always in Redis.
 *
 *   a commit changes a lock whose state was written lately ──► its owner writes the new one
 *
 * To the parts that give answers this is one more connection: it gets the answers of the
 * owners, and the changes from the workers of this process (worker/responses/cached-names.ts).
 */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../platform/clock.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type Op, OpFlag } from '../../platform/op.ts';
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
import { ENTRY_HEAD_BYTES, entryOf, hasState, keyPrefix, NEVER_MS, sinceOf, TAGS } from './entries.ts';
import { Part, type Reader } from './part.ts';
import { RecentStates } from './recent-states.ts';
import { type RedisLink, remedyFor } from './redis-link.ts';

export interface ReadCacheDependencies {
  readonly link: RedisLink;
  /** The cluster's id: several clusters may use one Redis. */
  readonly cluster: string;
  readonly clock: Clock;
  /** Sends a read to the owner of its slot. */
  readonly askOwner: (op: Op) => void;
  readonly deliver: Deliver;
  readonly reject: (connection: number, id: number, code: ErrorCode) => void;
  /** undefined: answers are not checked. */
  readonly checker: CacheChecker | undefined;
  readonly log: { info(message: string): void; warn(message: string): void; error(message: string): void };
}

/** A read that the owner has been asked to answer. */
interface Miss {
  readonly connection: number;
  readonly id: number;
  readonly receivedAt: number;
  readonly hash: number;
  readonly key: string;
  readonly askedAt: number;
  /** The time of Redis before the owner was asked, in ms. undefined: the owner is a worker of this process. */
  readonly askedMs: number | undefined;
}

/** The connection of reads that nobody waits for. */
const NOBODY = 0;
const response = new OpResponse();

export class RedisReadCache implements Reader {
  /** The number of this connection; set before the first read. */
  connection = 0;
  hits = 0;
  /** Reads that were answered with what this process got a moment ago. */
  recentHits = 0;
  misses = 0;
  /** Reads that were sent to the owner because Redis could not be used. */
  unavailable = 0;
  private readonly dependencies: ReadCacheDependencies;
  private readonly parts: readonly Part[];
  private readonly prefixes: readonly string[];
  private readonly recent = new RecentStates();
  private isSendDue = false;
  private readonly open = new Map<number, Miss>();
  /** Hashes of the names that are asked for again before their states are too old. */
  private readonly renewed = new Set<number>();
  private lastId = 0;
  private readonly out = new ResponseBytes();
  private readonly groups = new ResponseGroups();
  /** The key and tag of the lock whose changed state comes next. */
  private changedKey: string | undefined;
  private changedPart: Part | undefined;
  private timer: { cancel(): void } | undefined;

  constructor(dependencies: ReadCacheDependencies) {
    this.dependencies = dependencies;
    const { link, clock, cluster, log } = dependencies;
    this.prefixes = Array.from({ length: TAGS }, (_, tag) => keyPrefix(cluster, tag));
    let wasUp: boolean | undefined;
    /** Remedies that were logged during this outage. It may have begun with another cause. */
    const advised = new Set<string>();
    const onChange = (reason: string): void => {
      const hasChanged = this.isUp !== wasUp;
      wasUp = this.isUp;
      const remedy = remedyFor(reason);
      const message = `Redis can't be used, so cached reads go to the owners of the locks: ${reason}`;
      if (wasUp) {
        advised.clear();
        if (hasChanged) log.info('cached reads are kept in Redis');
      } else if (remedy !== undefined && !advised.has(remedy)) {
        advised.add(remedy);
        log.error(`${message}; ${remedy}`);
      } else if (hasChanged) log.warn(message);
    };
    this.parts = this.prefixes
      .slice(0, link.isCluster ? TAGS : 1)
      .map((prefix) => new Part(link, clock, prefix, this, onChange));
    this.probeLater();
  }

  /** Whether every server of Redis can be used. */
  get isUp(): boolean {
    return this.parts.every((part) => part.isUp);
  }

  /** Calls to Redis that failed or took too long. */
  get failedReads(): number {
    return this.parts.reduce((sum, part) => sum + part.failedReads, 0);
  }

  get failedWrites(): number {
    return this.parts.reduce((sum, part) => sum + part.failedWrites, 0);
  }

  /** Results of checks. undefined: answers are not checked. */
  get checks(): CacheChecker['counts'] | undefined {
    return this.dependencies.checker?.counts;
  }

  // ---- reads

  take(op: Op): boolean {
    const key = this.keyOfOp(op);
    if (this.respondFromRecent(key, op) || this.partOf(op.hash).read(key, op)) return true;
    this.unavailable++;
    op.flags &= ~OpFlag.cached;
    return false;
  }

  takeOwn(op: Op): boolean {
    // The question of a read that was not answered from here.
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
      if (ageMs < LIMITS.cacheRenewMs || this.renewed.has(op.hash)) return;
      this.renewed.add(op.hash);
      op.connection = NOBODY;
    }
    this.askOwner(op, key, fromMs);
  }

  private askOwner(op: Op, key: string, askedMs: number): void {
    this.expectResponse(op, key, askedMs);
    this.dependencies.askOwner(op);
  }

  /** The answer to `op` will come here. */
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
    op.flags &= ~OpFlag.cached;
    this.dependencies.askOwner(op);
  }

  done(): void {
    this.groups.deliver(this.out, this.dependencies.deliver);
    this.out.reset();
  }

  /** Returns whether it answers `op`. The answer leaves at the end of the event-loop turn, with others. */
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
   * Returns the age of the state that was given. Infinity: none was, because the entry is too old,
   * only marks a change, or is not from Holdfast.
   */
  private respondFromEntry(entry: Buffer, key: string, op: Op, toMs: number): number {
    if (!hasState(entry)) return Infinity;
    const ageMs = Math.ceil(toMs - sinceOf(entry));
    if (!(ageMs > 0 && ageMs <= LIMITS.cachedAgeMsMax)) return Infinity;
    if (!this.respondFrom(entry, op, ageMs)) return Infinity;
    const now = this.dependencies.clock.now();
    this.recent.add(key, { entry, since: now - ageMs, isOwn: false }, now);
    return ageMs;
  }

  private respondFrom(entry: Buffer, op: Op, ageMs: number): boolean {
    const { out } = this;
    const start = out.length;
    // One frame can ask for a gigabyte of entries. The owner bounds what it returns for the rest.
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
    // Answers in another buffer wait for the end of the turn.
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

  /** The clients' connections answer late requests. */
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

  /** A worker reports a changed lock with two answers: its key, with the hash as the id, and its state. */
  private changed(source: ResponseBytes, at: number, end: number): void {
    readResponse(source, at, response);
    if (response.sections === Section.detail) {
      const { id, detailAt, detailLength } = response;
      this.changedKey = this.keyOf(id, source.bytes, detailAt, detailAt + detailLength);
      this.changedPart = this.partOf(id);
    } else if (this.changedKey !== undefined) {
      const revision = readU64(source.view, at + STATE_REVISION_AT);
      const entry = entryOf(revision, NEVER_MS, source.bytes, at, endOfState(at, end));
      this.changedPart!.write(this.changedKey, entry);
      this.recent.change(this.changedKey, entry);
    }
  }

  /** Keeps a state that an owner gave after it was asked, perhaps from memory: then it was true before. */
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
    if (!isOwn) this.partOf(hash).write(key, entry);
    this.recent.add(key, { entry, since: askedAt - ageMs, isOwn }, this.dependencies.clock.now());
  }

  private partOf(hash: number): Part {
    return this.parts[hash % this.parts.length];
  }

  private keyOfOp({ hash, bytes, keyAt, keyLength }: Op): string {
    return this.keyOf(hash, bytes, keyAt, keyAt + keyLength);
  }

  private keyOf(hash: number, bytes: Uint8Array, at: number, end: number): string {
    return this.prefixes[hash % TAGS] + textOf(bytes, at, end);
  }

  private probeLater(): void {
    this.timer = this.dependencies.clock.after(LIMITS.cacheProbeMs, () => {
      for (const part of this.parts) part.probe();
      this.probeLater();
    });
  }
}

/** The answer at [at, end) is kept up to there. A large one is not: its entry only marks that the state has changed. */
function endOfState(at: number, end: number): number {
  return end - at > LIMITS.cacheStateBytesMax ? at : end;
}

/** Names are UTF-8 without mistakes. */
function textOf({ buffer, byteOffset }: Uint8Array, at: number, end: number): string {
  return Buffer.from(buffer, byteOffset + at, end - at).toString();
}
