/**
 * What the caller passed to `holdfast run`, all of which the command must receive unchanged. Node alters most
 * of it at startup: it decodes arguments and environment as UTF-8, closes file descriptors on exec, resets
 * ignored signals and raises the limit of open files. /proc and cli/launcher.sh still have the originals.
 */
import type { IOType } from 'node:child_process';
import { closeSync, constants, fstatSync, openSync, readdirSync, readlinkSync } from 'node:fs';
import { HAS_PROC, readProcFile } from './process-table.ts';

export interface Inheritance {
  /** The command and its arguments. */
  readonly words: readonly Buffer[];
  /** Entries of the form `name=value`. */
  readonly environment: readonly Buffer[];
  /** Open file descriptors above 2. */
  readonly descriptors: readonly number[];
  /** Signal numbers. */
  readonly ignoredSignals: readonly number[];
  /** The soft limit, if it is known. */
  readonly openFilesMax: number | undefined;
}

const LAUNCHER_PREFIX = 'HOLDFAST_CALLER_';
/** The C library reserves the two signals that follow the standard ones. */
const STANDARD_SIGNALS = 31;
const SIGNALS = 64;
const O_ACCMODE = 0o3;
const O_CLOEXEC = 0o2000000;

/** Call this before the process opens files or connections of its own. */
export function readInheritance(words: readonly string[]): Inheritance {
  const { HOLDFAST_CALLER_SIGNALS = '', HOLDFAST_CALLER_FILES = '' } = process.env;
  return {
    words: originalWords(words),
    environment: originalEnvironment().filter(
      (entry) => entry.includes('=') && !entry.toString().startsWith(LAUNCHER_PREFIX),
    ),
    descriptors: inheritedDescriptors(),
    ignoredSignals: signalsIn(HOLDFAST_CALLER_SIGNALS),
    openFilesMax: /^\d+$/.test(HOLDFAST_CALLER_FILES) ? Number(HOLDFAST_CALLER_FILES) : undefined,
  };
}

/** @param text in Latin-1, with a NUL after each entry */
function entriesOf(text: string): Buffer[] {
  const entries = text.split('\0').slice(0, -1);
  return entries.map((entry) => Buffer.from(entry, 'latin1'));
}

/** The words are at the end of the command line, but flags of `holdfast run` may be mixed in with them. */
function originalWords(words: readonly string[]): Buffer[] {
  const given = entriesOf(readProcFile(process.pid, 'cmdline') ?? '');
  const originalOf = (word: string): Buffer => {
    for (let bytes = given.pop(); bytes !== undefined; bytes = given.pop()) {
      if (bytes.toString() === word) return bytes;
    }
    return Buffer.from(word);
  };
  return words.toReversed().map(originalOf).reverse();
}

function originalEnvironment(): Buffer[] {
  let recorded = '';
  for (let i = 0; `${LAUNCHER_PREFIX}ENV_${i}` in process.env; i++) {
    const part = process.env[`${LAUNCHER_PREFIX}ENV_${i}`];
    if (part === 'end') return entriesOf(Buffer.from(recorded, 'base64').toString('latin1'));
    recorded += part;
  }
  const own = HAS_PROC ? readProcFile(process.pid, 'environ') : undefined;
  const entries =
    own === undefined
      ? Object.entries(process.env).map(([name, value]) => Buffer.from(`${name}=${value}`))
      : entriesOf(own);
  // The launcher has hidden NODE_OPTIONS from this process, under its prefix.
  const isHidden = (entry: Buffer): boolean => entry.toString().startsWith(`${LAUNCHER_PREFIX}NODE_OPTIONS=`);
  return entries.map((entry) => (isHidden(entry) ? entry.subarray(LAUNCHER_PREFIX.length) : entry));
}

/** @param line of /proc/self/status, which ends with a mask of signals */
function signalsIn(line: string): number[] {
  const mask = BigInt(`0x${/\s([\da-f]+)$/.exec(line)?.[1] ?? 0}`);
  return Array.from({ length: SIGNALS }, (_, bit) => bit + 1).filter(
    (signal) =>
      ((mask >> BigInt(signal - 1)) & 1n) === 1n &&
      (signal <= STANDARD_SIGNALS || signal > STANDARD_SIGNALS + 2),
  );
}

/**
 * Leaves out Node's own descriptors:
 * - event queues
 * - pipes of which it has both ends, unless the parent has them too, as with the job server of make(1)
 * - whatever it opened after its event queues: /dev/null, the terminal, or a file that another thread has open for a
 *   moment. That file's number could belong to the connection to the service by the time the command starts
 */
function inheritedDescriptors(): number[] {
  if (!HAS_PROC) return readdirSync('/dev/fd').map(Number).filter(isFileOrPipe);
  const own = [...targetsOf(process.pid)].filter(([fd]) => fd > 2);
  const parents = new Set(targetsOf(process.ppid).values());
  const hasBothEnds = (pipe: string): boolean =>
    new Set(own.filter(([, target]) => target === pipe).map(([fd]) => flagsOf(fd) & O_ACCMODE)).size > 1;
  const lastQueue = Math.max(...own.filter(([, target]) => isEventQueue(target)).map(([fd]) => fd));
  const isNodes = (fd: number, target: string): boolean => {
    if (target.startsWith('pipe:')) return hasBothEnds(target) && !parents.has(target);
    return isEventQueue(target) || (fd > lastQueue && (flagsOf(fd) & O_CLOEXEC) !== 0);
  };
  return own.filter(([fd, target]) => !isNodes(fd, target)).map(([fd]) => fd);
}

function isEventQueue(target: string): boolean {
  return target.startsWith('anon_inode:');
}

/** Returns what each file descriptor of a process refers to, as far as this user may see it. */
function targetsOf(pid: number): Map<number, string> {
  const targets = new Map<number, string>();
  for (const name of attempt(() => readdirSync(`/proc/${pid}/fd`)) ?? []) {
    const target = attempt(() => readlinkSync(`/proc/${pid}/fd/${name}`));
    if (target !== undefined) targets.set(Number(name), target);
  }
  return targets;
}

/** A descriptor that has been closed meanwhile counts as closed on exec. */
function flagsOf(fd: number): number {
  const flags = /^flags:\s+(\d+)/m.exec(readProcFile(process.pid, `fdinfo/${fd}`) ?? '')?.[1];
  return flags === undefined ? O_CLOEXEC : parseInt(flags, 8);
}

function isFileOrPipe(fd: number): boolean {
  const stats = attempt(() => fstatSync(fd));
  return fd > 2 && stats !== undefined && (stats.isFile() || stats.isFIFO());
}

/** A listed descriptor may have been closed since; the descriptor of the listing itself always is. */
function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Returns the `stdio` of a child whose descriptor `fd` is `standard[fd]`, or else this process's `sourceOf(fd)`. */
export function stdioWith(
  standard: readonly (IOType | number)[],
  descriptors: readonly number[],
  sourceOf: (fd: number) => number,
): (IOType | number)[] {
  const length = Math.max(standard.length - 1, ...descriptors) + 1;
  return Array.from(
    { length },
    (_, fd) => standard[fd] ?? (descriptors.includes(fd) ? sourceOf(fd) : 'ignore'),
  );
}

/**
 * Closes this process's copies of the command's input, output and pipes. The other end of a pipe
 * notices that the command has closed it only if no copy is left.
 */
export function closePipes(descriptors: readonly number[]): void {
  for (const fd of [0, 1]) {
    closeSync(fd);
    // Occupies the freed number, so that no connection gets it.
    openSync('/dev/null', constants.O_RDWR);
  }
  // Without /proc the list includes Node's own pipes.
  if (HAS_PROC) for (const fd of descriptors) if (attempt(() => fstatSync(fd))?.isFIFO()) closeSync(fd);
}
