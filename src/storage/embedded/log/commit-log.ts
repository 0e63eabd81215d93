/**
 * A write-ahead log in front of LMDB. A commit then costs one flush instead of LMDB's two. The shard's state is
 * LMDB plus the log. Each thread has a `CommitLog`, and they share the log's edits in memory (shared-state.ts).
 *
 *   unused ─ a commit through LMDB sets the mark ─► open ─ a transaction begins ─► sealed
 *      ▲                                            │ ▲                              │
 *      └──── a transaction removes the mark ────────┘ └──────── it is durable ───────┘
 *
 * - An append checks the term key, takes the next revision and adds its edits to memory, all in one step. It then
 *   writes a frame with every edit that is not yet durable, including those of other threads. So threads flush in
 *   parallel, none waits for another, and the durable commits never have a gap.
 * - Readers see only durable edits.
 * - Every LMDB transaction first copies all edits into LMDB, and stores a new salt, which invalidates all frames.
 * - A write counts as failed if the file has meanwhile been deleted, replaced or overwritten.
 * - After a crash, a failed write or a failed transaction, the log stays sealed until a transaction succeeds.
 */
import { Buffer } from 'node:buffer';
import { randomInt } from 'node:crypto';
import {
  BLOCK_BYTES,
  type Edit,
  editBytes,
  frameBytes,
  lastEditOf,
  LOG_BYTES,
  type LoggedEdit,
  type LogMark,
  modRevisionAfter,
  NUMBER_BYTES,
  readEdits,
  recoverEdits,
  writeEdit,
  writeFrame,
} from './format.ts';
import { Field, type SharedMemory, SharedState } from './shared-state.ts';

/** Larger frames gain little from saving a flush, and would be written twice. */
const FRAME_BYTES_MAX = LOG_BYTES / 4;

/** LMDB without the log. Reads see a snapshot, or the transaction in progress. */
export interface Database {
  /** Takes a new snapshot. */
  refresh(): void;
  revision(): number;
  modRevision(key: Buffer): number;
  mark(): LogMark | undefined;
  apply(edit: Edit, revision: number): void;
  setRevision(revision: number, mark: LogMark | undefined): void;
}

/** One thread's handle of the file. */
export interface LogFile {
  /** The id of the file that `prepare` has opened. */
  readonly id: number | undefined;
  read(mark: LogMark): Buffer | undefined;
  /** Opens a durable log for writing, and creates it if needed. Leaves `id` undefined if that fails. */
  prepare(newId: number): void;
  /**
   * Resolves when the bytes are durable.
   * @param isFirst no frame with this salt is durable yet
   */
  write(at: number, frame: Buffer, isFirst: boolean): Promise<void>;
  /** Throws unless recovery would find the open file, with its size and header. */
  check(): void;
  /** Like `check`, but cheap enough for every commit: recovery must find the frame that was just written. */
  checkWritten(at: number, salt: number): void;
  /** Throws unless the block at this offset starts a frame with this salt. */
  checkFrame(at: number, salt: number): void;
}

/** What a transaction does with the log: start to use it, leave it as it is, or stop using it. */
export type LogUse = 'start' | 'keep' | 'stop';

/**
 * The revision of a commit, once it is durable. Otherwise nothing was appended:
 *   sealed    a transaction may be in progress, after which another attempt can succeed
 *   declined  the commit must go through LMDB, which also decides whether its term is valid
 */
export type Appended = Promise<number> | 'sealed' | 'declined';

/** A commit is in memory, but may not be durable. The next transaction applies it. */
export class AppendFailure extends Error {
  readonly revision: number;

  constructor(revision: number, cause: unknown) {
    super('the commit log could not be written', { cause });
    this.revision = revision;
  }
}

export class CommitLog {
  private readonly database: Database;
  private readonly file: LogFile;
  private readonly shared: SharedState;
  /** This thread's copy of the shared edits, which has the first `copiedEnd` bytes of those with `copiedSalt`. */
  private edits: LoggedEdit[] = [];
  private copiedSalt = 0;
  private copiedEnd = 0;
  /** In use while `isWriting`. */
  private frame: Buffer | undefined;
  private isWriting = false;
  private base: Base | undefined;
  private lastAppend: LastAppend | undefined;

  /** @throws LogDamage */
  constructor(database: Database, file: LogFile, memory: SharedMemory) {
    this.database = database;
    this.file = file;
    this.shared = new SharedState(memory);
    this.locked(() => this.recover());
  }

  private recover(): void {
    const { database, shared } = this;
    const { fields } = shared;
    if (fields[Field.isRecovered] === 1) return;
    database.refresh();
    const mark = database.mark();
    if (mark !== undefined) {
      const edits = recoverEdits(this.file.read(mark), mark, database.revision());
      fields[Field.editsSalt] = mark.salt;
      fields[Field.end] = edits.reduce((at, edit) => writeEdit(shared.edits, at, edit, edit.revision), 0);
      fields[Field.durableRevision] = edits.at(-1)?.revision ?? 0;
    }
    fields[Field.isRecovered] = 1;
  }

  /** About how many bytes the next transaction will copy into LMDB. */
  pendingBytes(): number {
    const { fields } = this.shared;
    const salt = fields[Field.editsSalt];
    return salt === fields[Field.openSalt] || salt === this.database.mark()?.salt ? fields[Field.end] : 0;
  }

  /**
   * Takes a new snapshot of LMDB, and returns the durable edits that follow it. The edits are read first, because
   * they leave memory once a later snapshot has them.
   */
  refresh(): LoggedEdit[] {
    const durable = this.locked(() => {
      this.copyEdits();
      return this.shared.fields[Field.durableRevision];
    });
    this.database.refresh();
    const stored = this.edits.length === 0 ? 0 : this.database.revision();
    return this.edits.filter(({ revision }) => revision > stored && revision <= durable);
  }

  /**
   * Commits the edits if the term key has `expectedRevision`. It has copied them when it returns. The promise
   * rejects with an `AppendFailure`.
   */
  append(termKey: Buffer, expectedRevision: number, edits: readonly Edit[]): Appended {
    const { fields } = this.shared;
    const base = this.baseOf(termKey);
    const { mark } = base;
    if (this.isWriting || mark === undefined || mark.fileId !== this.file.id) return 'declined';
    const reserved = this.locked(() => {
      if (fields[Field.openSalt] !== mark.salt) return 'sealed';
      if (fields[Field.editsSalt] !== mark.salt) this.restart(mark.salt);
      const { revision, term } = this.tipOf(base);
      if (term === 0 || term !== expectedRevision) return 'declined';
      return this.reserve(edits, revision + 1);
    });
    if (typeof reserved === 'string') return reserved;
    const { revision, end } = reserved;
    const isTermPut = 'value' in (lastEditOf(edits, termKey) ?? {});
    this.lastAppend = isTermPut ? { base, end, revision, term: revision } : undefined;
    return this.write(reserved);
  }

  /**
   * Needs the mutex. A thread that writes alone doesn't read its edits back, because they would live until the next
   * transaction, and lengthen the pauses of the garbage collector.
   */
  private tipOf(base: Base): Tip {
    const { lastAppend } = this;
    if (lastAppend?.base === base && lastAppend.end === this.shared.fields[Field.end]) return lastAppend;
    this.copyEdits();
    const last = lastEditOf(this.edits, base.termKey);
    return {
      revision: this.edits.at(-1)?.revision ?? base.storedRevision,
      term: last === undefined ? base.storedTerm : modRevisionAfter(last),
    };
  }

  /** Every change of LMDB draws a new salt, so LMDB is read only once per salt and term. */
  private baseOf(termKey: Buffer): Base {
    const { base, database } = this;
    if (base?.mark?.salt === this.shared.fields[Field.openSalt] && base.termKey.equals(termKey)) return base;
    database.refresh();
    const [mark, storedRevision] = [database.mark(), database.revision()];
    return (this.base = { mark, storedRevision, termKey, storedTerm: database.modRevision(termKey) });
  }

  private restart(salt: number): void {
    const { fields } = this.shared;
    fields[Field.editsSalt] = salt;
    fields[Field.end] = fields[Field.durableEnd] = fields[Field.durableRevision] = 0;
    fields[Field.durableFrameAt] = 0;
    // A slow write of an outdated frame must not land on a new one.
    if (fields[Field.writesInFlight] === 0) fields[Field.frameAt] = BLOCK_BYTES;
  }

  private reserve(edits: readonly Edit[], revision: number): Reservation | 'declined' {
    const { fields, edits: memory } = this.shared;
    const start = fields[Field.durableEnd];
    const end = edits.reduce((sum, edit) => sum + editBytes(edit), fields[Field.end]);
    const at = fields[Field.frameAt];
    const bytes = frameBytes(end - start);
    if (bytes > FRAME_BYTES_MAX || at + bytes > LOG_BYTES) return 'declined';
    edits.reduce((offset, edit) => writeEdit(memory, offset, edit, revision), fields[Field.end]);
    const salt = fields[Field.editsSalt];
    const frame = writeFrame(
      (this.frame ??= Buffer.alloc(FRAME_BYTES_MAX)),
      salt,
      memory.subarray(start, end),
    );
    fields[Field.end] = end;
    fields[Field.frameAt] = at + bytes;
    fields[Field.writesInFlight]++;
    return { frame, at, isFirst: start === 0, salt, revision, end, failedWrites: fields[Field.failedWrites] };
  }

  private async write(reservation: Reservation): Promise<number> {
    const { fields } = this.shared;
    const { frame, at, isFirst, salt, revision, end, failedWrites } = reservation;
    this.isWriting = true;
    try {
      await this.file.write(at, frame, isFirst);
      this.file.checkWritten(at, salt);
      this.checkLastFrame();
    } catch (error) {
      this.locked(() => {
        fields[Field.writesInFlight]--;
        fields[Field.failedWrites]++;
        fields[Field.openSalt] = 0;
      });
      throw new AppendFailure(revision, error);
    } finally {
      this.isWriting = false;
    }
    return this.locked(() => {
      fields[Field.writesInFlight]--;
      if (fields[Field.failedWrites] !== failedWrites)
        throw new AppendFailure(revision, new Error("another thread's write has failed"));
      if (fields[Field.editsSalt] === salt && end > fields[Field.durableEnd]) {
        fields[Field.durableEnd] = end;
        fields[Field.durableRevision] = revision;
        fields[Field.durableFrameAt] = at;
      }
      return revision;
    });
  }

  /** Throws if the file has lost durable commits. */
  checkFile(): void {
    this.file.check();
    this.checkLastFrame();
  }

  /** An older copy that was written over the file lacks at least the last durable frame. */
  private checkLastFrame(): void {
    const { fields } = this.shared;
    // The mutex keeps other threads from reusing the frame's blocks.
    this.locked(() => {
      const at = fields[Field.durableFrameAt];
      const salt = fields[Field.editsSalt];
      if (at !== 0 && salt === fields[Field.openSalt]) this.file.checkFrame(at, salt);
    });
  }

  /** Call this as the body of every LMDB transaction. `run` then finds all commits in LMDB. */
  transact<T>(use: LogUse, run: () => T): T {
    const { database } = this;
    const { fields } = this.shared;
    const before = database.revision();
    const mark = database.mark();
    let fileId = use === 'stop' || mark?.isOld === true ? undefined : mark?.fileId;
    if (use === 'start' && (fileId === undefined || fileId !== this.file.id)) {
      this.file.prepare(randomNumber());
      fileId = this.file.id;
    }
    const salt = randomNumber();
    const previousSalt = this.locked(() => {
      const previous = fields[Field.openSalt];
      fields[Field.openSalt] = salt;
      this.copyEdits();
      return previous;
    });
    const pending = this.edits.filter(({ revision }) => revision > before);
    for (const edit of withoutOverwritten(pending)) database.apply(edit, edit.revision);
    if (pending.length > 0) database.setRevision(pending.at(-1)!.revision, undefined);
    const result = run();
    const revision = database.revision();
    if (revision !== before || (use === 'stop' && mark !== undefined))
      database.setRevision(revision, fileId === undefined ? undefined : { fileId, salt });
    else this.unseal(salt, previousSalt);
    return result;
  }

  /** A transaction without changes needs no flush, and the log goes on as before, unless a write has failed since. */
  private unseal(salt: number, previousSalt: number): void {
    const { fields } = this.shared;
    this.locked(() => {
      if (fields[Field.openSalt] === salt) fields[Field.openSalt] = previousSalt;
    });
  }

  /** Needs the mutex. */
  private copyEdits(): void {
    const { fields } = this.shared;
    if (this.copiedSalt !== fields[Field.editsSalt]) {
      this.copiedSalt = fields[Field.editsSalt];
      this.copiedEnd = 0;
      this.edits = [];
    }
    const end = fields[Field.end];
    if (end === this.copiedEnd) return;
    const bytes = Buffer.from(this.shared.edits.subarray(this.copiedEnd, end));
    for (const edit of readEdits(bytes)) this.edits.push(edit);
    this.copiedEnd = end;
  }

  private locked<T>(work: () => T): T {
    this.shared.lock();
    try {
      return work();
    } finally {
      this.shared.unlock();
    }
  }
}

/** The state of LMDB that the log's edits follow. */
interface Base {
  readonly mark: LogMark | undefined;
  readonly storedRevision: number;
  readonly termKey: Buffer;
  /** The mod revision of `termKey`. */
  readonly storedTerm: number;
}

/** The revision after all edits, durable or not, and the mod revision of a term key then. */
interface Tip {
  readonly revision: number;
  readonly term: number;
}

/** It is the tip for as long as the edits follow `base`, and end at `end`. */
interface LastAppend extends Tip {
  readonly base: Base;
  readonly end: number;
}

/** A commit that is in memory, and the frame that will make it durable. */
interface Reservation {
  readonly frame: Buffer;
  readonly at: number;
  readonly isFirst: boolean;
  readonly salt: number;
  readonly revision: number;
  /** Where its edits end in memory. */
  readonly end: number;
  /** The count when it was appended. */
  readonly failedWrites: number;
}

/** Leaves out each put of a key that is put again. Every commit puts its term key, so that is nearly half of them. */
function withoutOverwritten(edits: readonly LoggedEdit[]): LoggedEdit[] {
  const keys = edits.map((edit) => ('value' in edit ? edit.key.toString('latin1') : undefined));
  const lastPuts = new Map(keys.map((key, index) => [key, index]));
  return edits.filter((_, index) => keys[index] === undefined || lastPuts.get(keys[index]) === index);
}

/** Unpredictable, so that no client can put bytes that look like a frame into a journal entry. */
function randomNumber(): number {
  return randomInt(1, 2 ** (8 * NUMBER_BYTES));
}
