/**
 * Chooses the floor of the fencing tokens after a restore. The floor is the wall clock in microseconds,
 * which needs no surviving data: a slot makes fewer than a million changes per second, so its counter never
 * overtakes the clock. For the same reason, a floor must not be ahead of a correct clock.
 *
 * If the clock is behind an earlier floor, the count of restores keeps the marks in order, and rises along with the
 * floor for that purpose. Tokens then rise only if the clock of the slot's next owner is right (token-floor.ts).
 */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../platform/limits.ts';
import { type Change, getMany, type ShardStore } from '../store.ts';
import { decodeRestores, encodeRestores, RESTORES_KEY } from './records.ts';

const FLOOR_KEY = 'holdfast/token-floor';

/** A slot is assumed to make fewer changes between two restores. This matters only if the clock is wrong. */
export const RAISE = 2 ** 32;

/** Identifies the last restore of a cluster. */
export interface RestoreMark {
  /** Rises by at least 1 with each restore. 0 if there was none. */
  readonly restores: number;
  /** The counters were raised to this value. Older versions don't record it. */
  readonly floor?: number | undefined;
}

export interface NextMark extends RestoreMark {
  readonly floor: number;
  /** The floor comes from the count, so it is lost with the data that records it. */
  readonly isClockBehind: boolean;
}

export class ClockTooFarAhead extends Error {
  override readonly name = 'ClockTooFarAhead';
}

/**
 * @param known all marks that have survived
 * @param forgotten how many restores may be missing from them
 * @throws ClockTooFarAhead
 */
export function nextMark(known: readonly RestoreMark[], wallMs: number, forgotten = 0): NextMark {
  checkClock(wallMs);
  const last = Math.max(0, ...known.map(({ restores }) => restores));
  const hasFloor = known.some(({ restores, floor }) => restores === last && floor !== undefined);
  const highest = hasFloor ? Math.max(...known.map(({ floor = 0 }) => floor)) : (last + 1) * RAISE;
  const restores = last + forgotten + 1;
  const floor = Math.floor(wallMs) * 1_000;
  if (floor <= highest) return { restores, floor: restores * RAISE, isClockBehind: true };
  return { restores: Math.max(restores, Math.ceil(floor / RAISE)), floor, isClockBehind: false };
}

/** Tokens can never be lowered, so a clock that would use them up is rejected. @throws ClockTooFarAhead */
export function checkClock(wallMs: number): void {
  if (wallMs * 1_000 <= LIMITS.tokenFloorMax) return;
  throw new ClockTooFarAhead(
    `the clock shows ${new Date(wallMs).toISOString()}, which would raise the fencing tokens too close to 2^53: correct it`,
  );
}

/** Negative if `a` is the earlier restore. Counts can fall when only a backup survives, but floors can't. */
export function compareMarks(a: RestoreMark, b: RestoreMark): number {
  return a.floor === undefined || b.floor === undefined ? a.restores - b.restores : a.floor - b.floor;
}

/** Also returns the mod revision of RESTORES_KEY, which every version writes with a new mark. */
export async function readMark(store: ShardStore): Promise<{ mark: RestoreMark; modRevision: number }> {
  const [count, floor] = await getMany(store, [RESTORES_KEY, FLOOR_KEY]);
  if (count === undefined) return { mark: { restores: 0 }, modRevision: 0 };
  const { modRevision } = count;
  const restores = decodeRestores(count.value);
  // The floor is outdated if an older version has written the count since.
  if (floor?.modRevision !== modRevision) return { mark: { restores }, modRevision };
  return { mark: { restores, floor: Number(Buffer.from(floor.value).toString()) }, modRevision };
}

/** Returns false if the mark has changed since it was read at `modRevision`. */
export async function replaceMark(
  store: ShardStore,
  modRevision: number,
  { restores, floor }: RestoreMark,
): Promise<boolean> {
  const changes: Change[] = [{ put: RESTORES_KEY, value: encodeRestores(restores) }];
  if (floor !== undefined) changes.push({ put: FLOOR_KEY, value: Buffer.from(String(floor)) });
  return (await store.txn({ compares: [{ key: RESTORES_KEY, modRevision }], changes })).succeeded;
}
