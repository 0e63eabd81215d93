/**
 * HTTP requests that become one op, on a lock or on a session. Such a request is a
 * connection of its own. Requests that need more than one op are passed to their
 * coordinator (coordination.ts).
 */
import type { Routing } from '../../../../cluster/routing/routing.ts';
import { codeOfWire, type ErrorCode } from '../../../../platform/errors.ts';
import { Kind, KindFlag, type Op, OpFlag } from '../../../../platform/op.ts';
import {
  OpResponse,
  type ResponseBytes,
  readResponse,
  Section,
} from '../../../../protocol/binary/response.ts';
import { needsLockToken } from '../../../../protocol/field-checks.ts';
import { renderOutcome, renderUnknown } from '../../../../protocol/json/response.ts';
import { type Fields, FieldSource } from '../../../../protocol/json/fields.ts';
import { type JsonRequest, OpBuilder } from '../../../../protocol/json/request.ts';
import { encodeClaim } from '../../../../protocol/json/kept-request.ts';
import { scan } from '../../../../protocol/json/scan.ts';
import type { KeyedTokens } from '../../../../protocol/keyed-token.ts';
import type { Connection, Connections } from '../../../connections/connections.ts';
import type { Coordinator } from '../../../multi-step/coordination.ts';
import { type Coordinators, coordinatorOf } from '../../../multi-step/coordinators.ts';
import { hasBarePlus, rejectBarePlus } from '../bare-plus.ts';
import type { QueryOf } from '../../../../protocol/openapi/routes.ts';
import type { Exchange } from '../exchange.ts';
import { respondWithWaiters } from './identities.ts';
import { mayHoldLock } from '../../../multi-step/orphans.ts';
import { type ExpensiveReadsSettings, originOf } from '../../../admission/expensive-reads.ts';
import type { WorkFlow } from '../../../admission/overload/flows.ts';
import type { AdmitSteps, OpenRequest, Responder } from '../../../connections/open-request.ts';
import type { Gate } from '../../../admission/gate.ts';
import type { StaleRequests } from '../../../admission/stale-requests.ts';

export interface HttpContext extends ExpensiveReadsSettings {
  readonly connections: Connections;
  readonly routing: Routing;
  readonly coordinators: Coordinators;
  readonly keyedTokens: KeyedTokens;
  readonly staleRequests: StaleRequests;
  readonly gate: Gate;
}

/** The parts of an op that come from the request line and the headers. Absent parts are '' or undefined. */
export class OneRequest {
  readonly kind: number;
  source: FieldSource = FieldSource.body;
  /** The lock name from the path: a string if it is printable ASCII, otherwise bytes. */
  name: Uint8Array | string | undefined;
  /** The id of a session, and where the request has it. */
  session: { readonly id: string; readonly pointer: string } | undefined;
  lockToken = '';
  idempotencyKey = '';
  standby = '';
  /** Query parameters of a forced release. */
  force: QueryOf<'releaseLock'> | undefined;
  /** What a release reports about its firing. */
  outcome: string | undefined;
  /** Which of a job's firings to get. */
  page: { readonly limit: number; readonly before: number } | undefined;

  constructor(kind: number) {
    this.kind = kind;
  }
}

/** Marks a body that had only ordinary fields, which are now in `scan`. */
export const SCANNED = Symbol('scanned');

const TOKEN_POINTER = 'header/Holdfast-Lock-Token';
const builder = new OpBuilder();
const response = new OpResponse();

/** Parses a request body. If it is invalid, sends the error and returns undefined. */
export function readFields(
  exchange: Exchange,
  kind: number,
  body: Buffer,
): Fields | typeof SCANNED | undefined {
  return scan.readBody(body, kind) ? SCANNED : exchange.fieldsOf(body);
}

export function submitOne(
  context: HttpContext,
  exchange: Exchange,
  request: OneRequest,
  fields: Fields | typeof SCANNED,
): void {
  buildOne(context, exchange, request, fields);
  if (builder.problems.length > 0) return exchange.malformed(builder.problems);
  const { op } = builder;
  if (op.kind === Kind.verify && op.tokenLength === 0 && hasBarePlus(exchange))
    return rejectBarePlus(exchange);
  const { gate, staleRequests, clock } = context;
  const now = (op.receivedAt = clock.now());
  const arrival = gate.arrivalOfRequest(op, exchange.identity, staleRequests.mayHaveWaited(now), () =>
    flowOf(context, exchange),
  );
  const rejection = gate.rejectionOf(op, arrival);
  if (rejection !== undefined) return exchange.reject(rejection);
  op.setAddress(exchange.recordedAddress);
  if (op.kind === Kind.get) {
    op.origin = originOf(exchange);
    op.set(KindFlag.identified, op.has(KindFlag.waiters));
  }
  const coordinator = coordinatorOf(op, context.coordinators);
  if (coordinator !== undefined) {
    new Coordinated(context, exchange, builder.request()).submit(op, coordinator);
  } else {
    new Single(context, exchange, builder.request(), now).submit(op);
  }
}

/** The exchange must still be waiting for its response. */
export function flowOf({ gate }: HttpContext, { identity, remoteEnd }: Exchange): WorkFlow {
  return gate.overload.flows.ofHttp(identity.principal, remoteEnd.address, remoteEnd.port);
}

function buildOne(
  context: HttpContext,
  exchange: Exchange,
  request: OneRequest,
  fields: Fields | typeof SCANNED,
): void {
  const { kind, source, name, session, lockToken, idempotencyKey, force, outcome, page } = request;
  builder.clear();
  builder.begin(kind, '', exchange.identity.caller);
  if (typeof name === 'string') builder.nameText(name, 'path/name');
  else if (name !== undefined) builder.nameBytes(name, 'path/name');
  if (session !== undefined) builder.session(session.id, session.pointer);
  if (lockToken !== '') builder.token(lockToken, TOKEN_POINTER);
  else if (source === FieldSource.body && needsLockToken(kind)) {
    builder.problem(TOKEN_POINTER, 'missing: the lock token of the claim');
  }
  if (idempotencyKey !== '') builder.idempotencyKeyHeader(idempotencyKey);
  if (request.standby !== '') builder.standbyHeader(request.standby);
  if (force !== undefined) builder.force(force);
  if (outcome !== undefined) builder.outcome(outcome, 'query/outcome');
  if (page !== undefined) {
    builder.op.limit = page.limit;
    builder.op.firingsBefore = page.before;
  }
  if (fields === SCANNED) builder.scannedBody(scan);
  else builder.fields(fields, source, []);
  const hasToken = fields === SCANNED ? builder.op.tokenLength !== 0 : 'lockToken' in fields;
  builder.end(context.keyedTokens);
  // If the client is gone when its wait is granted, and nobody else can know the token, the lock is
  // released.
  if (kind === Kind.acquire && !hasToken) builder.op.flags |= OpFlag.madeToken;
}

/** Sends the outcome in `response`. `members` is that outcome rendered as JSON. */
function reply(exchange: Exchange, members: string): void {
  const { status, code } = response;
  if (code !== 0) exchange.sendProblem(codeOfWire(code) ?? 'internal', members, retryAfterMs());
  else if (members === '') exchange.empty(204);
  else exchange.json(status, `{${members}}`);
}

function retryAfterMs(): number {
  return response.sections & Section.queue ? response.retryAfterMs : 0;
}

/**
 * Like `reply`, but captures the outcome to send later, after `response` has been reused. Only claims and
 * errors are sent this way.
 */
function laterReply(exchange: Exchange, members: string): () => void {
  const { status, code } = response;
  if (code === 0) return () => exchange.json(status, `{${members}}`);
  const retryMs = retryAfterMs();
  return () => exchange.sendProblem(codeOfWire(code) ?? 'internal', members, retryMs);
}

/** Sends the outcome in source[at, …), or releases the claim if no client can learn its token. */
function finish(
  { coordinators: { orphans } }: HttpContext,
  exchange: Exchange,
  request: JsonRequest,
  source: ResponseBytes,
  at: number,
): void {
  readResponse(source, at, response);
  if (foundNoClaim(request.kind) && hasBarePlus(exchange)) return rejectBarePlus(exchange);
  const isClaim = response.code === 0 && (request.kind === Kind.acquire || request.kind === Kind.renew);
  if (isClaim && !request.madeToken)
    return exchange.encodedJson(response.status, encodeClaim(request, response));
  const members = renderOutcome(source, response, request);
  if (!request.madeToken || !mayHoldLock(response)) reply(exchange, members);
  else orphans.respondOrRelease(exchange, [request], laterReply(exchange, members));
}

/** Whether `response` says that the op's token belongs to no claim on this lock. */
function foundNoClaim(kind: number): boolean {
  if (response.code !== 0) return codeOfWire(response.code) === 'not_held';
  return kind === Kind.verify && !response.current;
}

function sendFault(exchange: Exchange, code: ErrorCode, request: JsonRequest): void {
  if (code === 'outcome_unknown') exchange.sendProblem(code, renderUnknown(request), 0);
  else exchange.fault(code);
}

/** One op with one response, or a wait until it is tracked. */
class Single implements Connection {
  private readonly context: HttpContext;
  private readonly exchange: Exchange;
  private readonly request: JsonRequest;
  private readonly number: number;
  private readonly receivedAt: number;
  /** A wait is timed and shut down by its coordinator. */
  private isWait = false;
  private isIdentified = false;
  private tracked: Coordinated | undefined;

  constructor(context: HttpContext, exchange: Exchange, request: JsonRequest, receivedAt: number) {
    this.context = context;
    this.exchange = exchange;
    this.request = request;
    this.number = context.connections.add(this);
    this.receivedAt = receivedAt;
    context.connections.open++;
    // A claim with a generated token must be released when the client is gone, so wait for the response.
    if (!request.madeToken) exchange.onAbort = () => this.leave();
  }

  submit(op: Op): void {
    op.id = 0;
    op.connection = this.number;
    this.isIdentified = op.kind === Kind.get && op.has(KindFlag.identified);
    if (op.waitMs === 0) this.context.routing.submit(op);
    else this.beginWait(op);
  }

  private beginWait(op: Op): void {
    const { exchange } = this;
    const { waits } = this.context.coordinators;
    const attempt = waits.begin(op);
    if (attempt === 0) return this.reject(0, this.context.connections.overloaded());
    this.isWait = true;
    exchange.onAbort = () => {
      waits.track(attempt);
      this.tracked?.abort();
    };
  }

  trackWait(_op: Op, handle: OpenRequest): Responder {
    this.leave();
    this.tracked = new Coordinated(this.context, this.exchange, this.request);
    this.tracked.accepted(handle);
    return this.tracked;
  }

  responses(source: ResponseBytes, from: number): void {
    if (this.isIdentified) this.finishIdentified(source, from);
    else finish(this.context, this.exchange, this.request, source, from);
    this.leave();
  }

  private finishIdentified(source: ResponseBytes, at: number): void {
    const { context, exchange } = this;
    readResponse(source, at, response);
    const members = renderOutcome(source, response, this.request);
    if (response.code !== 0) return reply(exchange, members);
    respondWithWaiters(context, exchange, members).catch((error: unknown) => exchange.crashed(error));
  }

  reject(_id: number, code: ErrorCode): void {
    const acquires = code === 'outcome_unknown' ? [this.request] : [];
    this.context.coordinators.orphans.respondOrRelease(this.exchange, acquires, () =>
      sendFault(this.exchange, code, this.request),
    );
    this.leave();
  }

  flush(): void {}

  sweep(_now: number, overdue: number): void {
    if (this.receivedAt < overdue) this.shutDown();
  }

  shutDown(): void {
    if (!this.isWait) this.reject(0, 'outcome_unknown');
  }

  /** Called once, when the request has completed or was aborted. Later responses to it are dropped. */
  private leave(): void {
    this.exchange.onAbort = undefined;
    this.context.connections.remove(this.number);
    this.context.connections.open--;
  }
}

/**
 * A wait or a request on a session. HTTP only sends the final response, and a disconnect
 * cancels the request.
 */
class Coordinated implements Responder {
  private readonly exchange: Exchange;
  private readonly request: JsonRequest;
  private readonly context: HttpContext;
  private handle: OpenRequest | undefined;

  constructor(context: HttpContext, exchange: Exchange, request: JsonRequest) {
    this.exchange = exchange;
    this.request = request;
    this.context = context;
  }

  submit(op: Op, coordinator: Coordinator): void {
    const handle: OpenRequest | undefined = coordinator.submit(op, this);
    if (handle === undefined) return this.exchange.fault(this.context.connections.overloaded());
    this.accepted(handle);
  }

  accepted(handle: OpenRequest): void {
    this.handle = handle;
    this.exchange.onAbort = () => this.abort();
  }

  /** After `cancel` the final response still arrives: the request may have got its lock just before. */
  abort(): void {
    if (this.request.madeToken) this.handle?.cancel();
    else this.handle?.leave();
  }

  get admitSteps(): AdmitSteps {
    return (steps, run) => {
      const { context, exchange } = this;
      const { overload } = context.gate;
      if (overload.admitsAtOnce(steps.count)) return run(true);
      // A session's end goes on after a disconnect, when the client's address is no longer known.
      const { principal } = exchange.identity;
      const flow = exchange.waiting ? flowOf(context, exchange) : overload.flows.ofHttp(principal, '', 0);
      overload.admitSteps(flow, steps, run);
    };
  }

  interim(): void {}

  final(source: ResponseBytes, at: number): void {
    this.exchange.onAbort = undefined;
    finish(this.context, this.exchange, this.request, source, at);
  }

  rejected(code: ErrorCode): void {
    const acquires = code === 'outcome_unknown' ? [this.request] : [];
    this.exchange.onAbort = undefined;
    this.context.coordinators.orphans.respondOrRelease(this.exchange, acquires, () =>
      sendFault(this.exchange, code, this.request),
    );
  }
}
