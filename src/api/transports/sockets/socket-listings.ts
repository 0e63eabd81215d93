/**
 * The op `list` of one JSON socket. Its pages share the connection with renewals, so they are small, and are built
 * one at a time, each as an expensive read (api/admission/expensive-reads.ts).
 *
 *   queued ──the one before has ended──► waiting for a permit ──► running ──► responded
 *      └── too many, too late, or the client has not read the last page ──► `overloaded`, or `moving` behind a move
 */
import type { ErrorCode, Problem } from '../../../platform/errors.ts';
import { Kind } from '../../../platform/op.ts';
import type { Fields } from '../../../protocol/json/fields.ts';
import type { JsonRequest } from '../../../protocol/json/request.ts';
import { checkParameters, NOT_A_CURSOR } from '../../../protocol/openapi/parameters.ts';
import { ROUTES } from '../../../protocol/openapi/routes.ts';
import { BEHIND_MOVE, type ExpensiveRead } from '../../admission/expensive-reads.ts';
import type { Arrival } from '../../admission/gate.ts';
import { listPage, type ListRequest, listRequestOf } from '../../multi-step/listing/listing.ts';
import type { ClientId, RequestHost } from './json-requests.ts';
import type { SocketContext } from './socket-context.ts';
import type { SocketWriter } from './socket-writer.ts';

/**
 * Clients count only a whole message as a sign of life, and leave after 2 s without one. At 2 Mbit/s, this takes
 * 0.26 s. One lock with many holders can be larger.
 */
export const PAGE_BYTES_MAX = 64 * 1024;
/** About as many ordinary locks as fit. The workers would collect any more in vain. */
const PAGE_LOCKS_MAX = 256;
/** A response waits behind at most about this much of earlier pages. */
const UNSENT_BYTES_MAX = 1024 * 1024;
export const OPEN_LISTINGS_MAX = 256;

const FIELDS = ROUTES.listLocks.query;
const REQUEST: JsonRequest = {
  kind: Kind.list,
  quotedName: '',
  lockToken: '',
  madeToken: false,
  sessionId: '',
};
const TOO_MANY = 'This socket lists one page at a time, and too many were waiting. Try again later.';
const UNREAD = 'This socket has not read its earlier responses yet. Try again later.';

interface Host extends Pick<RequestHost, 'respond' | 'fault'> {
  flush(): void;
}

interface OpenListing {
  readonly clientId: ClientId;
  readonly inArray: boolean;
  readonly request: ListRequest;
  readonly receivedAt: number;
}

/** Returns undefined if it has added problems. The fields are the query parameters of `GET /v1/locks`. */
export function readListRequest(fields: Fields, slots: number, problems: Problem[]): ListRequest | undefined {
  const { id: _id, op: _op, traceparent: _traceparent, ...given } = fields;
  const unknown = Object.keys(given).find((field) => !Object.hasOwn(FIELDS.shape, field));
  if (unknown !== undefined) problems.push({ pointer: `/${unknown.slice(0, 64)}`, detail: 'unknown field' });
  const query = checkParameters(FIELDS, given, '/', problems);
  const request = query && listRequestOf('locks', query, slots);
  if (query && !request) problems.push({ pointer: '/cursor', detail: NOT_A_CURSOR });
  if (!request || problems.length > 0) return undefined;
  return { ...request, limit: Math.min(request.limit, PAGE_LOCKS_MAX), bytesMax: PAGE_BYTES_MAX };
}

export class SocketListings {
  private readonly context: SocketContext;
  private readonly host: Host;
  private readonly writer: SocketWriter;
  private readonly arrival: Arrival;
  /** Oldest first. Only the first one has had its turn. */
  private readonly open = new Map<ClientId, OpenListing>();
  /** Ends the turn of the first one. */
  private turn: AbortController | undefined;

  constructor(context: SocketContext, host: Host, writer: SocketWriter, arrival: Arrival) {
    this.context = context;
    this.host = host;
    this.writer = writer;
    this.arrival = arrival;
  }

  get isEmpty(): boolean {
    return this.open.size === 0;
  }

  has(clientId: ClientId): boolean {
    return this.open.has(clientId);
  }

  /** Call this while the socket's `Arrival` describes the request's frame. */
  add(clientId: ClientId, request: ListRequest, inArray: boolean): void {
    const listing = { clientId, inArray, request, receivedAt: this.arrival.receivedAt };
    const rejection = this.context.gate.rejectionOfListing(this.arrival);
    if (rejection !== undefined) return this.fault(listing, rejection.code, rejection.detail);
    if (this.open.size >= OPEN_LISTINGS_MAX) return this.shed(listing, TOO_MANY);
    this.open.set(clientId, listing);
    this.proceed();
  }

  /** Ends all requests, because the socket closes. */
  close(): void {
    for (const listing of this.open.values()) if (!this.writer.closed) this.fault(listing, 'draining', '');
    this.open.clear();
    this.turn?.abort();
  }

  private proceed(): void {
    const { clock, gate } = this.context;
    for (const listing of this.open.values()) {
      if (this.turn !== undefined) return;
      const isLate = clock.now() - listing.receivedAt > gate.listings.waitMsMax;
      if (isLate || this.writer.unsentBytes > UNSENT_BYTES_MAX) {
        this.open.delete(listing.clientId);
        if (isLate && gate.listings.hasAwaitedSlotsSince(listing.receivedAt))
          this.fault(listing, 'moving', BEHIND_MOVE);
        else this.shed(listing, isLate ? TOO_MANY : UNREAD);
      } else this.start(listing);
    }
  }

  private start(listing: OpenListing): void {
    const { context, host, arrival } = this;
    const { clientId, inArray, request } = listing;
    const turn = (this.turn = new AbortController());
    const { signal } = turn;
    const end = (respond: () => void): void => {
      if (signal.aborted) return;
      this.open.delete(clientId);
      this.turn = undefined;
      respond();
      turn.abort();
      this.proceed();
    };
    const crashed = (error: unknown): void => {
      end(() => this.fault(listing, 'internal', ''));
      context.connections.onError(error);
    };
    const run = async (): Promise<void> => {
      const page = await listPage(context, arrival.identity, request, signal, context.gate.listings);
      end(() => {
        if ('members' in page) host.respond(clientId, 200, page.members, inArray);
        else if (page.code === 'overloaded') this.shed(listing, page.detail);
        else this.fault(listing, page.code, page.detail);
        // The next turn must see how much of this page is unsent.
        host.flush();
      });
    };
    const read: ExpensiveRead = {
      identity: arrival.identity,
      remoteEnd: { address: arrival.flow.name.address, port: 0 },
      socket: arrival.flow.name.connection,
      path: ROUTES.listLocks.path,
      query: `prefix=${request.prefix.toString()}&owner=${request.owner.toString()}`,
      waiting: true,
      onOver: undefined,
      guard: (step) => step(),
      fault: (code, detail) => end(() => this.fault(listing, code, detail)),
    };
    signal.addEventListener('abort', () => read.onOver?.(undefined));
    context.gate.listings.submit(read, () => void run().catch(crashed));
  }

  private shed(listing: OpenListing, detail: string): void {
    this.context.gate.overload.report.count('expensive_read', this.arrival.flow.name);
    this.fault(listing, 'overloaded', detail);
  }

  private fault({ clientId, inArray }: OpenListing, code: ErrorCode, detail: string): void {
    this.host.fault(clientId, code, inArray, REQUEST, detail);
  }
}
