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
 *   5  overload  its workers are too far behind            overloaded          upkeep only beyond its own queue
 *   6  caps      too many requests are open                overloaded          twice as many for upkeep
 *
 * Afterwards, a coordinator still bounds its waits, and a worker checks the quotas. A WebSocket's handshake has its own
 * reasons: see `rejectionOfSocket`.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { boundFor, isRenewal, isUpkeep, Kind, KIND_MAX, type Op, PING } from '../../platform/op.ts';
import type { Places } from '../../storage/slots/places.ts';
import type { Connections } from '../connections/connections.ts';
import type { Identity } from '../identity/identity.ts';
import type { Rejections } from '../identity/rejections.ts';
import { ExpensiveReads } from './expensive-reads.ts';
import { ADMIT, CHECK, sheds, type Verdict, type Waiting, WorkFlow } from './overload/flows.ts';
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

/** Upkeep is exempt, except for the kinds that change a claim. */
export function countsTowardRate(kind: number): boolean {
  return !isUpkeep(kind) || kind === Kind.downgrade || kind === Kind.adopt;
}

/**
 * How many requests with several steps or a wait a socket may have open when this one arrives. Waits and watches can
 * stay for hours. The others end within the request timeout, so a burst in a new session has the bound of any burst.
 */
export function standingMaxFor({ kind, waitMs }: Op): number {
  const stays = kind === Kind.watch || (kind === Kind.acquire && waitMs > 0);
  return stays ? LIMITS.socketStandingMax : boundFor(kind, LIMITS.socketRequestsMax);
}

/** When a transport adds a request to the open requests of the process. */
type Opens = 'beforeGate' | 'afterGate';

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
  readonly opens: Opens;

  constructor(identity: Identity, flow: WorkFlow, opens: Opens) {
    this.identity = identity;
    this.flow = flow;
    this.opens = opens;
  }
}

const OVERLOADED: Rejection = { code: 'overloaded', detail: '' };
const NO_FLOW = new WorkFlow({ principal: '', address: '', connection: '' });

export class Gate {
  readonly overload: Overload;
  /** Admits the listings of locks, over HTTP and on sockets. */
  readonly listings: ExpensiveReads;
  private readonly settings: GateSettings;
  private readonly connections: GateSettings['connections'];
  private readonly places: Places | undefined;

  constructor(settings: GateSettings) {
    this.settings = settings;
    this.overload = settings.overload;
    this.connections = settings.connections;
    this.places = settings.places;
    this.listings = new ExpensiveReads({ ...this.overload.settings, shedReport: this.overload.report });
  }

  /** Step 1, as of the request's arrival. If it is `excess`, respond with `rate_limited` and the rate's `waitMs`. */
  classify(kind: number, arrival: Arrival): number {
    if (arrival.part !== undefined) return arrival.part;
    if (countsTowardRate(kind) && !arrival.identity.admit(arrival.receivedAt)) return Part.excess;
    if (isUpkeep(kind)) {
      arrival.upkeep++;
      return Part.upkeep;
    }
    arrival.work++;
    return Part.work;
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
    if (restriction !== undefined && !restriction.allows(op.kind)) return this.turnAway(restriction, arrival);
    if (!this.overload.admits(op, arrival.flow, arrival.verdict)) return OVERLOADED;
    if (!this.isFull(op.kind, arrival)) return undefined;
    this.overload.report.countOp(op.kind, 'open_requests', arrival.flow.name);
    return OVERLOADED;
  }

  /** Steps 3 to 5 for a listing on a socket. It then waits for `listings`, and checks the rights itself. */
  rejectionOfListing(arrival: Arrival): Rejection | undefined {
    const { restriction, verdict, flow } = arrival;
    if (restriction !== undefined && !restriction.allows(Kind.list))
      return this.turnAway(restriction, arrival);
    if (!sheds(verdict, Kind.list)) return undefined;
    this.overload.report.count(verdict.reason, flow.name);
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
    const isShed = sheds(verdict, kind);
    if (!isShed && !this.isFull(kind, arrival)) return false;
    this.overload.report.countOp(kind, isShed ? verdict.reason : 'open_requests', flow.name);
    return true;
  }

  // ---- HTTP

  /**
   * An HTTP connection has only one open request, so only its further steps wait. Its route has applied step 1. While the
   * process sheds, new work needs room at its destination (step 5).
   *
   * @param flowOf is called only if step 5 or 6 may reject the request, because it costs system calls
   */
  arrivalOfRequest(op: Op, identity: Identity, mayBeStale: boolean, flowOf: () => WorkFlow): Arrival {
    const needsRoom = this.overload.isShedding && !isUpkeep(op.kind);
    const mayBeRejected = needsRoom || this.connections.full(1);
    const arrival = new Arrival(identity, mayBeRejected ? flowOf() : NO_FLOW, 'afterGate');
    arrival.receivedAt = op.receivedAt;
    arrival.restriction = this.restrictionOf(mayBeStale);
    if (needsRoom) {
      this.overload.count(arrival.flow, 1, op.receivedAt);
      arrival.verdict = CHECK;
    }
    return arrival;
  }

  /**
   * A batch can't be split, so it waits as a whole: as upkeep if it has nothing else, and otherwise as new work.
   *
   * @param kinds of its items
   * @param size of its body, in bytes
   * @param take is called now or after the wait, unless this returns `full`, because the caps leave no room
   */
  submitBatch(
    { flow, receivedAt }: Arrival,
    kinds: readonly number[],
    size: number,
    take: Waiting['take'],
  ): 'full' | void {
    const { overload } = this;
    const count = kinds.length;
    const work = count - kinds.filter(isUpkeep).length;
    const hasUpkeep = work < count;
    if (this.connections.full(count, hasUpkeep ? Kind.release : Kind.acquire)) return 'full';
    if (work > 0) overload.count(flow, work, receivedAt);
    if (hasUpkeep) overload.count(flow.upkeep, count - work, receivedAt);
    const queue = work > 0 ? flow : flow.upkeep;
    const verdict = overload.decide(queue, count, hasUpkeep);
    if (verdict !== undefined) return take(verdict);
    const hasRenewal = kinds.some(isRenewal);
    overload.hold(queue, { count, size, receivedAt, hasUpkeep, hasRenewal, next: undefined, take });
  }

  /** Whether the verdict rejects every item of a batch, which then need not be parsed. If so, counts them as shed. */
  shedsBatch({ flow, verdict }: Arrival, kinds: readonly number[]): boolean {
    if (!kinds.every((kind) => sheds(verdict, kind))) return false;
    for (const kind of kinds) this.overload.report.countOp(kind, verdict.reason, flow.name);
    return true;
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

  private turnAway(restriction: Restriction, arrival: Arrival): Rejection {
    if (restriction === MAYBE_STALE) this.overload.report.count('stall');
    arrival.wasTurnedAway ||= restriction.code === 'draining';
    return restriction;
  }

  private isFull(kind: number, { socketOpen, opens }: Arrival): boolean {
    const more = opens === 'afterGate' ? 1 : 0;
    return socketOpen > boundFor(kind, LIMITS.socketRequestsMax) || this.connections.full(more, kind);
  }
}
