/**
 * Every reason to turn a client's request away, in the order in which they apply. HTTP and both WebSocket protocols
 * ask the gate once the caller is identified, and only render its rejections.
 *
 *   1  rate      the principal sends too much              rate_limited        except upkeep
 *      … a frame or batch may wait for its verdict (overload/)
 *      … the transport parses the request, and rejects it if it is malformed
 *   2  rights    the key doesn't allow this op or name     forbidden
 *      name      a new name spells out the first place     bad_request
 *   3  stall     it may have waited during a stall         overloaded          except releases
 *   4  stop      the process stops, or is cut off          draining, or shard_unavailable (restrictions.ts)
 *   5  overload  its workers are too far behind            overloaded          except upkeep
 *   6  caps      too many requests are open                overloaded          twice as many for upkeep
 *
 * Upkeep that keeps finding no claim is new work (overload/upkeep.ts). Afterwards, a coordinator still bounds its
 * waits, and a worker checks the quotas. A WebSocket's handshake has its own reasons: see `rejectionOfSocket`.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { boundFor, isUpkeep, Kind, KIND_MAX, type Op, PING } from '../../platform/op.ts';
import type { Places } from '../../storage/slots/places.ts';
import type { Connections } from '../connections/connections.ts';
import type { Identity } from '../identity/identity.ts';
import type { Rejections } from '../identity/rejections.ts';
import { ADMIT, CHECK, shedFor, type Verdict, WorkFlow } from './overload/flows.ts';
import { MISS_STATUS } from './overload/upkeep.ts';
import type { Overload } from './overload/overload.ts';
import { MAYBE_STALE, type Restriction } from './restrictions.ts';
import type { SocketQuotas } from './socket-quotas.ts';

export interface Rejection {
  readonly code: ErrorCode;
  /** If empty, the default message of the code is used. */
  readonly detail: string;
}

export interface GateSettings {
  readonly overload: Overload;
  readonly connections: Pick<Connections, 'full'>;
  readonly quotas: SocketQuotas;
  readonly rejections: Rejections;
  /** undefined if the cluster has no places. */
  readonly places?: Places | undefined;
  /** The restriction in force while the process stops or is cut off. */
  restriction(): Restriction | undefined;
  /** True from the moment at which a stopping process sends its clients away. */
  isDraining(): boolean;
  /** Why the process is not ready, while it starts or is cut off. */
  unready(): string | undefined;
}

/** How step 1 has classified a request. `excess` is beyond the rate limit. */
export const Part = { excess: 0, upkeep: 1, work: 2 } as const;

/** What is known about requests that arrive together. A socket reuses one object for all its frames. */
export class Arrival {
  identity: Identity;
  flow: WorkFlow;
  receivedAt = 0;
  /** The `Part` of all of them, if they have been through step 1. */
  part: number | undefined = undefined;
  /** How many of them step 1 has let pass as upkeep, and as new work. */
  upkeep = 0;
  work = 0;
  verdict: Verdict = ADMIT;
  restriction: Restriction | undefined = undefined;
  /** Whether any request of their socket has got `draining`. */
  wasTurnedAway = false;
  /** The open requests of their socket, including the one that is being decided. */
  socketOpen = 0;
  /** 1 if the process doesn't count that request as open yet. */
  readonly uncounted: 0 | 1;

  constructor(identity: Identity, flow: WorkFlow, uncounted: 0 | 1) {
    this.identity = identity;
    this.flow = flow;
    this.uncounted = uncounted;
  }
}

const OVERLOADED: Rejection = { code: 'overloaded', detail: '' };
const NO_FLOW = new WorkFlow({ principal: '', address: '', connection: '' });

/** For this long after a 410 over HTTP, the upkeep of each HTTP connection is judged. */
const HTTP_MISS_MS = 2_000;

export class Gate {
  readonly overload: Overload;
  private readonly settings: GateSettings;
  private readonly connections: GateSettings['connections'];
  private readonly places: Places | undefined;
  private httpMissAt = -Infinity;

  constructor(settings: GateSettings) {
    this.settings = settings;
    this.overload = settings.overload;
    this.connections = settings.connections;
    this.places = settings.places;
  }

  /** Step 1, as of the request's arrival. If it is `excess`, respond with `rate_limited` and the rate's `waitMs`. */
  classify(kind: number, arrival: Arrival): number {
    if (arrival.part !== undefined) return arrival.part;
    const { misses } = arrival.flow;
    const isTrusted = misses.admit(kind, arrival.receivedAt);
    if (misses.countsTowardRate(kind, isTrusted) && !arrival.identity.admit(arrival.receivedAt))
      return Part.excess;
    if (isTrusted) arrival.upkeep++;
    else arrival.work++;
    return isTrusted ? Part.upkeep : Part.work;
  }

  /** Steps 2 to 6. Runs for every op, and allocates nothing for one that passes. */
  rejectionOf(op: Op, arrival: Arrival): Rejection | undefined {
    const { identity, restriction } = arrival;
    if (!identity.permits(op)) return { code: 'forbidden', detail: identity.reject(op) };
    if (this.places !== undefined && (op.kind === Kind.acquire || op.kind === Kind.jobSkip)) {
      const detail = this.places.checkAcquired(
        op.bytes,
        op.keyAt + op.namespaceLength,
        op.keyAt + op.keyLength,
      );
      if (detail !== '') return { code: 'bad_request', detail };
    }
    if (restriction !== undefined && !restriction.allows(op.kind)) {
      if (restriction === MAYBE_STALE) this.overload.report.count('stall');
      arrival.wasTurnedAway ||= restriction.code === 'draining';
      return restriction;
    }
    if (!this.overload.admits(op, arrival.flow, arrival.verdict)) return OVERLOADED;
    if (!this.isFull(op.kind, arrival)) return undefined;
    this.overload.report.countOp(op.kind, 'open_requests', arrival.flow.name);
    return OVERLOADED;
  }

  /** What steps 3 and 4 apply to a frame or request. */
  restrictionOf(mayBeStale: boolean): Restriction | undefined {
    return mayBeStale ? MAYBE_STALE : this.settings.restriction();
  }

  // ---- binary frames, whose kinds can be read without parsing

  /** Whether `shedsUnparsed` can be true for any request of the frame. */
  mayShed(arrival: Arrival): boolean {
    const isShed = arrival.verdict !== ADMIT || this.isFull(Kind.acquire, arrival);
    return isShed && arrival.restriction === undefined;
  }

  /** Whether `rejectionOf` would return `overloaded`, whatever else the request says. If so, counts it as shed. */
  shedsUnparsed(kind: number, arrival: Arrival): boolean {
    if (kind > KIND_MAX || kind === PING || kind === Kind.cancel) return false;
    if (!arrival.identity.permitsAll(kind)) return false;
    const { verdict, flow } = arrival;
    const isShed = verdict.action === 'shed' && !flow.misses.trusts(kind);
    if (!isShed && !this.isFull(kind, arrival)) return false;
    this.overload.report.countOp(kind, isShed ? verdict.reason : 'open_requests', flow.name);
    return true;
  }

  // ---- HTTP

  /**
   * An HTTP connection has only one open request, so that request never waits. Its route has applied step 1, unless
   * it is a renewal or release. Returns undefined if such a request is beyond the rate limit.
   *
   * @param flowOf is called only if the request may be rejected, because it costs system calls
   */
  arrivalOfRequest(
    op: Op,
    identity: Identity,
    mayBeStale: boolean,
    flowOf: () => WorkFlow,
  ): Arrival | undefined {
    const { overload } = this;
    const { kind, receivedAt } = op;
    const isCounted = kind === Kind.downgrade || kind === Kind.adopt;
    const isJudged = isUpkeep(kind) && !isCounted && receivedAt - this.httpMissAt < HTTP_MISS_MS;
    const needsFlow = isJudged || this.connections.full(1) || (overload.isShedding && !isUpkeep(kind));
    const arrival = new Arrival(identity, needsFlow ? flowOf() : NO_FLOW, 1);
    arrival.receivedAt = receivedAt;
    arrival.restriction = this.restrictionOf(mayBeStale);
    if (isJudged && this.classify(kind, arrival) === Part.excess) return undefined;
    if (!overload.isShedding || (isUpkeep(kind) && arrival.work === 0)) return arrival;
    overload.count(arrival.flow, 1, receivedAt);
    arrival.verdict = CHECK;
    return arrival;
  }

  /** Call this with the status of the response to such a request. */
  responded({ flow, upkeep, work }: Arrival, kind: number, status: number): void {
    if (status === MISS_STATUS) this.httpMissAt = this.overload.settings.clock.now();
    if (upkeep + work > 0) flow.misses.responded(kind, status);
  }

  /**
   * Returns `full` if the caps leave no room for the batch, or undefined if it must wait. A batch that has nothing
   * but upkeep never waits.
   */
  verdictOfBatch(flow: WorkFlow, count: number, upkeep: number, now: number): Verdict | 'full' | undefined {
    if (this.connections.full(count, upkeep > 0 ? Kind.release : Kind.acquire)) return 'full';
    if (upkeep === count) return CHECK;
    this.overload.count(flow, count - upkeep, now);
    return this.connections.full(count)
      ? shedFor('open_requests')
      : this.overload.decide(flow, count - upkeep);
  }

  /** For a WebSocket's handshake. Its rate is no reason, because the client may have locks to renew. */
  rejectionOfSocket(identity: Identity): Rejection | undefined {
    const { settings } = this;
    if (settings.isDraining()) return { code: 'draining', detail: '' };
    const unready = settings.unready();
    if (unready !== undefined) return { code: 'shard_unavailable', detail: unready };
    if (settings.quotas.total >= LIMITS.socketsMax) {
      this.overload.report.count('sockets');
      return OVERLOADED;
    }
    const detail = settings.quotas.rejectionOf(identity);
    if (detail === '') return undefined;
    settings.rejections.count('quota');
    return { code: 'quota_exceeded', detail };
  }

  private isFull(kind: number, { socketOpen, uncounted }: Arrival): boolean {
    return socketOpen > boundFor(kind, LIMITS.socketRequestsMax) || this.connections.full(uncounted, kind);
  }
}
