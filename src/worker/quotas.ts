/**
 * Rejects acquires and new sessions of principals and namespaces that have used up a quota. This
 * worker's usage is exact; that of other workers and processes comes from their last report
 * (worker/maintenance/usage-exchange.ts).
 */
import type { Slot } from '../lock/slot.ts';
import { findToken } from '../lock/transitions.ts';
import { type Counts, namespaceOf, principalOf, Usage } from '../lock/table/usage.ts';
import { Kind, type Op, OpFlag } from '../platform/op.ts';
import type { WorkerQuotas } from './channel/messages.ts';

type Rows = WorkerQuotas['quotas'];
type Quota = Rows[number];
const SCOPES = ['principals', 'namespaces'] as const;
type Scope = (typeof SCOPES)[number];
/** The name of the default quota, for those without their own. */
const ANYONE = '*';
const NONE: Counts = [0, 0, 0, 0];

export class Quotas {
  /** Usage in this worker's slots. */
  readonly usage = new Usage();
  /** Usage that other workers and processes reported last. */
  elsewhere: Usage;
  private readonly limits: Readonly<Record<Scope, ReadonlyMap<string, Quota>>>;

  constructor(rows: Rows, elsewhere = new Usage()) {
    this.elsewhere = elsewhere;
    const of = (scope: Scope) =>
      new Map(rows.filter((row) => row.scope === scope).map((row) => [keyOf(row), row]));
    this.limits = { principals: of('principals'), namespaces: of('namespaces') };
  }

  /** Returns a message that names the quota which the op would exceed, or '' if there is none. */
  rejectionOf(slot: Slot, op: Op): string {
    const isAcquire = op.kind === Kind.acquire;
    if ((!isAcquire && op.kind !== Kind.sessionOpen) || op.flags & OpFlag.resumed) return '';
    for (const scope of SCOPES) {
      const name = scope === 'principals' ? principalOf(op) : namespaceOf(op);
      const quota = this.limits[scope].get(name) ?? this.limits[scope].get(ANYONE);
      if (quota === undefined) continue;
      const used = this.usedBy(scope, name);
      const over = isAcquire ? overLocks(quota, used, slot, op) : overSessions(quota, used);
      if (over !== '' && !isRetry(slot, op)) {
        const whose = `${scope.slice(0, -1)} ${Buffer.from(name || 'default', 'latin1').toString()}`;
        return `The ${whose} has used up its quota of ${over}. Nothing was changed.`;
      }
    }
    return '';
  }

  private usedBy(scope: Scope, name: string): Counts {
    const [a, b] = [this.usage[scope].get(name) ?? NONE, this.elsewhere[scope].get(name) ?? NONE];
    return a.map((count, i) => count + b[i]) as Counts;
  }
}

function keyOf({ scope, name }: Quota): string {
  return scope === 'namespaces' && name === 'default' ? '' : Buffer.from(name).toString('latin1');
}

/** A waiter may get its lock at any time, so it counts as a lock. */
function overLocks(quota: Quota, [locks, waiters]: Counts, slot: Slot, op: Op): string {
  if (quota.locks !== undefined && locks + waiters >= quota.locks) return `locks (${quota.locks})`;
  if (quota.waiters === undefined || waiters < quota.waiters || op.waitMs === 0) return '';
  return rowOf(slot, op) === 0 ? '' : `waiters (${quota.waiters})`;
}

function overSessions(quota: Quota, [, , sessions]: Counts): string {
  return quota.sessions !== undefined && sessions >= quota.sessions ? `sessions (${quota.sessions})` : '';
}

/** Whether the op is a retry of one that took effect. Its response must report that effect. */
function isRetry(slot: Slot, op: Op): boolean {
  const row = rowOf(slot, op);
  return (
    row !== 0 &&
    (op.kind !== Kind.acquire || findToken(slot, row, op.bytes, op.tokenAt, op.tokenLength) !== 0)
  );
}

/** A row of the lock, or of the session; 0 = there is none. */
function rowOf(slot: Slot, op: Op): number {
  return slot.claims.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0);
}
