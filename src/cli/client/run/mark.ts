/**
 * A mark identifies the descendants of a command on Linux, whatever they do to their parent, process group,
 * session or environment. It is a huge random value of the soft limit on file locks (RLIMIT_LOCKS): every
 * process inherits that limit, anybody can read it in /proc, and the kernel does not enforce it.
 */
import { randomInt } from 'node:crypto';
import { readProcFile } from './process-table.ts';

const PREFIX = '7420';
const DIGITS = 14;
const MARK = new RegExp(`^Max file locks +(${PREFIX}\\d{${DIGITS}}) `, 'm');

export function newMark(): string {
  return PREFIX + String(randomInt(10 ** DIGITS)).padStart(DIGITS, '0');
}

export function markOf(pid: number): string | undefined {
  return MARK.exec(readProcFile(pid, 'limits') ?? '')?.[1];
}

/** A shell command that marks the shell. The option is -x in bash and -w in dash. */
export function markCommand(mark: string): string {
  return `{ ulimit -S -x ${mark} || ulimit -S -w ${mark}; } 2>/dev/null`;
}
