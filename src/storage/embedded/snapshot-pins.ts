/**
 * Lets another process copy an embedded shard while this one writes to it (copy.ts).
 *
 * The other process must not open the shard with LMDB. lmdb-js loses its file locks (folder-lock.ts), so
 * LMDB would take the shard for unused and reset the mutexes and readers of this process. Instead, this
 * process keeps a read transaction open. LMDB then reuses no page of that snapshot or of any later one,
 * and the other process can copy the file with ordinary reads.
 *
 * The two communicate through a file in the data folder, which also works between containers:
 *
 *   the copier creates ─► backup.ID.SHARD.wanted ─ this process renames it ─► .pinned ─► the copier deletes it
 *                                   └─► .failed, with the cause                  └─► no longer touched: deleted
 */
import { existsSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { dataFileOf } from './data-file.ts';
import { Environment } from './environment.ts';

const REQUEST = /^backup\.([0-9a-f]{1,32})\.([a-z0-9-]{1,32})\.(wanted|pinned|failed)$/;

/** The path of a request in each of its states. */
export type RequestFiles = Readonly<Record<'wanted' | 'pinned' | 'failed', string>>;

/** @param id up to 32 hex digits */
export function requestFiles(dataFolder: string, id: string, shard: string): RequestFiles {
  const base = join(dataFolder, `backup.${id}.${shard}`);
  return { wanted: `${base}.wanted`, pinned: `${base}.pinned`, failed: `${base}.failed` };
}

interface Pin {
  readonly release: () => void;
  /** The modification time of the file, and for how many polls it has not changed. */
  touchedAt: number;
  idlePolls: number;
}

export class SnapshotPins {
  /** Polls in which a file operation has failed. */
  failedPolls = 0;
  private readonly folder: string;
  private readonly log: Log<'info' | 'warn'>;
  /** By the path of the `.pinned` file. */
  private readonly pins = new Map<string, Pin>();
  private readonly timer: NodeJS.Timeout;
  /** Whether the last poll failed. Only a change is logged. */
  private isFailing = false;

  /** @param folder a data folder that this process has locked */
  constructor(folder: string, log: Log<'info' | 'warn'>) {
    this.folder = folder;
    this.log = log;
    this.timer = setInterval(() => this.poll(), LIMITS.backupPollMs).unref();
  }

  stop(): void {
    clearInterval(this.timer);
    for (const path of this.pins.keys()) {
      try {
        this.unpin(path);
      } catch (error) {
        this.log.warn({ path, error: String(error) }, 'cannot release the snapshot of a backup');
      }
    }
  }

  private poll(): void {
    const errors = this.serveRequests();
    const { folder, isFailing: wasFailing } = this;
    this.isFailing = errors.length > 0;
    if (this.isFailing) this.failedPolls++;
    if (this.isFailing === wasFailing) return;
    if (wasFailing) this.log.info({ folder }, 'backup requests are served again');
    else this.log.warn({ folder, error: String(errors[0]) }, 'cannot serve backup requests; trying again');
  }

  /** Returns the errors of file operations. One that fails must neither end the service nor block the others. */
  private serveRequests(): unknown[] {
    const errors: unknown[] = [];
    const attempt = (work: () => void): void => {
      try {
        work();
      } catch (error) {
        errors.push(error);
      }
    };
    for (const [path, pin] of this.pins) attempt(() => this.expire(path, pin));
    attempt(() => {
      for (const name of readdirSync(this.folder)) {
        const [, id, shard, state] = REQUEST.exec(name) ?? [];
        if (state === undefined) continue;
        const files = requestFiles(this.folder, id, shard);
        if (state === 'wanted') attempt(() => this.pin(shard, files));
        // An earlier process left it behind.
        else if (state === 'pinned' && !this.pins.has(files.pinned))
          attempt(() => rmSync(files.pinned, { force: true }));
      }
    });
    return errors;
  }

  private pin(shard: string, { wanted, pinned, failed }: RequestFiles): void {
    if (this.pins.has(pinned)) return;
    try {
      this.pins.set(pinned, { release: pinSnapshot(join(this.folder, shard)), touchedAt: 0, idlePolls: 0 });
      renameSync(wanted, pinned);
    } catch (error) {
      this.unpin(pinned);
      rmSync(wanted);
      writeFileSync(failed, (error as Error).message);
    }
  }

  /** The data file grows while a snapshot is pinned, so a pin must not outlast its copier. */
  private expire(path: string, pin: Pin): void {
    const touchedAt = statSync(path, { throwIfNoEntry: false })?.mtimeMs;
    pin.idlePolls = touchedAt === pin.touchedAt ? pin.idlePolls + 1 : 0;
    if (touchedAt === undefined || pin.idlePolls * LIMITS.backupPollMs > LIMITS.backupSilenceMs)
      this.unpin(path);
    else pin.touchedAt = touchedAt;
  }

  /** Deletes the file first: a copier that still finds it at the end trusts its copy. */
  private unpin(path: string): void {
    rmSync(path, { force: true });
    this.pins.get(path)?.release();
    this.pins.delete(path);
  }
}

/** Returns the function that releases the snapshot. */
function pinSnapshot(folder: string): () => void {
  // Opening a missing shard would create it.
  if (!existsSync(dataFileOf(folder))) throw new Error(`${folder} has no data`);
  const environment = Environment.open(folder);
  try {
    environment.database.refresh();
    const transaction = environment.db.useReadTransaction();
    return () => {
      transaction.done();
      void environment.close();
    };
  } catch (error) {
    void environment.close();
    throw error;
  }
}
