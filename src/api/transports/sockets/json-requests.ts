/**
 * Requests of a JSON socket that take more than one op: waits, watches and requests on
 * sessions. Their coordinator sends the responses (coordination.ts).
 *
 *   wait     open ─► responded                with events in between
 *   watch    open ─► watching ─► ended        a response once it is registered, then events
 */
import { CODES, codeOfWire, type ErrorCode } from '../../../platform/errors.ts';
import { OpResponse, type ResponseBytes, Event, readResponse } from '../../../protocol/binary/response.ts';
import { detailOf, renderFault, renderOutcome } from '../../../protocol/json/response.ts';
import { renderChanged, renderQueued } from '../../../protocol/json/event.ts';
import type { JsonRequest } from '../../../protocol/json/request.ts';
import { FAILURE_STATUS_MIN } from '../failures.ts';
import type { Identity } from '../../identity/identity.ts';
import type { QueuedWait, QueuedWaits } from './silent-waiters.ts';
import type { AdmitSteps, OpenRequest, Responder } from '../../connections/open-request.ts';

export type ClientId = number | string;

/** The socket that received the requests. */
export interface RequestHost {
  readonly queued: QueuedWaits;
  readonly admitSteps: AdmitSteps;
  /** Called when the request completes, after which its id is free for reuse. */
  finished(request: CoordinatedRequest): void;
  /** The watch has ended. */
  unwatched(watch: WatchRequest): void;
  respond(clientId: ClientId | null, status: number, members: string, inArray: boolean): void;
  fault(
    clientId: ClientId | null,
    code: ErrorCode,
    inArray: boolean,
    request: JsonRequest,
    detail?: string,
  ): void;
  event(text: string): void;
  /** Logs a server error. Returns the `requestId` member to append to the response. */
  failed(clientId: ClientId | null, code: ErrorCode, request: JsonRequest): string;
}

const response = new OpResponse();

export function quoted(clientId: ClientId | null): string {
  return typeof clientId === 'string' ? JSON.stringify(clientId) : String(clientId);
}

/** Renders the outcome in `response`. */
export function renderFor(
  host: RequestHost,
  clientId: ClientId | null,
  source: ResponseBytes,
  response: OpResponse,
  request: JsonRequest,
): string {
  const members = renderOutcome(source, response, request);
  if (response.status < FAILURE_STATUS_MIN) return members;
  return members + host.failed(clientId, codeOfWire(response.code) ?? 'internal', request);
}

export class CoordinatedRequest implements Responder, QueuedWait {
  handle: OpenRequest | undefined;
  /** An acquire in a session, with a generated token. Its claim would outlive a closed socket unseen. */
  mayLeaveOrphan = false;
  readonly clientId: ClientId;
  readonly request: JsonRequest;
  protected readonly host: RequestHost;
  protected readonly inArray: boolean;
  /** The API key no longer permits this request, so it is being cancelled. */
  protected isForbidden = false;

  constructor(host: RequestHost, clientId: ClientId, request: JsonRequest, inArray: boolean) {
    this.host = host;
    this.clientId = clientId;
    this.request = request;
    this.inArray = inArray;
  }

  get admitSteps(): AdmitSteps {
    return this.host.admitSteps;
  }

  /** A wait that is granted before the cancellation arrives still gets its claim. */
  endUnlessPermitted(identity: Identity): void {
    const { kind, quotedName } = this.request;
    if (this.isForbidden || quotedName === '') return;
    if (identity.permitsToContinue(kind, Buffer.from(JSON.parse(quotedName) as string))) return;
    this.isForbidden = true;
    this.handle?.cancel();
  }

  interim(source: ResponseBytes, at: number, _end: number): void {
    if (this.isForbidden) return;
    readResponse(source, at, response);
    if (response.status !== Event.queued) return;
    this.host.queued.add(this);
    this.host.event(renderQueued(response, quoted(this.clientId)));
  }

  final(source: ResponseBytes, at: number): void {
    readResponse(source, at, response);
    if (this.isForbidden && response.code === CODES.cancelled.wire) return this.rejected('cancelled');
    this.host.queued.decided(this, source, at);
    const members = renderFor(this.host, this.clientId, source, response, this.request);
    this.host.finished(this);
    // HTTP returns 204 when there is no body, so the socket does the same.
    const status = members === '' ? 204 : response.status;
    this.host.respond(this.clientId, status, members, this.inArray);
  }

  rejected(code: ErrorCode): void {
    this.host.finished(this);
    this.host.queued.delete(this);
    const shown = this.isForbidden && code === 'cancelled' ? 'forbidden' : code;
    this.host.fault(this.clientId, shown, this.inArray, this.request);
  }
}

export class WatchRequest extends CoordinatedRequest {
  private isRegistered = false;

  override interim(source: ResponseBytes, at: number): void {
    if (this.isForbidden) return;
    if (!this.isRegistered) {
      this.isRegistered = true;
      this.host.finished(this);
      this.host.respond(this.clientId, 200, '', this.inArray);
    }
    readResponse(source, at, response);
    this.host.event(renderChanged(source, response, this.request.quotedName));
  }

  override final(source: ResponseBytes, at: number): void {
    if (this.isForbidden) return this.rejected('cancelled');
    this.host.unwatched(this);
    if (!this.isRegistered) return super.final(source, at);
    readResponse(source, at, response);
    const members = renderFor(this.host, null, source, response, this.request);
    this.host.respond(null, response.status, members, false);
  }

  /**
   * A registered watch ends without a message when the client cancelled it or the process is shutting down.
   */
  override rejected(code: ErrorCode): void {
    this.host.unwatched(this);
    if (!this.isRegistered) super.rejected(code);
    else if (this.isForbidden) {
      const fault = renderFault({
        code: 'forbidden',
        detail: detailOf('forbidden'),
        problems: [],
        retryAfterMs: 0,
      });
      this.host.respond(null, CODES.forbidden.status, `${fault},"name":${this.request.quotedName}`, false);
    } else if (code !== 'cancelled' && code !== 'draining') this.host.fault(null, code, false, this.request);
  }
}
