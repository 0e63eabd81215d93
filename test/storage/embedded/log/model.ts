/** A model of the disk under a commit log: the log's file with its unflushed writes, and LMDB. */
import type { Random } from '../../../../harness/random.ts';
import type { Database, LogFile } from '../../../../src/storage/embedded/log/commit-log.ts';
import {
  encodeHeader,
  LOG_BYTES,
  type LogMark,
  type Edit,
} from '../../../../src/storage/embedded/log/format.ts';
import type { SharedMemory } from '../../../../src/storage/embedded/log/shared-state.ts';

export interface Pair {
  readonly key: Buffer;
  readonly value: Uint8Array;
}

export interface Put extends Pair {
  readonly revision: number;
}

const SECTOR_BYTES = 512;
const FILE_ID = 7;

export interface Write {
  readonly at: number;
  /** The caller's buffer, which the kernel may read at any time until the write ends. */
  readonly bytes: Buffer;
  readonly end: (error?: Error) => void;
}

export class ModelDisk {
  /** What survives a power cut for certain. */
  medium = Buffer.concat([encodeHeader(FILE_ID)], LOG_BYTES);
  inFlight: Write[] = [];

  /** Returns one thread's handle. @param content what reads return, if it is not the medium */
  open(content?: Buffer): LogFile {
    const file = {
      id: undefined as number | undefined,
      read: () => content ?? this.medium,
      prepare: () => void (file.id = FILE_ID),
      check: () => {},
      checkWritten: () => {},
      checkFrame: () => {},
      write: (at: number, bytes: Buffer) =>
        new Promise<void>((resolve, reject) => {
          this.inFlight.push({ at, bytes, end: (error) => (error ? reject(error) : resolve()) });
        }),
    };
    return file;
  }

  complete(write: Write): void {
    this.inFlight.splice(this.inFlight.indexOf(write), 1);
    this.medium.set(write.bytes, write.at);
    write.end();
  }

  fail(write: Write, random: Random): void {
    this.inFlight.splice(this.inFlight.indexOf(write), 1);
    tear(this.medium, write, random);
    write.end(new Error('EIO'));
  }

  /** Fills `image` with what a power cut could leave now. */
  cutPower(image: Buffer, random: Random): Buffer {
    image.set(this.medium);
    for (const write of this.inFlight) tear(image, write, random);
    return image;
  }
}

/** The write is lost, complete, or torn: each of its sectors is then old, new, or partly garbage. */
function tear(medium: Buffer, { at, bytes }: Write, random: Random): void {
  const fate = random.pick(['lost', 'complete', 'torn']);
  if (fate === 'lost') return;
  for (let offset = 0; offset < bytes.length; offset += SECTOR_BYTES) {
    if (fate === 'torn' && random.chance(0.2)) continue;
    bytes.copy(medium, at + offset, offset, offset + SECTOR_BYTES);
    if (fate === 'torn' && random.chance(0.2))
      medium.fill(random.below(256), at + offset + random.below(32), at + offset + SECTOR_BYTES);
  }
}

/** One state of LMDB, whose transactions are atomic. */
export interface State {
  readonly puts: Map<string, Put>;
  revision: number;
  mark: LogMark | undefined;
}

/** One thread's view of LMDB. */
export class ModelDatabase implements Database {
  state: State;
  private readonly newest: () => State;

  constructor(state: State, newest: () => State = () => state) {
    this.state = state;
    this.newest = newest;
  }

  refresh(): void {
    this.state = this.newest();
  }

  revision(): number {
    return this.state.revision;
  }

  modRevision(key: Buffer): number {
    return this.state.puts.get(key.toString())?.revision ?? 0;
  }

  mark(): LogMark | undefined {
    return this.state.mark;
  }

  /** The log treats puts and deletions alike, so the model has only puts. */
  apply(edit: Edit, revision: number): void {
    this.state.puts.set(edit.key.toString(), { ...(edit as Pair), revision });
  }

  setRevision(revision: number, mark: LogMark | undefined): void {
    Object.assign(this.state, { revision, mark });
  }
}

/** The memory of one process. */
export function newMemory(): SharedMemory {
  const buffers = new Map<string, ArrayBuffer>();
  return (name, bytes) => buffers.get(name) ?? buffers.set(name, new ArrayBuffer(bytes)).get(name)!;
}
