/**
 * Renders the records of firings as the API shows them: a page of one job's firings, and a page of the listing of
 * jobs. Like any read, they are sent after a round trip.
 */
import { Buffer } from 'node:buffer';
import { jobKeyOf } from '../../../lock/firings.ts';
import type { Slot } from '../../../lock/slot.ts';
import type { Firing, FiringRecord, Job, JobTable } from '../../../lock/table/job-table.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Op } from '../../../platform/op.ts';
import { addJobEntry, beginListPage, endListPage } from '../../../protocol/binary/page.ts';
import type { JobsQuery } from '../../../protocol/binary/queries.ts';
import { OpResponse, writeResponse } from '../../../protocol/binary/response.ts';
import { GrowingBytes } from '../../../protocol/bytes.ts';
import type { Round } from './round.ts';
import { costMsOf } from './state-cost.ts';

/** A page of firings ends after this size, which 1,000 records with usual keys and owners don't reach. */
const FIRINGS_PAGE_BYTES_MAX = 256 * 1_024;
/** The listing of jobs counts the failures of this long, and shows the newest few. */
const FAILED_WINDOW_MS = 86_400_000;
const FAILED_SHOWN_MAX = 5;

const response = new OpResponse();

/** The members `firings` and `nextCursor` of the job that the op names. */
export function renderFirings({ jobs: table }: Slot, op: Op, now: number): Uint8Array {
  const { limit } = op;
  const before = op.firingsBefore || Infinity;
  let firing = table?.jobs.get(jobKeyOf(op))?.newest;
  while (firing !== undefined && firing.number >= before) firing = firing.older;
  const records: string[] = [];
  let cursor = '';
  let bytes = 0;
  for (firing = firstShown(table, firing, now); firing !== undefined;) {
    const { number, older } = firing;
    records.push(renderFiring(firing));
    bytes += records.at(-1)!.length;
    firing = firstShown(table, older, now);
    if (firing === undefined || (records.length < limit && bytes < FIRINGS_PAGE_BYTES_MAX)) continue;
    cursor = `,"nextCursor":"${number}"`;
    break;
  }
  return Buffer.from(`"firings":[${records.join(',')}]${cursor}`, 'latin1');
}

/** Builds one page of the listing of jobs, by the rules of `ListingPage` (listing.ts). */
export class JobsPage {
  nextSlot: number;
  private readonly op: Op;
  private readonly query: JobsQuery;
  private readonly slots: number;
  private readonly failedSince: number;
  private readonly bytes = new GrowingBytes();
  private readonly covered: number[] = [];
  private jobs = 0;
  private scanned = 0;
  private hasEndedEarly = false;

  /** @param slots how many slots the cluster has */
  constructor(op: Op, query: JobsQuery, slots: number, wallMs: number) {
    this.failedSince = wallMs - FAILED_WINDOW_MS;
    this.op = op;
    this.query = query;
    this.slots = slots;
    this.nextSlot = query.cursor.slot;
    beginListPage(this.bytes);
  }

  get isComplete(): boolean {
    return this.hasEndedEarly || this.nextSlot >= this.slots;
  }

  skip(): void {
    this.nextSlot++;
  }

  add({ number, jobs: table }: Slot, now: number): void {
    this.hasEndedEarly = this.isFull || this.scanned >= LIMITS.listRowsMax;
    if (this.hasEndedEarly) return;
    this.covered.push(number);
    this.scanned += table?.jobs.size ?? 0;
    for (const key of table === undefined ? [] : this.firstKeys(number, table, now)) {
      this.hasEndedEarly = this.isFull;
      if (this.hasEndedEarly) return;
      const job = table!.jobs.get(key)!;
      const last = renderFiring(lastOf(table!, job, now));
      const members = `${last},"failing":${job.isFailing}${this.renderFailed(table!, job, now)}`;
      addJobEntry(this.bytes, number, Buffer.from(key, 'latin1'), Buffer.from(members, 'latin1'));
      this.jobs++;
    }
    this.nextSlot++;
  }

  respond(round: Round): number {
    response.id = this.op.id;
    endListPage(this.bytes, Math.min(this.nextSlot, this.slots), this.covered, response);
    round.add(this.op, 0, 0, writeResponse(round.responses, response));
    return costMsOf(this.jobs, this.bytes.length);
  }

  private get isFull(): boolean {
    return this.jobs >= this.query.limit || this.bytes.length >= LIMITS.listPageBytesMax;
  }

  /** Attempts of one job follow each other, so the search ends at the first that ended too long ago. */
  private renderFailed(table: JobTable, job: Job, now: number): string {
    const shown: string[] = [];
    let count = 0;
    for (let firing = job.failures > 0 ? job.newest : undefined; firing; firing = firing.older) {
      this.scanned++;
      if (firing.isSkipped || firing.outcome === 'running') continue;
      if (firing.endedAt < this.failedSince) break;
      if (firing.outcome === 'succeeded' || table.isGone(firing, now)) continue;
      if (++count <= FAILED_SHOWN_MAX) shown.push(renderFiring(firing));
    }
    return count === 0 ? '' : `,"failed":{"count":${count},"firings":[${shown.join(',')}]}`;
  }

  /** The slot's first matching keys, in order: all of them, or more than the page takes. It never sorts many more. */
  private firstKeys(slot: number, table: JobTable, now: number): string[] {
    const { cursor, limit } = this.query;
    const prefix = Buffer.from(this.query.prefix).toString('latin1');
    const after = slot === cursor.slot ? Buffer.from(cursor.key).toString('latin1') : '';
    // A prefix without a namespace also matches keys of other namespaces, which have a 0 byte after it.
    const matches = (key: string): boolean => key.startsWith(prefix) && !key.includes('\0', prefix.length);
    const keys: string[] = [];
    let before: string | undefined;
    for (const { key, newest } of table.jobs.values()) {
      if ((before !== undefined && key >= before) || key <= after || !matches(key)) continue;
      if (firstShown(table, newest, now) !== undefined) keys.push(key);
      if (keys.length > 2 * limit + 1) [before] = keys.sort().splice(limit + 1);
    }
    return keys.sort();
  }
}

/** The latest attempt, so that the skip of a future firing hides no run. A job without one shows its newest skip. */
function lastOf(table: JobTable, { latestAttempt: attempt, newest }: Job, now: number): Firing {
  return attempt === undefined || table.isGone(attempt, now) ? firstShown(table, newest, now)! : attempt;
}

function firstShown(table: JobTable | undefined, from: Firing | undefined, now: number): Firing | undefined {
  let firing = from;
  while (firing !== undefined && table!.isGone(firing, now)) firing = firing.older;
  return firing;
}

/** JSON with one character per byte of UTF-8, like the record's strings. `JSON.stringify` escapes none above 127. */
function renderFiring(firing: FiringRecord): string {
  const { key, outcome, isSkipped: skipped, owner, attempts } = firing;
  const startedAt = new Date(firing.startedAt);
  const endedAt = firing.fencingToken === 0 ? new Date(firing.endedAt) : null;
  return JSON.stringify({ key, outcome, skipped, owner, startedAt, endedAt, attempts });
}
