/**
 * The log of a process. `pretty` writes readable lines to standard error, in
 * colour on a terminal, and only the line "listening" to standard output. `json`
 * (`--log json`) and `ecs` write everything as JSON lines to standard output. Every line
 * is redacted, because errors of libraries and other servers may quote passwords.
 */
import { Writable } from 'node:stream';
import { pino } from 'pino';
import { PinoPretty } from 'pino-pretty';
import { redact, redactingReplacer } from './config/redact.ts';
import type { LogLevel } from './config/log-level.ts';
import { ecsOptions } from './ecs.ts';

/** The logger of the main thread. A part that needs only some levels names them: `Log<'warn'>`. */
export type Log<Level extends LogLevel = LogLevel> = Readonly<
  Record<Level, (fields: Readonly<Record<string, unknown>>, message: string) => void>
>;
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

/**
 * Writes synchronously, so that no line is lost when the process exits. This is cheap because successful ops
 * are not logged.
 */
export function openLog(format: LogFormat, level: LogLevel = 'info'): Log {
  if (format !== 'pretty') {
    return pino(
      { ...(format === 'ecs' ? ecsOptions() : OPTIONS), level, hooks: HOOKS },
      pino.destination({ fd: 1, sync: true }),
    );
  }
  const lines = PinoPretty({
    destination: lastingStream(pino.destination({ fd: 2, sync: true })),
    colorize: process.stderr.isTTY,
    translateTime: 'SYS:HH:MM:ss.l',
    ignore: 'pid,hostname',
    singleLine: true,
  });
  return pino({ ...OPTIONS, formatters: {}, level, hooks: HOOKS }, lines);
}

/**
 * Wraps `out` so that output is dropped once its reader has gone. PinoPretty would fail if it wrote to `out`
 * directly.
 */
function lastingStream(out: { write(text: string): void }): Writable {
  return new Writable({
    decodeStrings: false,
    write: (line: string, _encoding, written) => {
      out.write(line);
      written();
    },
  });
}

/** Reports that the service is ready. Scripts wait for exactly this text, so no log level hides it. */
export function announceListening(format: LogFormat, url: string): void {
  if (format !== 'pretty') return openLog(format).info({ url }, 'listening');
  // Avoids process.stdout, which ends the process if its reader has gone.
  pino.destination({ fd: 1, sync: true }).write(`holdfast listening on ${url}\n`);
}
