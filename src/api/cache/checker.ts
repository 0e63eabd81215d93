/**
 * Checks a sample of cached responses against the lock's owner, in production too (`--cache-check`):
 *
 *   a response was sent ──► the owner reported the same revision within the last second ──► compare
 *                       └─► otherwise query the owner, once for all responses of this revision ──► compare
 *
 *   same       the slot had no other effect, and the state is the same
 *   newer      the slot has had effects since, so there is nothing to compare
 *   different  no effect since, but a different state: a bug
 *   old        the state is older than the promised second: a bug
 *
 * A state's revision is the number of its slot's last effect. The revision that an owner reports now is a
 * lower bound: a response sent one second later must have at least this revision, or its state was not
 * current at any time within that second.
 */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../platform/clock.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { Kind, Op } from '../../platform/op.ts';
import type { Log } from '../../platform/log.ts';
import { ResponseGroups, type Deliver } from '../../cluster/peers/response-groups.ts';
import { readAge } from '../../protocol/binary/aged-response.ts';
import {
  OpResponse,
  RESPONSE_HEAD_BYTES,
  RESPONSE_ID_AT,
  type ResponseBytes,
  entryExpiresAt,
  readResponse,
  readClaimEntry,
} from '../../protocol/binary/response.ts';
import { type ByteSource, GrowingBytes } from '../../protocol/bytes.ts';
import { RevisionFloor } from './revision-floor.ts';

/** The maximum staleness that clients are promised. */
const PROMISED_MS = 1_000;

export interface CheckerDependencies {
  /** The fraction of responses to check, from 0 to 1. */
  readonly share: number;
  readonly slots: number;
  readonly clock: Clock;
  readonly random: () => number;
  /** Sends a read to the owner of its slot. */
  readonly askOwner: (op: Op) => void;
  readonly deliver: Deliver;
  readonly reject: (connection: number, id: number, code: ErrorCode) => void;
  readonly log: Log<'error'>;
}

/** The fields of an `Op` that identify a lock. */
interface Lock {
  readonly slot: number;
  readonly hash: number;
  readonly bytes: Uint8Array;
  readonly keyAt: number;
  readonly keyLength: number;
}

/** A client's read that is on its way to a worker of this process. */
interface Read {
  readonly connection: number;
  readonly id: number;
  readonly receivedAt: number;
  readonly lock: Lock;
}

/** One query to the owner, shared by all responses with this revision. */
interface Query {
  readonly lock: Lock;
  readonly askedAt: number;
  readonly revision: number;
  readonly state: Buffer;
  /** Number of cached responses whose check waits for the owner's response. */
  waiting: number;
  /** The owner has reported the same state. */
  isConfirmed: boolean;
}

const response = new OpResponse();
const state = new GrowingBytes();

export class CacheChecker {
  /** The number of this connection; set before the first read. */
  connection = 0;
  readonly counts = { same: 0, newer: 0, different: 0, old: 0 };
  private readonly dependencies: CheckerDependencies;
  private readonly floor: RevisionFloor;
  private readonly reads = new Map<number, Read>();
  private readonly asked = new Map<number, Query>();
  /** The latest query for each lock, by the hash of the lock's name. */
  private readonly queries = new Map<number, Query>();
  private readonly groups = new ResponseGroups();
  private readonly op = new Op();
  private lastId = 0;

  constructor(dependencies: CheckerDependencies) {
    this.dependencies = dependencies;
    this.floor = new RevisionFloor(dependencies.slots, PROMISED_MS);
  }

  /**
   * Samples a read on its way to a local worker. The response to a sampled read is redirected through this
   * checker.
   */
  watch(op: Op): void {
    if (this.dependencies.random() >= this.dependencies.share) return;
    const { connection, id, receivedAt } = op;
    op.connection = this.connection;
    op.id = this.nextId();
    this.reads.set(op.id, { connection, id, receivedAt, lock: copyOf(op) });
  }

  /** Called when the cache has served `op` with the response at `at`. */
  responded(op: Op, source: ByteSource, at: number): void {
    if (this.dependencies.random() >= this.dependencies.share) return;
    this.check(op, source, at);
  }

  // ---- as a connection

  responses(source: ResponseBytes, at: number, end: number): void {
    const { view } = source;
    for (let from = at, next = at; from < end; from = next) {
      next = from + view.getUint32(from, true);
      const id = view.getUint32(from + RESPONSE_ID_AT, true);
      const read = this.reads.get(id);
      if (read === undefined) {
        this.ownerResponded(id, source, from);
        continue;
      }
      this.reads.delete(id);
      readResponse(source, from, response);
      if (readAge(response) !== undefined) this.check(read.lock, source, from);
      view.setUint32(from + RESPONSE_ID_AT, read.id, true);
      this.groups.add(read.connection, from, next);
    }
    this.groups.deliver(source, this.dependencies.deliver);
  }

  reject(id: number, code: ErrorCode): void {
    const read = this.reads.get(id);
    this.reads.delete(id);
    if (read !== undefined) this.dependencies.reject(read.connection, read.id, code);
    else this.forget(id);
  }

  flush(): void {}

  /** Only drops overdue entries: the client's own connection responds to a late request. */
  sweep(now: number, overdue: number): void {
    for (const [id, { receivedAt }] of this.reads) if (receivedAt < overdue) this.reads.delete(id);
    for (const [id, { askedAt }] of this.asked) if (askedAt < overdue) this.forget(id);
    for (const [hash, { askedAt }] of this.queries)
      if (now - askedAt >= PROMISED_MS) this.queries.delete(hash);
  }

  shutDown(): void {
    this.reads.clear();
    this.asked.clear();
  }

  // ---- comparing

  private check(lock: Lock, source: ByteSource, at: number): void {
    const now = this.dependencies.clock.now();
    readState(source, at);
    const { revision } = response;
    const floor = this.floor.at(lock.slot, now);
    if (revision < floor) return this.count('old', 1, lock.slot, revision, floor);
    const query = this.queries.get(lock.hash);
    const isAsked =
      query?.revision === revision && now - query.askedAt < PROMISED_MS && isSame(query.lock, lock);
    if (!isAsked) this.ask(copyOf(lock), revision, now);
    else if (!isState(query.state)) this.count('different', 1, lock.slot, revision, revision);
    else if (query.isConfirmed) this.counts.same++;
    else query.waiting++;
  }

  /** Queries the owner of the lock whose cached state is in `state`. */
  private ask(lock: Lock, revision: number, now: number): void {
    const { op } = this;
    op.clear();
    Object.assign(op, lock, {
      kind: Kind.get,
      receivedAt: now,
      connection: this.connection,
      id: this.nextId(),
    });
    const given = Buffer.from(state.bytes.subarray(0, state.length));
    const query = { lock, askedAt: now, revision, state: given, waiting: 1, isConfirmed: false };
    this.asked.set(op.id, query);
    this.queries.set(lock.hash, query);
    this.dependencies.askOwner(op);
  }

  /** Handles the owner's response to a query. */
  private ownerResponded(id: number, source: ByteSource, at: number): void {
    const query = this.forget(id);
    readState(source, at);
    if (query === undefined || response.status !== 200) return;
    const { lock, waiting } = query;
    const { revision } = response;
    this.floor.reached(lock.slot, revision, this.dependencies.clock.now());
    if (revision > query.revision) this.counts.newer += waiting;
    else if (revision < query.revision || !isState(query.state))
      this.count('different', waiting, lock.slot, query.revision, revision);
    else {
      this.counts.same += waiting;
      query.isConfirmed = true;
      this.queries.set(lock.hash, query);
    }
  }

  /** Closes a query. Unless it is then confirmed, later responses need a new one. */
  private forget(id: number): Query | undefined {
    const query = this.asked.get(id);
    this.asked.delete(id);
    if (query !== undefined && this.queries.get(query.lock.hash) === query)
      this.queries.delete(query.lock.hash);
    return query;
  }

  private count(
    result: 'different' | 'old',
    responses: number,
    slot: number,
    given: number,
    revision: number,
  ) {
    this.counts[result] += responses;
    this.dependencies.log.error({ result, slot, given, revision }, 'a cached read returned a wrong result');
  }

  private nextId(): number {
    do this.lastId = (this.lastId + 1) >>> 0;
    while (this.reads.has(this.lastId) || this.asked.has(this.lastId));
    return this.lastId;
  }
}

function copyOf({ slot, hash, bytes, keyAt, keyLength }: Lock): Lock {
  return { slot, hash, bytes: Buffer.from(bytes.subarray(keyAt, keyAt + keyLength)), keyAt: 0, keyLength };
}

function isSame(one: Lock, other: Lock): boolean {
  if (one.keyLength !== other.keyLength) return false;
  for (let i = 0; i < one.keyLength; i++)
    if (one.bytes[one.keyAt + i] !== other.bytes[other.keyAt + i]) return false;
  return true;
}

/**
 * Reads the response at `at` into `response`, and copies its lock state into `state` without the
 * time-dependent fields.
 */
function readState(source: ByteSource, at: number): void {
  readResponse(source, at, response);
  state.reset();
  if (response.status !== 200) return;
  const from = at + RESPONSE_HEAD_BYTES;
  const { entriesAt, holderCount } = response;
  let end = entriesAt;
  for (let i = 0; i < holderCount; i++) end = readClaimEntry(source, end, source.length, response);
  state.ensure(end - from);
  for (let i = from; i < end; i++) state.bytes[i - from] = source.bytes[i];
  state.length = end - from;
  for (let entryAt = entriesAt, i = 0; i < holderCount; i++) {
    state.view.setUint32(entryExpiresAt(entryAt) - from, 0);
    entryAt = readClaimEntry(source, entryAt, source.length, response);
  }
}

function isState(other: Buffer): boolean {
  if (other.length !== state.length) return false;
  for (let i = 0; i < other.length; i++) if (other[i] !== state.bytes[i]) return false;
  return true;
}
