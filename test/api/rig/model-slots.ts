/**
 * A small model of all slots of a cluster, for tests of the coordinators. It has
 * exclusive locks, sessions, stubs and batches like the real state machine, but in Maps
 * and without a journal. The ops of a slot are executed in the order of their
 * arrival, each after a delay. `fate` can make an op fail in other ways.
 */
import type { ErrorCode } from '../../../src/platform/errors.ts';
import { CODES } from '../../../src/platform/errors.ts';
import { BatchBytes, readRecord, recordBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { LIMITS, ttlPadMs } from '../../../src/platform/limits.ts';
import { Kind, Op, OpFlag } from '../../../src/platform/op.ts';
import { OpResponse, ResponseBytes, Section, writeResponse } from '../../../src/protocol/binary/response.ts';
import type { SteppedClock } from './stepped-clock.ts';

export const SLOTS = 16;

/** A fault that can happen to an op, instead of it being executed in order. */
export interface Fate {
  readonly delayMs: number;
  /** The op is not executed, and is rejected with this code. */
  readonly reject?: ErrorCode;
  /** The op is executed, but its response is lost: the caller gets outcome_unknown, or nothing. */
  readonly loseResponse?: 'unknown' | 'silent';
  /** The response is outcome_unknown, and the op is executed this much later, out of order. */
  readonly lateMs?: number;
  /** The response is outcome_unknown, and the op is never executed. */
  readonly drop?: boolean;
}

export interface ModelClaim {
  readonly key: string;
  readonly slot: number;
  readonly token: string;
  readonly fencingToken: number;
  readonly ttlMs: number;
  /** The stub of its session, if it has one. */
  readonly session: ModelStub | undefined;
  /** The stub of its batch, until the batch is confirmed. */
  pending: ModelStub | undefined;
  promisedUntil: number;
}

export interface ModelStub {
  readonly key: string;
  readonly slot: number;
  readonly ttlMs: number;
  promisedUntil: number;
  readonly claims: Set<ModelClaim>;
}

export interface ModelSession {
  readonly ttlMs: number;
  promisedUntil: number;
  /** By slot: whether it is active. */
  readonly slots: Map<number, boolean>;
}

/** How a process gets the responses to its ops. */
export interface ModelListener {
  responses(connection: number, source: ResponseBytes, at: number, end: number): void;
  reject(connection: number, id: number, code: ErrorCode): void;
}

/** Interval between checks for expired entries, so these end up to this much late. */
const EXPIRE_EVERY_MS = 5;

const freeAt = (ttlMs: number, promisedUntil: number): number => promisedUntil + ttlPadMs(ttlMs);

export class ModelSlots {
  readonly slots: number;
  readonly clock: SteppedClock;
  readonly claims = new Map<string, ModelClaim>();
  /** By slot and key. */
  readonly stubs = new Map<string, ModelStub>();
  readonly sessions = new Map<string, ModelSession>();
  /** By token: why a claim has ended. */
  readonly ended = new Map<string, 'released' | 'expired' | 'stubEnd' | 'unconfirmed'>();
  fate: (op: Op) => Fate = () => ({ delayMs: 1 });
  /** By slot: its ops wait until this time. */
  readonly downUntil: Float64Array;
  /** Called when a claim becomes real, which a pending one is not. */
  onReal: (claim: ModelClaim) => void = () => {};
  /** By kind: number of ops that were executed. */
  readonly done = new Uint32Array(32);
  underWay = 0;
  underWayMax = 0;
  requestTimeoutMs = 2_000;
  /** When each stub ended. A stub cannot be recreated for a while after that. */
  private readonly closed = new Map<string, number>();
  private readonly turn: Float64Array;
  private soonest = 0;
  private counter = 0;
  private readonly op = new Op();
  private readonly response = new OpResponse();
  private readonly out = new ResponseBytes();

  constructor(clock: SteppedClock, slots = SLOTS) {
    this.clock = clock;
    this.slots = slots;
    this.turn = new Float64Array(slots);
    this.downUntil = new Float64Array(slots);
  }

  slotOfKey(bytes: Uint8Array, keyAt: number, keyLength: number): number {
    let hash = 7;
    for (let i = keyAt; i < keyAt + keyLength; i++) hash = (Math.imul(hash, 31) + bytes[i]) >>> 0;
    return ((hash ^ (hash >>> 13)) >>> 0) % this.slots;
  }

  submit(op: Op, slot: number, listener: ModelListener): void {
    const record = new BatchBytes(new ArrayBuffer(recordBytes(op)));
    op.slot = slot;
    writeRecord(record, op);
    const { connection, id, receivedAt } = op;
    const fate = this.fate(op);
    const now = this.clock.now();
    if (fate.reject === 'overloaded') return listener.reject(connection, id, 'overloaded');
    const at = Math.max(now + fate.delayMs, this.turn[slot], this.downUntil[slot]);
    const tooLate = receivedAt + this.requestTimeoutMs;
    const unknown = (): void => listener.reject(connection, id, 'outcome_unknown');
    if (fate.reject !== undefined || at > Math.max(now, tooLate)) {
      const code = fate.reject ?? 'moving';
      const when = fate.reject === undefined ? tooLate - now : fate.delayMs;
      this.clock.after(when, () => listener.reject(connection, id, code));
      return;
    }
    if (fate.drop) return void this.clock.after(fate.delayMs, unknown);
    if (fate.lateMs !== undefined) {
      this.clock.after(fate.delayMs, unknown);
      this.clock.after(fate.delayMs + fate.lateMs, () => this.decide(record));
      return;
    }
    this.turn[slot] = at;
    this.underWay++;
    this.underWayMax = Math.max(this.underWayMax, this.underWay);
    this.clock.after(at - now, () => this.carryOut(record, fate, listener));
  }

  /** Ends everything that has expired. */
  expire(): void {
    const now = this.clock.now();
    if (now < this.soonest) return;
    this.soonest = now + EXPIRE_EVERY_MS;
    for (const [key, session] of this.sessions) {
      if (freeAt(session.ttlMs, session.promisedUntil) <= now) this.sessions.delete(key);
    }
    for (const stub of this.stubs.values()) {
      if (freeAt(stub.ttlMs, stub.promisedUntil) <= now) this.endStub(stub, 'expired');
    }
    for (const claim of this.claims.values()) {
      const isOwn = claim.session === undefined && claim.pending === undefined;
      if (isOwn && freeAt(claim.ttlMs, claim.promisedUntil) <= now) this.end(claim, 'expired');
    }
  }

  private carryOut(record: BatchBytes, fate: Fate, listener: ModelListener): void {
    this.underWay--;
    const end = this.decide(record);
    const { connection, id } = this.op;
    if (fate.loseResponse === 'silent') return;
    if (fate.loseResponse === 'unknown') return listener.reject(connection, id, 'outcome_unknown');
    const { bytes } = this.out;
    const copy = new ResponseBytes(bytes.slice(0, end).buffer, end);
    // As with forwarded ops, the bytes are a Buffer, whose `slice` does not copy, and they are only valid
    // during the call.
    copy.bytes = Buffer.from(copy.bytes.buffer);
    // The response takes time as well.
    this.clock.after(fate.delayMs / 2, () => {
      listener.responses(connection, copy, 0, end);
      copy.bytes.fill(0xee);
    });
  }

  private decide(record: BatchBytes): number {
    this.expire();
    const { op, response, out } = this;
    readRecord(record, 0, op);
    this.done[op.kind]++;
    response.id = op.id;
    response.status = 200;
    response.code = 0;
    response.sections = 0;
    this.apply(op, this.text(op.keyAt, op.keyLength));
    out.reset();
    writeResponse(out, response);
    return out.length;
  }

  private apply(op: Op, key: string): void {
    switch (op.kind) {
      case Kind.acquire:
        return this.acquire(op, key);
      case Kind.release:
        return this.release(key);
      case Kind.verify:
        return this.verify(key);
      case Kind.stubRenew:
      case Kind.stubEnd:
        return this.atStub(op, key);
      case Kind.confirm:
        return this.confirm(op, key);
      case Kind.sessionOpen:
        return this.open(op, key);
      default:
        return this.atHome(op, key);
    }
  }

  private acquire(op: Op, key: string): void {
    const token = this.text(op.tokenAt, op.tokenLength);
    const holder = this.claims.get(key);
    if (holder?.token === token) {
      return holder.pending === undefined ? this.tellClaim(holder, 200) : this.reject('lock_held');
    }
    if (this.ended.has(token) && this.ended.get(token) !== 'unconfirmed') return this.reject('not_held');
    const prefix = key.slice(0, key.lastIndexOf('\0') + 1);
    const sessionKey = `${prefix}\x02${this.text(op.sessionAt, op.sessionLength)}`;
    if (!this.canBind(op, `${op.slot} ${sessionKey}`)) return this.reject('session_ended');
    if (holder !== undefined) return this.held(holder);
    const batchKey = `${prefix}\x03${this.text(op.batchAt, op.batchLength)}`;
    if (op.batchLength > 0 && this.wasClosed(`${op.slot} ${batchKey}`)) return this.reject('not_held');
    const session = op.sessionLength === 0 ? undefined : this.stubOf(op.slot, sessionKey, op.ttlMs);
    const batch = op.batchLength === 0 ? undefined : this.stubOf(op.slot, batchKey, LIMITS.unconfirmedMs);
    const ttlMs = session?.ttlMs ?? (op.ttlMs || LIMITS.ttlMsDefault);
    const claim: ModelClaim = {
      key,
      slot: op.slot,
      token,
      fencingToken: ++this.counter,
      ttlMs,
      session,
      pending: batch,
      promisedUntil: this.clock.now() + ttlMs,
    };
    this.claims.set(key, claim);
    session?.claims.add(claim);
    batch?.claims.add(claim);
    if (batch === undefined) this.onReal(claim);
    this.tellClaim(claim, 201);
  }

  /** Whether the stub of the session exists or may be created. */
  private canBind(op: Op, stub: string): boolean {
    if (op.sessionLength === 0 || this.stubs.has(stub)) return true;
    return (op.flags & OpFlag.newStub) !== 0 && !this.wasClosed(stub);
  }

  private wasClosed(id: string): boolean {
    return this.clock.now() - (this.closed.get(id) ?? -Infinity) < 2 * this.requestTimeoutMs;
  }

  private stubOf(slot: number, key: string, ttlMs: number): ModelStub {
    const id = `${slot} ${key}`;
    let stub = this.stubs.get(id);
    if (stub === undefined) {
      stub = { key, slot, ttlMs, promisedUntil: this.clock.now() + ttlMs, claims: new Set() };
      this.stubs.set(id, stub);
    }
    return stub;
  }

  private release(key: string): void {
    const claim = this.claims.get(key);
    if (claim?.token !== this.text(this.op.tokenAt, this.op.tokenLength)) return this.reject('not_held');
    this.end(claim, 'released');
    this.response.status = 204;
  }

  private verify(key: string): void {
    const { response, op } = this;
    const claim = this.claims.get(key);
    const current = claim?.token === this.text(op.tokenAt, op.tokenLength) && claim?.pending === undefined;
    response.sections = Section.verdict;
    response.current = current;
    response.fencingToken = current ? claim!.fencingToken : 0;
    response.expiresInMs = current ? this.left(until(claim!)) : 0;
  }

  private atStub(op: Op, key: string): void {
    const stub = this.stubs.get(`${op.slot} ${key}`);
    if (op.kind === Kind.stubEnd) {
      if (stub !== undefined) this.endStub(stub, 'stubEnd');
      return;
    }
    if (stub === undefined) return this.reject('session_ended');
    stub.promisedUntil = this.clock.now() + stub.ttlMs;
    this.tellTimes(200, stub.ttlMs, stub.promisedUntil);
    this.response.sections |= Section.queue;
    this.response.queueLength = stub.claims.size;
    this.response.retryAfterMs = 0;
  }

  private confirm(op: Op, key: string): void {
    const stub = this.stubs.get(`${op.slot} ${key}`);
    if (stub?.claims.size !== op.fencingToken) {
      if (stub !== undefined) this.endStub(stub, 'stubEnd');
      return this.reject('not_held');
    }
    this.stubs.delete(`${op.slot} ${key}`);
    for (const claim of stub.claims) {
      claim.pending = undefined;
      claim.promisedUntil = this.clock.now() + claim.ttlMs;
      this.onReal(claim);
    }
  }

  private open(op: Op, key: string): void {
    let session = this.sessions.get(key);
    const isNew = session === undefined;
    session ??= { ttlMs: op.ttlMs || LIMITS.ttlMsDefault, promisedUntil: 0, slots: new Map() };
    if (isNew) session.promisedUntil = this.clock.now() + session.ttlMs;
    this.sessions.set(key, session);
    this.tellTimes(isNew ? 201 : 200, session.ttlMs, session.promisedUntil);
  }

  private atHome(op: Op, key: string): void {
    const session = this.sessions.get(key);
    if (session === undefined) return this.reject('session_ended');
    const slot = op.fencingToken;
    const had = session.slots.get(slot) ?? false;
    if (op.kind === Kind.sessionRenew) session.promisedUntil = this.clock.now() + session.ttlMs;
    if (op.kind === Kind.sessionJoin) session.slots.set(slot, had);
    if (op.kind === Kind.sessionActivate) session.slots.set(slot, true);
    if (op.kind === Kind.sessionEnd) this.sessions.delete(key);
    this.tellTimes(200, session.ttlMs, session.promisedUntil);
    if (op.kind === Kind.sessionActivate) return;
    const detail =
      op.kind === Kind.sessionJoin
        ? [had ? 1 : 0]
        : [...session.slots].flatMap(([of, active]) => [of & 0xff, of >> 8, active ? 1 : 0]);
    this.response.sections |= Section.detail;
    this.response.detailBytes = Uint8Array.from(detail);
    this.response.detailAt = 0;
    this.response.detailLength = detail.length;
  }

  private endStub(stub: ModelStub, reason: 'expired' | 'stubEnd'): void {
    const id = `${stub.slot} ${stub.key}`;
    this.stubs.delete(id);
    this.closed.set(id, this.clock.now());
    for (const claim of stub.claims) {
      this.end(claim, claim.pending === undefined ? reason : 'unconfirmed');
    }
  }

  private end(claim: ModelClaim, reason: 'released' | 'expired' | 'stubEnd' | 'unconfirmed'): void {
    this.ended.set(claim.token, reason);
    if (this.claims.get(claim.key) === claim) this.claims.delete(claim.key);
    claim.session?.claims.delete(claim);
    claim.pending?.claims.delete(claim);
  }

  private tellClaim(claim: ModelClaim, status: number): void {
    this.tellTimes(status, claim.ttlMs, until(claim));
    this.response.fencingToken = claim.fencingToken;
  }

  private tellTimes(status: number, ttlMs: number, promisedUntil: number): void {
    const { response, op } = this;
    response.status = status;
    response.sections = Section.claim;
    response.fencingToken = 0;
    response.ttlMs = ttlMs;
    response.waitedMs = Math.max(0, Math.floor(this.clock.now() - op.receivedAt));
    response.expiresInMs = this.left(promisedUntil);
    if (response.expiresInMs === 0 && op.kind !== Kind.sessionGet) this.reject('outcome_unknown');
  }

  private held(holder: ModelClaim): void {
    const { response } = this;
    this.reject('lock_held');
    response.fencingToken = holder.fencingToken;
    response.expiresInMs = this.left(until(holder));
    response.mode = 0;
    response.ownerLength = 0;
    response.queueLength = 0;
    response.retryAfterMs = LIMITS.retryAfterMs;
    response.sections = Section.queue | (holder.pending === undefined ? Section.holder : 0);
  }

  private reject(code: ErrorCode): void {
    this.response.status = CODES[code].status;
    this.response.code = CODES[code].wire;
    this.response.sections = 0;
  }

  private left(promisedUntil: number): number {
    return Math.max(0, Math.floor(promisedUntil - this.clock.now()));
  }

  private text(at: number, length: number): string {
    return Buffer.from(this.op.bytes.subarray(at, at + length)).toString('latin1');
  }
}

/** The latest expiry that may be reported to the holder. */
export function until(claim: ModelClaim): number {
  return (claim.pending ?? claim.session)?.promisedUntil ?? claim.promisedUntil;
}
