/**
 * One HTTP request and its response.
 *
 *   reading ─► waiting ─► responded
 *      └──────────┴─────► aborted: the client disconnected, nothing is sent
 *
 * uWS frees the response object once it has been sent or aborted. It must not be used after that.
 */
import { isUtf8 } from 'node:buffer';
import { CODES, type ErrorCode, type Problem } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { detailOf, renderFault, renderProblem } from '../../../protocol/json/response.ts';
import type { Fields } from '../../../protocol/json/fields.ts';
import { isNestedDeeperThan } from '../../../protocol/json/depth.ts';
import type { JsonRequest } from '../../../protocol/json/request.ts';
import { redact } from '../../../platform/config/redact.ts';
import type { Ability } from '../../../platform/config/access/rights.ts';
import { KEY_NEEDED } from '../../identity/auth.ts';
import { describeRequest, FAILURE_STATUS_MIN, type Failures } from '../failures.ts';
import { type Identity, NO_ACCESS } from '../../identity/identity.ts';
import { type BodyReader, RequestBody } from './request-body.ts';
import { chooseRequestId, requestIdText } from './request-id.ts';
import {
  addHeader,
  addLine,
  beginHead,
  type ClusterHeaders,
  headerLine,
  NOT_FOR_RETRY_STATUS,
  send,
  sendWithoutBody,
} from './response-writer.ts';
import { routeOf } from './request-target.ts';
import type { HttpRequest, HttpResponse } from '../listeners/listener.ts';
import type { TokenRejection } from '../../identity/access-tokens.ts';
import type { Span } from '../../../platform/traces/span.ts';
import type { Phrase } from '../../../platform/text-writer.ts';
import type { Traces } from '../../../platform/traces/traces.ts';
import { atEndOfTurn } from '../listeners/turn.ts';
import { utf8 } from '../listeners/utf8.ts';
import type { Rejection } from '../../admission/gate.ts';
import type { ShedReport } from '../../admission/overload/shed-report.ts';

const JSON_TYPE = 'application/json';
const PROBLEM_TYPE = 'application/problem+json';
const JSON_CONTENT = /^application\/(?:[\w.+-]+\+)?json\s*(?:;\s*charset="?utf-8"?\s*)?$/i;

const JSON_LINE = headerLine('Content-Type', JSON_TYPE);
const NO_STORE = headerLine('Cache-Control', 'no-store');
const NO_CACHE = headerLine('Cache-Control', 'no-cache');

const NO_ADDRESS = new Uint8Array(0);
const NO_BODY = Buffer.alloc(0);
const NO_HEADERS: Readonly<Record<string, string>> = {};

export const UNKNOWN_ORIGIN =
  'This origin is not allowed. The setting allow-origin lists the origins that may call the service.';

const REPLACED =
  'The header Holdfast-Restore shows that this server was replaced by a restored copy. Nothing was done; use another address.';

const EMBEDDED =
  'The header Holdfast-Storage asks for etcd, but this server has only embedded shards. Nothing was done. ' +
  "Start it with its shards file, or give your proxy this cluster's id.";

const DROPPED =
  'Too many request bodies are unfinished, and this one was among the largest. Nothing was changed; try again later.';

export interface ExchangeContext extends ClusterHeaders {
  /** Whether the audit trail is on. It records client addresses. */
  readonly hasTrail?: boolean;
  /** undefined during startup, when the log already explains why all requests fail. */
  readonly failures?: Failures;
  /** undefined if tracing is off. */
  readonly traces?: Traces | undefined;
  readonly shedReport: Pick<ShedReport, 'count'>;
  isDraining(): boolean;
  /** Counts a response of the API. Returns whether its client should reconnect, to even out the load. */
  endsConnection?(): boolean;
  /** undefined during startup, when no handler runs. */
  logError?(error: unknown, requestId: string): void;
}

export class Exchange implements BodyReader {
  /** GET for a HEAD request too: only the body of the response differs. */
  readonly method: string;
  readonly path: string;
  readonly query: string;
  /** The Origin header, or '' if there is none. */
  readonly origin: string;
  /** Who sent the request. Has no rights until the API key is checked. */
  identity: Identity = NO_ACCESS;
  /** Errors found in the query, headers or body. */
  readonly problems: Problem[] = [];
  /** Called when the client disconnects before the response. */
  onAbort: (() => void) | undefined;
  /**
   * Called once when the exchange ends: with the body of a successful JSON response, or with undefined after
   * an error or a disconnect.
   */
  onOver: ((body: string | undefined) => void) | undefined;
  private readonly res: HttpResponse;
  private readonly context: ExchangeContext;
  private readonly id: string | number;
  private readonly isHead: boolean;
  private readonly isRetriedByProxy: boolean;
  private readonly contentLength: string;
  /** If false, no body will arrive, not even an empty one. */
  private readonly hasBody: boolean;
  private readonly contentType: string = '';
  private readonly contentEncoding: string = '';
  private state: 'open' | 'responded' | 'aborted' = 'open';
  /** undefined if the request is not traced. */
  private readonly span: Span | undefined;
  private code: ErrorCode | undefined;
  private allowedOrigin = '';
  private body: RequestBody | undefined;
  private takeBody: ((body: Buffer) => void) | undefined;

  constructor(context: ExchangeContext, res: HttpResponse, req: HttpRequest) {
    this.context = context;
    this.res = res;
    const method = req.getCaseSensitiveMethod();
    this.isHead = method === 'HEAD';
    this.method = this.isHead ? 'GET' : method;
    this.path = req.getUrl();
    this.query = req.getQuery() ?? '';
    this.origin = req.getHeader('origin');
    this.isRetriedByProxy = req.getHeader('holdfast-proxy-retry') !== '';
    this.contentLength = req.getHeader('content-length');
    this.hasBody = this.contentLength !== '' || req.getHeader('transfer-encoding') !== '';
    if (this.hasBody) {
      this.contentType = req.getHeader('content-type');
      this.contentEncoding = req.getHeader('content-encoding');
    }
    this.id = chooseRequestId(req.getHeader('x-request-id'));
    if (context.traces !== undefined && isApiCall(this.path)) {
      this.span = context.traces.begin(req.getHeader('traceparent'));
    }
    res.onAborted(() => this.aborted());
  }

  get requestId(): string {
    return requestIdText(this.id);
  }

  /** The IP address of the client, or of the proxy that it uses. */
  get remoteAddress(): ArrayBuffer {
    return this.res.getRemoteAddress();
  }

  /** The client's end of the connection. The port is 0 if the listener doesn't report it. */
  get remoteEnd(): { readonly address: string; readonly port: number } {
    const address = Buffer.from(this.res.getRemoteAddressAsText()).toString('latin1');
    return { address, port: this.res.getRemotePort() };
  }

  /** A copy of the client's address for the audit trail. Empty if the audit trail is off. */
  get recordedAddress(): Uint8Array {
    // Copy the address, because uWS reuses its memory.
    return this.context.hasTrail ? new Uint8Array(this.remoteAddress).slice() : NO_ADDRESS;
  }

  /** Whether a response can still be sent. */
  get waiting(): boolean {
    return this.state === 'open';
  }

  /** Lets web pages of this origin read the response. */
  allow(origin: string): void {
    this.allowedOrigin = origin;
  }

  problem(pointer: string, detail: string): void {
    if (this.problems.length < LIMITS.problemsMax) this.problems.push({ pointer, detail });
  }

  /** Runs a handler step from a later callback, where an uncaught exception would crash the process. */
  guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.crashed(error);
    }
  }

  /** Logs an exception of a handler, and responds with 500. */
  crashed(error: unknown): void {
    this.context.logError?.(error, this.requestId);
    this.fault('internal');
  }

  /** Buffers the body for a `readBody` after the request handler has returned. */
  keepBody(): void {
    if (this.hasBody) this.body = new RequestBody(this.res, this);
  }

  /** Calls `take` with the fields of the body ({} if there is no body), or responds with an error. */
  readBody(bytesMax: number, take: (fields: Fields) => void): void {
    this.readBytes(bytesMax, (body) => {
      const fields = this.fieldsOf(body);
      if (fields !== undefined) take(fields);
    });
  }

  /** Calls `take` with the body, which is empty if there is none and valid only during the call, or responds with an error. */
  readBytes(bytesMax: number, take: (body: Buffer) => void): void {
    if (!this.hasBody) return take(NO_BODY);
    if (Number(this.contentLength) > LIMITS.bodyBytesSkippedMax) return this.bodyIsTooLarge(bytesMax);
    this.takeBody = take;
    this.body ??= new RequestBody(this.res, this);
    this.body.read(bytesMax);
  }

  /** Passes the body on if its headers say that it is JSON. */
  bodyArrived(body: Buffer): void {
    const { contentType, contentEncoding, takeBody } = this;
    // The garbage collector would copy them for as long as the request is open.
    this.body = this.takeBody = undefined;
    const hasContent = body.length > 0;
    if (hasContent && contentType !== '' && contentType !== JSON_TYPE && !JSON_CONTENT.test(contentType)) {
      return this.unsupported(`Send the header "Content-Type: application/json", not ${cut(contentType)}.`);
    }
    if (hasContent && contentEncoding !== '' && contentEncoding !== 'identity') {
      return this.unsupported(
        `Send the body uncompressed, not with Content-Encoding ${cut(contentEncoding)}.`,
      );
    }
    try {
      takeBody!(body);
    } catch (error) {
      this.crashed(error);
    }
  }

  /** The rest of the body is not read, so the connection closes after the response. */
  bodyIsTooLarge(bytesMax: number): void {
    const detail = `the body must have at most ${bytesMax} bytes`;
    const members = renderFault({ code: 'too_large', detail, problems: [], retryAfterMs: 0 });
    this.send(413, PROBLEM_TYPE, renderProblem(members, 'too_large', this.requestId), NO_HEADERS, true);
  }

  bodyWasDropped(): void {
    this.context.shedReport.count('unfinished_bodies');
    this.fault('overloaded', DROPPED);
  }

  /** Parses a body. If it is not a JSON object, sends the error and returns undefined. */
  fieldsOf(body: Buffer): Fields | undefined {
    if (body.length === 0) return {};
    if (isNestedDeeperThan(body, LIMITS.bodyDepthMax)) {
      this.malformed([
        { pointer: '', detail: `the body must be nested at most ${LIMITS.bodyDepthMax} levels deep` },
      ]);
      return undefined;
    }
    let value: unknown;
    try {
      value = isUtf8(body) ? JSON.parse(body.toString('utf8')) : undefined;
    } catch {
      value = undefined;
    }
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Fields;
    this.malformed([{ pointer: '', detail: 'the body must be a JSON object in UTF-8' }]);
    return undefined;
  }

  json(status: number, body: string, headers: Readonly<Record<string, string>> = NO_HEADERS): void {
    this.send(status, JSON_TYPE, body, headers);
  }

  /** `body` is JSON in UTF-8, and may be reused after the call. */
  encodedJson(status: number, body: Uint8Array): void {
    this.send(status, JSON_TYPE, body);
  }

  text(status: number, contentType: string, body: string | Uint8Array): void {
    this.send(status, contentType, body);
  }

  empty(status: number, headers: Readonly<Record<string, string>> = NO_HEADERS): void {
    this.send(status, '', '', headers);
  }

  /**
   * Responds with a file that browsers may cache but must revalidate on each use. `bytes` is undefined if the
   * file has not changed.
   */
  file(status: number, headers: Readonly<Record<string, string>>, bytes: Uint8Array | undefined): void {
    if (!this.end(status)) return;
    if (bytes !== undefined && !this.isHead) {
      this.beginHead(status, NO_CACHE, headers);
      send(this.res, bytes, false);
    } else {
      const length = bytes === undefined ? NO_HEADERS : { 'Content-Length': `${bytes.length}` };
      this.sendHeadLater(() => this.beginHead(status, NO_CACHE, { ...headers, ...length }));
    }
  }

  /** Responds with an error that has only a code and a detail. */
  fault(
    code: ErrorCode,
    detail = detailOf(code),
    headers: Readonly<Record<string, string>> = NO_HEADERS,
  ): void {
    const { retryable } = CODES[code];
    const retryAfterMs = retryable && code !== 'outcome_unknown' ? LIMITS.retryAfterMs : 0;
    this.sendProblem(
      code,
      renderFault({ code, detail, problems: this.problems, retryAfterMs }),
      retryAfterMs,
      headers,
    );
  }

  reject({ code, detail }: Rejection): void {
    this.fault(code, detail || undefined);
  }

  /** `waitMs` is the time until the next request will be admitted. */
  rateLimited(waitMs: number): void {
    const detail = detailOf('rate_limited');
    const members = renderFault({ code: 'rate_limited', detail, problems: [], retryAfterMs: waitMs });
    this.sendProblem('rate_limited', members, waitMs);
  }

  unauthenticated(): void {
    this.fault('unauthenticated', KEY_NEEDED, { 'WWW-Authenticate': 'Bearer' });
  }

  /** Responds to a request whose access token was rejected or could not be checked. */
  rejectToken({ code, detail }: TokenRejection): void {
    const isWrong = code === 'unauthenticated';
    this.fault(code, detail, isWrong ? { 'WWW-Authenticate': 'Bearer error="invalid_token"' } : {});
  }

  /** Whether the request expects this cluster, or none in particular. If not, sends the error. */
  isForThisCluster(request: HttpRequest): boolean {
    const expected = request.getHeader('holdfast-cluster');
    const seen = request.getHeader('holdfast-restore');
    if (expected !== '' && expected !== this.context.clusterId) this.fault('wrong_cluster');
    else if (request.getHeader('holdfast-storage') === 'etcd' && this.context.storage?.() === 'embedded')
      this.fault('wrong_cluster', EMBEDDED);
    else if (seen === '') return true;
    else if (!/^\d{1,16}$/.test(seen)) {
      this.problem('header/Holdfast-Restore', 'must be the value of this header in an earlier response');
      this.malformed();
    } else if (Number(seen) > (this.context.restore?.() ?? Infinity)) this.fault('wrong_cluster', REPLACED);
    else return true;
    return false;
  }

  /** Whether the caller has this ability. If not, responds with 403. */
  allowed(ability: Ability): boolean {
    const { identity } = this;
    if (identity.can(ability)) return true;
    this.forbidden(identity.rejectTo(ability));
    return false;
  }

  /** `why`: which right is missing, or which names the key allows. */
  forbidden(why: string): void {
    this.fault('forbidden', why);
  }

  malformed(found: readonly Problem[] = this.problems): void {
    // A pointer quotes the name of an unknown field or parameter, which may be a misplaced key.
    const problems = found.map(({ pointer, detail }) => ({ pointer: redact(pointer), detail }));
    const detail = `${problems[0].pointer}: ${problems[0].detail}`;
    this.sendProblem(
      'bad_request',
      renderFault({ code: 'bad_request', detail, problems, retryAfterMs: 0 }),
      0,
    );
  }

  /** Responds with a problem document made of already rendered members. */
  sendProblem(
    code: ErrorCode,
    members: string,
    retryAfterMs: number,
    headers: Readonly<Record<string, string>> = NO_HEADERS,
  ): void {
    if (CODES[code].status >= FAILURE_STATUS_MIN) this.failed(code);
    this.code = code;
    const all =
      retryAfterMs === 0 ? headers : { ...headers, 'Retry-After': `${Math.ceil(retryAfterMs / 1_000)}` };
    this.send(CODES[code].status, PROBLEM_TYPE, renderProblem(members, code, this.requestId), all);
  }

  /**
   * Logs that the request, or one op of its batch, failed with a server error. Returns the `requestId` member
   * to append to that op's result.
   */
  failed(code: ErrorCode, item?: JsonRequest): string {
    const { requestId, method, path } = this;
    const traceId = this.span?.traceId;
    this.context.failures?.add(() => {
      if (item !== undefined) return { requestId, traceId, code, ...describeRequest(item) };
      const { route, lock } = routeOf(path);
      return { requestId, traceId, code, op: `${method} ${route}`, lock };
    });
    return `,"requestId":"${requestId}"`;
  }

  /** @param status 0 if the client disconnected before the response */
  private endSpan(status: number): void {
    const { method, path, requestId, code } = this;
    const { route, lock } = routeOf(path);
    const attributes = {
      'http.request.method': method,
      'http.route': route,
      'holdfast.request_id': requestId,
      'holdfast.lock': lock,
      'error.type': code,
    };
    this.span?.end(`${method} ${route}`, { status, attributes });
  }

  private unsupported(detail: string): void {
    this.fault('unsupported_media_type', detail, { Accept: JSON_TYPE, 'Accept-Encoding': 'identity' });
  }

  private send(
    status: number,
    contentType: string,
    body: string | Uint8Array,
    headers: Readonly<Record<string, string>> = NO_HEADERS,
    isLast = this.context.isDraining(),
  ): void {
    if (!this.end(status)) return;
    if (this.isHead || (this.method === 'OPTIONS' && contentType === '')) {
      const length = Buffer.byteLength(body);
      this.sendHeadLater(() => {
        const closes = this.beginApiHead(status, contentType, headers) || isLast;
        if (contentType !== '') addHeader('Content-Length', `${length}`);
        if (closes) addHeader('Connection', 'close');
      });
    } else {
      const closes = this.beginApiHead(status, contentType, headers) || isLast;
      if (contentType !== '') send(this.res, typeof body === 'string' ? utf8(body) : body, closes);
      else {
        if (closes) addHeader('Connection', 'close');
        sendWithoutBody(this.res);
      }
    }
    this.over(status === 200 && contentType === JSON_TYPE && typeof body === 'string' ? body : undefined);
  }

  /** Returns whether the client is asked to move, in which case the connection ends. */
  private beginApiHead(
    status: number,
    contentType: string,
    headers: Readonly<Record<string, string>>,
  ): boolean {
    const isApi = isApiCall(this.path);
    // A handshake is rejected only for this process's own limit, so another process may accept it.
    const avoidsRetry = this.code === 'overloaded' && this.isRetriedByProxy && isApi;
    this.beginHead(avoidsRetry ? NOT_FOR_RETRY_STATUS : status, NO_STORE, headers);
    const moves = isApi && this.context.endsConnection?.() === true;
    if (moves) {
      addHeader('Holdfast-Move', '1');
      addHeader('Access-Control-Expose-Headers', 'Holdfast-Move');
    }
    if (contentType === JSON_TYPE) addLine(JSON_LINE);
    else if (contentType !== '') addHeader('Content-Type', contentType);
    return moves;
  }

  private beginHead(status: number, caching: Phrase, headers: Readonly<Record<string, string>>): void {
    beginHead(status, this.id, caching, this.context, this.allowedOrigin);
    if (headers !== NO_HEADERS) for (const name in headers) addHeader(name, headers[name]);
  }

  /**
   * For a response without a body that needs no worker. uWS doesn't report whether the client reads those, so they
   * could pile up. While this one is open, a request that was pipelined behind it closes the connection.
   */
  private sendHeadLater(writeHead: () => void): void {
    atEndOfTurn(() => {
      if (this.state === 'aborted') return;
      writeHead();
      sendWithoutBody(this.res);
    });
  }

  /** The connection can also close while a response is still being sent. */
  private aborted(): void {
    const wasOpen = this.end(0);
    this.state = 'aborted';
    if (!wasOpen) return;
    if (this.onAbort !== undefined) this.guard(this.onAbort);
    this.over(undefined);
  }

  private over(body: string | undefined): void {
    const { onOver } = this;
    this.onOver = undefined;
    if (onOver !== undefined) this.guard(() => onOver(body));
  }

  /** Marks the exchange as done. Returns false if it was already done. */
  private end(status: number): boolean {
    if (this.state !== 'open') return false;
    this.state = 'responded';
    if (this.span !== undefined) this.endSpan(status);
    this.body?.discard();
    return true;
  }
}

/** Health checks and WebSocket handshakes are neither traced nor counted as load. */
function isApiCall(path: string): boolean {
  return path.startsWith('/v1/') && path !== '/v1/ws';
}

/** Redacts and shortens a client-supplied value for an error message. */
function cut(header: string): string {
  return redact(header).slice(0, 64);
}
