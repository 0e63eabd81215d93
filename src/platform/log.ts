/**
 * The log of a process. `pretty` writes readable lines to standard error, in
 * colour on a terminal, and only the line "listening" to standard output. `json`
 * (`--log json`) and `ecs` write everything as JSON lines to standard output. Every line
 * is redacted, because errors of libraries and other servers may quote passwords.
 */
import { writeSync } from 'node:fs';
import { pino } from 'pino';
import { prettyFactory } from 'pino-pretty';
import { type Clock, systemClock, type Timer } from './clock.ts';
import { redact, redactingReplacer } from './config/redact.ts';
import type { LogLevel } from './config/log-level.ts';
import { ecsOptions } from './ecs.ts';
import { LIMITS } from './limits.ts';

/** How long an exiting process waits for the reader of its log. */
const LOG_EXIT_MS = 1_000;

/** The logger of the main thread. A part that needs only some levels names them: `Log<'warn'>`. */
export type Log<Level extends LogLevel = LogLevel> = Readonly<
  Record<Level, (fields: Readonly<Record<string, unknown>>, message: string) => void>
>;
const ignore = (): void => {};
export const SILENT_LOG: Log = { debug: ignore, info: ignore, warn: ignore, error: ignore, fatal: ignore };

export type LogFormat = 'pretty' | 'json' | 'ecs';

const OPTIONS = {
  // Log collectors add the pid and host name themselves.
  base: null,
  timestamp: () => `,"time":"${new Date().toISOString()}"`,
  formatters: { level: (label: string) => ({ level: label }) },
};

const hideSecrets = redactingReplacer(redact);
/** Runs on the finished line, where errors and their causes are plain JSON already. */
const HOOKS = { streamWrite: (line: string) => `${JSON.stringify(JSON.parse(line), hideSecrets)}\n` };

/** By file descriptor. */
const outputs = new Map<1 | 2, LogOutput>();

/** The number of lines that this process could not write. */
export function droppedLogLines(): number {
  return [...outputs.values()].reduce((sum, { dropped }) => sum + dropped, 0);
}

/**
 * Writes synchronously, so that no line is lost when the process exits. This is cheap because successful ops
 * are not logged.
 *
 * @param output by default, the standard stream of the format
 */
export function openLog(
  format: LogFormat,
  level: LogLevel = 'info',
  output = outputTo(format === 'pretty' ? 2 : 1),
): Log {
  const log = newLogger(format, level, output);
  // Not within the call of the logger that wrote the last line.
  output.onRecovered = (lines, cause) =>
    queueMicrotask(() => log.warn({ lines }, `${lines} lines of this log were dropped: ${cause}`));
  return log;
}

function newLogger(format: LogFormat, level: LogLevel, output: LogOutput): Log {
  if (format !== 'pretty')
    return pino({ ...(format === 'ecs' ? ecsOptions() : OPTIONS), level, hooks: HOOKS }, output);
  const pretty = prettyFactory({
    colorize: process.stderr.isTTY,
    translateTime: 'SYS:HH:MM:ss.l',
    ignore: 'pid,hostname',
    singleLine: true,
  });
  const lines = { write: (line: string) => output.write(pretty(line)) };
  return pino({ ...OPTIONS, formatters: {}, level, hooks: HOOKS }, lines);
}

function outputTo(number: 1 | 2): LogOutput {
  const known = outputs.get(number);
  if (known !== undefined) return known;
  // Opening the stream makes a pipe non-blocking, so that a stalled reader can't block this thread.
  const { fd } = number === 1 ? process.stdout : process.stderr;
  const output = new LogOutput((bytes) => writeSync(fd, bytes), systemClock);
  outputs.set(number, output);
  process.on('exit', () => {
    const pause = new Int32Array(new SharedArrayBuffer(4));
    for (let ms = 0; ms < LOG_EXIT_MS && !output.flush(); ms += LIMITS.logRetryMs)
      Atomics.wait(pause, 0, 0, LIMITS.logRetryMs);
  });
  return output;
}

/** Reports that the service is ready. Scripts wait for exactly this text, so no log level hides it. */
export function announceListening(format: LogFormat, url: string): void {
  if (format === 'pretty') outputTo(1).write(`holdfast listening on ${url}\n`);
  else newLogger(format, 'info', outputTo(1)).info({ url }, 'listening');
}

const NEWLINE = Buffer.from('\n');

/**
 * Writes the lines of the log to a file descriptor. It never throws and never waits, because a process that
 * can't log must still serve its locks.
 *
 *   written at once ─ the pipe is full ─► backlog, retried ─ the backlog is full ─► dropped
 *         └─ any other error: a full disk, a closed pipe or terminal ─────────────► dropped
 */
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
