/**
 * Counts the locks, waiters and sessions of each principal and namespace in the slots of a
 * worker, for its quotas. Without quotas nothing is counted.
 */
import { skipWordsWithout } from '../../platform/byte-ranges.ts';
import { LIMITS } from '../../platform/limits.ts';
import { BATCH_KEY } from '../../platform/op.ts';
import { RowKind } from './row-kinds.ts';
import { type Counts, UsageTable } from './usage-table.ts';

export const SCOPES = ['principals', 'namespaces'] as const;
export type Scope = (typeof SCOPES)[number];

/** Counts by name. Names are latin1 strings: one character per byte of their UTF-8. */
export type UsageReport = Readonly<Record<Scope, Map<string, Counts>>>;

export function emptyReport(): UsageReport {
  return { principals: new Map(), namespaces: new Map() };
}

export class Usage {
  readonly principals: UsageTable;
  readonly namespaces: UsageTable;

  /** @param lockLimitOf how many locks and waiters a name may have in this worker */
  constructor(lockLimitOf: (scope: Scope, name: string) => number) {
    this.principals = new UsageTable((name) => lockLimitOf('principals', name));
    this.namespaces = new UsageTable((name) => lockLimitOf('namespaces', name));
  }

  /** Selects the namespace and the principal of a row or op, for `isAtLockLimit` and `add`. */
  select(
    view: DataView,
    keyAt: number,
    keyLength: number,
    principalAt: number,
    principalLength: number,
  ): void {
    this.principals.select(view, principalAt, principalLength);
    this.namespaces.select(view, keyAt, namespaceLength(view, keyAt, keyLength));
  }

  get isAtLockLimit(): boolean {
    return this.principals.isAtLockLimit || this.namespaces.isAtLockLimit;
  }

  add(kind: RowKind, by: number): void {
    if (kind > RowKind.session) return;
    this.principals.add(kind, by);
    this.namespaces.add(kind, by);
  }
}

/** The length of the key before its zero byte; 0 for the default namespace, which has no prefix in keys. */
function namespaceLength(view: DataView, keyAt: number, keyLength: number): number {
  // A session of the default namespace, whose id may contain a zero byte.
  if (view.getUint8(keyAt) <= BATCH_KEY) return 0;
  const end = keyAt + Math.min(keyLength, LIMITS.namespaceBytesMax + 1);
  for (let at = skipWordsWithout(0, view, keyAt, end); at < end; at++)
    if (view.getUint8(at) === 0) return at - keyAt;
  return 0;
}
