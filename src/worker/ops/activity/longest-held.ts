/**
 * Finds this worker's longest-held locks. No index is maintained for this: each query scans the
 * claims in memory.
 *
 * A query scans about TOP_CLAIMS_MAX claims at most, and the next query with the same prefix
 * continues from there. Until the first pass is complete, the result covers only the slots
 * scanned so far, and says so.
 */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Slot } from '../../../lock/slot.ts';
import { heldSince } from '../../../lock/held-time.ts';
import { RowKind } from '../../../lock/table/row-kinds.ts';

/** Claims that a worker scans for one query for the longest-held locks. */
const TOP_CLAIMS_MAX = 50_000;
/** Prefixes for which a worker caches the longest-held locks: about 100 KiB each. */
const TOP_PREFIXES_MAX = 16;

export interface ScannedSlots {
  /** How many slots the cluster has. */
  readonly slots: number;
  /** Undefined if the worker doesn't serve the slot. */
  servedSlot(number: number): Slot | undefined;
  /** Returns the slot with all its TTLs running, or undefined if the worker doesn't serve it. */
  armedSlot(number: number): Slot | undefined;
  readonly clock: Pick<Clock, 'now'>;
}

/** A claim that may have ended since it was found. */
export interface HeldClaim {
  readonly slot: number;
  readonly row: number;
  readonly fencingToken: number;
  /** Monotonic ms. */
  readonly grantedAt: number;
}

export interface Ranking {
  /** Oldest first. */
  readonly claims: readonly HeldClaim[];
  /** Whether the slot's claims have been scanned since the worker took it. */
  covers(slot: Slot): boolean;
}

/** The oldest of the claims that were added. */
class Oldest {
  readonly scanned = new WeakSet<Slot>();
  private claims: HeldClaim[] = [];
  private latest = Infinity;

  /** Whether a claim with this grant time could be among the oldest. */
  has(grantedAt: number): boolean {
    return grantedAt <= this.latest;
  }

  add(claim: HeldClaim): void {
    this.claims.push(claim);
    if (this.claims.length < 2 * LIMITS.topNamesMax) return;
    this.claims = this.sorted().slice(0, LIMITS.topNamesMax);
    this.latest = this.claims[LIMITS.topNamesMax - 1].grantedAt;
  }

  sorted(): HeldClaim[] {
    return this.claims.sort((a, b) => a.grantedAt - b.grantedAt);
  }
}

interface Pass {
  /** The results of the last complete pass, and of the current pass. */
  known: Oldest;
  found: Oldest;
  /** The number of the next slot to scan. */
  next: number;
}

export class LongestHeld {
  /** By prefix (latin1), least recently used first. */
  private readonly passes = new Map<string, Pass>();

  /** Ranks the claims on locks whose keys begin with `prefix`. Yields after each slot. */
  *find(
    prefix: Uint8Array,
    { slots, armedSlot, clock }: Omit<ScannedSlots, 'servedSlot'>,
  ): Generator<void, Ranking> {
    const pass = this.passOf(Buffer.from(prefix).toString('latin1'));
    let scanned = 0;
    for (let i = 0; i < slots && scanned < TOP_CLAIMS_MAX; i++) {
      const slot = armedSlot(pass.next);
      if (slot !== undefined) scanned += search(slot, prefix, pass.found, clock.now());
      if (++pass.next === slots) {
        pass.known = pass.found;
        pass.found = new Oldest();
        pass.next = 0;
      }
      if (slot !== undefined && slot.count > 0) yield;
    }
    const { known, found } = pass;
    return {
      claims: [...known.sorted(), ...found.sorted()].sort((a, b) => a.grantedAt - b.grantedAt),
      covers: (slot) => known.scanned.has(slot) || found.scanned.has(slot),
    };
  }

  private passOf(prefix: string): Pass {
    const pass = this.passes.get(prefix) ?? { known: new Oldest(), found: new Oldest(), next: 0 };
    this.passes.delete(prefix);
    this.passes.set(prefix, pass);
    if (this.passes.size > TOP_PREFIXES_MAX) {
      for (const oldest of this.passes.keys()) {
        this.passes.delete(oldest);
        break;
      }
    }
    return pass;
  }
}

/** Adds the claims of one slot to `found`. Returns how many rows it has. */
function search(slot: Slot, prefix: Uint8Array, found: Oldest, now: number): number {
  for (const row of slot.rows()) {
    if (slot.kind(row) !== RowKind.claim || slot.isPending(row)) continue;
    const stored = slot.grantedAt(row);
    const grantedAt = Math.round(now - heldSince(stored, now));
    if (stored === 0 || !found.has(grantedAt)) continue;
    const at = slot.keyAt(row);
    if (!begins(slot.bytes, at, slot.keyLength(row), prefix)) continue;
    found.add({ slot: slot.number, row, fencingToken: slot.fencingToken(row), grantedAt });
  }
  found.scanned.add(slot);
  return slot.count;
}

function begins(bytes: Uint8Array, at: number, length: number, prefix: Uint8Array): boolean {
  if (length < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (bytes[at + i] !== prefix[i]) return false;
  return true;
}
