/**
 * `POST /v1/batch`: many ops in one request. Each batch is one connection, and its items
 * have the ids 0 … n − 1. Atomic batches are passed to their coordinator. A batch
 * continues when its client disconnects, to find out which claims are orphans.
 *
 * Items with the same name take effect in order. Ops reach their worker in order anyway,
 * but an acquire in a session takes several steps. Later items with its name are sent
 * when it is done.
 *
 * The ops for a failed shard would hold up the response until their timeout, and with it the renewals on healthy shards.
 * So a batch with `stragglerMs`, or of nothing but upkeep, gives up on them in time.
 *
 * Results stay in memory until the last one has arrived, so the total size of large lock states (locks with
 * many holders) is limited per batch and per process.
 */
import type { Timer } from '../../../../platform/clock.ts';
import { CODES, codeOfWire, type ErrorCode } from '../../../../platform/errors.ts';
import { LIMITS } from '../../../../platform/limits.ts';
import { isRenewal, isUpkeep, Kind, type Op } from '../../../../platform/op.ts';
import { OpResponse, type ResponseBytes, readResponse } from '../../../../protocol/binary/response.ts';
import type { CallerBytes } from '../../../../protocol/caller.ts';
import { kindsOfBatch } from '../../../../protocol/json/batch-kinds.ts';
import { detailOf, renderFault, renderOutcome, renderUnknown } from '../../../../protocol/json/response.ts';
import { type Fields, JSON_OPS, FieldSource } from '../../../../protocol/json/fields.ts';
import { type JsonRequest, OpBuilder } from '../../../../protocol/json/request.ts';
import { AtomicExchange } from './atomic-exchange.ts';
import type { Connection } from '../../../connections/connections.ts';
import { FAILURE_STATUS_MIN } from '../../failures.ts';
import { coordinatorOf } from '../../../multi-step/coordinators.ts';
import type { Exchange } from '../exchange.ts';
import { originOf } from '../../../admission/expensive-reads.ts';
import { shedFor, type Verdict } from '../../../admission/overload/flows.ts';
import { flowOf, type HttpContext } from './ops.ts';
import { mayHoldLock } from '../../../multi-step/orphans.ts';
import type { AdmitSteps, Responder } from '../../../connections/open-request.ts';
import { Arrival, countsTowardRate } from '../../../admission/gate.ts';

const BATCH_FIELDS = ['ops', 'atomic', 'stragglerMs'];
/** A successful renewal waits for this share of its TTL. Clients resend it after two fifteenths. */
const RENEWAL_WAIT = 1 / 10;
const ITEM_SKIPPED = ['op'];
const TOO_LARGE = `The states of locks with many holders may take ${LIMITS.requestLargeStatesBytesMax} bytes of one response. Read this lock in another request.`;
const builder = new OpBuilder();
const response = new OpResponse();

/** Admits the batch by the kinds of its items. It is parsed only when it gets its turn, so shedding it costs little. */
export function submitBatch(context: HttpContext, exchange: Exchange, body: Buffer): void {
  const { identity } = exchange;
  const { gate } = context;
  const kinds = kindsOfBatch(body);
  // Each item of new work counts toward the rate limit. An empty batch counts as one request.
  if (kinds.length === 0) kinds.push(0);
  const arrival = new Arrival(identity, flowOf(context, exchange), 'beforeGate');
  const now = (arrival.receivedAt = context.clock.now());
  const isCounted = kinds.map(countsTowardRate);
  const counted = isCounted.filter(Boolean).length;
  const isWithinRate = counted === 0 || identity.admit(now);
  const reject = rejecterOf(context, exchange, arrival, body.length);
  if (!isWithinRate && counted === kinds.length) return reject('rate_limited');
  // The first item has already been charged.
  if (isWithinRate && counted > 0) identity.rate.charge(counted - 1);
  const isOverRate = isWithinRate ? [] : isCounted;
  const sender = { arrival, origin: originOf(exchange), address: exchange.recordedAddress, isOverRate };
  // The listener reuses the body's memory.
  const copy = Buffer.from(body);
  const take = (verdict: Verdict): void => {
    // Nobody waits for the new work of an aborted exchange.
    arrival.verdict = exchange.waiting || verdict.action === 'shedAll' ? verdict : shedFor('closing');
    if (gate.shedsBatch(arrival, kinds)) return reject('overloaded');
    const batch = readBatch(context, exchange, copy);
    if (batch === undefined) return;
    const { items, isAtomic, stragglerMs = kinds.every(isUpkeep) ? Infinity : undefined } = batch;
    if (items.length === 0) exchange.json(200, '{"results":[]}');
    else if (isAtomic) submitAtomic(context, exchange, items, arrival);
    else new Batch(context, exchange, items, { ...sender, stragglerMs }).submit();
  };
  const guarded = (verdict: Verdict): void => exchange.guard(() => take(verdict));
  if (gate.submitBatch(arrival, kinds, copy.length, guarded) === 'full')
    reject(context.connections.overloaded());
}

/** Rejects a batch whole. It is a function of its own, so that a delayed rejection doesn't keep the body in memory. */
function rejecterOf(
  { gate }: HttpContext,
  exchange: Exchange,
  { flow, receivedAt }: Arrival,
  bytes: number,
): (code: 'overloaded' | 'rate_limited') => void {
  return (code) => {
    const respond = (): void =>
      code === 'overloaded' ? exchange.fault(code) : exchange.rateLimited(exchange.identity.rate.waitMs);
    const batch = { caller: flow.name, bytes, receivedAt };
    if (exchange.waiting) gate.overload.delayedRejections.add(batch, () => exchange.guard(respond));
  };
}

interface BatchBody {
  readonly items: readonly unknown[];
  readonly isAtomic: boolean;
  readonly stragglerMs: number | undefined;
}

/** Parses a batch and checks all its items. If anything is invalid, sends the error and returns undefined. */
function readBatch(context: HttpContext, exchange: Exchange, body: Buffer): BatchBody | undefined {
  const fields = exchange.fieldsOf(body);
  if (fields === undefined) return undefined;
  for (const field of Object.keys(fields)) {
    if (!BATCH_FIELDS.includes(field)) exchange.problem(`/${field.slice(0, 64)}`, 'unknown field');
  }
  const { ops, atomic, stragglerMs } = fields;
  if (atomic !== undefined && typeof atomic !== 'boolean')
    exchange.problem('/atomic', 'must be true or false');
  if (stragglerMs !== undefined && !isStragglerMs(stragglerMs))
    exchange.problem('/stragglerMs', `must be an integer from 1 to ${LIMITS.requestTimeoutMsMax}`);
  if (!Array.isArray(ops)) exchange.problem('/ops', 'must be an array of ops');
  else if (ops.length > LIMITS.batchOpsMax)
    exchange.problem('/ops', `must have at most ${LIMITS.batchOpsMax} ops`);
  if (exchange.problems.length > 0) return void exchange.malformed();
  const items = ops as readonly unknown[];
  builder.clear();
  const names = new Set<string>();
  for (const [i, item] of items.entries()) {
    buildItem(context, item, i, exchange.identity.caller);
    if (atomic !== true) continue;
    if (builder.op.kind !== Kind.acquire) {
      builder.problem(`/ops/${i}/op`, 'an atomic batch can only contain acquires');
    }
    if (builder.op.hasFiring) builder.problem(`/ops/${i}/firing`, 'an atomic batch cannot name a firing');
    if (builder.quotedName !== '' && names.has(builder.quotedName)) {
      builder.problem(`/ops/${i}/name`, 'an earlier op of this atomic batch has the same name');
    }
    names.add(builder.quotedName);
  }
  if (builder.problems.length > 0) return void exchange.malformed(builder.problems);
  return { items, isAtomic: atomic === true, stragglerMs: stragglerMs as number | undefined };
}

/** Read when the batch arrives, because the exchange may have been aborted when its turn comes. */
interface Sender {
  readonly arrival: Arrival;
  readonly origin: number;
  readonly address: Uint8Array;
  /** By item. */
  readonly isOverRate: readonly boolean[];
  /** Undefined if not even a renewal ends the wait for the other results. */
  readonly stragglerMs: number | undefined;
}

function isStragglerMs(value: unknown): boolean {
  return (
    typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= LIMITS.requestTimeoutMsMax
  );
}

function kindOf(item: unknown): number | undefined {
  const op = (item as Fields | null | undefined)?.op;
  return typeof op === 'string' ? JSON_OPS.get(op) : undefined;
}

/** Names the item's lock or session. They can't collide, because no session id has quotes. */
function subjectOf({ quotedName, sessionId }: OpBuilder): string {
  return quotedName || sessionId;
}

/** Builds item `i`. Called once to check all items before any is sent, and again to send it. */
function buildItem(context: HttpContext, item: unknown, i: number, caller: CallerBytes): void {
  const pointer = `/ops/${i}`;
  if (typeof item !== 'object' || item === null || Array.isArray(item)) {
    return builder.problem(pointer, 'an op must be a JSON object');
  }
  const fields = item as Fields;
  const kind = kindOf(fields);
  if (kind === undefined)
    return builder.problem(`${pointer}/op`, `must be one of ${[...JSON_OPS.keys()].join(', ')}`);
  builder.begin(kind, pointer, caller);
  builder.fields(fields, FieldSource.item, ITEM_SKIPPED);
  builder.end(context.keyedTokens);
}

function submitAtomic(
  context: HttpContext,
  exchange: Exchange,
  items: readonly unknown[],
  arrival: Arrival,
): void {
  const { identity } = exchange;
  const responder = new AtomicExchange(exchange, context.coordinators.orphans);
  const batch = context.coordinators.atomic.begin(responder);
  if (batch === undefined) return exchange.fault(context.connections.overloaded());
  for (const [i, item] of items.entries()) {
    buildItem(context, item, i, identity.caller);
    const { op } = builder;
    op.receivedAt = arrival.receivedAt;
    const rejection = context.gate.rejectionOf(op, arrival);
    if (rejection !== undefined) {
      batch.leave();
      return exchange.reject(rejection);
    }
    responder.requests.push(builder.request());
    batch.add(op);
  }
  // Claims with generated tokens must be released when the client is gone, so wait for the responses.
  if (!responder.requests.some(({ madeToken }) => madeToken)) exchange.onAbort = () => batch.leave();
  batch.submit();
}

class Batch implements Connection {
  private readonly context: HttpContext;
  private readonly exchange: Exchange;
  private readonly items: readonly unknown[];
  private readonly number: number;
  private readonly sender: Sender;
  private readonly requests: JsonRequest[] = [];
  private readonly results: string[];
  private left: number;
  /** By name: items that wait for an earlier item with this name, which is in progress. */
  private readonly behind = new Map<string, number[]>();
  /** Items in progress that take several steps. */
  private readonly inSteps = new Set<number>();
  /** Acquires that got their lock, or may have. */
  private readonly acquires: JsonRequest[] = [];
  /** Size of the large states among the results. */
  private largeBytes = 0;
  /**
   * Set once a large state has not fit. Later large states are rejected with this code without being
   * rendered.
   */
  private limitReached: 'too_large' | 'overloaded' | undefined;
  /** The shortest time that any result so far may wait, and the timers that enforce these times. */
  private patienceMs = Infinity;
  private readonly timers: Timer[] = [];
  private readonly admitSteps: AdmitSteps = (steps, run) =>
    this.context.gate.overload.admitSteps(this.sender.arrival.flow, steps, run);

  constructor(context: HttpContext, exchange: Exchange, items: readonly unknown[], sender: Sender) {
    this.context = context;
    this.exchange = exchange;
    this.items = items;
    this.left = items.length;
    this.results = new Array<string>(items.length).fill('');
    this.sender = sender;
    this.number = context.connections.add(this);
    context.connections.open += items.length;
  }

  submit(): void {
    for (let i = 0; i < this.items.length; i++) {
      this.build(i);
      this.requests.push(builder.request());
      const before = this.behind.get(subjectOf(builder));
      if (before === undefined) this.send(i);
      else before.push(i);
    }
  }

  responses(source: ResponseBytes, from: number, end: number): void {
    for (let at = from; at < end;) {
      const start = at;
      at = readResponse(source, at, response);
      if (this.isLargeRead(at - start)) this.largeRead(response.id, source);
      else this.responded(response.id, source);
    }
  }

  reject(id: number, code: ErrorCode, detail = detailOf(code)): void {
    if (code === 'outcome_unknown') return this.unknown(id);
    const { status, retryable } = CODES[code];
    const waitMs = code === 'rate_limited' ? this.exchange.identity.rate.waitMs : LIMITS.retryAfterMs;
    const retryAfterMs = retryable ? waitMs : 0;
    this.result(id, status, renderFault({ code, detail, problems: [], retryAfterMs }), code);
  }

  flush(): void {}

  sweep(_now: number, overdue: number): void {
    if (this.sender.arrival.receivedAt < overdue) this.giveUp();
  }

  shutDown(): void {
    this.giveUp();
  }

  private build(i: number): void {
    builder.clear();
    buildItem(this.context, this.items[i], i, this.exchange.identity.caller);
  }

  /** Sends the item that was built last. */
  private send(i: number): void {
    const { op } = builder;
    const { arrival, isOverRate, address, origin } = this.sender;
    if (isOverRate[i]) return this.reject(i, 'rate_limited');
    op.receivedAt = arrival.receivedAt;
    const rejection = this.context.gate.rejectionOf(op, arrival);
    if (rejection !== undefined) return this.reject(i, rejection.code, rejection.detail || undefined);
    op.setAddress(address);
    if (op.kind === Kind.get) op.origin = origin;
    if (coordinatorOf(op, this.context.coordinators) !== undefined) return this.sendInSteps(i, op);
    op.id = i;
    op.connection = this.number;
    this.context.routing.submit(op);
  }

  private sendInSteps(i: number, op: Op): void {
    const name = subjectOf(builder);
    const handle = coordinatorOf(op, this.context.coordinators)!.submit(op, this.responderFor(i, name));
    if (handle === undefined) return this.reject(i, this.context.connections.overloaded());
    this.inSteps.add(i);
    if (!this.behind.has(name)) this.behind.set(name, []);
  }

  private responderFor(i: number, name: string): Responder {
    return {
      admitSteps: this.admitSteps,
      interim: () => {},
      final: (source, at) => {
        readResponse(source, at, response);
        this.responded(i, source);
        this.sendWaiting(i, name);
      },
      rejected: (code) => {
        this.reject(i, code);
        this.sendWaiting(i, name);
      },
    };
  }

  /** Item `i` is done: sends the items that waited for it, up to the next one that takes several steps. */
  private sendWaiting(i: number, name: string): void {
    this.inSteps.delete(i);
    const behind = this.behind.get(name) ?? [];
    for (let next = behind.shift(); next !== undefined; next = behind.shift()) {
      if (this.results[next] !== '') continue;
      this.build(next);
      // The front generates a new token each time the item is built.
      this.requests[next] = builder.request();
      this.send(next);
      if (this.inSteps.has(next)) return;
    }
    this.behind.delete(name);
  }

  /** Whether the response that was read last is a large state, or a worker's rejection of one more. */
  private isLargeRead(bytes: number): boolean {
    if (this.requests[response.id].kind !== Kind.get) return false;
    if (response.code === 0) return bytes > LIMITS.smallStateBytesMax;
    return this.limitReached !== undefined && response.code === CODES.overloaded.wire;
  }

  private largeRead(id: number, source: ResponseBytes): void {
    if (this.results[id] !== '') return;
    const { connections } = this.context;
    const members = this.limitReached === undefined ? renderOutcome(source, response, this.requests[id]) : '';
    const bytes = Buffer.byteLength(members);
    if (this.largeBytes + bytes > LIMITS.requestLargeStatesBytesMax) this.limitReached ??= 'too_large';
    if (connections.largeStateBytes + bytes > LIMITS.processLargeStatesBytesMax)
      this.limitReached ??= 'overloaded';
    if (this.limitReached === 'too_large') return this.reject(id, this.limitReached, TOO_LARGE);
    if (this.limitReached === 'overloaded') return this.reject(id, connections.overloaded('expensive_read'));
    this.largeBytes += bytes;
    connections.largeStateBytes += bytes;
    this.limitWait(Infinity);
    this.result(id, response.status, members);
  }

  private responded(id: number, source: ResponseBytes): void {
    if (this.results[id] !== '') return;
    const { status } = response;
    const { kind } = this.requests[id];
    if (status < FAILURE_STATUS_MIN)
      this.limitWait(status === 200 && isRenewal(kind) ? response.ttlMs : Infinity);
    if (mayHoldLock(response)) this.acquires.push(this.requests[id]);
    const members = renderOutcome(source, response, this.requests[id]);
    this.result(id, status, members, codeOfWire(response.code));
  }

  /** A shard has returned a result, which is useful for `ttlMs`. */
  private limitWait(ttlMs: number): void {
    const { stragglerMs } = this.sender;
    if (stragglerMs === undefined || this.left === 1) return;
    const patienceMs = Math.min(stragglerMs, Math.max(LIMITS.stallMs, RENEWAL_WAIT * ttlMs));
    if (patienceMs >= this.patienceMs) return;
    this.patienceMs = patienceMs;
    this.timers.push(this.context.clock.after(patienceMs, () => this.exchange.guard(() => this.giveUp())));
  }

  private unknown(id: number): void {
    if (this.results[id] === '') this.acquires.push(this.requests[id]);
    const code = 'outcome_unknown';
    this.result(id, CODES[code].status, renderUnknown(this.requests[id]), code);
  }

  /** Completes all open items with outcome_unknown. */
  private giveUp(): void {
    for (const [id, result] of this.results.entries()) if (result === '') this.unknown(id);
  }

  private result(id: number, status: number, members: string, code?: ErrorCode): void {
    if (this.results[id] !== '' || this.left === 0) return;
    const request = this.requests[id];
    const logged = status < FAILURE_STATUS_MIN ? '' : this.exchange.failed(code ?? 'internal', request);
    this.results[id] = `{"status":${status}${members === '' ? '' : ','}${members}${logged}}`;
    this.left--;
    this.context.connections.open--;
    if (this.left > 0) return;
    for (const timer of this.timers) timer.cancel();
    this.context.connections.remove(this.number);
    this.context.connections.largeStateBytes -= this.largeBytes;
    const { coordinators } = this.context;
    coordinators.orphans.respondOrRelease(this.exchange, this.acquires, () =>
      this.exchange.json(200, `{"results":[${this.results.join(',')}]}`),
    );
  }
}
