/**
 * Writes the lines of the log to a file descriptor. It never throws and never waits, because a process that
 * can't log must still serve its locks.
 *
 *   written at once ─ the pipe is full ─► backlog, retried ─ the backlog is full ─► dropped
 *         └─ any other error: a full disk, a closed pipe or terminal ─────────────► dropped
 */
import type { Clock, Timer } from './clock.ts';
import { LIMITS } from './limits.ts';

const NEWLINE = Buffer.from('\n');

export class LogOutput {
  dropped = 0;
  /** Called when a line has been written after others were dropped. */
  onRecovered: (lines: number, cause: string) => void = () => {};
  private readonly writeSome: (bytes: Uint8Array) => number;
  private readonly clock: Clock;
  private readonly backlog: Uint8Array[] = [];
  private backlogBytes = 0;
  /** The output ends with a part of a line. */
  private isMidLine = false;
  /** The rest of that line was dropped, so the next one must begin with a newline. */
  private isCut = false;
  private reported = 0;
  private cause = '';
  private retry: Timer | undefined;

  /** @param writeSome like `fs.writeSync`: returns the number of bytes written, or throws */
  constructor(writeSome: (bytes: Uint8Array) => number, clock: Clock) {
    this.writeSome = writeSome;
    this.clock = clock;
  }

  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.backlogBytes > LIMITS.logBacklogBytesMax) this.flush();
    if (this.backlogBytes > LIMITS.logBacklogBytesMax) return this.drop('the reader is too slow');
    this.backlog.push(bytes);
    this.backlogBytes += bytes.length;
    this.flush();
  }

  /** Writes as much of the backlog as the reader accepts. Returns whether the backlog is empty. */
  flush(): boolean {
    const { backlog } = this;
    let isWorking = false;
    while (backlog.length > 0) {
      try {
        this.writeFirst();
        isWorking = true;
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException;
        if (code === 'EAGAIN') return this.retryLater();
        this.backlogBytes -= backlog.shift()!.length;
        this.isCut = this.isMidLine;
        this.drop(message);
        isWorking = false;
      }
    }
    if (isWorking && this.dropped > this.reported) this.reportDropped();
    return true;
  }

  private writeFirst(): void {
    const { backlog } = this;
    if (this.isCut) this.writeSome(NEWLINE);
    if (this.isCut) this.isCut = this.isMidLine = false;
    const written = this.writeSome(backlog[0]);
    this.backlogBytes -= written;
    this.isMidLine = written < backlog[0].length;
    if (this.isMidLine) backlog[0] = backlog[0].subarray(written);
    else backlog.shift();
  }

  private retryLater(): false {
    this.retry ??= this.clock.after(LIMITS.logRetryMs, () => {
      this.retry = undefined;
      this.flush();
    });
    return false;
  }

  private drop(cause: string): void {
    this.dropped++;
    this.cause = cause;
  }

  private reportDropped(): void {
    const lines = this.dropped - this.reported;
    this.reported = this.dropped;
    this.onRecovered(lines, this.cause);
  }
}
