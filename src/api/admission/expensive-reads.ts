/**
 * Admits the requests of one route whose work grows with the stored data, such as listings. A few run at once,
 * which bounds what they can put ahead of other ops in this thread, on the links and in the workers.
 *
 *   waiting ──a permit is free, and no lighter caller waits──► running ──► responded
 *      ├── it has waited too long, or is the heaviest of too many ──► `overloaded`
 *      └── it has waited too long behind requests that wait for slots ──► `moving`
 *
 * Callers are charged in time. A principal, or without keys an address, pays for the time that its requests run, so
 * busy principals get equal shares. Among its requests, those go first whose connection and query have had the
 * least time, including waits and rejections. That keeps an occasional request ahead of hundreds that poll. The
 * query counts because not every listener can tell connections apart, and a caller may open one for each request.
 */
import { crc32 } from 'node:zlib';
import type { Clock, Timer } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type Demand, newReadDemand, RecentCallers } from '../../platform/tables/demand.ts';
import type { ShedReport } from './overload/shed-report.ts';
import { groupKeyOf } from './overload/flows.ts';

export interface ExpensiveReadsSettings {
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
  readonly shedReport: Pick<ShedReport, 'count'>;
}

/** An HTTP request (api/transports/http/exchange.ts), or a listing on a WebSocket. */
export interface ExpensiveRead {
  readonly identity: { readonly principal: string };
  readonly remoteEnd: { readonly address: string; readonly port: number };
  /** The request id of the WebSocket's handshake. */
  readonly socket?: string;
  readonly path: string;
  readonly query: string;
  readonly waiting: boolean;
  onOver: ((body: string | undefined) => void) | undefined;
  guard(step: () => void): void;
  fault(code: 'overloaded' | 'moving', detail: string): void;
}

/** The share of this thread's time for starting requests, when some do all their work, and for `onThread`. */
const SHARE = 1 / 4;
/** How far that work may be ahead of its share, so that cheap requests need no timer. */
const AHEAD_MS = 20;
const QUERY_CHARACTERS_MAX = 256;
const TOO_MANY = 'Too many requests like this one are waiting. Try again later, and less often.';
export const BEHIND_MOVE = 'Earlier listings are waiting for slots that are changing owners. Try again soon.';

interface Request {
  readonly exchange: ExpensiveRead;
  readonly run: () => void;
  readonly arrivedAt: number;
  startedAt?: number;
  /** The time that has been charged to its group, its connection and its query. */
  readonly used: readonly Demand[];
}

export class ExpensiveReads {
  readonly waitMsMax: number;
  private readonly settings: ExpensiveReadsSettings;
  private readonly usedMs = new RecentCallers<Demand>();
  /** Oldest first. */
  private readonly waiting = new Set<Request>();
  private running = 0;
  /** When the work so far is within its share again (monotonic ms). */
  private balancedAt = -Infinity;
  /** The calls of `onThread` that have not ended, and when the first of them began. While there is one, none starts. */
  private working = 0;
  /** When `working` last left 0. It counts only while that is above 0. */
  private workingSince = 0;
  private timer: Timer | undefined;
  /** When a running request last found slots without an owner (monotonic ms). */
  private awaitedSlotsAt = -Infinity;

  constructor(settings: ExpensiveReadsSettings) {
    this.settings = settings;
    this.waitMsMax = settings.requestTimeoutMs / 4;
  }

  /** Calls `run`, which must respond to the exchange, now or later. Or responds with `overloaded`. */
  submit(exchange: ExpensiveRead, run: () => void): void {
    // The client may have left while it waited for a shared response.
    if (!exchange.waiting) return;
    const now = this.settings.clock.now();
    const { address, port } = exchange.remoteEnd;
    const { principal } = exchange.identity;
    const group = groupKeyOf({ principal, address });
    const query = `${exchange.path}?${exchange.query}`.slice(0, QUERY_CHARACTERS_MAX);
    const keys = [group, `${group} ${address} ${exchange.socket ?? port}`, `${group} ${query}`];
    const used = keys.map((key) => this.usedMs.get(key, newReadDemand));
    const request: Request = { exchange, run, arrivedAt: now, used };
    const { onOver } = exchange;
    exchange.onOver = (body) => {
      this.ended(request);
      onOver?.(body);
    };
    if (this.waiting.size === 0 && this.mayStart(now)) return this.start(request);
    this.waiting.add(request);
    if (this.waiting.size > LIMITS.expensiveReadsWaitingMax)
      this.shed(this.first((a, b) => compare(b, a) <= 0));
    if (this.timer === undefined) this.schedule();
  }

  /** A running request keeps its permit while it waits for slots. That delays others, but is no overload. */
  awaitsSlots(): void {
    this.awaitedSlotsAt = this.settings.clock.now();
  }

  hasAwaitedSlotsSince(time: number): boolean {
    return this.awaitedSlotsAt >= time;
  }

  /** Runs and charges work that a running request does on this thread after its start. It must not wait for I/O. */
  async onThread<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    if (this.working++ === 0) this.workingSince = this.settings.clock.now();
    try {
      return await work();
    } finally {
      if (--this.working === 0) {
        this.charge(this.workingSince);
        this.schedule();
      }
    }
  }

  private get hasPermit(): boolean {
    return this.running < LIMITS.expensiveReadsRunningMax && this.working === 0;
  }

  private mayStart(now: number): boolean {
    return this.hasPermit && now >= this.balancedAt - AHEAD_MS;
  }

  private start(request: Request): void {
    const startedAt = (request.startedAt = this.settings.clock.now());
    this.waiting.delete(request);
    this.running++;
    request.exchange.guard(request.run);
    this.charge(startedAt);
  }

  /** The route has had this thread since `startedAt`. */
  private charge(startedAt: number): void {
    // A pause of the process must not stop the route for long.
    const restMs = Math.min((this.settings.clock.now() - startedAt) / SHARE, this.waitMsMax / 4);
    this.balancedAt = Math.max(this.balancedAt, startedAt) + restMs;
  }

  private shed({ exchange }: Request): void {
    reportShed(this.settings, exchange);
    exchange.fault('overloaded', TOO_MANY);
  }

  /** The request has got its response, or its client has left. */
  private ended(request: Request): void {
    const { arrivedAt, startedAt } = request;
    const [group, ...own] = request.used;
    const now = this.settings.clock.now();
    for (const used of own) used.add(startedAt === undefined ? this.waitMsMax : now - arrivedAt, now);
    if (this.waiting.delete(request)) return;
    group.add(now - startedAt!, now);
    this.running--;
    this.schedule();
  }

  /** Sets the timer for the next start or timeout. */
  private schedule(): void {
    const { clock } = this.settings;
    const [oldest] = this.waiting;
    this.timer?.cancel();
    this.timer = undefined;
    if (oldest === undefined) return;
    const startAt = this.hasPermit ? this.balancedAt - AHEAD_MS : Infinity;
    const at = Math.min(startAt, oldest.arrivedAt + this.waitMsMax);
    this.timer = clock.after(Math.max(0, at - clock.now()), () => this.proceed());
  }

  private proceed(): void {
    const { clock } = this.settings;
    for (const request of this.waiting) {
      if (clock.now() < request.arrivedAt + this.waitMsMax) break;
      if (this.hasAwaitedSlotsSince(request.arrivedAt)) request.exchange.fault('moving', BEHIND_MOVE);
      else this.shed(request);
    }
    while (this.waiting.size > 0 && this.mayStart(clock.now()))
      this.start(this.first((a, b) => compare(a, b) < 0));
    this.schedule();
  }

  /** The waiting request that comes first in this order. At least one must be waiting. */
  private first(isBefore: (later: Request, earlier: Request) => boolean): Request {
    const now = this.settings.clock.now();
    for (const { used } of this.waiting) for (const one of used) one.add(0, now);
    return [...this.waiting].reduce((found, request) => (isBefore(request, found) ? request : found));
  }
}

/** The exchange must still be waiting for its response. */
export function reportShed(
  { shedReport }: ExpensiveReadsSettings,
  { identity, remoteEnd, socket }: ExpensiveRead,
): void {
  shedReport.count('expensive_read', {
    principal: identity.principal,
    address: remoteEnd.address,
    connection: socket ?? 'http',
  });
}

/**
 * The `origin` of the gets of this HTTP connection, by which workers tell callers apart
 * (worker/ops/responses/state-admission.ts). The exchange must still be waiting for its response.
 */
export function originOf({ remoteEnd: { address, port } }: ExpensiveRead): number {
  return crc32(`${address} ${port}`);
}

/** Negative if the caller of `a` is lighter. */
function compare({ used: a }: Request, { used: b }: Request): number {
  return a[0].value - b[0].value || a[1].value + a[2].value - (b[1].value + b[2].value);
}
