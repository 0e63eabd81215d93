/** Tells operators whose requests are being shed: in the log, the metrics and the console. */
import { LIMITS } from '../../../platform/limits.ts';
import type { Log } from '../../../platform/log.ts';
import type { ShedCaller } from '../../../platform/metrics/overload.ts';
import type { FlowName } from './flows.ts';

/** How often the callers that are shed are logged, how many, and for how long the console shows them. */
const SHED_LOGGED_MS = 5_000;
const SHED_CALLERS_SHOWN = 5;
const SHED_SHOWN_MS = 300_000;

/** Stands for the callers that a full table has no room for. */
const OTHERS: FlowName = { principal: '*', address: '*', connection: '*' };

export class ShedReport {
  /** Rejected ops since the start. */
  readonly byPrincipal = new Map<string, number>();
  /** The callers in the last log line, heaviest first. */
  callers: readonly ShedCaller[] = [];
  private readonly log: Log<'info' | 'warn'>;
  /** Rejections since the last sweep, and since the last log line. */
  private readonly unswept = new Map<FlowName, { count: number }>();
  private readonly unlogged = new Map<string, ShedCaller>();
  private loggedAt = -Infinity;
  private isShedding = false;

  constructor(log: Log<'info' | 'warn'>) {
    this.log = log;
  }

  count(name: FlowName, count = 1): void {
    const known = this.unswept.get(name);
    if (known === undefined) this.unswept.set(name, { count });
    else known.count += count;
  }

  sweep(now: number): void {
    for (const [name, { count }] of this.unswept) this.add(name, count);
    this.unswept.clear();
    if (now - this.loggedAt < SHED_LOGGED_MS) return;
    if (this.unlogged.size > 0) return this.write(now);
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

  private write(now: number): void {
    const all = [...this.unlogged.values()].sort((a, b) => b.rejected - a.rejected);
    const rejected = all.reduce((sum, caller) => sum + caller.rejected, 0);
    this.callers = all.slice(0, SHED_CALLERS_SHOWN);
    this.log.warn(
      { rejected, callers: this.callers },
      'overloaded: shedding requests of the heaviest callers',
    );
    this.unlogged.clear();
    this.loggedAt = now;
    this.isShedding = true;
  }
}

/** The connections of one caller are added up, and one of them serves as an example. */
function keyOf({ address, principal }: FlowName): string {
  return `${address} ${principal}`;
}
