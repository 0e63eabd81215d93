/**
 * The audit log of a small installation: events in one LMDB folder, limited by age and size.
 *
 * Events are written in groups, one every few seconds. A group's events for one slot form one compressed
 * value, so a lock's history is found through its slot, without an index of names. The keys, with big-endian
 * numbers:
 *
 *   'e' slot:u16 group:u48             events of a slot: see slot-events.ts
 *   'g' group:u48                      JSON: time, bytes, slots, principals
 *   'p' principal 0 group:u48          slots:u16*, which have events of this principal; see also session-owners.ts
 *   'h' slot:u16                       JSON: where the chain of the slot ends
 *   't' block:u48                      the times of the groups' events: see time-index.ts
 *   's'                                JSON: format, last group, bytes, running time, how far each shard was read
 *
 * Age is measured in running time: how long the log has been open, by the monotonic clock, summed over restarts.
 * The wall clock can't be used even for the time between two runs, because a wrong clock looks like a long stop.
 */
import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import type { RootDatabase } from 'lmdb';
import { ConfigError } from '../../platform/config/error.ts';
import { checkDataFile, hasDataFile, prepareDataFile } from '../../storage/embedded/data-file.ts';
import { areOnSameDisk, diskSpaceOf, fileUseOf } from '../../storage/embedded/disk-space.ts';
import { lmdb } from '../../storage/embedded/lmdb.ts';
import { transact } from '../../storage/embedded/open-transactions.ts';
import type { AuditEvent } from '../event.ts';
import type { CurrentEvent } from '../event-writer.ts';
import type { Bookmark } from '../../storage/trail/readers.ts';
import type { Progress } from '../follower.ts';
import type { Head } from '../heads.ts';
import type { Deletion } from './deletions.ts';
import { groupIn, groupKey, headKey, key, LAST_GROUP, principalKey, slotKey, slotList } from './keys.ts';
import { type CompressedEvents, PendingEvents } from './pending-events.ts';
import { RunningClock } from '../../platform/running-time.ts';
import type { Found, Query } from '../query.ts';
import { Search } from './search.ts';
import { findSessionOwners, isSessionIndexName } from './session-owners.ts';
import { inflate, SlotEvents } from './slot-events.ts';
import { TimeIndex, type TimeSpan } from './time-index.ts';

/** The log leaves this much of its disk, or a quarter of a small one, for its deletions and for embedded shards. */
const RESERVE_BYTES = 64 * 1024 * 1024;
/** A log below this part of the free space is not why shards lack space, so it need not pause for them. */
const HARMLESS_SHARE = 1 / 16;
/** LMDB copies the pages that it changes, so deleting one key can take this much at first. */
const DELETION_BYTES = 32 * 1024;
const PAGE_BYTES = 4_096;

/** Lock names, owners and addresses must not be readable by other users of the machine. */
const PRIVATE = 0o700;
const FORMAT = 'holdfast audit 1';
const UNWRITABLE = 'the audit log cannot be written';
const NO_SPACE = `${UNWRITABLE}: No space left on device. Enlarge its disk, or lower --audit-mib`;
const BRACE = 0x7b;
const MAP_BYTES = 1024 * 1024 * 1024;
const DAY_MS = 86_400_000;
/** How often an idle log stores its running time. */
const SAVE_EVERY_MS = { min: 1_000, max: 600_000 };
/** Estimated size of the keys and records that accompany a slot's events. */
const OVERHEAD_BYTES = 64;

interface State extends Bookmark {
  readonly format: string;
  readonly cluster: string;
  /** Identifies this log among the readers of the trail. */
  readonly reader: string;
  readonly group: number;
  readonly bytes: number;
  /** The running time. Versions up to 0.9.0 don't advance it, but preserve it. */
  readonly ranMs?: number;
  /** The last group of those versions, which counts as written at the last upgrade. */
  readonly upgrade?: { readonly lastGroup: number; readonly ranMs: number };
}

interface Group {
  /** When the group was written, in ms since the epoch. */
  readonly at: number;
  /** The running time at which it was written. Absent in groups of versions up to 0.9.0. */
  readonly ranMs?: number;
  readonly bytes: number;
  readonly slots: readonly number[];
  readonly principals: readonly string[];
}

type StoredHead = Omit<Head, 'ordinal'> & { readonly place: number };

/** A group beyond the retention limits. Queries keep working if its keys are deleted in order. */
interface OldGroup extends Deletion {
  readonly keys: Buffer[];
}

/** A group that is ready to be written. */
type SealedGroup = Progress & CompressedEvents;

export interface Retention {
  readonly days: number;
  readonly bytesMax: number;
}

export class AuditLog {
  /** Called for each group that retention has deleted. */
  onDeleted: (deletion: Deletion) => void = () => {};
  private readonly folder: string;
  private readonly db: RootDatabase<Buffer, Buffer>;
  private readonly times: TimeIndex;
  /** All later groups are in the time index. */
  private unindexedUpTo: number;
  private state: State;
  private readonly retention: Retention;
  private readonly pending = new PendingEvents();
  /** Groups queued for writing. There is more than one only after a failure. */
  private readonly unwritten: SealedGroup[] = [];
  private writing: Promise<void> = Promise.resolve();
  /** While embedded shards are short of space: their folder, and the size at which the log pauses for them. */
  private shortage: { readonly folder: string; bytesMax?: number } | undefined;
  /** Runs from the first `write` on. */
  private readonly ran: RunningClock;
  /** The wall clock at the last `write`. */
  private wallMs = 0;

  private constructor(folder: string, db: RootDatabase<Buffer, Buffer>, state: State, retention: Retention) {
    this.folder = folder;
    this.db = db;
    this.times = new TimeIndex(db);
    this.unindexedUpTo = state.group;
    this.retention = retention;
    this.ran = new RunningClock(state.ranMs);
    const last = this.readGroup(state.group);
    const isOlder = last !== undefined && last.ranMs === undefined;
    const isUpgrade = isOlder && state.upgrade?.lastGroup !== state.group;
    this.state = isUpgrade
      ? { ...state, upgrade: { lastGroup: state.group, ranMs: this.ran.clockMs } }
      : state;
  }

  /** @throws ConfigError if the folder contains other data, or the log of another cluster */
  static open(folder: string, cluster: string, retention: Retention): AuditLog {
    mkdirSync(folder, { recursive: true, mode: PRIVATE });
    prepareDataFile(folder);
    const db = openFolder(folder, false);
    const state = stateIn(db, folder) ?? {
      format: FORMAT,
      cluster,
      reader: randomUUID(),
      group: 0,
      bytes: 0,
      positions: {},
    };
    if (state.cluster === cluster) return new AuditLog(folder, db, state, retention);
    void db.close();
    throw otherCluster(folder);
  }

  /** Fails as `open` would on an existing log, but only reads. @throws ConfigError */
  static async check(folder: string, cluster: string): Promise<void> {
    const db = openFolder(folder, true);
    const state = stateIn(db, folder);
    await db.close();
    if (state !== undefined && state.cluster !== cluster) throw otherCluster(folder);
  }

  /** Opens a log read-only, even while a server is writing it. @throws ConfigError if there is no log */
  static openToRead(folder: string): AuditLog {
    if (!hasDataFile(folder)) throw new ConfigError(`${folder} has no audit log`);
    const db = openFolder(folder, true);
    const state = stateIn(db, folder);
    if (state !== undefined) return new AuditLog(folder, db, state, { days: Infinity, bytesMax: Infinity });
    void db.close();
    throw new ConfigError(`${folder} has no audit log`);
  }

  get reader(): string {
    return this.state.reader;
  }

  /** How far the written events reach. */
  get bookmark(): Bookmark {
    const { positions, histories } = this.state;
    return { positions, histories };
  }

  /** Whether retention has deleted old events, in which case a slot may have none left. */
  get isShortened(): boolean {
    const [oldest] = this.db.getKeys({ start: key('g'), end: key('h'), limit: 1 });
    return (oldest === undefined ? this.state.group + 1 : groupIn(oldest)) > 1;
  }

  /** When the oldest events were written, in ms since the epoch. Null if there are none. */
  get oldestMs(): number | null {
    const [oldest] = this.db.getRange({ start: key('g'), end: key('h'), limit: 1 });
    return oldest === undefined ? null : (JSON.parse(oldest.value.toString()) as Group).at;
  }

  /** Reads where the chain of each slot ends. */
  heads(): Map<number, Head> {
    const heads = new Map<number, Head>();
    for (const { key: at, value } of this.db.getRange({ start: key('h'), end: key('i') }))
      heads.set(at.readUInt16BE(1), decodeHead(value));
    return heads;
  }

  /** Returns the number of the slot's last effect whose events are all written. */
  revisionOf(slot: number): number {
    const stored = this.db.get(headKey(slot));
    if (stored === undefined) return 0;
    const { number, unfinished } = decodeHead(stored);
    return unfinished ? number - 1 : number;
  }

  /** @param folder of embedded shards that are short of space. While they are, the log doesn't grow on their disk */
  leaveDiskTo(folder: string | undefined): void {
    if (folder !== this.shortage?.folder) this.shortage = folder === undefined ? undefined : { folder };
  }

  /** Buffers an event until `write` makes it durable. */
  append(event: CurrentEvent): void {
    this.pending.add(event);
  }

  /** Whether so many events are buffered that `write` should be called now. */
  get isBufferFull(): boolean {
    return this.pending.isFull;
  }

  /**
   * Writes the buffered events and applies the retention limits. Resolves when the result is durable.
   *
   * @param progress must cover exactly the events that were appended so far
   * @param now on the monotonic clock
   * @param wallMs labels the group, and never brings a deletion forward
   */
  write(progress: Progress, now: number, wallMs = Date.now()): Promise<void> {
    if (!this.ran.isRunning) this.ran.startClock(now);
    this.ran.advanceClock(now);
    this.wallMs = wallMs;
    if (progress.heads.size > 0) this.unwritten.push({ ...progress, ...this.pending.take(now) });
    const write = async (): Promise<void> => {
      for (; this.unwritten.length > 0; this.unwritten.shift())
        await this.writeGroup(this.unwritten[0], wallMs);
      await this.saveAndExpire(this.ran.saveIntervalMs(now, SAVE_EVERY_MS));
    };
    this.writing = this.writing.then(write, write);
    return this.writing;
  }

  /** Stores the running time if `unsavedMsMax` of it is unsaved, and deletes what has become too old without a write. */
  private async saveAndExpire(unsavedMsMax: number): Promise<void> {
    const isDue =
      this.ran.clockMs - (this.state.ranMs ?? 0) >= unsavedMsMax || this.oldestIfDue(0) !== undefined;
    if (!isDue || this.state.group === 0 || !(await this.makeRoom(0, 1))) return;
    const deleted: Deletion[] = [];
    this.state = await this.commit(() => {
      const next = {
        ...this.state,
        ranMs: this.ran.clockMs,
        bytes: this.deleteOld(this.state.bytes, deleted),
      };
      void this.db.put(key('s'), Buffer.from(JSON.stringify(next)));
      return next;
    });
    for (const deletion of deleted) this.onDeleted(deletion);
  }

  private async writeGroup(
    { slots, principals, span, heads, positions, histories }: SealedGroup,
    wallMs: number,
  ): Promise<void> {
    const ranMs = this.ran.clockMs;
    const number = this.state.group + 1;
    let bytes = OVERHEAD_BYTES * [...principals.keys()].filter(isSessionIndexName).length;
    const values: [Buffer, Buffer][] = [];
    for (const [slot, value] of slots) {
      bytes += value.length + OVERHEAD_BYTES;
      values.push([slotKey(slot, number), value]);
    }
    // LMDB prints each failed commit to standard error, bypassing the process's log.
    if (!(await this.makeRoom(bytes, slots.size + heads.size + principals.size))) throw new Error(NO_SPACE);
    for (const [slot, head] of heads) values.push([headKey(slot), encodeHead(head)]);
    for (const [principal, of] of principals)
      values.push([principalKey(principal, number), slotList([...of])]);
    const group: Group = {
      at: wallMs,
      ranMs,
      bytes,
      slots: [...slots.keys()],
      principals: [...principals.keys()],
    };
    const deleted: Deletion[] = [];
    this.state = await this.commit(() => {
      for (const [at, value] of values) void this.db.put(at, value);
      let next: State = { ...this.state, ranMs, positions, histories };
      if (slots.size > 0) {
        void this.db.put(groupKey(number), Buffer.from(JSON.stringify(group)));
        this.times.put(number, span);
        next = { ...next, group: number, bytes: this.deleteOld(this.state.bytes + bytes, deleted) };
      }
      void this.db.put(key('s'), Buffer.from(JSON.stringify(next)));
      return next;
    });
    for (const deletion of deleted) this.onDeleted(deletion);
  }

  /** Runs `change` in a transaction, so a failure changes nothing. */
  private async commit(change: () => State): Promise<State> {
    try {
      return await transact<State>(this.db, change);
    } catch (error) {
      // lmdb-js reports why a commit failed in a separate promise, which ends the thread if nobody waits for it.
      const { commitError } = error as { commitError?: Promise<never> };
      const cause = (await commitError?.catch((reason: unknown) => reason)) ?? error;
      throw new Error(`${UNWRITABLE}: ${(cause as Error).message}`, { cause: error });
    }
  }

  /** Deletes the oldest groups, and adds them to `deleted`. Returns how many bytes are left of `total`. */
  private deleteOld(total: number, deleted: Deletion[]): number {
    for (let old; (old = this.oldestIfDue(total)); total -= old.bytes) {
      for (const at of old.keys.splice(0)) void this.db.remove(at);
      deleted.push(old);
    }
    return total;
  }

  /**
   * Returns whether a write of this size fits on the disk. If not, it first applies the retention limits, and counts
   * whole pages towards the size.
   */
  private async makeRoom(bytes: number, keys: number): Promise<boolean> {
    for (;;) {
      const { room, reserve, bytesInUse } = this.space();
      // Each key may copy a page, and the pages that the last write has freed can't be reused yet.
      const copied = 2 * Math.min(bytesInUse, keys * PAGE_BYTES);
      if (room >= Math.max(reserve, copied) + 2 * bytes) return true;
      const old = this.oldestIfDue(Math.max(this.state.bytes, bytesInUse) + bytes);
      if (old === undefined || !(await this.deleteInSteps(old.keys, old.bytes))) return false;
      this.onDeleted(old);
    }
  }

  /** Deletes a group in transactions that fit into the space that is left. Returns false if none does. */
  private async deleteInSteps(keys: Buffer[], bytes: number): Promise<boolean> {
    while (keys.length > 0) {
      const step = keys.splice(0, Math.floor(this.space().room / DELETION_BYTES));
      if (step.length === 0) return false;
      this.state = await this.commit(() => {
        for (const at of step) void this.db.remove(at);
        const next = { ...this.state, bytes: this.state.bytes - (keys.length === 0 ? bytes : 0) };
        void this.db.put(key('s'), Buffer.from(JSON.stringify(next)));
        return next;
      });
    }
    return true;
  }

  private oldestIfDue(total: number): OldGroup | undefined {
    const [oldest] = this.db.getRange({ start: key('g'), end: key('h'), limit: 1 });
    if (oldest === undefined) return undefined;
    const group = JSON.parse(oldest.value.toString()) as Group;
    const { at, bytes, slots, principals } = group;
    const isTooOld = this.ageMsOf(group) > this.retention.days * DAY_MS;
    if (total <= this.retention.bytesMax && !isTooOld) return undefined;
    const number = groupIn(oldest.key);
    const indexes = principals.map((principal) => principalKey(principal, number));
    const keys = [
      ...indexes,
      ...slots.map((slot) => slotKey(slot, number)),
      ...this.times.keysUpTo(number),
      groupKey(number),
    ];
    return { keys, bytes, limit: isTooOld ? 'audit-days' : 'audit-mib', writtenMs: at };
  }

  /**
   * A group of a version up to 0.9.0 keeps the age that it had when that version last wrote. That version deleted by
   * the same two times, so no clock of a later run can make the group leave earlier.
   */
  private ageMsOf({ at, ranMs }: Group): number {
    if (ranMs !== undefined) return this.ran.clockMs - ranMs;
    const { lastGroup = 0, ranMs: upgradeMs = 0 } = this.state.upgrade ?? {};
    const lastWrittenMs = Math.min(this.readGroup(lastGroup)?.at ?? at, this.wallMs);
    return this.ran.clockMs - upgradeMs + Math.max(0, lastWrittenMs - at);
  }

  private readGroup(number: number): Group | undefined {
    const value = this.db.getBinary(groupKey(number));
    return value && (JSON.parse(value.toString()) as Group);
  }

  private space(): { room: number; reserve: number; bytesInUse: number } {
    const { free = Infinity, size = Infinity } = diskSpaceOf(this.folder) ?? {};
    const { bytes, bytesInUse } = fileUseOf(this.folder, this.db);
    const { shortage } = this;
    if (shortage !== undefined)
      shortage.bytesMax ??= areOnSameDisk(shortage.folder, this.folder)
        ? Math.max(bytes, HARMLESS_SHARE * free)
        : Infinity;
    const reserve =
      bytesInUse < (shortage?.bytesMax ?? Infinity) ? Math.min(RESERVE_BYTES, size / 4) : Infinity;
    return { room: free + bytes - bytesInUse, reserve, bytesInUse };
  }

  /** Runs a query, until `isTimeUp` at the latest. Returns the newest events first. */
  find(query: Query, isTimeUp = (): boolean => false): Found {
    const { db, times, state } = this;
    return new Search({ db, times, cluster: state.cluster, lastGroup: state.group }, query).run(isTimeUp);
  }

  /** Adds the owners of these events' sessions to `owners`, by the id of the event. Yields between steps. */
  findSessionOwners(events: readonly string[], owners: Record<string, string>): Generator<void, void> {
    const parsed = events.flatMap((text) =>
      text.includes('"session":') ? [JSON.parse(text) as AuditEvent] : [],
    );
    return findSessionOwners({ db: this.db, cluster: this.state.cluster }, parsed, owners);
  }

  /** Adds groups of older versions to the time index, newest first, until `isTimeUp`. Returns whether all are in it. */
  async indexOlderGroups(isTimeUp: () => boolean): Promise<boolean> {
    const spans = new Map<number, TimeSpan>();
    let number = this.times.newest(this.unindexedUpTo);
    let group = this.readGroup(number);
    while (group !== undefined && (spans.size === 0 || !isTimeUp())) {
      spans.set(number, this.measure(number, group));
      number = this.times.newest(number - 1);
      group = this.readGroup(number);
    }
    const write = async (): Promise<void> => {
      if (!(await this.makeRoom(0, spans.size))) throw new Error(NO_SPACE);
      await this.commit(() => {
        for (const [one, span] of spans) this.times.put(one, span);
        return this.state;
      });
    };
    if (spans.size > 0) await (this.writing = this.writing.then(write, write));
    this.unindexedUpTo = number;
    return group === undefined;
  }

  private measure(number: number, { slots }: Group): TimeSpan {
    let [firstMs, lastMs] = [Infinity, -Infinity];
    for (const slot of slots) {
      // A group can be half deleted.
      const value = this.db.getBinary(slotKey(slot, number));
      if (value === undefined) continue;
      const events = new SlotEvents(inflate(value), this.state.cluster);
      for (const time of new Set(events.lines.map((_, i) => events.timeOf(i)))) {
        firstMs = Math.min(firstMs, Date.parse(time));
        lastMs = Math.max(lastMs, Date.parse(time));
      }
    }
    return { firstMs, lastMs };
  }

  /** Returns all events of a slot, oldest first. */
  *eventsOfSlot(slot: number): IterableIterator<string> {
    for (const { value } of this.db.getRange({ start: slotKey(slot, 0), end: slotKey(slot, LAST_GROUP) })) {
      const events = new SlotEvents(inflate(value), this.state.cluster);
      for (let i = 0; i < events.lines.length; i++) yield events.textOf(i);
    }
  }

  async close(): Promise<void> {
    // `write` has reported its own failure.
    await this.writing.catch(() => undefined);
    try {
      if (this.ran.clockMs > (this.state.ranMs ?? 0)) await this.saveAndExpire(0);
    } finally {
      await this.db.close();
    }
  }
}

function otherCluster(folder: string): ConfigError {
  return new ConfigError(`the audit folder ${folder} has the log of another cluster`);
}

function openFolder(folder: string, readOnly: boolean): RootDatabase<Buffer, Buffer> {
  checkDataFile(folder);
  return lmdb().open<Buffer, Buffer>({
    path: folder,
    noSubdir: false,
    encoding: 'binary',
    keyEncoding: 'binary',
    maxDbs: 1,
    mapSize: MAP_BYTES,
    overlappingSync: false,
    // With batching, a failed commit rejects a second promise that can't be caught.
    eventTurnBatching: false,
    readOnly,
  });
}

/** Returns undefined for an empty database. @throws ConfigError if it contains other data */
function stateIn(db: RootDatabase<Buffer, Buffer>, folder: string): State | undefined {
  const stored = db.getBinary(key('s'));
  if (stored === undefined && db.getKeysCount({ limit: 1 }) === 0) return undefined;
  const state = stored?.[0] === BRACE ? (JSON.parse(stored.toString()) as State) : undefined;
  if (state?.format === FORMAT) return state;
  void db.close();
  throw new ConfigError(`the audit folder ${folder} has data of another program or version`);
}

function encodeHead({ number, ordinal, ...rest }: Head): Buffer {
  return Buffer.from(JSON.stringify({ number, place: ordinal, ...rest } satisfies StoredHead));
}

function decodeHead(value: Buffer): Head {
  const { place, ...rest } = JSON.parse(value.toString()) as StoredHead;
  return { ...rest, ordinal: place };
}
