/**
 * Rejects acquires and new sessions of principals and namespaces that have used up a quota. This
 * worker's usage is exact; that of other workers and processes comes from their last report
 * (worker/maintenance/process-usage.ts).
 */
import type { Slot } from '../../lock/slot.ts';
import { RowKind } from '../../lock/table/row-kinds.ts';
import type { Counts } from '../../lock/table/usage-table.ts';
import { emptyReport, type Scope, SCOPES, Usage, type UsageReport } from '../../lock/table/usage.ts';
import { findToken } from '../../lock/transitions.ts';
import { viewOf } from '../../platform/byte-ranges.ts';
import type { Quota } from '../../platform/config/access/allowances.ts';
import { Kind, type Op } from '../../platform/op.ts';

/** The name of the default quota, for those without their own. */
const ANYONE = '*';
const NONE: Counts = [0, 0, 0, 0];

export class Quotas {
  /** Usage in this worker's slots. */
  readonly usage: Usage;
  /** Usage that other workers and processes reported last. */
  elsewhere = emptyReport();
  private readonly limits = { principals: new Map<string, Quota>(), namespaces: new Map<string, Quota>() };

  constructor() {
    this.usage = new Usage((scope, name) => {
      const [locks, waiters] = this.elsewhere[scope].get(name) ?? NONE;
      return (this.quotaOf(scope, name)?.locks ?? Infinity) - locks - waiters;
    });
  }

  /** Replaces the quotas, and keeps the counts. */
  setLimits(rows: readonly Quota[]): void {
    for (const scope of SCOPES) {
      this.limits[scope] = new Map(rows.filter((row) => row.scope === scope).map((row) => [keyOf(row), row]));
      this.usage[scope].refreshLimits();
    }
  }

  setElsewhere(elsewhere: UsageReport): void {
    this.elsewhere = elsewhere;
    for (const scope of SCOPES) this.usage[scope].refreshLimits();
  }

  /** Returns a message that names the quota which the op would exceed, or '' if there is none. */
  rejectionOf(slot: Slot, op: Op): string {
    const isAcquire = op.kind === Kind.acquire;
    if (!isAcquire && op.kind !== Kind.sessionOpen) return '';
    this.usage.select(viewOf(op.bytes), op.keyAt, op.keyLength, op.principalAt, op.principalLength);
    for (const scope of SCOPES) {
      const { name } = this.usage[scope];
      const quota = this.quotaOf(scope, name);
      if (quota === undefined) continue;
      const over = isAcquire ? this.overLocks(quota, slot, op) : this.overSessions(quota);
      if (over !== '' && !isRetry(slot, op)) {
        const whose = `${scope.slice(0, -1)} ${Buffer.from(name || 'default', 'latin1').toString()}`;
        return `The ${whose} has used up its quota of ${over}. Nothing was changed.`;
      }
    }
    return '';
  }

  private quotaOf(scope: Scope, name: string): Quota | undefined {
    return this.limits[scope].get(name) ?? this.limits[scope].get(ANYONE);
  }

  private overLocks({ scope, locks, waiters }: Quota, slot: Slot, op: Op): string {
    if (this.usage[scope].isAtLockLimit) return `locks (${locks})`;
    if (waiters === undefined || op.waitMs === 0 || this.used(scope, RowKind.waiter) < waiters) return '';
    return rowOf(slot, op) === 0 ? '' : `waiters (${waiters})`;
  }

  private overSessions({ scope, sessions }: Quota): string {
    return sessions !== undefined && this.used(scope, RowKind.session) >= sessions
      ? `sessions (${sessions})`
      : '';
  }

  /** The usage of the selected name in all workers. */
  private used(scope: Scope, kind: number): number {
    const table = this.usage[scope];
    return table.count(kind) + (this.elsewhere[scope].get(table.name) ?? NONE)[kind];
  }
}

function keyOf({ scope, name }: Quota): string {
  return scope === 'namespaces' && name === 'default' ? '' : Buffer.from(name).toString('latin1');
}

/**
 * Whether the op is a retry of one that took effect. Its response must report that effect. The flag `resumed`
 * doesn't prove this, because the front also resends waits that no worker has queued.
 */
export function isRetry(slot: Slot, op: Op): boolean {
  const row = rowOf(slot, op);
  return (
    row !== 0 &&
    (op.kind !== Kind.acquire || findToken(slot, row, op.bytes, op.tokenAt, op.tokenLength) !== 0)
  );
}

/** A row of the lock, or of the session; 0 = there is none. */
export function rowOf(slot: Slot, op: Op): number {
  return slot.claims.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0);
}
