/** Tells operators whose requests get `overloaded`, and why: in the log, the metrics and the console. */
import type { Routing } from '../../../cluster/routing/routing.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Log } from '../../../platform/log.ts';
import { OVERLOAD_REASONS, type OverloadReason } from '../../../platform/metrics/overload-reasons.ts';
import type { ReasonCounts, ShedCaller, ShedTotals } from '../../../platform/metrics/overload.ts';
import type { FlowName } from './flows.ts';

/** How often the callers that are shed are logged, how many, and for how long the console shows them. */
const SHED_LOGGED_MS = 5_000;
const SHED_CALLERS_SHOWN = 5;
const SHED_SHOWN_MS = 300_000;

/** Stands for the callers that a full table has no room for. */
const OTHERS: FlowName = { principal: '*', address: '*', connection: '*' };

export class ShedReport {
  /** The rejections of this process's workers since the start. */
  ofWorkers: (reason: OverloadReason) => number = () => 0;
  /** Rejected ops since the start. */
  private readonly byPrincipal = new Map<string, number>();
  private readonly byReason = new Map(OVERLOAD_REASONS.map((reason) => [reason, { count: 0 }]));
  private loggedReasons: ReasonCounts = new Map();
  /** The callers in the last log line, heaviest first. */
  private callers: readonly ShedCaller[] = [];
  private readonly log: Log<'info' | 'warn'>;
  private readonly routing: Pick<Routing, 'countError'>;
  /** Rejections since the last sweep, and since the last log line. */
  private readonly unswept = new Map<FlowName, { count: number }>();
  private readonly unlogged = new Map<string, ShedCaller>();
  private loggedAt = -Infinity;
  private isShedding = false;

  constructor(log: ShedReport['log'], routing: ShedReport['routing']) {
    this.log = log;
    this.routing = routing;
  }

  get totals(): ShedTotals {
    const byReason = new Map(
      Array.from(this.byReason, ([why, { count }]) => [why, count + this.ofWorkers(why)]),
    );
    return { byReason, shedByPrincipal: this.byPrincipal, shedCallers: this.callers };
  }

  /** @param caller if its own load is the cause */
  count(reason: OverloadReason, caller?: FlowName): void {
    this.byReason.get(reason)!.count++;
    if (caller === undefined) return;
    const known = this.unswept.get(caller);
    if (known === undefined) this.unswept.set(caller, { count: 1 });
    else known.count++;
  }

  countOp(kind: number, reason: OverloadReason, caller: FlowName): void {
    this.count(reason, caller);
    this.routing.countError(kind, 'overloaded');
  }

  sweep(now: number): void {
    for (const [name, { count }] of this.unswept) this.add(name, count);
    this.unswept.clear();
    if (now - this.loggedAt < SHED_LOGGED_MS) return;
    const { byReason } = this.totals;
    const reasons = [...byReason]
      .map(([why, count]) => [why, count - (this.loggedReasons.get(why) ?? 0)] as const)
      .filter(([, count]) => count > 0);
    this.loggedReasons = byReason;
    if (reasons.length > 0) return this.write(Object.fromEntries(reasons), now);
    if (this.isShedding) this.log.info({}, 'no longer overloaded');
    this.isShedding = false;
    if (now - this.loggedAt > SHED_SHOWN_MS) this.callers = [];
  }

  private add(name: FlowName, count: number): void {
    const { byPrincipal, unlogged } = this;
    const hasLabel = byPrincipal.has(name.principal) || byPrincipal.size < LIMITS.shedPrincipalsMax;
    const { principal } = hasLabel ? name : OTHERS;
    byPrincipal.set(principal, (byPrincipal.get(principal) ?? 0) + count);
    const shown = unlogged.size < LIMITS.flowsMax || unlogged.has(keyOf(name)) ? name : OTHERS;
    unlogged.set(keyOf(shown), { ...shown, rejected: (unlogged.get(keyOf(shown))?.rejected ?? 0) + count });
  }

  private write(reasons: Record<string, number>, now: number): void {
    const all = [...this.unlogged.values()].sort((a, b) => b.rejected - a.rejected);
    const rejected = Object.values(reasons).reduce((sum, count) => sum + count);
    this.callers = all.slice(0, SHED_CALLERS_SHOWN);
    const fields = { rejected, reasons, callers: this.callers };
    if (all.length > 0) this.log.warn(fields, 'overloaded: shedding requests of the heaviest callers');
    else this.log.info({ rejected, reasons }, 'overloaded: rejected requests');
    this.unlogged.clear();
    this.loggedAt = now;
    this.isShedding = true;
  }
}

/** The connections of one caller are added up, and one of them serves as an example. */
function keyOf({ address, principal }: FlowName): string {
  return `${address} ${principal}`;
}
