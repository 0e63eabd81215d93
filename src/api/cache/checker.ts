/**
 * Checks a share of the cached answers, also in production (`--cache-check`):
 *
 *   an answer was given ──► the owner was asked in the last second, and told ──► compared
 *                           the same revision
 *                       └─► it is asked now, once for all answers of this revision ──► compared
 *
 *   same       the slot had no other effect, and the state is the same
 *   newer      the slot has had effects since, so there is nothing to compare
 *   different  no effect since, but another state: a defect
 *   old        the state is from before the promised second: a defect
 *
 * A state has the number of the slot's last effect, its revision. What an owner tells now
 * is a floor: answers that are given a second later have at least this revision, or were
 * not true within that second.
 */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../platform/clock.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { Kind, Op } from '../../platform/op.ts';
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

/** What is promised to clients, in ms. */
const PROMISED_MS = 1_000;

export interface CheckerDependencies {
  /** The share of answers that are checked, 0–1. */
  readonly share: number;
  readonly slots: number;
  readonly clock: Clock;
  readonly random: () => number;
  /** Sends a read to the owner of its slot. */
  readonly askOwner: (op: Op) => void;
  readonly deliver: Deliver;
  readonly reject: (connection: number, id: number, code: ErrorCode) => void;
  readonly log: { error(fields: object, message: string): void };
}

/** What an owner is asked for, in the fields of an `Op`. */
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

/** One question to the owner, for all answers of this revision. */
interface Query {
  readonly lock: Lock;
  readonly askedAt: number;
  readonly revision: number;
  readonly state: Buffer;
  /** Answers that wait for the owner's. */
  waiting: number;
  /** The owner has told the same state. */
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
  /** By hash of the lock: its last question. */
  private readonly queries = new Map<number, Query>();
  private readonly groups = new ResponseGroups();
  private readonly op = new Op();
  private lastId = 0;

  constructor(dependencies: CheckerDependencies) {
    this.dependencies = dependencies;
    this.floor = new RevisionFloor(dependencies.slots, PROMISED_MS);
  }

  /** A read goes to a worker of this process. If it is checked, its answer comes here first. */
  watch(op: Op): void {
    if (this.dependencies.random() >= this.dependencies.share) return;
    const { connection, id, receivedAt } = op;
    op.connection = this.connection;
    op.id = this.nextId();
    this.reads.set(op.id, { connection, id, receivedAt, lock: copyOf(op) });
  }

  /** The cache has answered `op` with the answer at `at`. */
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
        this.told(id, source, from);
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

  /** The clients' connections answer late requests. */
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

  /** Asks the owner for the lock whose state is in `state`. */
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

  /** The owner has answered a question. */
  private told(id: number, source: ByteSource, at: number): void {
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

  /** Ends a question: later answers need another one, unless this one is confirmed. */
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
    this.dependencies.log.error({ result, slot, given, revision }, 'a cached read got a wrong answer');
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

/** Reads the answer at `at` into `answer`, and its state, without what depends on the time, into `state`. */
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
  for (let place = entriesAt, i = 0; i < holderCount; i++) {
    state.view.setUint32(entryExpiresAt(place) - from, 0);
    place = readClaimEntry(source, place, source.length, response);
  }
}

function isState(other: Buffer): boolean {
  if (other.length !== state.length) return false;
  for (let i = 0; i < other.length; i++) if (other[i] !== state.bytes[i]) return false;
  return true;
}
