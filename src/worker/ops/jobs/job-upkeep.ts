/**
 * The background work on the records of firings in one shard's slots. A cycle runs in steps between which ops pass:
 *
 *   count the records ──► drop those whose time is over, store the clocks ──► make room ──► report for the metrics
 *
 * A worker whose slots have no records runs no cycles.
 */
import { fullnessOf } from '../../../lock/firings.ts';
import { isClockDue, isSpare, storeClock, type Sweeping, sweepJobs } from '../../../lock/job-sweep.ts';
import type { JobTable } from '../../../lock/table/job-table.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import type { StorageSpace } from '../../shard/storage-space.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';
import type { ShardWith } from '../../term/shard-with.ts';
import type { AttachedClients } from '../attached-clients.ts';
import type { RoundTrips } from '../round-trips.ts';
import { JobReporter } from './job-reporter.ts';
import type { ShardJobRoom } from './job-room.ts';

const CYCLE_MS = 250;
const WORKERS_COUNTED_EVERY_MS = 1_000;
/** The records that one step visits: about a millisecond. */
const STEP_RECORDS = 20_000;
/** Work that visits all records of a slot or shard is followed by a rest of this long per record. */
const REST_MS_PER_RECORD = 0.02;
/** The share of a round that this work may fill. */
const ROUND_SHARE = 1 / 3;
/** Spare records go once the room is this full, well before firings are rejected (lock/firings.ts). */
const FULLNESS = { high: 0.5, target: 0.45 } as const;
/** How many ages are sampled to find the oldest spare records. */
const AGES_SAMPLED = 4_096;

interface Shard extends ShardWith<'currentTerm' | 'index' | 'ownedSlots'> {
  readonly ownership: { readonly planner: { ownerOf(slot: number): string | undefined } };
  readonly jobRoom: ShardJobRoom;
  readonly attached: Pick<AttachedClients, 'notifications'>;
  readonly roundTrips: Pick<RoundTrips, 'acceptsOps' | 'slotChanged'>;
  readonly space: Pick<StorageSpace, 'state'>;
}

/** Yields the number of records that it has visited, or Infinity to wait for the next tick. */
type Steps<Result = void> = Generator<number, Result>;

export class JobUpkeep {
  private readonly shard: Shard;
  private readonly reporter: JobReporter;
  private cycle: Steps | undefined;
  private now = 0;
  /** The slots with records, as of the start of the cycle, and the number of their records. */
  private slots: OwnedSlot[] = [];
  private records = 0;
  private reportedFullness = 0;
  /** When each piece of work may run again (monotonic ms). */
  private readonly dueAt = { workers: 0, cycle: 0, room: 0, report: 0 };
  private readonly sweepDueAt = new WeakMap<JobTable, number>();

  constructor(shard: Shard, host: WorkerWith<'emit' | 'worker'>) {
    this.shard = shard;
    this.reporter = new JobReporter(host, shard.index);
  }

  get isIdle(): boolean {
    return this.cycle === undefined;
  }

  /** Call before these slots are served. */
  add(slots: readonly OwnedSlot[], now: number): void {
    const { jobRoom } = this.shard;
    jobRoom.countWorkers(now);
    for (const owned of slots) {
      const { jobs } = owned.slot;
      if (jobs === undefined) continue;
      jobs.startClock(now);
      jobRoom.changed(jobs.memoryBytes, jobs.storedBytes);
      jobRoom.hasSlotsOfOthers ||= this.isOfAnother(owned);
    }
  }

  /** Call at each tick. */
  step(now: number): void {
    this.now = now;
    if (now >= this.dueAt.workers) {
      this.dueAt.workers = now + WORKERS_COUNTED_EVERY_MS;
      this.shard.jobRoom.countWorkers(now);
    }
    const isNeeded = this.records > 0 || this.shard.jobRoom.hasChanged;
    if (isNeeded && now >= this.dueAt.cycle) this.cycle ??= this.run();
    for (let visited = 0; this.cycle !== undefined && visited < STEP_RECORDS;) {
      const { done, value } = this.cycle.next();
      if (done) this.cycle = undefined;
      else visited += value;
    }
  }

  /** Stores the running time before a stop. Slots that are handed over take theirs along. */
  stop(now: number): void {
    this.now = now;
    for (const owned of this.shard.ownedSlots.values())
      if ((owned.slot.jobs?.dueAtMs ?? Infinity) < Infinity && this.hasSpace()) this.write(owned, storeClock);
  }

  private *run(): Steps {
    const { dueAt } = this;
    this.count();
    for (const owned of this.slots) yield* this.age(owned);
    if (this.now >= dueAt.room) yield* this.makeRoom();
    if (this.now >= dueAt.report) yield* this.report();
    dueAt.cycle = this.now + CYCLE_MS;
  }

  private count(): void {
    const { ownedSlots, jobRoom } = this.shard;
    const { records } = this;
    this.slots = [...ownedSlots.values()].filter(({ slot }) => (slot.jobs?.count ?? 0) > 0);
    this.records = sum(this.slots, 'count');
    jobRoom.memoryBytes = sum(this.slots, 'memoryBytes');
    jobRoom.storedBytes = sum(this.slots, 'storedBytes');
    jobRoom.hasChanged ||= this.records !== records;
    jobRoom.hasSlotsOfOthers = this.slots.some((owned) => this.isOfAnother(owned));
  }

  private isOfAnother({ slot }: OwnedSlot): boolean {
    const { ownership, currentTerm } = this.shard;
    return ownership.planner.ownerOf(slot.number) !== currentTerm?.id;
  }

  private *report(): Steps {
    const { jobRoom } = this.shard;
    const tables = this.slots.map(({ slot }) => slot.jobTable());
    // Without records no cycle follows, so the use by other shards would stay in the metric.
    const fullness = tables.length === 0 ? 0 : Math.max(jobRoom.fullness(), ...tables.map(fullnessOf));
    if (!jobRoom.hasChanged && fullness === this.reportedFullness) return;
    jobRoom.hasChanged = false;
    this.reportedFullness = fullness;
    yield* this.reporter.report(tables, fullness);
    this.dueAt.report = this.now + this.records * REST_MS_PER_RECORD;
  }

  private *age(owned: OwnedSlot): Steps {
    const table = owned.slot.jobTable();
    if (table.dueAtMs <= table.clockAt(this.now) && this.now >= (this.sweepDueAt.get(table) ?? 0)) {
      yield* this.sweep(owned, 0);
      this.sweepDueAt.set(table, this.now + table.count * REST_MS_PER_RECORD);
    }
    if (isClockDue(table, this.now) && (yield* this.awaitSpace(owned))) this.write(owned, storeClock);
  }

  private *makeRoom(): Steps {
    const fullness = this.shard.jobRoom.fullness();
    const fullSlots = this.slots.filter(({ slot }) => fullnessOf(slot.jobTable()) > FULLNESS.high);
    if (fullness <= FULLNESS.high && fullSlots.length === 0) return;
    if (fullness > FULLNESS.high) yield* this.dropOldest(this.slots, fullness);
    for (const owned of fullSlots) yield* this.dropOldest([owned], fullnessOf(owned.slot.jobTable()));
    this.count();
    this.dueAt.room = this.now + this.records * REST_MS_PER_RECORD;
  }

  /** Drops the oldest spare records of these slots, as many as it takes to reach the target. */
  private *dropOldest(slots: readonly OwnedSlot[], fullness: number): Steps {
    const records = sum(slots, 'count');
    const stride = Math.ceil(records / AGES_SAMPLED);
    const ends: number[] = [];
    let spare = 0;
    for (const { slot } of slots) {
      const table = slot.jobTable();
      const clockMs = table.clockAt(this.now);
      for (const { oldest, newestFailure } of table.jobs.values())
        for (let firing = oldest; firing !== undefined; firing = firing.newer)
          if (isSpare(firing, clockMs, newestFailure) && spare++ % stride === 0) ends.push(firing.endedAt);
      yield table.count;
    }
    const excess = Math.ceil((records * (1 - FULLNESS.target / fullness)) / stride);
    if (ends.length === 0 || excess <= 0) return;
    const spareUntil = ends.sort((a, b) => a - b)[Math.min(excess, ends.length) - 1];
    for (const owned of slots) yield* this.sweep(owned, spareUntil);
  }

  private *sweep(owned: OwnedSlot, spareUntil: number): Steps {
    for (let isDone = false; !isDone && (yield* this.awaitSpace(owned));) {
      isDone = this.write(owned, (sweeping) => sweepJobs(sweeping, () => this.hasSpace(), spareUntil));
      yield owned.slot.jobTable().count;
    }
  }

  /** Returns false if the slot has left. */
  private *awaitSpace(owned: OwnedSlot): Steps<boolean> {
    while (this.shard.ownedSlots.get(owned.slot.number) === owned) {
      if (this.hasSpace()) return true;
      yield Infinity;
    }
    return false;
  }

  private hasSpace(): boolean {
    const { roundTrips, attached, space } = this.shard;
    if (space.state === 'full' || !roundTrips.acceptsOps(this.now)) return false;
    return attached.notifications.round.isBelow(ROUND_SHARE);
  }

  private write<Result>(owned: OwnedSlot, change: (sweeping: Sweeping) => Result): Result {
    const { slot } = owned;
    const { counter } = slot;
    const result = change({ slot, effects: this.shard.attached.notifications.round.effects, now: this.now });
    if (slot.counter !== counter) this.shard.roundTrips.slotChanged(owned);
    return result;
  }
}

function sum(slots: readonly OwnedSlot[], field: 'count' | 'memoryBytes' | 'storedBytes'): number {
  return slots.reduce((total, { slot }) => total + slot.jobTable()[field], 0);
}
