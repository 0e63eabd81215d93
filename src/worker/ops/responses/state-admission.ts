/**
 * Admits the gets and new watches of a worker's locks with many holders, by what their states cost.
 *
 * Such a read is decided at once or rejected. It cannot wait, because later ops on its lock must not overtake it.
 * Every caller is admitted while the debt is below BURST_MS. The less a caller has asked for lately, the further
 * it may go beyond that, up to twice as far. A flood therefore leaves room for an occasional read.
 */
import { latin1 } from '../../../lock/latin1.ts';
import { findLock } from '../../../lock/lock-view.ts';
import type { Slot } from '../../../lock/slot.ts';
import { Kind, type Op, OpFlag } from '../../../platform/op.ts';
import { type Demand, newReadDemand, RecentCallers } from '../../../platform/tables/demand.ts';
import { Debt, isLargeState, stateCostMs } from './state-cost.ts';

/** The share of the time for these reads. */
const SHARE = 1 / 3;
/** How long such reads may delay other ops after a quiet time. It covers LIMITS.requestLargeStatesBytesMax of metadata. */
const BURST_MS = 60;
/** A caller with this many recent reads gets nothing beyond the burst. */
const FLOOD_READS = 256;

export class StateAdmission {
  private readonly debt = new Debt(SHARE);
  /** Large reads by caller, including rejected ones. */
  private readonly demand = new RecentCallers<Demand>();

  /** Returns false if `op` must be rejected. Otherwise the op is charged. */
  admits(slot: Slot, op: Op, now: number): boolean {
    if ((op.kind !== Kind.get && op.kind !== Kind.watch) || !slot.hasExtras) return true;
    const row = findLock(slot, op.bytes, op.keyAt, op.keyLength, op.hash);
    if (!isLargeState(slot, row)) return true;
    if (this.debt.msAt(now) >= BURST_MS * (1 + this.lightness(op, now))) return false;
    this.debt.add(stateCostMs(slot, row), now);
    return true;
  }

  /** Counts the read. Returns 1 for a caller's first one, and 0 if its principal and connection flood. */
  private lightness(op: Op, now: number): number {
    const ofConnection = this.lightnessOf(connectionOf(op), now);
    if (op.principalLength === 0) return ofConnection;
    const principal = `principal ${latin1(op.bytes, op.principalAt, op.principalLength)}`;
    return (ofConnection + this.lightnessOf(principal, now)) / 2;
  }

  private lightnessOf(caller: string, now: number): number {
    const reads = this.demand.get(caller, newReadDemand).add(1, now);
    return Math.max(0, 1 - Math.log(reads) / Math.log(FLOOD_READS));
  }
}

/** `connection` alone would merge the clients behind a link, and tell the requests of an HTTP connection apart. */
function connectionOf({ flags, connection, origin }: Op): string {
  return flags & OpFlag.forwarded ? `${connection} ${origin}` : `${origin || connection}`;
}
