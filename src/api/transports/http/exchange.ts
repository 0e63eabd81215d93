/**
 * One HTTP request and its response.
 *
 *   reading ─► waiting ─► responded
 *      └──────────┴─────► aborted: the client disconnected, nothing is sent
 *
 * uWS frees the response object once it has been sent or aborted. It must not be used after that.
 */
import { isUtf8 } from 'node:buffer';
import { STATUS_CODES } from 'node:http';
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
import { EarlyBody } from './early-body.ts';
import { routeOf } from './request-target.ts';
import type { HttpRequest, HttpResponse } from '../listeners/listener.ts';
import type { TokenRejection } from '../../identity/access-tokens.ts';
import type { Span } from '../../../platform/traces/span.ts';
import { type ClusterStorage, NEWEST_VERSION } from '../../../protocol/subprotocols.ts';
import type { Traces } from '../../../platform/traces/traces.ts';
import { utf8 } from '../listeners/utf8.ts';
import type { Rejection } from '../../admission/gate.ts';

const JSON_TYPE = 'application/json';
const PROBLEM_TYPE = 'application/problem+json';
const REQUEST_ID = /^[\w.~-]{1,64}$/;
const JSON_CONTENT = /^application\/(?:[\w.+-]+\+)?json\s*(?:;\s*charset="?utf-8"?\s*)?$/i;

const MOVE_HEADERS = '\r\nHoldfast-Move: 1\r\nAccess-Control-Expose-Headers: Holdfast-Move';

/**
 * Replaces the 503 of `overloaded` for a proxy that retries 503 at once on another process, which would forward the
 * request to the same owner. The proxy restores the status (deploy/haproxy/haproxy.cfg).
 */
const NOT_FOR_RETRY_STATUS = 529;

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

export interface ExchangeContext {
  /** undefined during startup, until the shards have been read. */
  readonly clusterId?: string;
  readonly storage?: () => ClusterStorage;
  /** See `ClusterRecord.restore`. */
  readonly restore?: () => number;
  /** Whether the audit trail is on. It records client addresses. */
  readonly hasTrail?: boolean;
  /** undefined during startup, when the log already explains why all requests fail. */
  readonly failures?: Failures;
  /** undefined if tracing is off. */
  readonly traces?: Traces | undefined;
  newRequestId(): string;
  isDraining(): boolean;
  /** Counts a response of the API. Returns whether its client should reconnect, to even out the load. */
  endsConnection?(): boolean;
  /** undefined during startup, when no handler runs. */
  logError?(error: unknown, requestId: string): void;
}

export class Exchange {
  readonly requestId: string;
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
  private readonly isHead: boolean;
  private readonly isRetriedByProxy: boolean;
  private readonly contentLength: string;
  /** If false, no body will arrive, not even an empty one. */
  private readonly hasBody: boolean;
  private readonly contentType: string = '';
  private readonly contentEncoding: string = '';
  private isDone = false;
  /** undefined if the request is not traced. */
  private readonly span: Span | undefined;
  private code: ErrorCode | undefined;
  private allowedOrigin = '';
  /** Body chunks that arrived before `readBody`. undefined unless `keepBody` was called. */
  private early: EarlyBody | undefined;
  private receive: ((part: ArrayBuffer | Buffer, isLast: boolean) => void) | undefined;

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
    const requestId = req.getHeader('x-request-id');
    this.requestId = requestId !== '' && REQUEST_ID.test(requestId) ? requestId : context.newRequestId();
    if (context.traces !== undefined && isApiCall(this.path)) {
      this.span = context.traces.begin(req.getHeader('traceparent'));
    }
    res.onAborted(() => {
      if (this.span !== undefined && !this.isDone) this.endSpan(0);
      this.isDone = true;
      this.early?.take();
      if (this.onAbort !== undefined) this.guard(this.onAbort);
      this.over(undefined);
    });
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
    return !this.isDone;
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

  /** Buffers the body for a later `readBody`, because uWS drops chunks that arrive without a listener. */
  keepBody(): void {
    const early = new EarlyBody();
    this.early = early;
    let length = 0;
    this.res.onData((part, isLast) => {
      if (this.isDone) return;
      if (this.receive !== undefined) return this.receive(part, isLast);
      length += part.byteLength;
      if (length > LIMITS.batchBytesMax) this.tooLarge(LIMITS.batchBytesMax);
      else if (!early.add(part, isLast)) this.fault('overloaded');
    });
  }

  /** Calls `take` with the fields of the body ({} if there is no body), or responds with an error. */
  readBody(bytesMax: number, take: (fields: Fields) => void): void {
    this.readBytes(bytesMax, (body) => {
      const fields = this.fieldsOf(body);
      if (fields !== undefined) take(fields);
    });
  }

  /** Calls `take` with the body (empty if there is none), or responds with an error. */
  readBytes(bytesMax: number, take: (body: Buffer) => void): void {
    if (!this.hasBody) return take(NO_BODY);
    if (Number(this.contentLength) > LIMITS.bodyBytesSkippedMax) return this.tooLarge(bytesMax);
    let chunks: Buffer[] | undefined;
    let length = 0;
    const receive = (chunk: ArrayBuffer | Buffer, isLast: boolean): void => {
      if (this.isDone) return;
      length += chunk.byteLength;
      // Read the body to its end: if the connection closed while the client is still sending, the client
      // would lose the response.
      if (length > bytesMax) {
        chunks = undefined;
        if (isLast || length > LIMITS.bodyBytesSkippedMax) this.tooLarge(bytesMax);
        return;
      }
      const bytes = Buffer.from(chunk as ArrayBuffer);
      if (isLast && chunks === undefined) return this.takeJson(bytes, take);
      chunks ??= [];
      chunks.push(Buffer.from(bytes));
      if (isLast) this.takeJson(Buffer.concat(chunks), take);
    };
    if (this.early === undefined) return void this.res.onData(receive);
    this.receive = receive;
    for (const [part, isLast] of this.early.take()) receive(part, isLast);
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

  text(status: number, contentType: string, body: string): void {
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
    const head = this.headOf(status, 'no-cache', headers);
    if (bytes !== undefined && !this.isHead) this.write(head, bytes, false);
    else
      this.write(bytes === undefined ? head : `${head}\r\nContent-Length: ${bytes.length}`, undefined, false);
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

  /** Passes the body on if its headers say that it is JSON. */
  private takeJson(body: Buffer, take: (body: Buffer) => void): void {
    const { contentType, contentEncoding } = this;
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
      take(body);
    } catch (error) {
      this.crashed(error);
    }
  }

  private unsupported(detail: string): void {
    this.fault('unsupported_media_type', detail, { Accept: JSON_TYPE, 'Accept-Encoding': 'identity' });
  }

  /** The rest of the body is not read, so the connection closes after the response. */
  private tooLarge(bytesMax: number): void {
    this.send(
      413,
      PROBLEM_TYPE,
      renderProblem(
        renderFault({
          code: 'too_large',
          detail: `the body must have at most ${bytesMax} bytes`,
          problems: [],
          retryAfterMs: 0,
        }),
        'too_large',
        this.requestId,
      ),
      {},
      true,
    );
  }

  private send(
    status: number,
    contentType: string,
    body: string,
    headers: Readonly<Record<string, string>> = NO_HEADERS,
    last = this.context.isDraining(),
  ): void {
    if (!this.end(status)) return;
    // A handshake is rejected only for this process's own limit, so another process may accept it.
    const avoidsRetry = this.code === 'overloaded' && this.isRetriedByProxy && isApiCall(this.path);
    let head = this.headOf(avoidsRetry ? NOT_FOR_RETRY_STATUS : status, 'no-store', headers);
    if (isApiCall(this.path) && this.context.endsConnection?.()) {
      head += MOVE_HEADERS;
      last = true;
    }
    if (contentType !== '') head += `\r\nContent-Type: ${contentType}`;
    if (contentType !== '' && !this.isHead) this.write(head, utf8(body), last);
    else {
      // If endWithoutBody got the length, uWS would still wait for the body.
      if (contentType !== '') head += `\r\nContent-Length: ${Buffer.byteLength(body)}`;
      this.write(last ? `${head}\r\nConnection: close` : head, undefined, false);
    }
    this.over(status === 200 && contentType === JSON_TYPE ? body : undefined);
  }

  private over(body: string | undefined): void {
    const { onOver } = this;
    this.onOver = undefined;
    if (onOver !== undefined) this.guard(() => onOver(body));
  }

  /** Marks the exchange as done. Returns false if it was already done. */
  private end(status: number): boolean {
    if (this.isDone) return false;
    this.isDone = true;
    if (this.span !== undefined) this.endSpan(status);
    this.early?.take();
    return true;
  }

  /** Renders the status line and the headers. */
  private headOf(status: number, caching: string, headers: Readonly<Record<string, string>>): string {
    let head = `${STATUS_LINES[status]}\r\nX-Request-Id: ${this.requestId}\r\nCache-Control: ${caching}`;
    if (this.context.clusterId !== undefined) head += `\r\nHoldfast-Cluster: ${this.context.clusterId}`;
    if (this.context.storage !== undefined) head += `\r\nHoldfast-Storage: ${this.context.storage()}`;
    if (this.context.restore !== undefined)
      head += `\r\nHoldfast-Restore: ${this.context.restore()}\r\nHoldfast-Protocol: ${NEWEST_VERSION}`;
    if (this.allowedOrigin !== '') {
      head += `\r\nAccess-Control-Allow-Origin: ${this.allowedOrigin}`;
      head +=
        '\r\nAccess-Control-Expose-Headers: X-Request-Id, Retry-After, Holdfast-Cluster, Holdfast-Protocol, Holdfast-Restore, Holdfast-Storage\r\nVary: Origin';
    }
    if (headers !== NO_HEADERS) for (const name in headers) head += `\r\n${name}: ${headers[name]}`;
    return head;
  }

  /** @param body if undefined, uWS writes neither a body nor a length */
  private write(head: string, body: Uint8Array | undefined, last: boolean): void {
    writing.response = this.res;
    // uWS reads headers as Latin-1, so the origin is written back the same way.
    writing.head = this.allowedOrigin === '' ? head : Buffer.from(head, 'latin1');
    writing.body = body;
    writing.last = last;
    this.res.cork(writeResponse);
  }
}

/**
 * The arguments of `writeResponse`. It is called synchronously, so sharing them saves a closure per response.
 */
const writing: {
  response: HttpResponse | undefined;
  head: string | Uint8Array;
  body: Uint8Array | undefined;
  last: boolean;
} = { response: undefined, head: '', body: undefined, last: false };

/**
 * A call into uWS costs more than the bytes that it writes, so the headers are written along with the status.
 */
function writeResponse(): void {
  const { head, body, last } = writing;
  const response = writing.response!;
  response.writeStatus(head);
  if (body === undefined) response.endWithoutBody();
  else response.end(body, last);
}

/** Health checks and WebSocket handshakes are neither traced nor counted as load. */
function isApiCall(path: string): boolean {
  return path.startsWith('/v1/') && path !== '/v1/ws';
}

/** Redacts and shortens a client-supplied value for an error message. */
function cut(header: string): string {
  return redact(header).slice(0, 64);
}

const STATUS_LINES: Record<number, string> = { [NOT_FOR_RETRY_STATUS]: `${NOT_FOR_RETRY_STATUS} Overloaded` };
for (const [status, text] of Object.entries(STATUS_CODES)) STATUS_LINES[Number(status)] = `${status} ${text}`;
