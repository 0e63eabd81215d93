/**
 * Every reason to turn a client's request away, in the order in which they apply. HTTP and both WebSocket protocols
 * ask the gate once the caller is identified, and only render its rejections.
 *
 *   1  rate      the principal sends too much              rate_limited        except renewals and releases
 *      … the transport parses the request, and rejects it if it is malformed
 *   2  rights    the key doesn't allow this op or name     forbidden
 *   3  stall     it may have waited during a stall         overloaded          except releases
 *   4  stop      the process stops, or is cut off          draining, or shard_unavailable (restrictions.ts)
 *   5  overload  its workers are too far behind            overloaded          except upkeep
 *   6  caps      too many requests are open                overloaded          twice as many for upkeep
 *
 * Before that, a frame or batch may wait for its verdict (overload/). Afterwards, a coordinator still bounds its
 * waits, and a worker checks the quotas. A WebSocket's handshake has its own reasons: see `rejectionOfSocket`.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { boundFor, isUpkeep, Kind, KIND_MAX, type Op, PING } from '../../platform/op.ts';
import type { Connections } from '../connections/connections.ts';
import type { Identity } from '../identity/identity.ts';
import type { Rejections } from '../identity/rejections.ts';
import { Flow, type Verdict } from './overload/flows.ts';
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
  /** The restriction in force while the process stops or is cut off. */
  restriction(): Restriction | undefined;
  /** True from the moment at which a stopping process sends its clients away. */
  isDraining(): boolean;
  /** Why the process is not ready, while it starts or is cut off. */
  unready(): string | undefined;
}

/** What is known about requests that arrive together. A socket reuses one object for all its frames. */
export class Arrival {
  identity: Identity;
  flow: Flow;
  /** When they were read, and when their turn came. */
  receivedAt = 0;
  takenAt = 0;
  verdict: Verdict = 'admit';
  restriction: Restriction | undefined = undefined;
  /** The open requests of their socket, including the one that is being decided. */
  socketOpen = 0;
  /** 1 if the process doesn't count that request as open yet. */
  readonly uncounted: 0 | 1;

  constructor(identity: Identity, flow: Flow, uncounted: 0 | 1) {
    this.identity = identity;
    this.flow = flow;
    this.uncounted = uncounted;
  }
}

const OVERLOADED: Rejection = { code: 'overloaded', detail: '' };
const NO_FLOW = new Flow({ principal: '', address: '', connection: '' });

/**
 * A burst of other work must not cost a principal the locks that it holds.
 *
 * @param kind undefined for an invalid op, or a request that is no op
 */
export function countsTowardRate(kind: number | undefined): boolean {
  return !(
    kind === Kind.renew ||
    kind === Kind.release ||
    kind === Kind.sessionRenew ||
    kind === Kind.sessionEnd ||
    kind === Kind.cancel
  );
}

export class Gate {
  readonly overload: Overload;
  private readonly settings: GateSettings;
  private readonly connections: GateSettings['connections'];

  constructor(settings: GateSettings) {
    this.settings = settings;
    this.overload = settings.overload;
    this.connections = settings.connections;
  }

  /** Step 1. If true, reject the request with `rate_limited` and the `waitMs` of the identity's rate. */
  isOverRate(identity: Identity, kind: number | undefined, now: number): boolean {
    return countsTowardRate(kind) && !identity.admit(now);
  }

  /** Steps 2 to 6. Runs for every op, and allocates nothing for one that passes. */
  rejectionOf(op: Op, arrival: Arrival): Rejection | undefined {
    const { identity, restriction } = arrival;
    if (!identity.permits(op)) return { code: 'forbidden', detail: identity.reject(op) };
    if (restriction !== undefined && !restriction.allows(op.kind)) return restriction;
    if (!this.overload.admits(op, arrival.flow, arrival.verdict)) return OVERLOADED;
    if (!this.isFull(op.kind, arrival)) return undefined;
    this.overload.countShed(op.kind, arrival.flow.name);
    return OVERLOADED;
  }

  /** What steps 3 and 4 apply to a frame or request. */
  restrictionOf(mayBeStale: boolean): Restriction | undefined {
    return mayBeStale ? MAYBE_STALE : this.settings.restriction();
  }

  // ---- binary frames, whose kinds can be read without parsing

  /** Whether `shedsUnparsed` can be true for any request of the frame. */
  mayShed(arrival: Arrival): boolean {
    const isShed = arrival.verdict === 'shed' || this.isFull(Kind.acquire, arrival);
    return isShed && arrival.restriction === undefined;
  }

  /** Whether `rejectionOf` would return `overloaded`, whatever else the request says. If so, counts it as shed. */
  shedsUnparsed(kind: number, arrival: Arrival): boolean {
    if (kind > KIND_MAX || kind === PING || kind === Kind.cancel) return false;
    if (!arrival.identity.permitsAll(kind)) return false;
    const isShed = (arrival.verdict === 'shed' && !isUpkeep(kind)) || this.isFull(kind, arrival);
    if (isShed) this.overload.countShed(kind, arrival.flow.name);
    return isShed;
  }

  // ---- HTTP

  /**
   * An HTTP connection has only one open request, so that request never waits.
   *
   * @param flowOf is called only if the request may be shed, because it costs system calls
   */
  arrivalOfRequest(identity: Identity, mayBeStale: boolean, now: number, flowOf: () => Flow): Arrival {
    const { overload } = this;
    const arrival = new Arrival(
      identity,
      overload.isShedding || this.connections.full(1) ? flowOf() : NO_FLOW,
      1,
    );
    arrival.restriction = this.restrictionOf(mayBeStale);
    if (overload.isShedding) arrival.verdict = overload.decideSingle(arrival.flow, now);
    return arrival;
  }

  /**
   * Returns `full` if the caps leave no room for the batch, or undefined if it must wait. A batch that has nothing
   * but upkeep never waits.
   */
  verdictOfBatch(flow: Flow, count: number, upkeep: number, now: number): Verdict | 'full' | undefined {
    if (this.connections.full(count, upkeep > 0 ? Kind.release : Kind.acquire)) return 'full';
    if (upkeep === count) return 'admit';
    return this.connections.full(count) ? 'shed' : this.overload.decide(flow, count, now);
  }

  /** For a WebSocket's handshake. Its rate is no reason, because the client may have locks to renew. */
  rejectionOfSocket(identity: Identity): Rejection | undefined {
    const { settings } = this;
    if (settings.isDraining()) return { code: 'draining', detail: '' };
    const unready = settings.unready();
    if (unready !== undefined) return { code: 'shard_unavailable', detail: unready };
    if (settings.quotas.total >= LIMITS.socketsMax) return OVERLOADED;
    const detail = settings.quotas.rejectionOf(identity);
    if (detail === '') return undefined;
    settings.rejections.count('quota');
    return { code: 'quota_exceeded', detail };
  }

  private isFull(kind: number, { socketOpen, uncounted }: Arrival): boolean {
    return socketOpen > boundFor(kind, LIMITS.socketRequestsMax) || this.connections.full(uncounted, kind);
  }
}
