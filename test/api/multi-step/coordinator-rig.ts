/** Processes with coordinators in front of a worker, and requests to them. */
import { Connections } from '../../../src/api/connections/connections.ts';
import { Atomic } from '../../../src/api/multi-step/atomic.ts';
import { InternalCalls } from '../../../src/api/multi-step/internal-calls.ts';
import type { BatchResponder, Coordinator } from '../../../src/api/multi-step/coordination.ts';
import { KnownSessions } from '../../../src/api/multi-step/sessions/known-sessions.ts';
import { Sessions } from '../../../src/api/multi-step/sessions/sessions.ts';
import { codeOfWire, type ErrorCode } from '../../../src/platform/errors.ts';
import { Kind, KindFlag, Op, SESSION_KEY, STUB_KEY } from '../../../src/platform/op.ts';
import { OpResponse, type ResponseBytes, readResponse } from '../../../src/protocol/binary/response.ts';
import { SlotSet } from '../../../src/platform/slot-set.ts';
import { GatedWorker } from '../rig/gated-worker.ts';
import type { SteppedClock } from '../rig/stepped-clock.ts';
import type { AdmitSteps, OpenRequest, Responder } from '../../../src/api/connections/open-request.ts';

export const SLOTS = 16;
const SWEEP_EVERY_MS = 500;
const WEDGED_MS = 1_000;

/** A response that a client got. */
export interface Result {
  readonly status: number;
  readonly code: ErrorCode | undefined;
  readonly expiresInMs: number;
  readonly waitedMs: number;
  readonly fencingToken: number;
  readonly ttlMs: number;
  readonly sections: number;
}

/** Collects the responses to a request, and expects exactly one final response. */
export class SentRequest implements Responder {
  admitSteps?: AdmitSteps;
  readonly results: Result[] = [];
  handle: OpenRequest | undefined;
  private readonly onResult: (result: Result) => void;

  constructor(onResult: (result: Result) => void = () => {}) {
    this.onResult = onResult;
  }

  interim(): void {}

  final(source: ResponseBytes, at: number): void {
    this.record(readTold(source, at));
  }

  rejected(code: ErrorCode): void {
    this.record({ ...NOTHING, code });
  }

  private record(result: Result): void {
    this.results.push(result);
    this.onResult(result);
  }
}

const NOTHING: Result = {
  status: 0,
  code: undefined,
  expiresInMs: 0,
  waitedMs: 0,
  fencingToken: 0,
  ttlMs: 0,
  sections: 0,
};

/** The response to a batch. */
export interface BatchResult {
  readonly held: readonly Result[] | undefined;
  readonly index: number;
  readonly code: ErrorCode | undefined;
}

export class SentBatch implements BatchResponder {
  readonly results: BatchResult[] = [];
  private readonly onResult: (result: BatchResult) => void;

  constructor(onResult: (result: BatchResult) => void = () => {}) {
    this.onResult = onResult;
  }

  held(source: ResponseBytes, starts: readonly number[]): void {
    const held = starts.slice(0, -1).map((at) => readTold(source, at));
    this.record({ held, index: -1, code: undefined });
  }

  failed(index: number, source: ResponseBytes, at: number): void {
    this.record({ held: undefined, index, code: readTold(source, at).code });
  }

  rejected(code: ErrorCode): void {
    this.record({ held: undefined, index: -1, code });
  }

  private record(result: BatchResult): void {
    this.results.push(result);
    this.onResult(result);
  }
}

export function readTold(source: ResponseBytes, at: number): Result {
  const response = new OpResponse();
  readResponse(source, at, response);
  const { status, sections, expiresInMs, waitedMs, fencingToken, ttlMs } = response;
  return { status, sections, expiresInMs, waitedMs, fencingToken, ttlMs, code: codeOfWire(response.code) };
}

/** A worker with one shard, in virtual time. */
export function newGate(clock: SteppedClock, slots = SLOTS): GatedWorker {
  const gate = new GatedWorker([Uint16Array.from({ length: slots }, (_, slot) => slot)], clock);
  gate.requestTimeoutMs = 2_000;
  return gate;
}

export class CoordinatorProcess {
  readonly connections: Connections;
  readonly calls: InternalCalls;
  readonly known = new KnownSessions();
  readonly sessions: Sessions;
  readonly atomic: Atomic;
  isAlive = true;
  /** Coordinates acquires that wait. */
  waits: Coordinator = { submit: () => undefined };
  private readonly gate: GatedWorker;

  constructor(gate: GatedWorker) {
    this.gate = gate;
    const { clock } = gate;
    const allSlots = new SlotSet();
    for (let slot = 0; slot < gate.slots; slot++) allSlots.add(slot);
    const own = {
      now: clock.now,
      wallMs: clock.wallMs,
      after: (ms: number, run: () => void) => clock.after(ms, () => this.isAlive && run()),
    };
    this.connections = new Connections((run) => void own.after(0, run));
    this.calls = new InternalCalls({
      connections: this.connections,
      clock: own,
      requestTimeoutMs: gate.requestTimeoutMs,
      slots: {
        slotOfKey: (bytes, keyAt, keyLength) => gate.slotOfKey(bytes, keyAt, keyLength),
        submitAt: (op, slot) => gate.submit(op, slot, this),
        placeAround: () => ({ first: 0, last: gate.slots - 1 }),
        map: {
          at: (slot) => ({ id: `t${slot % 3}` }),
          slotsWithOwnerOf: () => allSlots,
        },
      },
    });
    const { calls, known } = this;
    this.sessions = new Sessions({
      calls,
      known,
      waits: { submit: (...all) => this.waits.submit(...all) },
    });
    this.atomic = new Atomic({ calls, known });
    this.sweepLater();
  }

  responses(connection: number, source: ResponseBytes, at: number, end: number): void {
    if (this.isAlive) this.connections.deliver(connection, source, at, end);
  }

  reject(connection: number, id: number, code: ErrorCode): void {
    if (this.isAlive) this.connections.reject(connection, id, code);
  }

  /** Stops the process as kill -9 does. */
  die(): void {
    this.isAlive = false;
  }

  session(kind: number, id: string, ttlMs = 0, onResult?: (result: Result) => void): SentRequest {
    return this.submit(sessionOp(kind, id, ttlMs), onResult);
  }

  acquire(
    name: string,
    token: string,
    session: string,
    waitMs = 0,
    onResult?: (result: Result) => void,
  ): SentRequest {
    const op = acquireOp(name, token, session);
    op.waitMs = waitMs;
    return this.submit(op, onResult);
  }

  batch(items: readonly Op[], onResult?: (result: BatchResult) => void): SentBatch {
    const sent = new SentBatch(onResult);
    const batch = this.atomic.begin(sent);
    if (batch === undefined) throw new Error('no capacity for a batch');
    for (const op of items) {
      op.receivedAt = this.gate.clock.now();
      batch.add(op);
    }
    batch.submit();
    return sent;
  }

  private submit(op: Op, onResult?: (result: Result) => void): SentRequest {
    op.receivedAt = this.gate.clock.now();
    const sent = new SentRequest(onResult);
    sent.handle = this.sessions.submit(op, sent);
    if (sent.handle === undefined) sent.rejected('overloaded');
    return sent;
  }

  private sweepLater(): void {
    const { clock, requestTimeoutMs } = this.gate;
    clock.after(SWEEP_EVERY_MS, () => {
      if (!this.isAlive) return;
      const now = clock.now();
      this.connections.sweep(now, now - requestTimeoutMs - WEDGED_MS);
      this.sweepLater();
    });
  }
}

export function sessionOp(kind: number, id: string, ttlMs = 0): Op {
  const op = new Op();
  op.bytes = Buffer.from(`ns\0${String.fromCharCode(kind === Kind.stubEnd ? STUB_KEY : SESSION_KEY)}${id}`);
  op.kind = kind;
  op.namespaceLength = 3;
  op.keyLength = op.bytes.length;
  op.ttlMs = ttlMs;
  return op;
}

/** An acquire. If `session` is '', it has no session. */
export function acquireOp(name: string, token: string, session = '', ttlMs = 0): Op {
  const op = new Op();
  const key = `ns\0${name}`;
  op.bytes = Buffer.from(key + token + session);
  op.kind = Kind.acquire;
  op.namespaceLength = 3;
  op.keyLength = key.length;
  op.tokenAt = key.length;
  op.tokenLength = token.length;
  op.sessionAt = key.length + token.length;
  op.sessionLength = session.length;
  op.ttlMs = ttlMs;
  return op;
}

/** Takes the first steps of another process's acquire in a session: all but the activation of the slot. */
export function acquirePending(gate: GatedWorker, name: string, id: string): void {
  gate.inject(sessionOp(Kind.sessionJoin, id), { joinedSlot: gate.slotOfKey(Buffer.from(lockKey(name))) });
  gate.inject(acquireOp(name, freshToken(), id, 5_000), { flags: KindFlag.newStub.bit });
}

/** Ends a session in its own slot, and leaves its stubs alone. */
export function endHome(gate: GatedWorker, id: string): void {
  gate.inject(sessionOp(Kind.sessionEnd, id));
}

/** Ends a stub with its claims, and leaves the session alone. */
export function endStub(gate: GatedWorker, slot: number, id: string): void {
  gate.inject(sessionOp(Kind.stubEnd, id), { slot });
}

/** The key under which the worker keeps the session. */
export const homeKey = (id: string): string => `ns\0\x01${id}`;
export const stubKey = (id: string): string => `ns\0\x02${id}`;
export const lockKey = (name: string): string => `ns\0${name}`;

let tokens = 0;
export const freshToken = (): string => `token-${tokens++}-0123456789abcdef`;

/** Resets the token counter, so that a run does not depend on earlier runs. */
export const restartTokens = (): void => void (tokens = 0);
