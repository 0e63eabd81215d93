/**
 * The counters of one worker, in shared memory. Only the worker writes them; the
 * main thread reads them when Prometheus scrapes. Counting is one addition to a
 * typed array, without locks, messages or allocation.
 *
 * A reader may see one histogram a few observations ahead of another. Each
 * number by itself is consistent (aligned 64-bit stores do not tear on the
 * machines that Node runs on) and exact up to 2^53.
 *
 *   counters  := ops[kind][code] durations[kind] wait hold memoryReads move loopDelay progress longestTtl
 *                memoryUse overloaded[reason] generalPath[reason] taskNames shard*
 *   shard     := commit durations, commit ops, gauges[16], commits too large, commits resent,
 *                commits abandoned, failing[task], evictions[cause], eviction errors
 *   histogram := one count per bound, the count above the last bound, the sum
 */
import { Reason } from './general-path.ts';
import { OVERLOAD_REASONS, type OverloadReason } from './overload-reasons.ts';
import { LIMITS } from '../limits.ts';
import type { SpaceUse, StoreSize } from './activity-fields.ts';

/** Op kinds from op.ts, with spare capacity. */
const KINDS = 32;
/** Wire codes from errors.ts (0 is success), with spare capacity. */
const CODES = 64;
const GAUGES = 17;

/** Upper bounds of the op and commit duration buckets, in milliseconds. */
export const DURATION_BOUNDS_MS: readonly number[] = [
  0.25, 0.5, 1, 1.5, 2, 3, 4, 6, 8, 12, 16, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000,
];
/** Upper bounds of how long claims waited and were held, in milliseconds: up to the longest TTL. */
export const SPAN_BOUNDS_MS: readonly number[] = [
  5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 300_000, 900_000, 3_600_000,
  21_600_000, 86_400_000,
];
/** Upper bounds of the ops that one commit made durable. */
export const COMMIT_OPS_BOUNDS: readonly number[] = [
  1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000,
];

/** How full a shard's store is. `quotaBytes` is 0 if the quota is unknown or unlimited. */
/** A worker's standby copies on one shard: how many, and for how long any has been missing or behind. */
export interface StandbyState {
  readonly slots: number;
  readonly lagMs: number;
}

/** The evidence on which a process is evicted. The names are label values, so they do not change. */
export const EVICTION_CAUSES = [
  'connection_refused',
  'address_reused',
  'restarted',
  'silent',
  'unresponsive',
  'lost_shard',
] as const;
export type EvictionCause = (typeof EVICTION_CAUSES)[number];

/** Number of array elements in a histogram: its buckets, the overflow bucket, and the sum. */
export function histogramSize(bounds: readonly number[]): number {
  return bounds.length + 2;
}

const DURATION_SIZE = histogramSize(DURATION_BOUNDS_MS);
const SPAN_SIZE = histogramSize(SPAN_BOUNDS_MS);

const DURATIONS_AT = KINDS * CODES;
const WAIT_AT = DURATIONS_AT + KINDS * DURATION_SIZE;
const HOLD_AT = WAIT_AT + SPAN_SIZE;
const MEMORY_READS_AT = HOLD_AT + SPAN_SIZE;
const MOVE_AT = MEMORY_READS_AT + 1;
const LOOP_DELAY_AT = MOVE_AT + DURATION_SIZE;
const DECIDED_AT = LOOP_DELAY_AT + DURATION_SIZE;
const TAKEN_AT = DECIDED_AT + 1;
const WORK_STATE_AT = DECIDED_AT + 2;
const LONGEST_TTL_AT = DECIDED_AT + 3;
const MEMORY_USE_AT = LONGEST_TTL_AT + 1;
const OVERLOADED_AT = MEMORY_USE_AT + 2;
const GENERAL_PATH_AT = OVERLOADED_AT + OVERLOAD_REASONS.length;
const TASK_NAMES_AT = GENERAL_PATH_AT + Math.max(...Object.values(Reason)) + 1;
const SHARDS_AT = TASK_NAMES_AT + LIMITS.taskNamesBytesMax / 8;

const COMMIT_OPS_AT = DURATION_SIZE;
const UP_AT = COMMIT_OPS_AT + histogramSize(COMMIT_OPS_BOUNDS);
const OWNED_AT = UP_AT + 1;
const HELD_AT = UP_AT + 2;
const WAITERS_AT = UP_AT + 3;
const LEADER_AT = UP_AT + 4;
const LEADER_AWAY_AT = UP_AT + 5;
const SIZE_AT = UP_AT + 6;
const STANDBY_AT = UP_AT + 10;
const STORE_USE_AT = UP_AT + 12;
const COMPACTION_LAG_AT = UP_AT + 15;
const OLDEST_WAIT_AT = UP_AT + 16;
const TOO_LARGE_AT = UP_AT + GAUGES;
const RESENT_AT = TOO_LARGE_AT + 1;
const ABANDONED_AT = RESENT_AT + 1;
const LOG_FAILURES_AT = ABANDONED_AT + 1;
const FAILING_AT = LOG_FAILURES_AT + 1;
const EVICTIONS_AT = FAILING_AT + LIMITS.tasksMax;
const EVICTION_ERRORS_AT = EVICTIONS_AT + EVICTION_CAUSES.length;
const SHARD_SIZE = EVICTION_ERRORS_AT + 1;

/**
 * The counters of one writer: a worker, or the front, which has no shards. Shards
 * are numbered in the order of their names.
 */
export class WorkerCounters {
  readonly shardNames: readonly string[];
  private readonly cells: Float64Array;
  /** The names of the background tasks, each followed by a newline. */
  private readonly taskNames: Buffer;

  /** `buffer` holds at least WorkerCounters.bytes(shardNames.length), zeroed. */
  constructor(buffer: SharedArrayBuffer, shardNames: readonly string[]) {
    const bytes = WorkerCounters.bytes(shardNames.length);
    if (buffer.byteLength < bytes) {
      throw new RangeError(
        `counters for ${shardNames.length} shards need ${bytes} bytes, got ${buffer.byteLength}`,
      );
    }
    this.shardNames = shardNames;
    this.cells = new Float64Array(buffer);
    this.taskNames = Buffer.from(buffer, 8 * TASK_NAMES_AT, LIMITS.taskNamesBytesMax);
  }

  /** Bytes of shared memory that the counters of `shards` shards take. */
  static bytes(shards: number): number {
    return 8 * (SHARDS_AT + shards * SHARD_SIZE);
  }

  // ---- written by the worker

  /** Counts `n` responses to ops of `kind`. `wireCode` is from errors.ts, or 0 for success. */
  countOp(kind: number, wireCode: number, n = 1): void {
    this.cells[kind * CODES + wireCode] += n;
  }

  /** Records the time from reading an op of `kind` to writing its response. */
  recordDuration(kind: number, ms: number, n = 1): void {
    this.record(DURATIONS_AT + kind * DURATION_SIZE, DURATION_BOUNDS_MS, ms, n);
  }

  /** Records that a claim was granted after waiting for `ms`. Acquires that did not wait are not recorded. */
  recordWait(ms: number): void {
    this.record(WAIT_AT, SPAN_BOUNDS_MS, ms);
  }

  /** Records that a claim ended after it was held for `ms`. */
  recordHold(ms: number): void {
    this.record(HOLD_AT, SPAN_BOUNDS_MS, ms);
  }

  countOverloaded(reason: OverloadReason): void {
    this.cells[OVERLOADED_AT + OVERLOAD_REASONS.indexOf(reason)] += 1;
  }

  countGeneralPath(reason: Reason): void {
    this.cells[GENERAL_PATH_AT + reason] += 1;
  }

  /** Counts a cached read that was served without a round trip. */
  countMemoryRead(): void {
    this.cells[MEMORY_READS_AT] += 1;
  }

  /** Records that a slot was paused for `ms` while it moved to another shard. */
  recordMove(ms: number): void {
    this.record(MOVE_AT, DURATION_BOUNDS_MS, ms);
  }

  /** Remembers the longest TTL of all claims and sessions that were granted or renewed. */
  sawTtl(ms: number): void {
    if (ms > this.cells[LONGEST_TTL_AT]) this.cells[LONGEST_TTL_AT] = ms;
  }

  /** Records that the event loop of this writer's thread was late by `ms`. */
  recordLoopDelay(ms: number): void {
    this.record(LOOP_DELAY_AT, DURATION_BOUNDS_MS, ms);
  }

  /**
   * Publishes what admission reads continuously.
   *
   * @param decided the ops that have left the worker's queues
   * @param setAside the ops that wait for a shard that is down
   * @param state a `WorkState`
   */
  setProgress(decided: number, setAside: number, state: number): void {
    this.cells[DECIDED_AT] = decided;
    this.cells[TAKEN_AT] = decided + setAside;
    this.cells[WORK_STATE_AT] = state;
  }

  /** Records that a commit to `shard` took `ms` and made `ops` ops durable. */
  recordCommit(shard: number, ms: number, ops: number): void {
    const at = this.shardAt(shard);
    this.record(at, DURATION_BOUNDS_MS, ms);
    this.record(at + COMMIT_OPS_AT, COMMIT_OPS_BOUNDS, ops);
  }

  setUp(shard: number, up: boolean): void {
    this.cells[this.shardAt(shard) + UP_AT] = up ? 1 : 0;
  }

  setSlotsOwned(shard: number, slots: number): void {
    this.cells[this.shardAt(shard) + OWNED_AT] = slots;
  }

  /** Claims held in the slots that this worker owns on `shard`. */
  setHeld(shard: number, claims: number): void {
    this.cells[this.shardAt(shard) + HELD_AT] = claims;
  }

  setWaiters(shard: number, waiters: number): void {
    this.cells[this.shardAt(shard) + WAITERS_AT] = waiters;
  }

  setOldestWait(shard: number, ms: number): void {
    this.cells[this.shardAt(shard) + OLDEST_WAIT_AT] = ms;
  }

  /**
   * @param region the leader's region, as a 1-based index into the place's regions; 0 if unknown
   * @param isAway whether the slots' owners are in a different region than the leader
   */
  setLeader(shard: number, region: number, isAway: boolean): void {
    this.cells[this.shardAt(shard) + LEADER_AT] = region;
    this.cells[this.shardAt(shard) + LEADER_AWAY_AT] = isAway ? 1 : 0;
  }

  setSize(shard: number, { bytes, bytesInUse, quotaBytes, noSpace }: StoreSize): void {
    this.cells.set([bytes, bytesInUse, quotaBytes, noSpace ? 1 : 0], this.shardAt(shard) + SIZE_AT);
  }

  setMemoryUse({ ratio, isFull }: SpaceUse): void {
    this.cells.set([ratio, Number(isFull)], MEMORY_USE_AT);
  }

  setStoreUse(shard: number, { ratio, isFull }: SpaceUse, isDisk: boolean): void {
    this.cells.set([ratio, Number(isFull), Number(isDisk)], this.shardAt(shard) + STORE_USE_AT);
  }

  setStandby(shard: number, { slots, lagMs }: StandbyState): void {
    this.cells.set([slots, lagMs], this.shardAt(shard) + STANDBY_AT);
  }

  setCompactionLag(shard: number, ms: number): void {
    this.cells[this.shardAt(shard) + COMPACTION_LAG_AT] = ms;
  }

  /** Counts a commit that was rejected for its size. */
  countTooLarge(shard: number): void {
    this.cells[this.shardAt(shard) + TOO_LARGE_AT] += 1;
  }

  /** Counts a round trip that could never succeed, and ended its term. */
  countAbandoned(shard: number): void {
    this.cells[this.shardAt(shard) + ABANDONED_AT] += 1;
  }

  countLogFailure(shard: number): void {
    this.cells[this.shardAt(shard) + LOG_FAILURES_AT] += 1;
  }

  countEviction(shard: number, cause: EvictionCause): void {
    this.cells[this.shardAt(shard) + EVICTIONS_AT + EVICTION_CAUSES.indexOf(cause)] += 1;
  }

  countEvictionError(shard: number): void {
    this.cells[this.shardAt(shard) + EVICTION_ERRORS_AT] += 1;
  }

  /** Counts a pipelined round trip that has failed, usually because it overtook its predecessor. */
  countResent(shard: number): void {
    this.cells[this.shardAt(shard) + RESENT_AT] += 1;
  }

  /** The first call for a task also publishes its name. */
  setFailing(shard: number, task: string, isFailing: boolean): void {
    if (!this.tasks().includes(task)) this.taskNames.write(`${task}\n`, this.taskNames.lastIndexOf('\n') + 1);
    const index = this.tasks().indexOf(task);
    if (index < 0 || index >= LIMITS.tasksMax)
      throw new RangeError(`the counters have no space for the background task ${task}`);
    this.cells[this.shardAt(shard) + FAILING_AT + index] = isFailing ? 1 : 0;
  }

  // ---- read at a scrape

  ops(kind: number, wireCode: number): number {
    return this.cells[kind * CODES + wireCode];
  }

  overloaded(reason: OverloadReason): number {
    return this.cells[OVERLOADED_AT + OVERLOAD_REASONS.indexOf(reason)];
  }

  generalPath(reason: Reason): number {
    return this.cells[GENERAL_PATH_AT + reason];
  }

  get decided(): number {
    return this.cells[DECIDED_AT];
  }

  get taken(): number {
    return this.cells[TAKEN_AT];
  }

  get state(): number {
    return this.cells[WORK_STATE_AT];
  }

  get longestTtlMs(): number {
    return this.cells[LONGEST_TTL_AT];
  }

  get memoryReads(): number {
    return this.cells[MEMORY_READS_AT];
  }

  up(shard: number): boolean {
    return this.cells[this.shardAt(shard) + UP_AT] === 1;
  }

  slotsOwned(shard: number): number {
    return this.cells[this.shardAt(shard) + OWNED_AT];
  }

  held(shard: number): number {
    return this.cells[this.shardAt(shard) + HELD_AT];
  }

  waiters(shard: number): number {
    return this.cells[this.shardAt(shard) + WAITERS_AT];
  }

  oldestWaitMs(shard: number): number {
    return this.cells[this.shardAt(shard) + OLDEST_WAIT_AT];
  }

  /** Returns undefined if the store has not reported its size. */
  size(shard: number): StoreSize | undefined {
    const [bytes, bytesInUse, quotaBytes, noSpace] = this.cells.subarray(this.shardAt(shard) + SIZE_AT);
    return bytes === 0 ? undefined : { bytes, bytesInUse, quotaBytes, noSpace: noSpace === 1 };
  }

  get memoryUse(): SpaceUse {
    return { ratio: this.cells[MEMORY_USE_AT], isFull: this.cells[MEMORY_USE_AT + 1] === 1 };
  }

  storeUse(shard: number): SpaceUse & { readonly isDisk: boolean } {
    const [ratio, isFull, isDisk] = this.cells.subarray(this.shardAt(shard) + STORE_USE_AT);
    return { ratio, isFull: isFull === 1, isDisk: isDisk === 1 };
  }

  standby(shard: number): StandbyState {
    const [slots, lagMs] = this.cells.subarray(this.shardAt(shard) + STANDBY_AT);
    return { slots, lagMs };
  }

  compactionLagMs(shard: number): number {
    return this.cells[this.shardAt(shard) + COMPACTION_LAG_AT];
  }

  commitsTooLarge(shard: number): number {
    return this.cells[this.shardAt(shard) + TOO_LARGE_AT];
  }

  evictions(shard: number, cause: EvictionCause): number {
    return this.cells[this.shardAt(shard) + EVICTIONS_AT + EVICTION_CAUSES.indexOf(cause)];
  }

  evictionErrors(shard: number): number {
    return this.cells[this.shardAt(shard) + EVICTION_ERRORS_AT];
  }

  commitsAbandoned(shard: number): number {
    return this.cells[this.shardAt(shard) + ABANDONED_AT];
  }

  logFailures(shard: number): number {
    return this.cells[this.shardAt(shard) + LOG_FAILURES_AT];
  }

  commitsResent(shard: number): number {
    return this.cells[this.shardAt(shard) + RESENT_AT];
  }

  /** The names of the background tasks. All workers have the same ones. */
  tasks(): string[] {
    return this.taskNames.toString().split('\n').slice(0, -1);
  }

  failingTasks(shard: number): string[] {
    return this.tasks().filter((_, index) => this.cells[this.shardAt(shard) + FAILING_AT + index] === 1);
  }

  leader(shard: number): { readonly region: number; readonly isAway: boolean } {
    const at = this.shardAt(shard);
    return { region: this.cells[at + LEADER_AT], isAway: this.cells[at + LEADER_AWAY_AT] === 1 };
  }

  /** Adds a histogram (counts per bucket, count above, sum) to `sum`, which has histogramSize of its bounds. */
  addDurations(kind: number, sum: Float64Array): void {
    this.add(DURATIONS_AT + kind * DURATION_SIZE, sum);
  }

  addWaits(sum: Float64Array): void {
    this.add(WAIT_AT, sum);
  }

  addHolds(sum: Float64Array): void {
    this.add(HOLD_AT, sum);
  }

  addMoves(sum: Float64Array): void {
    this.add(MOVE_AT, sum);
  }

  addLoopDelays(sum: Float64Array): void {
    this.add(LOOP_DELAY_AT, sum);
  }

  addCommitDurations(shard: number, sum: Float64Array): void {
    this.add(this.shardAt(shard), sum);
  }

  addCommitOps(shard: number, sum: Float64Array): void {
    this.add(this.shardAt(shard) + COMMIT_OPS_AT, sum);
  }

  private shardAt(shard: number): number {
    return SHARDS_AT + shard * SHARD_SIZE;
  }

  /** Searches from the lowest bucket, because most values fall into the first few. */
  private record(at: number, bounds: readonly number[], value: number, n = 1): void {
    let bucket = 0;
    while (bucket < bounds.length && value > bounds[bucket]) bucket++;
    this.cells[at + bucket] += n;
    this.cells[at + bounds.length + 1] += n * value;
  }

  private add(at: number, sum: Float64Array): void {
    for (let i = 0; i < sum.length; i++) sum[i] += this.cells[at + i];
  }
}

export function oldestWaitMsOf(workers: readonly WorkerCounters[]): number {
  return Math.max(0, ...workers.flatMap((one) => one.shardNames.map((_, shard) => one.oldestWaitMs(shard))));
}
