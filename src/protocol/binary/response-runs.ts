/**
 * Groups responses by connection without copying them. A run is a byte range of adjacent responses for
 * one connection. The runs of a connection form a linked list, usually of length one.
 */
import { widen } from '../bytes.ts';

export const NO_RUN = -1;
const FIRST_CAPACITY = 256;

export class ResponseRuns {
  /** The first run of each connection. */
  readonly firstOf = new Map<number, number>();
  // The following columns are indexed by run.
  start = new Uint32Array(FIRST_CAPACITY);
  end = new Uint32Array(FIRST_CAPACITY);
  source = new Uint8Array(FIRST_CAPACITY);
  next = new Int32Array(FIRST_CAPACITY);
  private readonly lastOf = new Map<number, number>();
  private readonly runBytesMax: number;
  private count = 0;
  private lastConnection = -1;

  /** @param runBytesMax the size limit of a run; only a run with a single response may exceed it */
  constructor(runBytesMax = Infinity) {
    this.runBytesMax = runBytesMax;
  }

  /** Adds the response at [start, end) of a buffer. `source` is the caller's number for that buffer. */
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
