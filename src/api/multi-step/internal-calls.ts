/**
 * Ops that this process sends itself: the steps of requests that take more than one op
 * (sessions/, atomic.ts). Each call has a callback for its one response.
 *
 *   open ─ response ─► done
 *     ▲  └─ an error that a retry may solve ─► waiting
 *     └─── after LIMITS.resumeMs, doubled each time ┘  └─ no time left ─► done
 *
 * Each attempt has its own id, so a late response to an earlier attempt is dropped. All
 * attempts of a call share the time when it was received: they end with the request's
 * timeout, and times in responses count from there.
 *
 * An earlier attempt may have taken effect although its response was lost. The next attempt then behaves as
 * follows:
 *
 *   sessionOpen      finds the session, 200 instead of 201 (`retried` is set)
 *   sessionRenew     extends the session again
 *   sessionGet       reads again
 *   sessionEnd       finds no session, 410: with `retried` this is success
 *   sessionJoin      finds the slot pending, the same as after a first attempt
 *   sessionActivate  finds the slot active, with the same response
 *   stubRenew        extends the stub again
 *   stubEnd          finds nothing to end, with the same response
 *   confirm          finds no batch, 410: with `retried` it may be confirmed, which a
 *                    verify of its claims shows
 *   release          finds no claim, 410: with `retried` this is success
 *   verify           reads again
 *   acquire          finds the claim, 200 instead of 201. In a batch it gets lock_held
 *                    because of its own pending claim, so it is not retried after an
 *                    unknown outcome
 */
import type { OwnerMap } from '../../cluster/routing/owner-map.ts';
import type { Clock, Timer } from '../../platform/clock.ts';
import { codeOfWire, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Op } from '../../platform/op.ts';
import { nextBackoffMs } from '../../platform/backoff.ts';
import { OpResponse, ResponseBytes, readResponse } from '../../protocol/binary/response.ts';
import { writeRejection } from '../../protocol/binary/rejection.ts';
import type { Connection, Connections } from '../connections/connections.ts';
import { FIRST_ATTEMPT_MIN } from './first-attempts.ts';
import { KeptOps } from './kept-ops.ts';

/** The part of routing that calls need. */
export interface Slots {
  slotOfKey(bytes: Uint8Array, keyAt: number, keyLength: number, namespaceLength: number): number;
  submitAt(op: Op, slot: number): void;
  /** The lowest and the highest slot of this slot's place. */
  placeAround(slot: number): { readonly first: number; readonly last: number };
  /** The terms that own the slots, as far as this process knows. */
  readonly map: Pick<OwnerMap, 'slotsWithOwnerOf'> & {
    at(slot: number): { readonly id: string } | undefined;
  };
}

/** After which errors a call is sent again while there is time. Each level includes the ones before it. */
export const RetryOn = {
  never: 0,
  /** The slot had no owner, so nothing was done. */
  unserved: 1,
  /** The call may have taken effect, and retrying it is harmless. */
  unknown: 2,
  /**
   * The call was rejected because of overload. Do not use this for the first step of a
   * request: under overload, new requests should fail.
   */
  shed: 3,
} as const;
export type RetryOn = (typeof RetryOn)[keyof typeof RetryOn];

const RETRY_LEVEL: Partial<Record<ErrorCode, RetryOn>> = {
  moving: RetryOn.unserved,
  shard_unavailable: RetryOn.unserved,
  outcome_unknown: RetryOn.unknown,
  overloaded: RetryOn.shed,
};

/** The response to a call; only valid during its callback. */
export interface Reply {
  readonly response: OpResponse;
  /** The bytes of the response: source[at, end). */
  readonly source: ResponseBytes;
  readonly at: number;
  readonly end: number;
  /** An earlier attempt may have taken effect. */
  readonly retried: boolean;
}

export type Done = (reply: Reply) => void;

/** Lower statuses belong to events, not to responses. */
const FINAL_STATUS_MIN = 200;

class CurrentReply implements Reply {
  readonly response = new OpResponse();
  source = new ResponseBytes(new ArrayBuffer(0));
  at = 0;
  end = 0;
  retried = false;
}

interface Call {
  readonly record: string;
  readonly slot: number;
  readonly retryOn: RetryOn;
  readonly done: Done;
  readonly receivedAt: number;
  delayMs: number;
  /** An attempt ended with outcome_unknown, so it may have taken effect. */
  mayHaveApplied: boolean;
  timer: Timer | undefined;
}

export interface InternalCallsSettings {
  readonly connections: Connections;
  readonly slots: Slots;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

export class InternalCalls implements Connection {
  readonly clock: Clock;
  readonly slots: Slots;
  readonly requestTimeoutMs: number;
  readonly connections: Connections;
  private readonly number: number;
  private nextId = 0;
  private readonly underWay = new Map<number, Call>();
  private readonly waiting = new Set<Call>();
  private later: (() => void)[] = [];
  private readonly kept = new KeptOps();
  private readonly op = new Op();
  private readonly reply = new CurrentReply();
  private readonly faults = new ResponseBytes(new ArrayBuffer(256));
  private closed = false;

  constructor({ connections, slots, clock, requestTimeoutMs }: InternalCallsSettings) {
    this.connections = connections;
    this.slots = slots;
    this.clock = clock;
    this.requestTimeoutMs = requestTimeoutMs;
    this.number = connections.add(this);
  }

  /** The process is shutting down: every call fails. */
  get isClosed(): boolean {
    return this.closed;
  }

  /** Number of calls without a result. */
  get size(): number {
    return this.underWay.size + this.waiting.size;
  }

  /** Whether `more` requests would exceed the limit of the process. */
  full(more: number, kind?: number): boolean {
    return this.closed || this.connections.full(more, kind);
  }

  /**
   * Sends `op` to the slot of its key. `op` is only valid during the call, and `done` is
   * never called during it.
   */
  call(op: Op, retryOn: RetryOn, done: Done): void {
    const slot = this.slots.slotOfKey(op.bytes, op.keyAt, op.keyLength, op.namespaceLength);
    this.callAt(slot, op, retryOn, done);
  }

  /** Sends `op` to the given slot. */
  callAt(slot: number, op: Op, retryOn: RetryOn, done: Done): void {
    this.send(this.open(slot, op, retryOn, done));
  }

  /** Continues a first attempt (first-attempts.ts) as a call. Its sender must pass its response on. */
  adopt(attempt: number, op: Op, retryOn: RetryOn, done: Done): void {
    this.underWay.set(attempt, this.open(op.slot, op, retryOn, done));
  }

  private open(slot: number, op: Op, retryOn: RetryOn, done: Done): Call {
    this.connections.open++;
    return {
      record: this.kept.keep(op),
      slot,
      retryOn,
      done,
      receivedAt: op.receivedAt,
      delayMs: LIMITS.resumeMs,
      mayHaveApplied: false,
      timer: undefined,
    };
  }

  /**
   * Runs the callback at the end of the event-loop turn, for work that must not run synchronously inside the
   * caller.
   */
  defer(run: () => void): void {
    if (this.later.length === 0) this.connections.flushLater(this);
    this.later.push(run);
  }

  responses(source: ResponseBytes, from: number, end: number): void {
    const { reply } = this;
    for (let at = from; at < end;) {
      const next = readResponse(source, at, reply.response);
      const call = this.underWay.get(reply.response.id);
      if (call !== undefined && reply.response.status >= FINAL_STATUS_MIN) {
        this.underWay.delete(reply.response.id);
        this.responded(call, source, at, next);
      }
      at = next;
    }
  }

  reject(id: number, code: ErrorCode): void {
    this.defer(() => {
      const call = this.underWay.get(id);
      this.underWay.delete(id);
      if (call !== undefined) this.fault(call, code);
    });
  }

  flush(): void {
    const runs = this.later;
    this.later = [];
    for (const run of runs) run();
  }

  sweep(_now: number, overdue: number): void {
    const late = [...this.underWay].filter(([, { receivedAt }]) => receivedAt < overdue);
    for (const [id, call] of late) if (this.underWay.delete(id)) this.fault(call, 'outcome_unknown');
  }

  shutDown(): void {
    this.closed = true;
    const calls = [...this.underWay.values(), ...this.waiting];
    this.underWay.clear();
    for (const call of calls) {
      call.timer?.cancel();
      this.waiting.delete(call);
      this.fault(call, 'outcome_unknown');
    }
  }

  private send(call: Call): void {
    do {
      this.nextId = (this.nextId + 1) % FIRST_ATTEMPT_MIN;
    } while (this.underWay.has(this.nextId));
    const id = this.nextId;
    this.underWay.set(id, call);
    if (this.closed) return this.reject(id, 'draining');
    const { op } = this;
    this.kept.read(call.record, op);
    op.id = id;
    op.connection = this.number;
    this.slots.submitAt(op, call.slot);
  }

  /** Handles the response in source[at, end), which has already been read into `reply.response`. */
  private responded(call: Call, source: ResponseBytes, at: number, end: number): void {
    const { reply } = this;
    const code = codeOfWire(reply.response.code);
    if (code !== undefined && this.retries(call, code)) return;
    // After an unknown outcome, an error from the front does not show whether the earlier attempt took
    // effect. Only a worker's response does.
    const level = code === undefined ? undefined : RETRY_LEVEL[code];
    if (call.mayHaveApplied && level !== undefined && code !== 'outcome_unknown') {
      return this.fault(call, 'outcome_unknown');
    }
    reply.source = source;
    reply.at = at;
    reply.end = end;
    reply.retried = call.mayHaveApplied;
    this.connections.open--;
    call.done(reply);
  }

  private fault(call: Call, code: ErrorCode): void {
    const { faults, reply } = this;
    faults.reset();
    writeRejection(faults, 0, code);
    const end = readResponse(faults, 0, reply.response);
    this.responded(call, faults, 0, end);
  }

  /** Schedules a retry if the error and the remaining time allow it. Returns false if the error is final. */
  private retries(call: Call, code: ErrorCode): boolean {
    const level = RETRY_LEVEL[code];
    if (level === undefined || level > call.retryOn || this.closed) return false;
    const { clock, waiting } = this;
    if (clock.now() + call.delayMs >= call.receivedAt + this.requestTimeoutMs) return false;
    if (code === 'outcome_unknown') call.mayHaveApplied = true;
    waiting.add(call);
    call.timer = clock.after(call.delayMs, () => {
      call.timer = undefined;
      waiting.delete(call);
      this.send(call);
    });
    call.delayMs = nextBackoffMs(call.delayMs, LIMITS.resumeMsMax);
    return true;
  }
}
