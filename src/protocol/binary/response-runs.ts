/**
 * Sorts answers by connection without copying them. A run is a range of bytes with adjacent answers
 * for one connection; the runs of a connection form a linked list. Most often it has one run.
 */
import { widen } from '../bytes.ts';

export const NO_RUN = -1;
const FIRST_CAPACITY = 256;

export class ResponseRuns {
  /** By connection: its first run. */
  readonly firstOf = new Map<number, number>();
  // By run.
  start = new Uint32Array(FIRST_CAPACITY);
  end = new Uint32Array(FIRST_CAPACITY);
  source = new Uint8Array(FIRST_CAPACITY);
  next = new Int32Array(FIRST_CAPACITY);
  private readonly lastOf = new Map<number, number>();
  private readonly runBytesMax: number;
  private count = 0;
  private lastConnection = -1;

  /** @param runBytesMax only a run of one answer is longer */
  constructor(runBytesMax = Infinity) {
    this.runBytesMax = runBytesMax;
  }

  /** Adds the answer at [start, end) of the caller's buffer with the number `source`. */
  add(connection: number, start: number, end: number, source = 0): void {
    const last = this.count - 1;
    const follows =
      connection === this.lastConnection && this.source[last] === source && this.end[last] === start;
    if (follows && end - this.start[last] <= this.runBytesMax) this.end[last] = end;
    else this.addRun(connection, start, end, source);
  }

  clear(): void {
    this.firstOf.clear();
    this.lastOf.clear();
    this.count = 0;
    this.lastConnection = -1;
  }

  private addRun(connection: number, start: number, end: number, source: number): void {
    const run = this.count++;
    if (run === this.start.length) this.grow(2 * run);
    this.start[run] = start;
    this.end[run] = end;
    this.source[run] = source;
    this.next[run] = NO_RUN;
    const before = this.lastOf.get(connection);
    if (before === undefined) this.firstOf.set(connection, run);
    else this.next[before] = run;
    this.lastOf.set(connection, run);
    this.lastConnection = connection;
  }

  private grow(size: number): void {
    this.start = widen(this.start, new Uint32Array(size));
    this.end = widen(this.end, new Uint32Array(size));
    this.source = widen(this.source, new Uint8Array(size));
    this.next = widen(this.next, new Int32Array(size));
  }
}
