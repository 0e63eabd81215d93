/**
 * Responds to a query for the busiest locks (protocol/binary/top.ts) from the worker's memory,
 * without a round trip. As with cached reads, the result may be slightly stale.
 */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../../platform/limits.ts';
import { queueLength } from '../../../lock/lock-view.ts';
import type { Slot } from '../../../lock/slot.ts';
import { latin1 } from '../../../lock/latin1.ts';
import type { Op } from '../../../platform/op.ts';
import { writeJsonResponse } from '../../../protocol/binary/json-response.ts';
import type { BusiestQuery } from '../../../protocol/binary/queries.ts';
import type { TopResponse, TopLock, TopQuery, TopState } from '../../../protocol/binary/top.ts';
import { committedHolders, describeHeld, holderOf } from './describe-claims.ts';
import type { Round } from './round.ts';
import type { Activity, Events } from '../activity/activity.ts';
import { Event } from '../activity/busy-names.ts';
import type { HeldClaim, LongestHeld, ScannedSlots } from '../activity/longest-held.ts';
import { costMsOf } from './state-cost.ts';

export interface BusyWorker extends ScannedSlots {
  readonly activity: Activity;
  readonly longestHeld: LongestHeld;
  /** When this worker last began to serve a slot. */
  readonly servedAt: number;
}

/** A lock with events, as it was ranked. Its entry may belong to another lock by the time that it is described. */
interface Ranked {
  readonly key: string;
  readonly slot: number;
  readonly hash: number;
  readonly counts: readonly number[];
  readonly sum: number;
}

/** Writes the response to `op`, which carries `query`, into `round`. Yields between slots, and returns its cost. */
export function* respondWithTop(
  round: Round,
  op: Op,
  query: BusiestQuery,
  worker: BusyWorker,
): Generator<void, number> {
  const { prefix } = query;
  const minute = Math.floor(worker.activity.minutesAt(worker.clock.now()));
  const ranking = query.by === 'held' ? yield* worker.longestHeld.find(prefix, worker) : undefined;
  const slots = Array.from({ length: worker.slots }, (_, number) => number).filter((number) => {
    const slot = worker.servedSlot(number);
    return slot !== undefined && (ranking?.covers(slot) ?? true);
  });
  const locks = yield* ranking
    ? heldLocks(worker, ranking.claims, query)
    : countedLocks(worker, prefix, query);
  const tookSlotIn = slots.length > 0 ? Math.floor(worker.activity.minutesAt(worker.servedAt)) : 0;
  const found: TopResponse = { minute, tookSlotIn, locks, slots };
  const start = writeJsonResponse(round.responses, op.id, JSON.stringify(found));
  round.add(op, 0, 0, start);
  return costMsOf(locks.length, round.responses.length - start);
}

/** The locks that have been held longest, with their state and event counts. */
function* heldLocks(
  { activity, armedSlot, clock }: BusyWorker,
  claims: readonly HeldClaim[],
  { prefix, limit }: BusiestQuery,
): Generator<void, TopLock[]> {
  const locks = new Map<string, TopLock>();
  for (const { slot: number, row, fencingToken } of claims) {
    if (locks.size >= limit) break;
    yield;
    const slot = armedSlot(number);
    if (slot === undefined || !slot.hasNumber(row, fencingToken)) continue;
    const key = latin1(slot.bytes, slot.keyAt(row), slot.keyLength(row));
    if (locks.has(key) || !isVisible(key, prefix.length)) continue;
    const now = clock.now();
    locks.set(key, withState(key, activity.recent(number, slot.hash(row), now), stateOf(slot, row, now)));
  }
  return [...locks.values()];
}

/** The locks with most events of the kind that `by` names, most first. */
function* countedLocks(worker: BusyWorker, prefix: Uint8Array, query: TopQuery): Generator<void, TopLock[]> {
  const { activity, armedSlot, clock } = worker;
  const locks: TopLock[] = [];
  for (const { key, slot, hash, counts } of rank(activity, prefix, query, clock.now()).slice(
    0,
    query.limit,
  )) {
    yield;
    const now = clock.now();
    const counted = activity.recent(slot, hash, now);
    if (query.isHistory) locks.push({ key, ...counted, counts });
    else locks.push(withState(key, counted, stateNow(armedSlot(slot), key, hash, now)));
  }
  return locks;
}

function rank(activity: Activity, prefix: Uint8Array, { by, isHistory }: TopQuery, now: number): Ranked[] {
  const [names, event] = by === 'rate' ? [activity.taken, Event.grant] : [activity.contended, Event.wait];
  const start = Buffer.from(prefix).toString('latin1');
  const passed = activity.minutesAt(now) % 1;
  const found: Ranked[] = [];
  for (const entry of names.entries()) {
    const key = names.keyOf(entry);
    if (!key.startsWith(start) || !isVisible(key, start.length)) continue;
    const counts = isHistory ? names.history(entry, event) : [names.recent(entry, event, passed)];
    const sum = counts.reduce((all, count) => all + count, 0);
    if (sum > 0) found.push({ key, slot: names.slotOf(entry), hash: names.hashOf(entry), counts, sum });
  }
  return found.sort((a, b) => b.sum - a.sum);
}

/**
 * The grants to the current holders may be uncounted if the lock was not tracked yet, so the
 * holders give a lower bound.
 */
function withState(key: string, { waited, taken }: Events, state: TopState | undefined): TopLock {
  const known = state !== undefined && state.heldMs < LIMITS.topWindowMs ? state.holders.length : 0;
  return { key, waited, taken: Math.max(taken, known), state };
}

/** A prefix without a namespace also matches keys of other namespaces, which have a 0 byte after it. */
function isVisible(key: string, prefixLength: number): boolean {
  return !key.includes('\0', prefixLength);
}

/** undefined: the worker doesn't serve the lock. */
function stateNow(slot: Slot | undefined, key: string, hash: number, now: number): TopState | undefined {
  return slot && stateOf(slot, slot.find(Buffer.from(key, 'latin1'), 0, key.length, hash), now);
}

/** The state of the lock of `row`, 0 = nobody holds it. */
function stateOf(slot: Slot, row: number, now: number): TopState {
  const holders = committedHolders(slot, row, LIMITS.topHoldersMax);
  return {
    ...(holders.length === 0 ? { heldMs: 0 } : describeHeld(slot, holders[0], now)),
    queueLength: row === 0 ? 0 : queueLength(slot, row),
    holders: holders.map((holder) => holderOf(slot, holder, now)),
  };
}
