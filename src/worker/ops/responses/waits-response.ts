/**
 * Responds to a query for the locks that have waiters (protocol/binary/waits.ts) from the worker's memory, without a
 * round trip. It visits only the rows of contended locks.
 */
import { Buffer } from 'node:buffer';
import { heldFor } from '../../../lock/claim-ops.ts';
import { latin1 } from '../../../lock/latin1.ts';
import { countHolders, delayLeftMs } from '../../../lock/lock-view.ts';
import type { Slot } from '../../../lock/slot.ts';
import type { ContendedLock } from '../../../lock/table/contended-lock.ts';
import { waitedMs } from '../../../lock/wait-times.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Op } from '../../../platform/op.ts';
import { writeJsonResponse } from '../../../protocol/binary/json-response.ts';
import { PrefixFilter } from '../../../protocol/binary/prefix-filter.ts';
import type { WaitsQuery } from '../../../protocol/binary/queries.ts';
import {
  type Claimant,
  countsInCycles,
  type Unlisted,
  type WaitsResponse,
  type WorkersLock,
} from '../../../protocol/binary/waits.ts';
import { decodeText } from '../../../protocol/field-checks.ts';
import type { ScannedSlots } from '../activity/longest-held.ts';
import { committedHolders, describeHeld, describeWaiter, holderOf, identify } from './describe-claims.ts';
import type { Round } from './round.ts';
import { costMsOf } from './state-cost.ts';

/** Holders and waiters in one response: about 2 MiB. */
const CLAIMS_MAX = 10_000;

/** A lock as the search found it. It may have changed by the time that it is described. */
interface Found {
  readonly slot: number;
  readonly hash: number;
  readonly key: string;
  readonly longestMs: number;
  /** It has the wanted prefix. Other locks serve only to find cycles. */
  readonly isWanted: boolean;
  readonly mayBeInCycle: boolean;
}

/** Writes the response to `op`, which carries `query`, into `round`. Yields between steps, and returns its cost. */
export function* respondWithWaits(
  round: Round,
  op: Op,
  query: WaitsQuery,
  worker: ScannedSlots,
): Generator<void, number> {
  const search = new Search(query);
  const slots: number[] = [];
  for (let number = 0; number < worker.slots; number++) {
    const slot = worker.servedSlot(number);
    if (slot === undefined) continue;
    slots.push(number);
    if (slot.claims.waiting === 0) continue;
    search.add(slot, worker.clock.now());
    yield;
  }
  const locks: WorkersLock[] = [];
  const unlisted: [string, Unlisted][] = [];
  let claims = 0;
  for (const found of search.ranked()) {
    if (locks.length > LIMITS.listLimitMax || claims >= CLAIMS_MAX) {
      search.leaveOut(found);
      continue;
    }
    const slot = worker.armedSlot(found.slot);
    if (slot === undefined && slots.includes(found.slot)) slots.splice(slots.indexOf(found.slot), 1);
    const described = slot && describeLock(slot, found, query, worker.clock.now());
    if (described === undefined) continue;
    const { lock, rest } = described;
    const restCount = rest.holders.length + rest.waiters.length;
    locks.push(lock);
    if (restCount > 0) unlisted.push([lock.key, rest]);
    claims += lock.holders.length + lock.waiters.length + restCount;
    yield;
  }
  const { isTruncated, isCut: isSearchCut, lacksWaiters } = search;
  const response: WaitsResponse = { slots, locks, unlisted, isTruncated, isSearchCut, lacksWaiters };
  const start = writeJsonResponse(round.responses, op.id, JSON.stringify(response));
  round.add(op, 0, 0, start);
  return costMsOf(claims, round.responses.length - start);
}

class Search {
  /** See `WaitsResponse` for these three. */
  isTruncated = false;
  isCut = false;
  lacksWaiters = false;
  private readonly readable: string;
  private readonly prefixes: PrefixFilter;
  private readonly wanted: string;
  private readonly withStandbys: boolean;
  private found: Found[] = [];

  constructor({ readable, prefixFilter, prefix, withStandbys }: WaitsQuery) {
    this.prefixes = new PrefixFilter(prefixFilter);
    this.readable = Buffer.from(readable).toString('latin1');
    this.wanted = Buffer.from(prefix).toString('latin1');
    this.withStandbys = withStandbys;
  }

  add(slot: Slot, now: number): void {
    for (const [row, lock] of slot.extras.contendedLocks) {
      if (row !== lock.first || lock.waiters.size === 0) continue;
      const key = latin1(slot.bytes, slot.keyAt(row), slot.keyLength(row));
      // A prefix without a namespace also matches keys of other namespaces, which have a 0 byte after it.
      if (!key.startsWith(this.readable) || key.includes('\0', this.readable.length)) continue;
      if (!this.prefixes.mayMatch(Buffer.from(key, 'latin1'))) continue;
      const isWanted = key.startsWith(this.wanted);
      const longestMs = this.longestWaitMs(slot, lock, isWanted, now);
      const mayBeInCycle = longestMs >= LIMITS.cycleWaitMsMin && countsInCycles(slot.limit(row));
      if (mayBeInCycle || (isWanted && longestMs >= 0))
        this.found.push({ slot: slot.number, hash: slot.hash(row), key, longestMs, isWanted, mayBeInCycle });
    }
    if (this.found.length > 4 * LIMITS.listLimitMax)
      for (const found of this.ranked().splice(2 * LIMITS.listLimitMax)) this.leaveOut(found);
  }

  leaveOut({ isWanted, mayBeInCycle }: Found): void {
    this.isTruncated ||= isWanted;
    this.isCut ||= mayBeInCycle;
  }

  /** The wanted locks first, and among equals the longest wait. */
  ranked(): Found[] {
    return this.found.sort((a, b) => Number(b.isWanted) - Number(a.isWanted) || b.longestMs - a.longestMs);
  }

  /** -1 if no waiter is shown. */
  private longestWaitMs(slot: Slot, lock: ContendedLock, isWanted: boolean, now: number): number {
    let longestMs = -1;
    for (const row of lock.waiters) {
      const client = slot.extras.attached.get(row);
      if (isShown(slot, row, this.withStandbys))
        longestMs = Math.max(longestMs, client === undefined ? 0 : waitedMs(slot, row, client, now));
      if (client !== undefined) continue;
      if (isWanted) this.lacksWaiters = true;
      else this.isCut = true;
    }
    return longestMs;
  }
}

function isShown(slot: Slot, waiter: number, withStandbys: boolean): boolean {
  return withStandbys || slot.extras.attached.get(waiter)?.isStandby === false;
}

/** Undefined if its waiters have left. */
function describeLock(
  slot: Slot,
  { key, hash }: Found,
  query: WaitsQuery,
  now: number,
): { lock: WorkersLock; rest: Unlisted } | undefined {
  const row = slot.find(Buffer.from(key, 'latin1'), 0, key.length, hash);
  const queue = [...(slot.contendedLockOf(row)?.waiters ?? [])];
  const shown = queue.filter((waiter) => isShown(slot, waiter, query.withStandbys));
  if (shown.length === 0) return undefined;
  const lock: WorkersLock = {
    key,
    limit: slot.limit(shown[0]) || undefined,
    holders: committedHolders(slot, row, LIMITS.waitersShownMax).map((holder) => ({
      ...holderOf(slot, holder, now),
      ...describeHeld(slot, holder, now),
      ...identify(slot, holder),
    })),
    holderCount: countHolders(slot, row),
    waiters: shown
      .slice(0, LIMITS.waitersShownMax)
      .map((waiter) => ({ ...describeWaiter(slot, waiter, now), ...identify(slot, waiter) })),
    queueLength: queue.length,
    delayEndsInMs: delayLeftMs(slot, row, now) || undefined,
  };
  return { lock, rest: unlistedOf(slot, row, shown, now) };
}

function unlistedOf(slot: Slot, row: number, shown: readonly number[], now: number): Unlisted {
  const countsInCycle = (waiter: number): boolean => {
    const client = slot.extras.attached.get(waiter);
    return client?.isStandby === false && waitedMs(slot, waiter, client, now) >= LIMITS.cycleWaitMsMin;
  };
  if (!countsInCycles(slot.limit(row)) || !shown.some(countsInCycle)) return { holders: [], waiters: [] };
  const holders = committedHolders(slot, row, Infinity)
    .slice(LIMITS.waitersShownMax)
    .filter((holder) => heldFor(slot, holder, now) >= LIMITS.cycleWaitMsMin);
  const waiters = shown.slice(LIMITS.waitersShownMax).filter(countsInCycle);
  return { holders: distinctClaimants(slot, holders), waiters: distinctClaimants(slot, waiters) };
}

export function claimantOf(slot: Slot, row: number): Claimant {
  return { owner: decodeText(slot.bytes, slot.ownerAt(row), slot.ownerLength(row)), ...identify(slot, row) };
}

function distinctClaimants(slot: Slot, rows: readonly number[]): Claimant[] {
  const claimants = rows.map((row) => claimantOf(slot, row));
  return [...new Map(claimants.map((one) => [JSON.stringify(one), one])).values()];
}
